"""Lists how command blocks are tested, unless a test with the mark `docs` runs them. A key is PAGE or PAGE#HEADING."""

from samples import (
    cargo,
    cluster,
    commands,
    default_cluster,
    python,
    screenshot,
    worker,
)


def passed(count: int) -> str:
    return rf"\b{count} selected = {count} passed\n"


# The samples to set up, and a pattern for the output of each command. Each must exit with 0.
RUN = {
    "benchmarks.md#A quick look": ([], ["100 clients: answered +[1-9]", "all restart after a crash"]),
    "cargo.md": ([cargo], ["5 selected = 4 passed . 1 skipped", passed(2), "8 selected = 7 passed . 1 skipped", passed(1), passed(1)]),
    "commands.md": ([commands], [passed(3), passed(1), passed(2)]),
    "pytest.md#pytest": ([python], [passed(4), passed(1), "coverage of 90% reached"]),
    "scheduling.md": ([default_cluster], ["release", r"release +3\b"]),
    "sites.md": ([], ["new worker: fetched from another site .*: kept"]),
    "workspaces.md": (
        [cluster, worker, python, screenshot],
        [f"(?s)uploaded.*{passed(4)}", "updated 1 file from the workers: screenshots/login.png", f"(?s)collected on w1.*{passed(4)}"],
    ),
}

# The file that runs the `sh` blocks of the page.
RUN_ELSEWHERE = {
    "coordinator-redundancy.md": "tools/deploy/tests/test_services.py",
    "deployment.md": "tools/deploy/tests/conftest.py",
    "security.md": "crates/cli/tests/cluster/hosts.rs",
}

# .ci/run has the same commands.
RUN_BY_CI = ["README.md#Try it"]

# The reason why CI cannot run the commands. dry_run.py checks them.
CHECKED_ONLY = {
    "checklists/new-api-verb.md": "builds muster, and rewrites files of the repository",
    "parity.md": "needs a release build, and downloads and runs large suites",
    "performance.md": "needs a release build and an idle machine",
    "upgrades.md#Your own restart command": "needs machines with ssh, sudo and systemd",
}

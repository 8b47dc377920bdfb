"""Sample projects and clusters. The number of tests that pass shows which ones a command selected."""

from blocks import example_file
from terminal import Terminal, wait_until

PYTEST = """\
import pytest
def test_login(): pass
@pytest.mark.slow
def test_login_twice(): pass
def test_orders(): pass
"""
CARGO_LIBRARY = """\
#[test] fn unit() {}
#[test] #[ignore] fn ignored() {}
#[test] #[cfg(all(feature = "extra", not(debug_assertions)))] fn extra_in_release() {}
"""


def commands(terminal: Terminal) -> None:
    terminal.write({
        "jobs.txt": "echo one\necho two\necho three\n",
        "tasks.jsonl": '{"shell": "test $A = b", "env": {"A": "b"}}\n',
        "tests/a.sh": "echo a\n",
        "tests/b.sh": "echo b\n",
    })


def python(terminal: Terminal) -> None:
    terminal.write({
        "pytest.ini": "[pytest]\nmarkers = slow\n",
        ".coveragerc": "[run]\nsource = .\n",
        "tests/api/test_api.py": PYTEST,
        "tests/test_web.py": "def test_login_page(): pass\n",
    })
    terminal.run("git init -q")


def screenshot(terminal: Terminal) -> None:
    test = "import os\ndef test_login_page(): os.makedirs('screenshots', exist_ok=True); open('screenshots/login.png', 'w').close()\n"
    terminal.write({"tests/test_web.py": test})


def cargo(terminal: Terminal) -> None:
    package = '[package]\nname = "{}"\nversion = "0.1.0"\nedition = "2021"\n[lib]\ndoctest = false\n'
    terminal.write({
        "Cargo.toml": package.format("mine") + '[features]\nextra = []\n[workspace]\nmembers = ["crates/core"]\n',
        "src/lib.rs": CARGO_LIBRARY,
        "tests/api.rs": "#[test] fn login() {}\n#[test] fn login_slow() {}\n#[test] fn orders() {}\n",
        "crates/core/Cargo.toml": package.format("mine-core"),
        "crates/core/src/lib.rs": "#[test] fn first() {}\n#[test] fn second() {}\n",
    })


def go(terminal: Terminal) -> None:
    def tests(package: str, *names: str, body: str = "") -> str:
        return f'package {package}\nimport "testing"\n' + "".join(f"func Test{name}(t *testing.T) {{ {body} }}\n" for name in names)

    terminal.write({
        "go.mod": "module example.org/shop\ngo 1.19\n",
        "shop.go": "package shop\nfunc Price() int { return 1 }\n",
        "shop_test.go": tests("shop", "Api", "Disk", "Web", body="Price()"),
        "store/store_test.go": tests("store", "Store"),
        "store/race_test.go": "//go:build race\n\n" + tests("store", "Race"),
        "store/long_test.go": "//go:build integration\n\n" + tests("store", "Long", body="if testing.Short() { t.Skip() }"),
    })


def bats(terminal: Terminal) -> None:
    terminal.write({f"tests/{name}.bats": f'@test "{name}" {{\n  true\n}}\n' for name in ("net", "api", "disk")})
    terminal.write({"muster.toml": example_file("adapters.md", "toml")})


def coordinator(terminal: Terminal, number: int) -> None:
    """Starts one of the coordinators of `cluster`."""
    terminal.run(
        f"muster coordinator --enable-redundancy --node-id node-{number} --listen 192.0.2.{number}:8080 --advertise ci-{number}:8080"
        f" --peers ci-1:8080,ci-2:8080,ci-3:8080 --data-dir data/node-{number} --backup-store backups --tokens tokens.json"
        f" --tls-cert certs/node-{number}.pem --tls-key certs/node-{number}.key"
    )


def cluster(terminal: Terminal) -> None:
    """Starts node-1 to node-3 on ci-1:8080 to ci-3:8080 with TLS, and signs the terminal in as an administrator."""
    terminal.write({".gitignore": "data\ncerts\n*token*\n"})
    terminal.run("muster certs init --dir certs; cp certs/ca.pem .")
    terminal.run("muster token --tokens tokens.json create --role admin --name admin --out my.token")
    terminal.run("export MUSTER_TLS_CA=$PWD/ca.pem MUSTER_TOKEN=$(cat my.token)")
    for number in (1, 2, 3):
        terminal.run(f"muster certs issue node-{number} --role node --host ci-{number} --host n{number} --dir certs")
        coordinator(terminal, number)
    wait_until_healthy(terminal, "ci-1:8080")


def worker(terminal: Terminal) -> None:
    terminal.run("muster worker --cluster ci-1:8080,ci-2:8080,ci-3:8080 --name w1 --slots 1")
    wait_until(lambda: terminal.rows("workers --cluster ci-1:8080"), "the worker")


def default_cluster(terminal: Terminal) -> None:
    """Starts `cluster` for commands without --cluster."""
    cluster(terminal)
    terminal.env["MUSTER_CLUSTER"] = "ci-1:8080"


def nightly_run(terminal: Terminal) -> None:
    """Adds the run `nightly` to `cluster`: the task `good` passed, and `bad` failed."""
    worker(terminal)
    terminal.run(r"printf 'good\ttrue\nbad\tfalse\n' | muster run --cluster ci-1:8080 --cmds - --run-id nightly", code=1)


def wait_until_healthy(terminal: Terminal, address: str) -> None:
    terminal.run(f"until muster monitor --once --nodes {address}; do sleep 0.1; done")

import shutil
import textwrap

import pytest
from keeper import PLUGIN, Keeper


@pytest.fixture
def suite(tmp_path):
    """Writes files of a suite: suite(test_a="...")."""
    folder = tmp_path / "suite"
    folder.mkdir()

    def write(**files):
        for name, text in files.items():
            path = folder / (name if "." in name else name + ".py")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(textwrap.dedent(text), encoding="utf-8")
        return folder

    write.folder = folder
    # Otherwise pytest looks for its configuration above.
    (folder / "pytest.ini").write_text("[pytest]\n")
    return write


@pytest.fixture
def installed(suite, monkeypatch):
    """Writes a module as that of an installed plugin."""

    def write(name, text):
        folder = suite.folder / "site-packages"
        folder.mkdir(exist_ok=True)
        folder.joinpath(f"{name}.py").write_text(text)
        monkeypatch.setenv("PYTHONPATH", str(folder))

    return write


@pytest.fixture(scope="session")
def installed_plugin(tmp_path_factory):
    """The plugin as muster installs it. With a folder for bytecode, it starts sooner."""
    home = tmp_path_factory.mktemp("plugin")
    (home / "bytecode").mkdir()
    return shutil.copytree(PLUGIN, home / PLUGIN.name, ignore=shutil.ignore_patterns("__pycache__"))


@pytest.fixture
def keeper(suite, installed_plugin):
    with Keeper(suite.folder) as it:
        it.plugin = installed_plugin
        yield it


@pytest.fixture
def ran(suite, keeper):
    """Writes a suite, runs all of it, and gives the ended runner."""

    def run(*arguments, **files):
        suite(**files)
        return keeper.run_all(*arguments)

    return run

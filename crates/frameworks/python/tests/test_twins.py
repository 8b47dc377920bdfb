"""A package that is in the working directory and also installed."""

import pytest

TEST = "import shop\ndef test_copy(): assert ('site-packages' in shop.__file__) == {installed}\n"


@pytest.fixture
def twins(suite, keeper, tmp_path):
    """Runs a suite with `shop` in both places, and gives the warnings about it."""
    installed = tmp_path / "site-packages/shop"
    installed.mkdir(parents=True)
    (installed / "__init__.py").write_text("PRICE = 1\n")
    suite(**{"shop/__init__.py": "PRICE = 1\n"})

    def run(*arguments):
        runner = keeper.run_all(*arguments, env={"PYTHONPATH": str(installed.parent)})
        assert [result["outcome"] for result in runner.results.values()] == ["passed"]
        return [line for line in keeper.said("header")["lines"] if line.startswith("WARNING")]

    run.installed = installed
    return run


def test_equal_installed_copy_is_used_quietly(suite, twins):
    suite(**{"tests/test_a.py": TEST.format(installed=True)})
    assert twins("tests/") == []


def test_outdated_installed_copy_is_named(suite, twins):
    suite(**{"tests/test_a.py": TEST.format(installed=True), "shop/__init__.py": "PRICE = 2\n"})
    (line,) = twins()
    assert "shop/__init__.py differs" in line


def test_tests_inside_a_plugin_use_its_sources(suite, twins):
    suite(**{"shop/test_a.py": TEST.format(installed=False)})
    assert twins("-p", "shop", "shop/test_a.py") == []


@pytest.mark.parametrize("option", ["--cov=shop", "--cov"])
def test_coverage_of_the_directory_uses_it(suite, twins, option):
    pytest.importorskip("pytest_cov")
    suite(**{"tests/test_a.py": TEST.format(installed=False), ".coveragerc": "[run]\nsource = shop\n"})
    assert twins("-p", "pytest_cov.plugin", option) == []


def test_copy_with_built_modules_stays_in_use(suite, twins):
    pytest.importorskip("pytest_cov")
    (twins.installed / "_fast.so").touch()
    suite(**{"tests/test_a.py": TEST.format(installed=True)})
    assert twins("-p", "pytest_cov.plugin", "--cov=shop") == []

"""A worker's copy of the project has another path than the original, which the worker can also see."""

import shutil

import pytest

TEST = """
import os, shop
def test_a():
    assert shop.__file__.startswith({root!r} + '/')
    assert not {{'MUSTER_ORIGINAL_ROOT', 'MUSTER_WORKER_ROOT'}} & set(os.environ)
"""
# As much of setuptools' finder as matters here.
FINDER = """
import importlib.machinery, os, sys
MAPPING = {{'shop': {path!r}}}
NAMESPACES = {{}}
class Finder:
    def find_spec(name, *_):
        return importlib.machinery.PathFinder.find_spec(name, [os.path.dirname(MAPPING[name])]) if name in MAPPING else None
sys.meta_path.append(Finder)
"""
PARAMETERS = "import pytest\n@pytest.mark.parametrize('path', [__file__], ids={ids})\ndef test_0(path): assert path == __file__\n"
COLLECTOR = """
import time, pytest
class Item(pytest.Item):
    def runtest(self): pass
def pytest_pycollect_makeitem(collector, name):
    if name == 'test_0': return Item.from_parent(collector, name={name})
"""


def roots(original, copy):
    return {"MUSTER_ORIGINAL_ROOT": str(original), "MUSTER_WORKER_ROOT": str(copy)}


@pytest.fixture
def imports(suite, keeper, tmp_path):
    """Checks from which of the two `shop` comes, if only the original has the files `ignored`."""
    original, site = tmp_path / "original", tmp_path / "site"
    site.mkdir()

    def check(place, *ignored, folder="src", module="shop/__init__.py", finder=False, told=True):
        suite(**{f"{folder}/{module}": "", "tests/test_a.py": TEST.format(root=str(tmp_path / place))})
        shutil.copytree(suite.folder, original)
        for name in ignored:
            (original / name).parent.mkdir(parents=True, exist_ok=True)
            (original / name).touch()
        (site / "__editable___shop_1_finder.py").write_text(FINDER.format(path=str(original / folder / "shop")))
        line = "import __editable___shop_1_finder" if finder else f"import sys; sys.path.append({str(original / folder)!r})"
        (site / "sitecustomize.py").write_text(line)
        runner = keeper.run_all(env={"PYTHONPATH": str(site), **(roots(original, suite.folder) if told else {})})
        assert [result["outcome"] for result in runner.results.values()] == ["passed"]

    check.site = site
    return check


@pytest.mark.parametrize("finder", [False, True])
@pytest.mark.parametrize("module", ["shop/__init__.py", "shop.py"])
def test_editable_install_moves_to_the_copy(imports, finder, module):
    imports("suite", finder=finder, module=module)


def test_nothing_moves_without_the_roots(imports):
    imports("original", told=False)


@pytest.mark.parametrize("finder", [False, True])
@pytest.mark.parametrize("ignored", ["src/shop/_fast.so", "src/shop/_build.py", "src/shop/locale/de.mo"])
def test_package_with_ignored_files_stays(imports, finder, ignored):
    imports("original", ignored, finder=finder)


@pytest.mark.parametrize("ignored", ["src/_fast.abi3.so", "src/generated/api.py"])
def test_directory_with_ignored_modules_stays(imports, ignored):
    imports("original", ignored)


def test_files_that_nothing_reads_do_not_count(imports):
    caches = ("shop/old/__pycache__/a.pyc", "shop/.DS_Store", "shop/_fast.c", "shop.egg-info/PKG-INFO")
    imports("suite", *caches, ".venv/a.py", "venv/lib/a.py", "build/lib/shop/__init__.py", "report.xml", folder=".")


def test_only_metadata_of_a_package_stays_in_use(imports):
    (imports.site / "shop.egg-link").touch()
    imports("original", "src/shop.egg-info/PKG-INFO")


def test_directory_that_the_copy_lacks_stays(suite, keeper, tmp_path):
    site = tmp_path / "original/.venv/lib/site-packages"
    site.mkdir(parents=True)
    (site / "shop.py").touch()
    suite(test_a=TEST.format(root=str(site)))
    runner = keeper.run_all(env={"PYTHONPATH": str(site), **roots(tmp_path / "original", suite.folder)})
    assert [result["outcome"] for result in runner.results.values()] == ["passed"]


def listed(keeper, folder):
    keeper.suite = folder
    lister = keeper.spawn("collect")
    keeper.hear_list()
    assert lister.wait(30) == 0
    found = keeper.names(), keeper.said("header")["shape"]
    keeper.listing.clear()
    return found


@pytest.mark.parametrize("ids", ["None", "[__file__]"])
@pytest.mark.parametrize(("original", "copy"), [("a-2", "a"), ("ü", "b"), ("a", "b" * 100), ("a" * 100, "b")], ids=range(4))
def test_parameters_keep_their_names(suite, keeper, tmp_path_factory, original, copy, ids):
    folder, home = suite(test_a=PARAMETERS.format(ids=ids)), tmp_path_factory.mktemp("p")
    original, copy = (shutil.copytree(folder, home / name) for name in (original, copy))
    names, _ = listed(keeper, original)
    keeper.suite = copy
    runner = keeper.run_all(names[0].replace(str(original), str(copy)), env=roots(original, copy))
    assert {name: result["outcome"] for name, result in runner.results.items()} == {names[0]: "passed"}


@pytest.mark.parametrize("name", ["__file__", "f'a[{__file__}:{time.time_ns()}]'"])
def test_other_names_with_the_root_are_found(suite, keeper, tmp_path, name):
    original = shutil.copytree(suite(test_a="def test_0(): pass", conftest=COLLECTOR.format(name=name)), tmp_path / "original")
    names, shape = listed(keeper, original)
    keeper.suite = suite.folder
    keeper.load(env={"MUSTER_LIST_SHAPE": shape, **roots(original, suite.folder)})
    assert keeper.fork().run(names[0])[0]["outcome"] == "passed"

"""Two runners whose tests use a directory or a shelf of the application, or look for data that is not there yet."""

import pytest

SHOP = """
import os, pathlib, shelve, shutil
UPLOADS = pathlib.Path("var/uploads")
def upload(folder=UPLOADS / "2020"):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / str(os.getpid())).write_text("")
def names(folder=UPLOADS): return os.listdir(folder) if folder.exists() else []
def log(): (UPLOADS / "shop.log").write_text("")
def orders(): return os.path.exists("orders.json") and open("orders.json").read()
def settings(): return os.path.exists("settings.json")
def shelf(flag="c"): shelve.open("cart", flag).close()
"""
TESTS = """
import os, pathlib, shutil, shop
def test_uploads(): shop.upload()
def test_lists(): shop.names()
def test_reads_upload(): (shop.UPLOADS / "2020/1").exists()
def test_reads_input(): (shop.UPLOADS / "logo").read_text()
def test_removes(): shutil.rmtree(shop.UPLOADS)
def test_logs(): shop.log()
def test_uploads_elsewhere(tmp_path): shop.upload(tmp_path / "uploads"), shop.upload(pathlib.Path("tests/uploads"))
def test_uploads_unnamed(): shop.upload(pathlib.Path("out"))
def test_orders(): shop.orders()
def test_asks_itself(): os.path.exists("orders.json")
def test_settings(): shop.settings()
def test_shelf(): shop.shelf()
def test_reads_shelf(): shop.shelf("r")
def test_removes_shelf(): [path.unlink() for path in pathlib.Path().glob("cart*")]
def test_stat_is_as_before(tmp_path):
    assert os.stat in os.supports_follow_symlinks and os.stat.__name__ == "stat"
    assert type("Holder", (), {"stat": os.stat})().stat(path=".")
    shutil.copytree(shop.UPLOADS, tmp_path / "copy")
    assert not os.path.exists("a/" * 1500) and not os.path.exists(b"x") and not os.path.exists("\\0")
    os.chdir(tmp_path), shutil.rmtree(tmp_path)
    assert not os.path.exists("orders.json")
"""


def outcomes(suite, keeper, *names, has_input=True):
    root = suite(shop=SHOP, test_a=TESTS)
    if has_input:
        (root / "var/uploads").mkdir(parents=True)
        (root / "var/uploads/logo").write_text("an image")
    keeper.load()
    return [keeper.fork(slot, 2).run(f"test_a.py::test_{name}", others=True)[0]["outcome"] for slot, name in enumerate(names)]


@pytest.mark.parametrize(
    "names",
    [("uploads", each) for each in ("uploads", "lists", "reads_upload", "removes")]
    + [("shelf", each) for each in ("shelf", "reads_shelf", "removes_shelf")],
    ids="-".join,
)
def test_second_runner_gives_way(suite, keeper, names):
    assert outcomes(suite, keeper, *names) == ["passed", "elsewhere"]
    assert len(list(suite.folder.glob("var/uploads/2020/*")) or list(suite.folder.glob("cart*"))[:1]) == 1


@pytest.mark.parametrize("name", ["lists", "orders"])
def test_looking_for_missing_data_takes_it(suite, keeper, name):
    assert outcomes(suite, keeper, name, name, has_input=False) == ["passed", "elsewhere"]


@pytest.mark.parametrize(
    "names",
    [("uploads", "reads_input"), *((each, each) for each in ("lists", "logs", "uploads_elsewhere", "uploads_unnamed", "asks_itself", "settings"))],
    ids="-".join,
)
def test_second_runner_goes_on(suite, keeper, names):
    assert outcomes(suite, keeper, *names) == ["passed", "passed"]


def test_wrapped_stat_behaves_as_before(suite, keeper):
    assert outcomes(suite, keeper, "stat_is_as_before") == ["passed"]

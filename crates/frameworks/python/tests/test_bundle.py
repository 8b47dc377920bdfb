"""Reports that come from another machine."""

import datetime
import importlib
import json
import os
import pathlib
import pickle
import zlib
from types import SimpleNamespace as Space

import pytest
from keeper import PLUGIN


@pytest.fixture
def bundle(monkeypatch):
    monkeypatch.syspath_prepend(PLUGIN.parent)
    return importlib.import_module("muster_pytest.bundle")


class Runs:
    def __init__(self, path):
        self.path = path

    def __reduce__(self):
        return os.mkdir, (self.path,)


class Own(dict):
    pass


def test_reading_runs_no_code(bundle, tmp_path):
    own = Own(key=1)
    own.attribute = 2
    plain = {"set": {1}, "day": datetime.date(2026, 1, 2), "bytes": b"x"}
    record = {**plain, "runs": Runs(str(tmp_path / "made")), "own": own, "path": pathlib.Path("/a/b")}
    loaded = bundle.unpickling.load_foreign(pickle.dumps(record, 5))
    assert not (tmp_path / "made").exists()
    assert {key: loaded[key] for key in plain} == plain
    assert (repr(loaded["own"]), loaded["path"]) == ("<Own of a worker>", "/a/b")
    assert loaded["own"].attribute == 2


def test_record_reaches_only_known_registries(bundle):
    record = {"at": 0, "beside": [[("plugin", "scenarios", 1), ("os", "environ", 2)], []]}
    assert bundle.moved(record, 0, str, {("plugin", "scenarios")})["beside"] == [[("plugin", "scenarios", 1)], []]


@pytest.mark.parametrize("pack", [dict, lambda kinds: zlib.compress(json.dumps(kinds).encode())])
def test_output_for_syrupy_has_own_paths_and_names_no_code(bundle, pack):
    report = {"collections": pack({"used": {"/w/a.ambr": ["test_a"]}}), "extensions": {"/w/a.ambr": "os.abort"}}
    record = {"at": 0, "output": {"syrupy_report": report, "syrupy_write_sidecars": ["/w/a.ambr"]}}
    moved = bundle.moved(record, 0, bundle.mapping("/w", "/p"), set())
    assert moved["output"] == {"syrupy_report": {"collections": {"used": {"/p/a.ambr": ["test_a"]}}, "extensions": {}}}


@pytest.mark.parametrize(
    ("there", "here", "path", "mapped"),
    [
        ("/w/trees/1/p/tests", "/home/a/p/tests", "/w/trees/1/p/src/m.py", "/home/a/p/src/m.py"),
        ("/w/trees/1/p", "/home/a/p", "/w/trees/10/p/m.py", "/w/trees/10/p/m.py"),
        ("/home/a/p", "/home/a/p", "/home/a/p/m.py", "/home/a/p/m.py"),
        ("/home/a/p", "/home/a/p", "src/m.py", "src/m.py"),
        ("/mnt/p", "/p", "/mnt/p/m.py", "/p/m.py"),
    ],
)
def test_paths_of_a_copy_are_mapped(bundle, there, here, path, mapped):
    assert bundle.mapping(there, here)(path) == mapped


def test_coverage_of_a_worker_gets_own_paths(bundle, tmp_path, monkeypatch):
    coverage = pytest.importorskip("coverage")
    theirs, own = coverage.CoverageData(str(tmp_path / "theirs")), Space(config=Space(data_file=str(tmp_path / "own")))
    theirs.add_lines({"/copy/a.py": [1, 3]})
    monkeypatch.setattr(bundle.measure, "plugin_of", lambda _: Space(cov_controller=Space(combining_cov=own)))
    bundle.measure.add(None, (tmp_path / "theirs").read_bytes(), bundle.mapping("/copy", "/project"))
    (added,) = (coverage.CoverageData(str(path)) for path in tmp_path.glob("own.*"))
    added.read()
    assert sorted(added.lines("/project/a.py")) == [1, 3]

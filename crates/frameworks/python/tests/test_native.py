"""Tests that compiled libraries write their coverage and their buffers when a runner ends."""

import subprocess

import pytest

TESTS = """
import ctypes
def load(): return ctypes.CDLL("./shop.so")
{loading}
def test_0(): load().price(0)
def test_1(): load().price(1)
"""


def shell(folder, command):
    return subprocess.run(["sh", "-ec", command], cwd=folder, check=True, text=True, stdout=subprocess.PIPE).stdout


@pytest.mark.parametrize("loading", ["load()", ""])
def test_gcov_has_the_lines_of_all_runners(suite, keeper, loading):
    folder = suite(test_a=TESTS.format(loading=loading), **{"shop.c": "int price(int n) {\nif (n)\nreturn 1;\nreturn 2;\n}\n"})
    shell(folder, "gcc --coverage -fPIC -c shop.c; gcc --coverage -shared shop.o -o shop.so")
    assert keeper.share() == (0, "")
    assert "Lines executed:100.00% of 4" in shell(folder, "LC_ALL=C gcov shop.c")


def test_llvm_writes_a_profile_for_each_runner(suite, keeper, monkeypatch):
    folder = suite(test_a=TESTS.format(loading="load()"), **{"shop.rs": '#[no_mangle] pub extern "C" fn price(n: i32) -> i32 { n }'})
    shell(folder, "rustc -C instrument-coverage --crate-type cdylib shop.rs -o shop.so")
    monkeypatch.setenv("LLVM_PROFILE_FILE", "%p.profraw")
    assert keeper.share() == (0, "")
    assert [(folder / f"{runner.pid}.profraw").stat().st_size > 0 for runner in keeper.runners] == [True, True]


def test_a_file_that_c_has_left_open_is_flushed(suite, keeper):
    source = '#include <stdio.h>\nvoid price(int n) { fprintf(fopen("log", "a"), "%d", n); }\n'
    folder = suite(test_a=TESTS.format(loading="load().price(2)"), **{"shop.c": source})
    shell(folder, "gcc -fPIC -shared shop.c -o shop.so")
    assert keeper.share() == (0, "")
    assert keeper.said("done")["fork"]
    assert sorted((folder / "log").read_text()) == ["0", "1", "2"]


@pytest.mark.parametrize("content", ["b'code'", "b'\\x7fELF\\2\\1' + bytes(99)", "b'\\x7fELF\\2\\1' + b'\\xff' * 99"])
def test_mapped_code_that_is_no_library_is_ignored(suite, keeper, content):
    suite(
        test_a=f"""
        import mmap, pathlib
        pathlib.Path("made.so").write_bytes({content})
        with open("made.so", "rb") as file: kept = mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ | mmap.PROT_EXEC)
        def test_0(): pass
        """
    )
    assert keeper.share(slots=1) == (0, "")
    assert keeper.said("done")["fork"]

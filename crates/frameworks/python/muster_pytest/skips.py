"""Recognises a test that skips itself for lack of data, as in `if not orders: pytest.skip("no orders")`.

An earlier test may have made that data in pytest. Out of order, the skip would hide the test's result, so it is checked like a failure.
Most skips are about the machine or a parameter. Checking those would only cost time.
"""

from __future__ import annotations

from re import search
from traceback import walk_tb
from types import FrameType, ModuleType

from muster_pytest import state, timing

# Patterns for the reason. Most runs need none of them, so they are compiled on first use.
OTHER_TEST = r"\btest_\w+( must run| has to run| should run)? first|(previous|earlier|prior|preceding) (test|step)|(depends on|requires) test_"
LACK = r"^no \w|\bno \w+ (found|exist|in|to|yet)|not (been )?(found|created|stored|saved|enough)|\b(empty|nothing)\b|need at least"
MADE = r"\b(created|stored|saved|registered|yet|id|in (the )?(database|db))\b|_id\b"
MACHINE = (
    r"support|install|implement|import|module|librar|package|version|python|platform|windows|linux|darwin|compiler|executable|binary"
    r"|network|internet|ipv6|gpu|cuda|display|docker|locale|credential|api.?key|configured"
)
# Names of code that looks at the machine or at options.
PROBES = frozenset(("which", "platform", "version_info", "environ", "getenv", "getoption", "find_spec", "import_module", "importorskip"))
# A missing file is usually a large input that the checkout lacks.
FILE_PROBES = frozenset(("exists", "isfile", "isdir", "is_file", "is_dir"))
CLIENT_ERRORS = range(400, 500)


def lacks_data(skip: BaseException) -> bool:
    # pytest raises its own exception while it handles that of unittest.
    error = skip.__context__ if skip.__context__ is not None and type(skip.__context__).__name__ == "SkipTest" else skip
    frames = [frame for frame, _ in walk_tb(error.__traceback__) if timing.is_of_project(frame.f_code.co_filename)]
    if not frames:
        return False
    reason = str(skip).lower()
    if search(OTHER_TEST, reason):
        return True
    names, results = frames[-1].f_code.co_names, results_in(frames[-1])
    has_failed = error.__context__ is not None and not isinstance(error.__context__, (LookupError, StopIteration))
    if has_failed or not PROBES.isdisjoint(names) or search(MACHINE, reason):
        return False
    names_lack = bool(search(LACK, reason))
    if names_lack and search(MADE, reason):
        return True
    return FILE_PROBES.isdisjoint(names) and any(names_lack or is_nothing(value) for value in results)


def is_nothing(value: object) -> bool:
    """True for an empty container, and for the refusal of a web server. These need no English reason."""
    if any(type(value) is kind for kind in state.CONTAINERS):
        return not value
    fields = state.fields_of(value)
    return any(type(code := fields.get(name)) is int and code in CLIENT_ERRORS for name in ("status_code", "_status_code"))


def results_in(frame: FrameType) -> list[object]:
    """What the function had found out before it skipped the test."""
    code, values = frame.f_code, frame.f_locals
    names = code.co_varnames[code.co_argcount + code.co_kwonlyargcount :]
    found = (values[name] for name in names if name in values and name[0].isalpha() and name not in ("args", "kwargs"))
    return [value for value in found if type(value) is not ModuleType]

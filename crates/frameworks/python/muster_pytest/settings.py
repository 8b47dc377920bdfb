"""Recognises by names which tests change a setting of a library for the whole process, and which would notice that."""

from __future__ import annotations

import sys
from types import FunctionType
from typing import TYPE_CHECKING

from muster_pytest import limits, state, stores
from muster_pytest.surroundings import may_clean_up

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType

    from muster_pytest.callees import Callees
    from muster_pytest.surroundings import Test

# By module: the names that change a setting, each with another word that must be in the same function.
SETTERS = {
    "logging": {"dictConfig": "", "fileConfig": "", "setLevel": "", "propagate": "", "disable": "logging", "basicConfig": "force"},
    "decimal": {"setcontext": "", "prec": "getcontext", "rounding": "getcontext"},
    "numpy": {"seterr": "", "set_printoptions": ""},
    "pandas": {"set_option": ""},
}
# By module: the names and fixtures of a test that would notice.
USERS = {
    "logging": ("caplog", "assertLogs", "assertNoLogs"),
    "decimal": ("Decimal",),
    "numpy": ("np", "numpy"),
    "pandas": ("pd", "pandas"),
}


def used_by(tests: list[Test], callees: Callees) -> Iterator[Setting]:
    """Following calls is slow, so this leaves out the settings with no users or too many."""
    for setting in (Setting(module, callees) for module in SETTERS if module in sys.modules):
        if 0 < len({test.file for test in tests if setting.is_named_by(test)}) <= limits.LEAK_FILES_MAX:
            yield setting


def has_word(code: CodeType, word: str) -> bool:
    """Also finds the keywords of calls."""
    keywords = (name for each in code.co_consts if type(each) is tuple for name in each if type(name) is str)
    return not word or word in code.co_names or word in keywords


class Setting:
    def __init__(self, module: str, callees: Callees) -> None:
        self.module, self.callees = module, callees
        self.setters, self.users = SETTERS[module], frozenset(USERS[module])
        self.known: dict[tuple[FunctionType, int], bool] = {}

    def is_named_by(self, test: Test) -> bool:
        code = test.functions[0].__code__
        return not self.users.isdisjoint(code.co_names + code.co_varnames)

    def used_by(self, test: Test) -> set[str]:
        return {self.module} if self.is_named_by(test) else set()

    def left_by(self, test: Test) -> set[str]:
        def is_changed_by(functions: list[FunctionType]) -> bool:
            return any(self.is_changed_by(function, limits.CALL_DEPTH_MAX) for function in functions)

        if not is_changed_by(test.functions + test.around.preparing):
            return set()
        teardowns = self.callees.reached(filter(may_clean_up, test.around.for_each))
        return set() if any(self.setters_in(each.__code__) for each in teardowns) else {self.module}

    def setters_in(self, code: CodeType) -> list[str]:
        return [name for name in self.setters.keys() & code.co_names if has_word(code, self.setters[name])]

    def is_changed_by(self, function: FunctionType, depth: int) -> bool:
        if (function, depth) not in self.known:
            callees = self.called_by(function) if depth else []
            self.known[function, depth] = self.is_set_in(function) or any(self.is_changed_by(each, depth - 1) for each in callees)
        return self.known[function, depth]

    def is_set_in(self, function: FunctionType) -> bool:
        """A test that names a setter twice probably restores the setting. The application would set two loggers."""
        code, names = function.__code__, self.setters_in(function.__code__)
        if not (names and self.callees.is_near(function)):
            return bool(names)
        used = [step.argval for step in stores.steps_of(code) if type(step.argval) is str]
        return any(used.count(name) == 1 for name in names)

    def called_by(self, function: FunctionType) -> list[FunctionType]:
        """Also the commands of Click, which often set up logging."""
        named = self.callees.named_by(function)
        callbacks = (state.fields_of(value).get("callback") for value in named.objects) if "invoke" in function.__code__.co_names else ()
        commands = (self.callees.function_of(each) for each in callbacks if type(each) is FunctionType)
        return [*(callee for callee, _ in named.functions), *filter(None, commands)]

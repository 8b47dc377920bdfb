"""Checks of failures whose earlier tests are too slow to run again."""

import struct
from pathlib import Path

import pytest

NOTING = """
import pytest
@pytest.fixture(autouse=True)
def note(request):
    with open("ran", "a") as ran: print(request.node.name[5:], file=ran)
@pytest.fixture(scope="session")
def app(): pass
"""


class Shop:
    """The tests of `test_a.py` as (name, seconds, body), and one that wants goods."""

    def __init__(self, suite, keeper, tests, wanted):
        earlier = "".join(f"def test_{name}(request): {body}\n" for name, _, body in tests)
        buying = f"import shop\ndef test_buy(): assert shop.GOODS == {wanted}"
        shop = "class Goods(list): ...\nGOODS, KEY = Goods(), None"
        self.folder = suite(conftest=NOTING, shop=shop, lazy="", test_a=f"import os, shop\n{earlier}", test_b=buying)
        self.keeper, self.seconds = keeper, [seconds for _, seconds, _ in tests]
        *self.earlier, self.buy = keeper.load(env={"MUSTER_ONLY_WORKER": "1"})

    def fail_in(self, runner):
        with Path(self.keeper.output(0)).with_name("durations").open("r+b") as durations:
            durations.write(struct.pack(f"{len(self.seconds)}f", *self.seconds))
        assert runner.run(self.buy)[0]["shares_check"]

    def check(self, **more):
        (self.folder / "ran").unlink()
        result = self.keeper.fork(0, 2).run(self.buy, in_order=True, **more)[0]
        return "wider" if result.get("widens") else result["outcome"], (self.folder / "ran").read_text().split()


SLOW = ("slow", 20, "pass")
THREAD = "import threading; threading.Thread(target=threading.Event().wait, daemon=True).start()"
SETTING = "import logging; logging.disable()"
TRACES = ["import lazy", "shop.KEY = 1", "os.environ['SHOP'] = ''", "request.getfixturevalue('app')", THREAD, SETTING]


@pytest.mark.parametrize("trace", TRACES)
def test_quick_tests_and_those_with_traces_run_again(suite, keeper, trace):
    tests = [("first", 0.9, "pass"), SLOW, ("open", 1, f"{trace}; shop.GOODS.append(1)"), ("quick", 0.1, "pass")]
    shop = Shop(suite, keeper, tests, [1])
    keeper.fork(0, 2).run(*shop.earlier)
    shop.fail_in(keeper.fork(1, 2))
    assert shop.check() == ("passed", ["open", "quick", "buy"])


def test_a_pass_without_the_cause_does_not_count(suite, keeper):
    shop = Shop(suite, keeper, [SLOW, ("spoil", 10, "shop.GOODS.append(1)")], [])
    runners = [keeper.fork(slot, 2) for slot in range(2)]
    for runner, name in zip(runners, shop.earlier):
        runner.run(name)
    shop.fail_in(runners[1])
    assert shop.check() == ("wider", ["buy"])
    assert shop.check(wide=True) == ("failed", ["spoil", "buy"])


def test_a_whole_group_is_not_divided(suite, keeper):
    shop = Shop(suite, keeper, [("create", 0.1, "pass"), SLOW, ("delete", 0.1, "pass")], [1])
    keeper.fork(0, 2).run(*shop.earlier, whole_group=2**31)
    shop.fail_in(keeper.fork(1, 2))
    assert shop.check() == ("failed", ["buy"])

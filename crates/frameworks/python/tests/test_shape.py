"""Tests whose names differ between the list of the run and this process."""

import pytest

SUITE = "import pytest\n@pytest.mark.parametrize('value', {values})\ndef test_0(value): pass\n"


@pytest.mark.parametrize(
    ("listed", "here", "outcome"),
    [
        (["2026-12-26 10:50:54", "x"], ["2026-12-26 10:50:57", "x"], "passed"),
        (["3.11", "x"], ["3.12", "x"], "env"),
        (["case-100001", "case-100002"], ["case-100002"], "env"),
    ],
)
def test_only_long_numbers_may_differ(suite, keeper, listed, here, outcome):
    suite(test_a=SUITE.format(values=listed))
    lister = keeper.spawn("collect")
    keeper.hear_list()
    assert lister.wait(30) == 0
    names, shape = keeper.names(), keeper.said("header")["shape"]
    suite(test_a=SUITE.format(values=here) + "# Another size, so that Python compiles it again.\n")
    keeper.load(env={"MUSTER_LIST_SHAPE": shape})
    assert keeper.fork().run(names[0])[0]["outcome"] == outcome

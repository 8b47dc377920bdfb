"""Event loops that the suite makes while it is loaded."""

import pytest

LOOP = "import asyncio, os, signal, socket, threading\nloop = asyncio.new_event_loop()\nasyncio.set_event_loop(loop)\n"
# The runner that sleeps in its loop would miss a wake-up that the other one has read.
WAKES = """
import os
from conftest import *
def opened():
    return [os.fstat(each).st_ino for each in WAKER], open(f"/proc/self/fdinfo/{POLLER}").read().split("tfd:")[1:]
def test_0(record_property):
    wakers, watched = opened()
    record_property("waker", wakers[0])
    assert [f"ino:{wakers[0]:x} " in line for line in watched] == [True]
    assert not any(map(os.get_inheritable, (POLLER, *WAKER))) and not any(map(os.get_blocking, WAKER))
    wait_for_thread()
"""
ASYNCIO = f"""{LOOP}
POLLER, WAKER = loop._selector.fileno(), (loop._ssock.fileno(), loop._csock.fileno())
loop.run_until_complete(asyncio.sleep(0))
def wait_for_thread():
    assert asyncio.get_event_loop() is loop
    assert loop.run_until_complete(loop.run_in_executor(None, int, "7")) == 7
"""
TWISTED = """
from twisted.internet import reactor
POLLER, WAKER = reactor._poller.fileno(), (reactor.waker.i, reactor.waker.o)
def wait_for_thread():
    reactor.callInThread(reactor.callFromThread, reactor.stop)
    reactor.run()
"""


@pytest.mark.parametrize("kind", ["asyncio", "twisted"])
def test_each_forked_runner_has_its_own_loop(suite, keeper, kind):
    suite(conftest={"asyncio": ASYNCIO, "twisted": TWISTED}[kind], test_a=WAKES)
    names = keeper.load()
    results = [keeper.fork(slot, 2).run(*names)[0] for slot in (0, 1)]
    assert [result["outcome"] for result in results] == ["passed", "passed"], results
    assert results[0]["properties"] != results[1]["properties"]


@pytest.mark.parametrize(
    "busy",
    [
        "kept = socket.socket(type=socket.SOCK_DGRAM); loop.add_reader(kept, print)",
        "loop.add_signal_handler(signal.SIGUSR1, print)",
        "import select; kept = select.epoll()",
        "kept = socket.socketpair()",
    ],
)
def test_a_loop_with_work_is_not_forked(suite, keeper, busy):
    suite(conftest=LOOP + busy, test_a="def test_0(): pass")
    keeper.load()
    assert "was opened while the suite was loaded" in keeper.ready()["why"]


@pytest.mark.parametrize("end", ["other.close()", "del other"])
def test_a_closed_loop_is_left_alone(suite, keeper, end):
    """The collector closes a forgotten loop after muster has looked at it."""
    suite(conftest=f"{LOOP}other = asyncio.new_event_loop()\n{end}", test_a="def test_0(): pass")
    names = keeper.load()
    assert keeper.fork().run(*names)[0]["outcome"] == "passed"

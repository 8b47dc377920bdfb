"""SIGURG, by which the keeper or the template reaches a runner during a test. A process without a handler ignores it."""

from __future__ import annotations

import signal
import threading
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType

    Handler = Callable[[int, FrameType | None], None]

# Tests may replace these.
_signal, _getsignal = signal.signal, signal.getsignal
_handlers: list[Handler] = []


def listen(handler: Handler) -> bool:
    """False if the suite has a handler of its own, or if this is not the main thread."""
    if _getsignal(signal.SIGURG) not in (signal.SIG_DFL, _dispatch) or threading.current_thread() is not threading.main_thread():
        return False
    _handlers.append(handler)
    _signal(signal.SIGURG, _dispatch)
    return True


def _dispatch(number: int, frame: FrameType | None) -> None:
    for handler in _handlers:
        handler(number, frame)

"""Ends this process if something hangs while the keeper has no time limit for it."""

import faulthandler
import os
from time import monotonic


class Watchdog:
    """Its thread pauses for each fork: a child would wait forever when pytest cancels the timer."""

    def __init__(self) -> None:
        self.until = 0.0
        self.descriptor = -1
        os.register_at_fork(before=self.pause, after_in_parent=self.resume, after_in_child=self.forget)

    def start(self, seconds: float, descriptor: int) -> None:
        self.until, self.descriptor = monotonic() + seconds, descriptor
        self.resume()

    def stop(self) -> None:
        self.pause()
        self.forget()

    def pause(self) -> None:
        if self.until:
            faulthandler.cancel_dump_traceback_later()

    def resume(self) -> None:
        if self.until:
            faulthandler.dump_traceback_later(max(self.until - monotonic(), 0.001), exit=True, file=self.descriptor)

    def forget(self) -> None:
        self.until = 0.0

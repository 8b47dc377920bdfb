"""What a runner prints while it exits: the reports of exit handlers, and the errors that Python ignores then."""

from __future__ import annotations

import contextlib
import sys
from typing import TYPE_CHECKING

from muster_pytest import capture, limits

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from muster_pytest.runner import Runner

# How Python begins the report of such an error. Before 3.10, that of an exit handler has the second form.
ERRORS = ("Exception ignored", "Error in atexit")


@contextlib.contextmanager
def kept(runner: Runner, is_own: bool) -> Iterator[None]:
    """Leaves the output of this block to the template. Unless it `is_own`, the template prints it too, and only errors are kept."""
    capture.flush()
    start = runner.stdio.size()
    yield
    capture.flush()
    # A handler may have given up the rights to these files. Then nobody can be told.
    with contextlib.suppress(OSError):
        cut = max(start, runner.stdio.size() - limits.LAST_OUTPUT_BYTES_MAX)
        text = runner.stdio.read_from(cut).decode(errors="replace")
        # The keeper shows all output of a runner that fails.
        if text.strip() and not runner.has_added_failure and (is_own or any(error in text for error in ERRORS)):
            runner.journal.append({"last_output": ("[the beginning is left out]\n" if cut > start else "") + text})


def tell(texts: Iterable[str]) -> None:
    """In the template: shows equal outputs only once."""
    for text in dict.fromkeys(texts):
        sys.stderr.write(text if text.endswith("\n") else text + "\n")

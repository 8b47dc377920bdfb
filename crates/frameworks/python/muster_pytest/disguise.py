"""Makes this process look like that of the command `pytest`."""

from __future__ import annotations

import inspect
import os
import sys
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from types import FrameType, ModuleType


def hide_modules() -> list[ModuleType]:
    """Takes muster out of `sys.modules`, where pyfakefs and freezegun look through all. The caller must keep the result."""
    modules = [sys.modules.pop(name) for name in [*sys.modules] if name.partition(".")[0] == __package__]
    adopt_frames([str(module.__file__) for module in modules])
    for module in modules:
        # coverage.py skips names that begin with "<". Otherwise `--cov` without a source would measure muster, too.
        module.__file__ = f"<muster>/{os.path.basename(str(module.__file__))}"
    return modules


def adopt_frames(files: list[str]) -> None:
    """Gives muster's frames to the main module. For a frame without a module, each `inspect.stack()` searches all modules."""
    inspect.modulesbyfile.update(dict.fromkeys(files, "__main__"))
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        # Those of `runpy` have no file, and the command `pytest` lacks them.
        for file in (frame.f_code.co_filename, os.path.abspath(frame.f_code.co_filename)):
            inspect.modulesbyfile.setdefault(file, frame.f_globals["__name__"])
        frame = frame.f_back


def become_command(arguments: list[str]) -> None:
    main = sys.modules["__main__"]
    # Hypothesis would take constants from muster's file, and generate other inputs from the same seed.
    main.__file__ = os.path.join(os.path.dirname(pytest.__file__), "__main__.py")
    # From Python 3.14 on, argparse would put `python` before the name of each program.
    main.__spec__ = main.__package__ = None
    script = os.path.join(os.path.dirname(sys.executable), "pytest")
    sys.argv = [script if os.path.exists(script) else "pytest", *arguments]
    getattr(sys, "orig_argv", [])[-len(sys.argv) :] = sys.argv
    # Shells put the command there, and some programs read it to notice pytest.
    if "_" in os.environ:
        os.environ["_"] = sys.argv[0]

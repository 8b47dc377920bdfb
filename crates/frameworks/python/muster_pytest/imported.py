"""The project's own files that the suite has loaded. Workers need them, even if git ignores them."""

from __future__ import annotations

import glob
import os
import sys

from muster_pytest import environment, limits, state


def files() -> list[str]:
    """Real paths of modules, of compiled modules beside them, which tests may import later, and of the packages' metadata."""
    modules = {vars(module)["__file__"] for module in list(sys.modules.values()) if state.is_own_module(module)}
    folders = {folder: os.path.realpath(folder) for folder in map(os.path.dirname, modules)}
    found = {os.path.join(folders[os.path.dirname(path)], os.path.basename(path)) for path in modules}
    patterns = [(folder, "*.so") for folder in folders.values()]
    patterns += [(entry, "*.egg-info/*") for entry in sys.path if isinstance(entry, str) and not environment.installed(entry)]
    for folder, pattern in patterns:
        found.update(glob.glob(os.path.join(glob.escape(os.path.realpath(folder)), pattern)))
    kept, size = [], 0
    # The files of tests come last: there may be too many, and git rarely ignores them. Names that are not UTF-8 cannot be sent.
    for path in sorted(filter(str.isprintable, found), key=lambda path: (os.path.basename(path).startswith("test_"), path)):
        size += len(path)
        if size > limits.LISTING_BYTES_MAX:
            break
        kept.append(path)
    return kept

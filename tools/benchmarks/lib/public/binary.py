"""Finds the grapevine to measure, and builds one only if there is none."""

import os
import shutil
from pathlib import Path

from ..run import BIN, BenchmarkError, build


def find_folder(may_be_installed: bool, may_build: bool) -> Path | None:
    """GV_BIN goes before the PATH, and that before this checkout. None means that it would have to be built."""
    if named := os.environ.get("GV_BIN"):
        if not shutil.which("grapevine", path=named):
            raise BenchmarkError(f"GV_BIN is {named!r}, which has no program grapevine. Correct or unset it.")
        return Path(named).resolve()
    if may_be_installed and (installed := shutil.which("grapevine")):
        return Path(installed).parent.resolve()
    if may_build:
        build("grapevine", setup="--ask")
    return BIN.resolve() if (BIN / "grapevine").exists() else None

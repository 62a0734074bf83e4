"""What packages say about the checkout from which they are made."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUMMARY = "A router for LLM inference engines"


def version() -> str:
    return str(re.findall(r"^project\(grapevine VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text(), re.M)[0])


def git(*arguments: str) -> str:
    """Return the output of git, which is empty in an unpacked archive."""
    if not (ROOT / ".git").exists() or not shutil.which("git"):
        return ""
    return subprocess.run(["git", *arguments], cwd=ROOT, stdout=subprocess.PIPE, text=True).stdout


def epoch() -> int:
    """Return the date of all files in a package: that of the commit, or without one, that of the changelog."""
    given = os.environ.get("SOURCE_DATE_EPOCH") or git("log", "-1", "--no-show-signature", "--format=%ct")
    return int(given or (ROOT / "CHANGELOG.md").stat().st_mtime)


def files() -> list[str]:
    """Return the files that git tracks, or without git, all but build products."""
    names = git("ls-files", "-z").split("\0")[:-1]
    if not names:
        paths = (path.relative_to(ROOT) for path in ROOT.rglob("*"))
        names = [str(p) for p in paths if p.parts[0] not in ("build", "dist", ".git") and "__pycache__" not in p.parts]
    return [name for name in names if (ROOT / name).is_file()]

"""How the working tree differs from the last commit on which `tools/check --all` passed."""

import re
import subprocess
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

MARKER = "tests/last_full_check.txt"
HUNK = re.compile(r"^@@ -\S+ \+(\d+)(?:,(\d+))? @@", re.M)


class UnknownChangesError(Exception):
    """The message says why nobody can tell what has changed."""


def git(root: Path, *words: str) -> str:
    command = ["git", "-C", str(root), "-c", "core.quotePath=false", "--literal-pathspecs", *words]
    return subprocess.run(command, check=True, capture_output=True, encoding="utf-8", errors="replace").stdout


@dataclass(frozen=True)
class Changes:
    root: Path
    base: str
    paths: tuple[str, ...]  # A moved file has both of its paths here.

    def text_now(self, path: str) -> str:
        file = self.root / path
        return file.read_text(encoding="utf-8", errors="replace") if file.is_file() else ""

    def text_before(self, path: str) -> str:
        try:
            return git(self.root, "show", f"{self.base}:{path}")
        except subprocess.CalledProcessError:
            return ""

    @cached_property
    def moves(self) -> list[str]:
        words = ["diff", "--name-status", "--find-renames=25%", "-l0", "--diff-filter=R", self.base]
        return git(self.root, *words).splitlines()

    def written_lines(self, path: str) -> set[int]:
        """The numbers of the lines that were added or changed. A file that was moved has only its edits."""
        former = [line.split("\t")[1] for line in self.moves if line.endswith(f"\t{path}")]
        diff = git(self.root, "diff", "--unified=0", "--find-renames=25%", self.base, "--", path, *former)
        return {n for start, count in HUNK.findall(diff) for n in range(int(start), int(start) + int(count or 1))}


def changes_of(root: Path) -> Changes:
    try:
        base = re.findall(r"^[0-9a-f]{7,}$", (root / MARKER).read_text(encoding="utf-8"), re.M)[0]
    except OSError, IndexError:
        raise UnknownChangesError(f"{MARKER} names no commit") from None
    try:
        changed = git(root, "diff", "--name-only", "--no-renames", "-z", f"{base}^{{commit}}", "--")
        untracked = git(root, "ls-files", "--others", "--exclude-standard", "-z")
    except OSError, subprocess.CalledProcessError:
        raise UnknownChangesError(f"the history lacks {base[:8]}, the commit of {MARKER}") from None
    return Changes(root, base, tuple(sorted(filter(None, (changed + untracked).split("\0")))))

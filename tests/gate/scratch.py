"""A repository of a few files, on whose first commit `tools/check --all` is said to have passed."""

import tempfile
import unittest
from collections.abc import Mapping
from pathlib import Path

from gate.changes import MARKER, git


class ScratchTest(unittest.TestCase):
    def begin(self, files: Mapping[str, str]) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        git(self.root, "init", "--quiet")
        self.commit({".gitignore": "build/\n", **files})
        self.commit({MARKER: f"# A comment.\n{git(self.root, 'rev-parse', 'HEAD')}"})

    def write(self, files: Mapping[str, str]) -> None:
        for path, text in files.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text, encoding="utf-8")

    def commit(self, files: Mapping[str, str]) -> None:
        self.write(files)
        git(self.root, "add", "--all")
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgSign=false"]
        git(self.root, *identity, "commit", "--quiet", "--message", "change")

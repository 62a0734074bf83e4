"""Mock engines, and the command in front of them."""

import contextlib
import io
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import public
from launcher.cluster import start_engines
from launcher.loopback import url_of
from lib.load.store import Store
from lib.run import processes


class WithEngines(unittest.TestCase):
    def setUp(self) -> None:
        self.group = self.enterContext(processes())
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.results = self.folder / "results"

    def engines(self, *flags: object, count: int = 2) -> list[str]:
        """Like vLLM without its development mode, they have no route that flushes their caches."""
        return list(map(url_of, start_engines(self.group, "--kind", "vllm", "--count", count, *flags)))

    def public(self, *arguments: object) -> str:
        """Returns what it printed."""
        words, printed = ["public", "--results", str(self.results), *map(str, arguments)], io.StringIO()
        with (
            mock.patch.object(sys, "argv", words),
            contextlib.redirect_stdout(printed),
            contextlib.redirect_stderr(printed),
        ):
            try:
                public.main()
            except SystemExit as ended:
                self.fail(f"it ended with {ended.code}:\n{printed.getvalue()}")
        return printed.getvalue()

    def store(self) -> Store:
        return public.store_in(self.results)

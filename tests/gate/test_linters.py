"""clang-tidy and shellcheck see all code that has changed, and none that is older than they are."""

import json
from pathlib import Path
from unittest import mock

from scratch import ScratchTest

from gate import linters


def flawed(name: str) -> str:
    return f"static inline int {name}(const char *text) {{ return atoi(text); }}\n"


STDLIB = "#include <stdlib.h>\n"
FILES = {
    "src/old.c": f'{STDLIB}#include "old.h"\n{flawed("old")}',
    "src/old.h": flawed("in_old_header"),
    "src/new.c": f'{STDLIB}#include "outer.h"\n#include "old.h"\n',
    "src/outer.h": '#include "inner.h"\n',
    "src/inner.h": "",
    "old.sh": "#!/bin/sh\necho $1\n",
}
OLD = {"src/old.c", "src/old.h", "old.sh"}


class Linters(ScratchTest):
    def setUp(self) -> None:
        self.begin({**FILES, ".clang-tidy": Path(".clang-tidy").read_text(encoding="utf-8")})
        self.enterContext(mock.patch.object(linters, "CACHE", self.root / "build/cache"))
        sources = [self.root / "src" / name for name in ("old.c", "new.c", "added.c")]
        entries = [{"directory": str(self.root), "command": f"cc -o o -c {one}", "file": str(one)} for one in sources]
        self.write({"build/dev/compile_commands.json": json.dumps(entries)})

    def places(self, only_changed: bool = True) -> list[str]:
        linters.hash_of.cache_clear()
        files = linters.choose(self.root, OLD, only_changed)
        found = "".join(linters.lint(self.root, path, scope) for path, scope in files.items())
        return sorted({":".join(finding.split(":")[:2]) for finding in linters.FINDING.split(found)[1:]})

    def test_old_code_is_left_alone(self) -> None:
        self.assertEqual(linters.choose(self.root, OLD, True), {})
        self.assertEqual(self.places(only_changed=False), [])

    def test_a_finding_counts_in_each_kind_of_changed_code(self) -> None:
        for path, added, line in [
            ("src/new.c", flawed("planted"), 4),
            ("src/added.c", STDLIB + flawed("planted"), 2),
            ("src/inner.h", flawed("planted"), 1),
            ("src/old.c", flawed("planted"), 4),
            ("src/old.h", flawed("planted"), 2),
            ("old.sh", "echo $2\n", 3),
            ("added", "#!/usr/bin/env bash\necho $1\n", 2),
        ]:
            with self.subTest(path=path):
                self.setUp()
                self.places(only_changed=False)  # what is kept from this run must hide nothing
                self.commit({path: FILES.get(path, "") + added})
                self.assertEqual(self.places(), [f"{path}:{line}"])
                self.assertEqual(self.places(), [f"{path}:{line}"])

    def test_a_file_that_does_not_compile_fails(self) -> None:
        self.commit({"src/outer.h": '#include "missing.h"\n'})
        self.assertEqual(self.places(), ["src/outer.h:1"])

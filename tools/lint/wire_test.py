#!/usr/bin/env python3
"""tools/lint/wire_test.py: wire.py refuses each sort of break, accepts additions, and says what it cannot compare.

Ends with "wiretest: N passed, N failed".
"""

import contextlib
import io
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import wire

TODAY = wire.working_sources(wire.ROOT)
Edit = tuple[str, str, str]  # a file, a text in it, and what replaces that text

REQUESTS = "uint32 requests = 1;"
BREAKS: list[tuple[str, list[Edit]]] = [
    ("SAME_NUMBER", [("node_records", REQUESTS, "uint32 requests = 900;")]),
    ("SAME_NUMBER", [("node_records", REQUESTS, "uint32 requests = 900; reserved 1;")]),
    ("SAME_NUMBER", [("node_records", "loaded_us = 2;", "loaded_us = 900; reserved 2;")]),
    ("FIELD_SAME_NAME", [("tries", "key = 2;", "key = 3;"), ("tries", "worker = 3;", "worker = 2;")]),
    ("FIELD_SAME_TYPE", [("node_records", REQUESTS, "string requests = 1;")]),
    ("FIELD_SAME_TYPE", [("node_records", REQUESTS, "uint64 requests = 1;")]),
    ("FIELD_SAME_TYPE", [("node_records", "Tier disk = 9;", "Admission disk = 9;")]),
    ("FIELD_SAME_CARDINALITY", [("shared_records", "repeated string models", "string models")]),
    ("FIELD_SAME_CARDINALITY", [("shared_records", "string runtime", "repeated string runtime")]),
    ("FIELD_SAME_ONEOF", [("mesh", "Tree tree = 15;", ""), ("mesh", "reserved 8,", "Tree tree = 15; reserved 8,")]),
    ("FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED", [("node_records", REQUESTS, "")]),
    ("RESERVED_MESSAGE_NO_DELETE", [("node_records", "reserved 15;", "uint32 reused = 15;")]),
    ("ENUM_VALUE_NO_DELETE_UNLESS_NUMBER_RESERVED", [("records", "DRAIN = 2;", "")]),
    ("SAME_NUMBER", [("records", "DRAIN = 2;", "DRAIN = 900; reserved 2;")]),
    ("ENUM_VALUE_SAME_NAME", [("records", "DRAIN = 2;", "DRAIN = 3;"), ("records", "REMOVAL = 3;", "REMOVAL = 2;")]),
    ("PACKAGE_MESSAGE_NO_DELETE", [("shared_records", "message Setting {", "message Option {")]),
]
COMPATIBLE: list[Edit] = [
    ("records", "DRAIN = 2;", "DRAIN = 2; NOVELTY = 900;"),
    ("shared_records", "message Drain {}", "message Drain { string why = 900; } message Novelty { bool on = 1; }"),
    ("mesh", "TYPED_RECORDS = 1;", "TYPED_RECORDS = 1; NOVEL_FEATURE = 1048576;"),
    ("mesh", "Tree tree = 15;", "Tree tree = 15; Tree other_tree = 900;"),
    ("membership", "string accuser = 9;", "reserved 9;"),
    ("records", "REMOVAL = 3;", "reserved 3;"),
    ("shared_records", "message Removal {}", ""),
    ("node_records", "message Load {", "message Removal {} message Load {"),
]


def edited(edits: list[Edit]) -> wire.Sources:
    sources = dict(TODAY)
    for stem, text, replacement in edits:
        assert text in sources[f"{stem}.proto"], f"{stem}.proto no longer has: {text}"
        sources[f"{stem}.proto"] = sources[f"{stem}.proto"].replace(text, replacement, 1)
    return sources


class Rules(unittest.TestCase):
    def test_each_sort_of_break_is_refused(self) -> None:
        old = wire.build(TODAY)
        for rule, edits in BREAKS:
            with self.subTest(edits):
                self.assertIn(rule, [line.split(":")[0] for line in wire.breaks(wire.build(edited(edits)), old)])

    def test_additions_reserved_deletions_and_moves_are_accepted(self) -> None:
        self.assertEqual(wire.breaks(wire.build(edited(COMPATIBLE)), wire.build(TODAY)), [])


class History(unittest.TestCase):
    """Each case has a repository whose first commit is release 1.0.0."""

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.folder / "origin"
        (self.root / "proto").mkdir(parents=True)
        (self.root / "tools").mkdir()
        self.git("init")
        self.commit("uint32 a = 1;")
        (self.root / "tools/build-releases").write_text(f"commits=([1.0.0]={self.git('rev-parse', 'HEAD')})")

    def git(self, *words: str) -> str:
        settings = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *settings, *words], cwd=self.root, stderr=subprocess.PIPE, text=True)

    def write(self, fields: str) -> None:
        text = f'syntax = "proto3"; package mesh; message M {{ {fields} }}'
        (self.root / "proto/mesh.proto").write_text(text)

    def commit(self, fields: str, message: str = "change") -> None:
        self.write(fields)
        self.git("add", ".")
        self.git("commit", "-m", message)

    def assert_check(self, code: int, pattern: str) -> None:
        with contextlib.redirect_stdout(io.StringIO()) as output:
            self.assertEqual(wire.check(self.root), code, output.getvalue())
        self.assertRegex(output.getvalue(), pattern)

    def test_a_break_is_found_before_its_commit_and_behind_later_ones(self) -> None:
        self.commit("uint32 a = 1; uint32 b = 2;")
        self.write("uint32 a = 1; string b = 2;")
        self.assert_check(1, "not ok 3 - the format of commit")
        self.commit("uint32 a = 1; string b = 2;")
        self.commit("uint32 a = 1; string b = 2; bool c = 3;")
        self.assert_check(1, "4 passed, 1 failed")

    def test_a_declared_break_passes_unless_it_concerns_a_release(self) -> None:
        self.commit("uint32 a = 1; uint32 b = 2;")
        self.commit("uint32 a = 1; string b = 2;", "change\n\nWire-Break: b was never released")
        self.assert_check(0, "3 passed, 0 failed")
        self.commit("string a = 1; string b = 2;", "change\n\nWire-Break: a is a text")
        self.assert_check(1, "not ok 2 - the format of release 1.0.0")

    def test_a_release_that_nodes_refuse_does_not_count(self) -> None:
        first = self.git("rev-parse", "HEAD").strip()
        self.commit("string a = 1;")
        last = self.git("rev-parse", "HEAD").strip()
        (self.root / "tools/build-releases").write_text(f"commits=([0.6.0]={first} [0.7.0]={last})")
        self.assert_check(0, "ok 2 - the format of release 0.7.0\nwire: 2 passed")

    def test_a_shallow_clone_has_its_last_commit_and_an_archive_nothing(self) -> None:
        self.commit("uint32 a = 1; uint32 b = 2;")
        self.git("clone", "--depth", "1", self.root.as_uri(), str(self.folder / "shallow"))
        self.root = self.folder / "shallow"
        self.assert_check(0, "release 1.0.0 # SKIP")
        self.write("string a = 1; uint32 b = 2;")
        self.assert_check(1, "not ok 3 - the format of commit")
        shutil.rmtree(self.root / ".git")
        self.assert_check(0, "release 1.0.0 # SKIP.*\n.*the last commit # SKIP")


if __name__ == "__main__":
    wire.install_buf()
    result = unittest.main(exit=False).result
    failed = len(result.failures) + len(result.errors)
    print(f"wiretest: {max(result.testsRun - len(result.skipped) - failed, 0)} passed, {failed} failed")
    sys.exit(1 if failed else 0)

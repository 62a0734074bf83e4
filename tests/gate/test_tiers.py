"""A change adds the tiers that it concerns to the gate, and no others."""

import re
import shutil
from pathlib import Path

from scratch import ScratchTest

from gate.changes import MARKER
from gate.tiers import TIERS, plan

STEPS = [tier.step for tier in TIERS]
PLAIN = "int gv_twice(int x)\n{\n    return 2 * x;\n}\n"
LOCKED = "void gv_count(struct counter *counter)\n{\n    gv_mutex_lock(&counter->lock);\n}\n"
CHANGES = [
    ("src/proxy/plain.c", PLAIN + "static const int limit = 3;\nstatic int thrice(int x);\n", []),
    ("tests/unit/base/test_plain.c", PLAIN, []),
    ("tests/e2e/tenants.test.js", "test();\n", []),
    ("src/proxy/plain.c", LOCKED, ["tsan"]),
    ("src/proxy/locked.c", PLAIN, ["tsan"]),
    ("src/proxy/plain.c", PLAIN + "static unsigned request_count;\n", ["tsan"]),
    ("src/proxy/plain.c", PLAIN.replace("{\n", "{\n    static char text[64] = {0};\n"), ["tsan"]),
    ("src/proxy/plain.c", PLAIN + "struct gv_buf *gv_last;\n", ["tsan"]),
    ("src/net/loop.c", PLAIN, ["tsan"]),
    ("src/routing/score/pick.c", PLAIN, ["statistics"]),
    ("include/grapevine/routing/fingerprint.h", PLAIN, ["statistics"]),
    ("src/admin/store.c", PLAIN, ["openapi"]),
    ("src/admin/dashboard/page/index.html", "<p>\n", ["browser", "openapi"]),
    ("src/base/mem_limit.c", PLAIN, ["container"]),
    ("docs/start/a guide, übersetzt.md", "# A guide\n", ["manual"]),
    ("packaging/formats/deb.py", "pass\n", ["packages"]),
    ("tools/benchmarks/mesh.py", "pass\n", ["bench"]),
    ("tools/mockworker/api.c", PLAIN, ["mock"]),
    (".clang-tidy", "Checks: '*'\n", ["tidy"]),
    ("cmake/tests.cmake", "# Nothing.\n", [step for step in STEPS if step != "tidy"]),
]


class Tiers(ScratchTest):
    def setUp(self) -> None:
        self.begin({"src/proxy/plain.c": PLAIN, "src/proxy/locked.c": LOCKED, "src/net/moved.c": PLAIN})

    def test_a_change_counts_whether_it_is_committed_or_not(self) -> None:
        for path, text, steps in CHANGES:
            with self.subTest(path=path, text=text):
                self.setUp()
                self.write({path: text})
                self.assertEqual(plan(self.root)[0], steps)
                self.commit({})
                self.commit({"CHANGELOG.md": "A later commit hides nothing.\n"})
                self.assertEqual(plan(self.root)[0], steps)

    def test_a_file_counts_where_it_was_moved_from(self) -> None:
        (self.root / "src/net/moved.c").rename(self.root / "src/proxy/moved.c")
        self.commit({})
        self.assertEqual(plan(self.root)[0], ["tsan"])

    def test_each_tier_is_explained(self) -> None:
        self.write({"src/routing/score/pick.c": ""})
        told = "\n".join(plan(self.root)[1])
        self.assertRegex(told, r"added +statistics +for src/routing/score/pick.c")
        self.assertRegex(told, r"left out +tsan +no change concerns threads")
        self.assertEqual(sorted(re.findall(r"^  (?:added|left out) +(\w+)", told, re.M)), sorted(STEPS))

    def assert_every_tier_runs(self, because: str) -> None:
        steps, lines = plan(self.root)
        self.assertEqual(steps, STEPS)
        self.assertIn(because, lines[0])

    def test_every_tier_runs_if_the_changes_are_unknown(self) -> None:
        self.write({MARKER: "0123456789abcdef\n"})
        self.assert_every_tier_runs("the history lacks 01234567")
        self.write({MARKER: "# Only a comment.\n"})
        self.assert_every_tier_runs("names no commit")
        self.setUp()
        shutil.rmtree(self.root / ".git")
        self.assert_every_tier_runs("the history lacks")

    def test_the_check_has_a_step_for_each_tier(self) -> None:
        check = Path("tools/check").read_text(encoding="utf-8")
        self.assertIn(f"tier_steps=({' '.join(STEPS)})", check)
        for step in STEPS:
            self.assertRegex(check, rf"\bwants {step}\b")

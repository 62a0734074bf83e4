"""From the searches and runs of `tools/bench overload --docs` to its data, and from that to the manual."""

import contextlib
import io
import json
import math
import shutil
import tempfile
import unittest
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any
from unittest import mock

import overload
from lib import tuning
from lib.overload import kept, manual, on_dynamo
from lib.overload.figures import Figures
from lib.overload.kept import Conditions, Point, Record
from lib.overload.part import Part
from lib.overload.points import LATENESS_MAX_S, SECONDS
from lib.overload.report import IMAGES, PAGE
from lib.overload.sweep import FRONTIER
from lib.published import RESULTS
from lib.run import BenchmarkError

DYNAMO, TODAY = on_dynamo.PART, Conditions(SECONDS, "", "today")
LUCKY, BEST, FAILING = tuning.DYNAMO_OVERLOADED[:3]


def record(per_minute: float, *failures: str, p99_s: float = 3) -> Record:
    return Record({"turns": Figures(per_minute / 60, 0.5, 1, 1, 2, p99_s, 4, False, failures)}, TODAY, 0)


def modelled(point: Point) -> Record:
    if point.tuning == FAILING:
        return record(900, "503")
    if point.seed in tuning.SEEDS:
        return record({LUCKY: 210 if point.seed == tuning.SEEDS[0] else 100, BEST: 200}.get(point.tuning, 100))
    usual = 200 if point.tuning == BEST else 105 if point.router == "kv" else 100
    return record(usual + point.seed**2, *["503"] * (point.router == "thunderagent"))


class Publishing(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(PAGE.parent, folder / PAGE.parent)
        self.enterContext(contextlib.chdir(folder))
        IMAGES.mkdir()

    def compare(self, part: Part = DYNAMO, **options: Any) -> list[Point]:
        """Returns the points that were measured."""
        measure = mock.Mock(side_effect=lambda wave, *_: {point: modelled(point) for point in wave})
        with (
            mock.patch.multiple(overload, measure_wave=measure, installed=lambda *_: contextlib.nullcontext()),
            contextlib.redirect_stdout(io.StringIO()),
            contextlib.redirect_stderr(io.StringIO()),
        ):
            usual: dict[str, Any] = {"routers": part.contenders, "loads": part.loads, "docs": True}
            overload.compare(part, at_once=20, trace=PAGE, **usual | options)
        return [point for call in measure.call_args_list for point in call.args[0]]

    def test_the_page_has_medians_and_says_who_is_ahead_and_who_failed(self) -> None:
        self.compare()
        page = " ".join(PAGE.read_text().split())
        self.assertIn("48 agents | turns/min | 104 | 109 | **204** | 104 | 104 | | | its spread | 8 |", page)
        self.assertIn("medians of 3 runs of 180 s. Requests failed behind ThunderAgent (9).", page)
        self.assertIn(f"`{BEST}` | 48 agents | | ThunderAgent | its defaults |", page)

    def test_nothing_is_measured_twice(self) -> None:
        points = self.compare(routers=("kv-tuned",)) + self.compare() + self.compare(FRONTIER)
        self.assertEqual(len(points), len(set(points)))
        self.assertEqual(
            {point.tuning for point in points if point.seed not in tuning.SEEDS},
            {"", BEST, tuning.THUNDERAGENT_BOUNDED},
        )
        self.assertEqual(self.compare(), [])
        self.assertIn("tuned SMG", (IMAGES / "frontier.svg").read_text())

    def test_the_page_waits_for_all_points(self) -> None:
        before = PAGE.read_text()
        self.compare(routers=DYNAMO.contenders[1:])
        self.assertEqual(PAGE.read_text(), before)

    def test_again_replaces_the_named_points_and_keeps_the_others(self) -> None:
        self.compare()
        before = kept.read(RESULTS, DYNAMO.data)
        again = self.compare(routers=("kv-tuned",), loads=("2.0",), again=True)
        self.assertEqual(again, [Point("2.0", "kv", BEST, seed) for seed in (1, 2, 3)])
        self.assertEqual(kept.read(RESULTS, DYNAMO.data), before)

    def test_other_runs_take_the_published_winner_and_publish_nothing(self) -> None:
        options: dict[str, Any] = {"routers": ("kv-tuned",), "loads": ("0.7",), "docs": False}
        self.assertRaisesRegex(BenchmarkError, "needs its search", self.compare, **options)
        self.compare()
        self.assertEqual(self.compare(**options, keep=Path("own")), [Point("0.7", "kv", BEST)])
        self.assertNotIn(Point("0.7", "kv", BEST), kept.read(RESULTS, DYNAMO.data))
        self.assertEqual(self.compare(**options, combine=Path("own")), [])
        self.assertRaisesRegex(BenchmarkError, "with the seed 2", self.compare, **options, combine=Path("own"), runs=2)
        self.assertRaisesRegex(BenchmarkError, "another --seed", self.compare, **options, seed=tuning.SEEDS[0])

    def test_points_that_do_not_compare_change_nothing(self) -> None:
        point = Point("2.0", "kv")
        old = manual.add(DYNAMO, {point: replace(record(1), lateness_p99_s=LATENESS_MAX_S)})
        for reason, new in (
            ("differ in --seconds", replace(record(1), conditions=replace(TODAY, seconds=10))),
            ("had --flags", replace(record(1), conditions=replace(TODAY, flags="--swap-share 1"))),
            ("served no request", record(0, p99_s=math.nan)),
            ("late", replace(record(1), lateness_p99_s=LATENESS_MAX_S + 0.01)),
        ):
            self.assertRaisesRegex(BenchmarkError, reason, manual.add, DYNAMO, {point: new})
            self.assertEqual(kept.read(RESULTS, DYNAMO.data), old)

    def test_points_of_the_last_release_are_read_and_a_broken_line_is_named(self) -> None:
        Path("dynamo-2.0-wrong-size-kv.json").write_text(json.dumps(asdict(old := record(60, "503", "503"))))
        self.assertEqual(kept.read(Path(), "dynamo"), {Point("2.0-wrong-size", "kv"): old})
        kept.file_of(Path(), "dynamo").write_text("[]\n")
        self.assertRaisesRegex(BenchmarkError, "jsonl:1.*Remove that line", kept.read, Path(), "dynamo")


class Manual(unittest.TestCase):
    def test_a_table_that_cites_the_data_is_what_the_data_gives(self) -> None:
        for part, _ in overload.PARTS:
            with self.subTest(f"tools/bench overload {part.name} --docs"):
                block = part.page.read_text().partition(f"{part.name} --docs -->")[2].partition("<!-- end")[0]
                files = manual.files(part)
                self.assertEqual(bool(files), str(RESULTS) in block)
                for path, text in files.items():
                    self.assertEqual(path.read_text(), text)

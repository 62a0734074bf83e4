"""From the searches and runs of `tools/bench overload --docs` to its data, and from that to the manual."""

import contextlib
import io
import json
import shutil
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

import overload
from lib.load import older, tuning
from lib.load.contenders import THUNDERAGENT_BOUNDED, Contender
from lib.load.cpu import LATENESS_MAX_S
from lib.load.figures import Figures
from lib.load.plan import Plan
from lib.load.point import Point
from lib.load.reports.manual import IMAGES
from lib.load.store import RESULTS, Record, Store
from lib.load.suites import suite
from lib.load.suites.overload import BENCHMARKS as PAGE
from lib.load.suites.overload import DYNAMO, FRONTIER, SECONDS, Part
from lib.run import BenchmarkError

LUCKY, BEST, FAILING = tuning.DYNAMO_OVERLOADED[:3]
SETUPS = DYNAMO.choice((), (), range(1)).plan(SECONDS).setups


def of_kv(load: str, flags: str = "", seed: int = 1) -> Point:
    return DYNAMO.load(load).point(Contender("dynamo", 1, flags), seed)


def record(point: Point, per_minute: float, failed: int = 0) -> Record:
    figures = Figures(per_minute / 60, 1, 2, 3, 4, cached_share=0.5, failed=failed)
    return Record(point, SETUPS[point.pair].setting, {"turns": figures}, lateness_p99_s=0)


def modelled(point: Point) -> Record:
    name, flags = point.contender.name, point.contender.tuning
    if flags == FAILING:
        return record(point, 900, 1)
    if point.seed in tuning.SEEDS:
        return record(point, {LUCKY: 210 if point.seed == tuning.SEEDS[0] else 100, BEST: 200}.get(flags, 100))
    usual = 200 if flags == BEST else 105 if name == "dynamo" else 100
    return record(point, usual + point.seed**2, int(name == "thunderagent"))


def published() -> Store:
    return Store(DYNAMO.suite.published)


class Publishing(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(PAGE.parent, folder / PAGE.parent)
        self.enterContext(contextlib.chdir(folder))
        IMAGES.mkdir()

    def compare(self, part: Part = DYNAMO, **options: Any) -> list[Point]:
        """Returns the points that were measured."""
        points = []

        def measure_all(_: object, store: Store, plan: Plan) -> mock.Mock:
            while wave := list(plan.ready(store.records)):
                points.extend(wave)
                store.records |= {point: modelled(point) for point in wave}
            store._write()
            return mock.Mock()

        with (
            mock.patch.multiple(suite, Schedule=measure_all, Runner=mock.DEFAULT),
            contextlib.redirect_stdout(io.StringIO()),
            contextlib.redirect_stderr(io.StringIO()),
        ):
            usual: dict[str, Any] = {"routers": part.contenders, "loads": part.loads, "docs": True}
            overload.compare(part, **usual | options)
        return points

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
            {point.contender.tuning for point in points if point.seed not in tuning.SEEDS},
            {"", BEST, THUNDERAGENT_BOUNDED},
        )
        self.assertEqual(self.compare(), [])
        self.assertIn("tuned SMG", (IMAGES / "frontier.svg").read_text())

    def test_the_page_waits_for_all_points(self) -> None:
        before = PAGE.read_text()
        self.compare(routers=DYNAMO.contenders[1:])
        self.assertEqual(PAGE.read_text(), before)

    def test_again_replaces_the_named_points_and_keeps_the_others(self) -> None:
        self.compare()
        before = published().records
        again = self.compare(routers=("kv-tuned",), loads=("2.0",), again=True)
        self.assertEqual(again, [of_kv("2.0", BEST, seed) for seed in (1, 2, 3)])
        self.assertEqual(published().records, before)

    def test_other_runs_take_the_published_winner_and_publish_nothing(self) -> None:
        options: dict[str, Any] = {"routers": ("kv-tuned",), "loads": ("4.0",), "docs": False, "seed": 7}
        self.assertEqual({point.seed for point in self.compare(**options)}, {*tuning.SEEDS, 7})
        self.assertFalse(RESULTS.exists())
        self.compare()
        self.assertEqual(self.compare(**options, keep=Path("own")), [of_kv("4.0", BEST, 7)])
        self.assertNotIn(of_kv("4.0", BEST, 7), published().records)
        self.assertEqual(self.compare(**options, combine=Path("own")), [])
        self.assertRaisesRegex(BenchmarkError, "with the seed 8", self.compare, **options, combine=Path("own"), runs=2)
        self.assertRaisesRegex(BenchmarkError, "another --seed", self.compare, **options | {"seed": tuning.SEEDS[0]})

    def test_points_that_do_not_compare_change_nothing(self) -> None:
        published().add(good := replace(record(of_kv("2.0"), 60), lateness_p99_s=LATENESS_MAX_S))
        for reason, new in (
            ("seconds 180, not 10", replace(good, setting=replace(good.setting, seconds=10))),
            ("flags '', not '-v'", replace(good, setting=replace(good.setting, flags="-v"))),
            ("served no request", record(good.point, 0)),
            ("late", replace(good, lateness_p99_s=LATENESS_MAX_S + 0.01)),
        ):
            self.assertRaisesRegex(BenchmarkError, reason, published().add, new)
            self.assertEqual(published().records, {good.point: good})

    def test_the_first_points_of_the_manual_must_have_the_defaults_too(self) -> None:
        other = record(of_kv("2.0"), 60)
        Store(Path("own") / DYNAMO.suite.file).add(replace(other, setting=replace(other.setting, flags="-v")))
        self.assertRaisesRegex(BenchmarkError, "flags '-v', not ''", self.compare, combine=Path("own"))
        self.assertFalse(RESULTS.exists())

    def test_points_of_earlier_releases_are_read(self) -> None:
        turns = {"per_s": 1, "first_p50_s": 1, "first_p90_s": 2, "first_p99_s": 3, "longest_s": 4, "cached_share": 0.5}
        old: dict[str, Any] = {"conditions": {"seconds": SECONDS, "flags": "", "where": ""}, "lateness_p99_s": 0}
        in_file = old | {"players": {"turns": turns | {"failures": ["503", "503"]}}}
        Path("dynamo-2.0-wrong-size-kv.json").write_text(json.dumps(in_file))
        in_line = old | {"players": {"turns": turns | {"failures": {"503": 2}}}}
        in_line["point"] = {"load": "4.0", "router": "kv", "tuning": BEST, "seed": 2}
        Path("overload-dynamo.jsonl").write_text(json.dumps(in_line))
        figures = Figures(1, 1, 2, 3, 4, output_tokens_per_s=8, cached_share=0.5, failed=2, errors={"503": 2})
        wanted = [replace(record(at, 0), players={"turns": figures}) for at in (of_kv("2.0"), of_kv("4.0", BEST, 2))]
        self.assertEqual(list(older.of_overload(Path(), DYNAMO)), wanted)


class Manual(unittest.TestCase):
    def test_each_table_is_what_the_data_gives(self) -> None:
        for part, _ in overload.PARTS:
            with self.subTest(f"tools/bench overload {part.name} --docs"):
                files = part.files()
                self.assertIn(part.page, files)
                for path, text in files.items():
                    self.assertEqual(path.read_text(), text)

"""The store, the plan and the schedule that all benchmarks under load share, and the fixed set on simulated GPUs."""

import asyncio
import contextlib
import io
import json
import math
import sys
import tempfile
import threading
import time
import unittest
import zlib
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

import load
from launcher.process import Processes, wait_for
from lib.load import contenders, runner, schedule
from lib.load.contenders import Contender
from lib.load.estimates import LowSize
from lib.load.figures import Figures
from lib.load.fleets.engines import Engines
from lib.load.fleets.simulated_gpus import SimulatedGpus
from lib.load.point import Point
from lib.load.site import Site
from lib.load.store import FORMAT, RESULTS, Record, Store, line_of
from lib.load.suites import h100
from lib.load.suites.suite import Choice
from lib.load.workloads import own, senders
from lib.load.workloads.client import Client
from lib.load.workloads.senders import Agents
from lib.load.workloads.workload import Stage
from lib.run import BenchmarkError
from lib.simulated_gpu.validity import LOST_SHARE_MAX, Reading, Validity

SUITE = h100.suite("vllm")
CONTENDERS = [Contender("grapevine", 3), Contender("off")]
PLAN = Choice(SUITE, [SUITE.loads["dense-15"], SUITE.loads["moe-60"]], CONTENDERS, range(1, 3)).plan(240)
FIGURES = Figures(1.23456789, 1, 2, math.inf, 4, 250, 0, 9, 1, {"503": 1}, ttfts_s=[1, 2], missing=1)


def record(point: Point, lost_share: float = 0) -> Record:
    players = {"turns": FIGURES, "chats": Figures(1, 1, 1, 1)}
    validity = Validity(lost_share, 0, 1, 900, 250)
    return Record(point, PLAN.setups[point.pair].setting, players, lateness_p99_s=0, validity=validity)


class InFolder(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.folder / SUITE.file


class Stores(InFolder):
    def test_a_record_comes_back_as_it_was_from_plain_json(self) -> None:
        Store(self.file).add(kept := record(PLAN.points[0]))
        self.assertEqual(Store(self.file).records, {kept.point: kept})
        self.assertEqual(json.loads(self.file.read_text(), parse_constant=self.fail)["format"], FORMAT)

    def test_the_manuals_data_is_rounded_before_its_first_use(self) -> None:
        with contextlib.chdir(self.folder):
            store = Store(RESULTS / SUITE.file)
            store.add(record(point := PLAN.points[0]))
            self.assertEqual(store.records[point].figures, replace(FIGURES, per_s=1.2346, ttfts_s=[], missing=0))
            self.assertEqual(Store(store.file).records, store.records)

    def test_another_version_and_a_broken_line_are_refused_by_their_line(self) -> None:
        Store(self.file).add(record(PLAN.points[0]))
        good = self.file.read_text()
        for line, why in ((good.replace(f'"format":{FORMAT}', '"format":99'), "format 99"), ("[]", ""), ("{", "")):
            self.file.write_text(good + line)
            self.assertRaisesRegex(BenchmarkError, f"jsonl:2.*{why}.*Remove that line", Store, self.file)

    def test_an_invalid_run_is_in_no_file(self) -> None:
        for store in (Store(self.file), Store(self.file, takes_invalid=True), Store()):
            self.assertRaisesRegex(
                BenchmarkError, "NOT VALID", store.add, record(PLAN.points[0], LOST_SHARE_MAX + 0.001)
            )
            self.assertEqual((store.records, self.file.exists()), ({}, False))
        Store(self.file).add(record(PLAN.points[0], LOST_SHARE_MAX))

    def test_a_store_of_release_0_7_0_opens_whole(self) -> None:
        file = Path(__file__).with_name("store-0.7.0.jsonl")
        for line, read in zip(file.read_text().splitlines(), Store(file).records.values(), strict=True):
            stored, again = json.loads(line), line_of(read)
            self.assertEqual(again["point"], stored["point"])
            for name, figures in stored["players"].items():
                self.assertEqual({key: again["players"][name][key] for key in figures}, figures)

    def test_all_published_data_has_this_format(self) -> None:
        self.assertGreater(min(len(Store(file).records) for file in RESULTS.iterdir()), 0)


class Plans(unittest.TestCase):
    def test_only_what_is_neither_stored_nor_taken_is_ready_and_a_load_comes_whole(self) -> None:
        self.assertEqual([(each.load, each.seed) for each in PLAN.points[::2]], [(15, 1), (15, 2), (60, 1), (60, 2)])
        first, second, *others = PLAN.points
        records = {each: record(each) for each in (first, replace(first, seed=9))}
        self.assertEqual(PLAN.missing(records), [second, *others])
        self.assertEqual(list(PLAN.ready(records, [second])), others)
        self.assertEqual(PLAN.covered(records), [first])

    def test_beside_a_point_on_kept_engines_only_another_load_starts(self) -> None:
        running = schedule.Schedule(mock.Mock(), Store(), PLAN)
        for wanted in (PLAN.points[0], PLAN.points[4]):
            self.assertEqual(running._next(), wanted)
            running._running[mock.Mock()] = wanted
        self.assertIsNone(running._next())

    def test_two_workloads_of_one_name_are_refused(self) -> None:
        other = replace(SUITE.loads["dense-15"], workload=own.Crowd("h100-agents", h100.LONG))
        self.assertRaisesRegex(BenchmarkError, "rename", Choice(SUITE, [other], CONTENDERS, range(1)).plan, 240)

    def test_a_release_or_a_folder_is_a_contender(self) -> None:
        programs = [Contender(load.full_name(name)).program for name in ("0.7.0", "off@0.7.0", "/a/bin", "off")]
        release = Path("build/releases/0.7.0/bin/grapevine")
        self.assertEqual(programs, [release, release, Path("/a/bin/grapevine"), None])
        for name in ("dynamo", "smg@0.7.0", ""):
            self.assertRaisesRegex(BenchmarkError, "--contenders takes", load.full_name, name)


class KeptFleets(InFolder):
    """The real driver, schedule and runner. The engines, routers and clients only note what is asked of them."""

    def setUp(self) -> None:
        super().setUp()
        self.events: list[tuple[str, object]] = []
        self.stages: list[Stage] = []
        self.spoiled: set[tuple[str, int]] = set()
        self.totals = dict.fromkeys(
            ("time_s", "busy_s", "lost_s", "server_lag_s2", "prompt_tokens", "output_tokens"), 0.0
        )
        self.counts = 0.0, 0.0
        fleet: dict[str, Any] = {
            "prepare": mock.Mock(),
            "settle": mock.Mock(),
            "start": self.start,
            "read_gpus": self.read_gpus,
        }
        for patch in (
            mock.patch.multiple(SimulatedGpus, **fleet),
            mock.patch.object(Engines, "cache_counters", lambda _: self.counts),
            mock.patch.object(own.Crowd, "play", self.play),
            mock.patch.object(contenders, "start_routers", return_value=contenders.Routers([])),
            mock.patch.multiple(runner, output_of=lambda *_: "", machine=str),
            mock.patch.object(schedule, "time", mock.Mock(monotonic=time.monotonic, sleep=lambda _: time.sleep(0.001))),
        ):
            self.enterContext(patch)

    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        self.events.append(("start", point.fleet))
        group.started.append(mock.Mock(stop=lambda: self.events.append(("stop", point.fleet))))
        return Engines([point.fleet])

    def read_gpus(self, engines: Engines) -> Reading:
        return [dict(self.totals)]

    def play(self, stage: Stage) -> Record:
        """Nothing is cached in the warm-up, and then three quarters."""
        self.stages.append(stage)
        self.counts = self.counts[0], self.counts[1] + 100
        stage.on_warm()
        self.counts = self.counts[0] + 75, self.counts[1] + 100
        self.totals["lost_s" if (stage.point.contender.name, stage.point.seed) in self.spoiled else "busy_s"] += 1
        return record(stage.point)

    def h100(self, **options: Any) -> str:
        usual: dict[str, Any] = {"loads": ("dense-15",), "contenders": ("grapevine", "off"), "routers": (1,), "runs": 2}
        self.printed = io.StringIO()
        with contextlib.redirect_stdout(self.printed), contextlib.redirect_stderr(self.printed):
            load.h100(**usual | options, keep=self.folder, at_once=1)
        return self.printed.getvalue()

    def test_each_fleet_starts_once_gets_new_text_for_each_point_and_ends(self) -> None:
        printed = self.h100(loads=("dense-15", "moe-60"))
        self.assertEqual(
            self.events, [(what, at) for at in ("vllm-2-dense", "vllm-1-moe") for what in ("start", "stop")]
        )
        self.assertEqual(len({stage.fresh_seed for stage in self.stages} - {None}), 8)
        self.assertEqual({each.figures.cached_share for each in Store(self.file).records.values()}, {0.75})
        self.assertRegex(printed, r"(?s)moe-60 +\| +Grapevine \| +74 \| +0 \| +250 \| +0 \| +75 \|.*simulated\sH100s")

    def test_an_invalid_run_is_named_and_stays_missing_until_it_is_valid(self) -> None:
        self.spoiled = {("off", 2)}
        self.assertRaisesRegex(BenchmarkError, "missing points: 1,.*admission off.*seed 2", self.h100)
        self.assertIn("not stored, and stays missing: NOT VALID", self.printed.getvalue())
        self.assertEqual((len(self.stages), len(Store(self.file).records)), (4, 3))
        self.spoiled = set()
        self.h100()
        self.assertEqual([stage.point for stage in self.stages[4:]], [self.stages[3].point])

    def test_a_fleet_starts_only_while_no_point_runs_and_goes_before_further_ones(self) -> None:
        turns, order = runner._Turns(), []

        def take(is_start: bool) -> None:
            with turns.take(is_start):
                order.append(is_start)

        threads = [threading.Thread(target=take, args=(is_start,)) for is_start in (True, False)]
        with turns.take(is_start=False):
            threads[0].start()
            wait_for("the start waits", lambda: turns._starts, pause_s=0.001)
            threads[1].start()
            self.assertEqual(order, [])
        for thread in threads:
            thread.join()
        self.assertEqual(order, [True, False])


class Commands(unittest.TestCase):
    def test_only_another_engine_than_the_default_is_passed_on(self) -> None:
        for engine, flags in (("vllm", []), ("sglang", ["--engine", "sglang"])):
            with mock.patch("subprocess.run") as run:
                SimulatedGpus(("moe", "moe"), engine).prepare(mock.Mock(), None)
            run.assert_called_once_with(
                ["tools/h100", *flags, "--install-only", "moe", "moe"], check=True, stdout=sys.stderr
            )

    def test_engines_that_report_cached_tokens_get_their_flag_and_records_of_their_own(self) -> None:
        plain, reporting = (SUITE.loads[name] for name in ("moe-60", "moe-60-reported"))
        self.assertNotEqual(plain.point(CONTENDERS[0], 1), reporting.point(CONTENDERS[0], 1))
        with mock.patch("subprocess.run") as run:
            reporting.fleet.prepare(mock.Mock(), None)
        self.assertEqual(run.call_args.args[0][-3:], ["moe", "--", "--enable-prompt-tokens-details"])

    def test_the_longest_underestimate_of_any_cache_is_timed(self) -> None:
        scale = SUITE.loads["dense-42"].fleet.scale("")
        for workers in (2, 16):
            low_size = LowSize(scale)
            low_size.note({}, 0)
            self.assertIsNone(low_size.longest_s)
            for now_s, share in enumerate((1, 0.7, 0.81, 0.79, 0.1, 0.5, 1, 1, 0.7, 1)):
                sizes = [2 * scale.kv_tokens / workers * each for each in (share, *[1] * (workers - 1))]
                low_size.note({str(at): {"cache_size": {"tokens": size}} for at, size in enumerate(sizes)}, now_s)
            self.assertEqual(low_size.longest_s, 3)

    def test_each_engine_is_read_by_the_best_counters_that_it_has(self) -> None:
        old = "\nvllm:prefix_cache_hits_total 1\nvllm:prefix_cache_queries_total 10\nvllm:prompt_tokens_total 20"
        ranks = '\nvllm:prompt_tokens_cached_total{engine="0"} 2\nvllm:prompt_tokens_cached_total{engine="1"} 3.0'
        for page, wanted in ((old, (1, 10)), (old + ranks, (5, 20)), ("\nsglang:prompt_tokens_total 7", (0, 7))):
            with mock.patch.object(Engines, "_ask", return_value=page):
                self.assertEqual(Engines(["one"]).cache_counters(), wanted)


class Sessions(unittest.TestCase):
    def turns(self, agents: Agents, fresh_seed: int | None) -> list[tuple[list[bytes], int]]:
        """The first requests of one agent."""
        sent = []

        async def chat(_: Client, messages: Sequence[bytes], output_tokens: int, *session: object) -> bytes:
            sent.append((list(messages), output_tokens))
            if len(sent) == 30:
                raise InterruptedError
            return b""

        crowd = own.Crowd("", replace(agents, ramp_s=0, pause_s=(0, 0)))
        stage = mock.Mock(point=replace(PLAN.points[0], load=1), routers=contenders.Routers([]), fresh_seed=fresh_seed)
        with mock.patch.object(Client, "chat", chat), self.assertRaises(ExceptionGroup):
            asyncio.run(senders.measure(crowd.players(stage, Client([]), own.writer_of(fresh_seed)), 600))
        return sent

    def test_fresh_text_has_the_same_lengths_and_shares_no_prefix(self) -> None:
        one, other = (self.turns(replace(h100.AGENTS, first_tokens=(100, 300)), seed) for seed in (1, 2))
        for (messages, tokens), (others, other_tokens) in zip(one, other, strict=True):
            self.assertEqual((list(map(len, messages)), tokens), (list(map(len, others)), other_tokens))
            self.assertNotEqual(messages[0][:64], others[0][:64])
        outputs = {tokens for _, tokens in one}
        self.assertTrue(len(outputs) > 10 and min(outputs) >= 50 and max(outputs) <= 350, outputs)

    def test_fixed_sizes_draw_the_sessions_that_were_published(self) -> None:
        sent = b"".join(b"".join(messages) for messages, _ in self.turns(Agents(0), None))
        self.assertEqual(zlib.crc32(sent), 2327668321)

"""The search for the knee and the budget of --quick, on modelled fleets and a simulated clock."""

import contextlib
import io
import math
import random
import sys
import unittest
from concurrent.futures import Future
from unittest import mock

from lib.load import schedule
from lib.load.figures import Figures
from lib.load.plan import Setup, next_load
from lib.load.point import Point, Setting
from lib.load.reports.analysis import Comparison, Goal, Knee
from lib.load.reports.verdict import findings
from lib.load.scale import Scale
from lib.load.store import Record, Store
from lib.load.suites import quick
from lib.load.suites.public import grid, plan_of
from lib.load.suites.public_options import parse
from lib.load.workloads.public import WORKLOADS, SharedPrefix
from lib.load.workloads.tool import REQUESTS_MIN
from lib.run import BenchmarkError

NAME, GOAL = "shared-prefix", Goal(90, 5)
H100 = Scale(2, 2_200_000, 40_000, 131_072)


def ttft_s(load: float, knee: float) -> float:
    """It crosses the limit at the knee, and requests time out at twice that load."""
    return GOAL.ttft_s * (load / knee) ** 3 if load < 2 * knee else math.inf


class QuickRun:
    """The real plan and schedule. This stands in for their clock, their threads and the fleet."""

    def __init__(self, scale: Scale, *flags: str, token_s: float = 0.01) -> None:
        with mock.patch.object(sys, "argv", ["public", "--engines", "a", "b", "--quick", *flags]):
            options = parse("")
        self.setting = quick.shorten(Setting("engines", scale, "", options.length), options.goal, token_s)
        self.plan = plan_of(options, {(NAME, "own"): Setup(SharedPrefix(), mock.Mock(), self.setting)})
        self.budget = quick.budget_for(self.plan.missing({}), self.plan, 0)
        self.store = Store()
        self.results = self.store.records
        self.now_s = 0.0

    def monotonic(self) -> float:
        return self.now_s

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds
        if self.now_s >= self._ends_at:
            self._future.set_result(self._result)

    def _submit(self, _: object, point: Point, records: object) -> Future[Record]:
        wait_s = ttft_s(point.load, self._knees[point.contender.name] * self.plan.points[0].load)
        timing = SharedPrefix().timing(point, self.setting)
        self._ends_at: float = self.now_s + self._start_s + timing.making_s + timing.sending_s
        self._ends_at += min(timing.timeout_s, wait_s + 2)
        self._result: Record = Record(point, self.setting, {"requests": Figures(1, wait_s, wait_s, wait_s)})
        self._future: Future[Record] = Future()
        return self._future

    def run(self, ours: float, round_robin: float, smg: float, start_s: float = 10) -> str:
        """The knees are multiples of the first load. Returns the verdict."""
        self._knees: dict[str, float] = {"grapevine": ours, "round-robin": round_robin, "smg": smg}
        self._start_s: float = start_s
        runner = mock.Mock()
        pool, machine = contextlib.nullcontext(mock.Mock(submit=self._submit)), mock.Mock(busy=float)
        with (
            mock.patch.multiple(schedule, time=self, ThreadPoolExecutor=lambda _: pool, Machine=lambda: machine),
            contextlib.redirect_stderr(io.StringIO()),
        ):
            schedule.Schedule(runner, self.store, self.plan, self.budget.seconds - quick.RESERVE_S).run()
        runner.stop.assert_called_once()
        return next(findings({NAME: Comparison(list(self.results.values()), GOAL)}))[0] if self.results else ""


class Knees(unittest.TestCase):
    def test_a_search_never_passes_a_missed_load_and_ends_beside_the_knee_or_at_its_range(self) -> None:
        for seed in range(500):
            draw = random.Random(seed)
            workload = draw.choice(list(WORKLOADS.values()))()
            loads = grid(workload, H100, 1)
            first = workload.load(H100, workload.ladder[1])
            knee, ttfts_s = first * 2 ** draw.uniform(-7, 7), dict[float, float]()
            load: float | None = first
            while load:
                self.assertTrue(all(load < each if each > knee else load > each for each in ttfts_s), seed)
                ttfts_s[load] = ttft_s(load, knee)
                load = next_load(ttfts_s, GOAL.ttft_s, loads)
            found = Knee.of(ttfts_s, GOAL.ttft_s)
            self.assertEqual(found.within, max((each for each in loads if each <= knee), default=0), seed)
            self.assertEqual(found.beyond, min((each for each in loads if each > knee), default=math.inf), seed)
            self.assertLessEqual(len(ttfts_s), 8, seed)

    def test_a_quick_run_finds_the_verdict_far_above_and_far_below_its_first_load(self) -> None:
        for knee in (0.07, 0.2, 0.9, 3, 13):
            ahead = "Grapevine carries more load than round robin, and is within the noise of SMG."
            self.assertEqual(QuickRun(H100).run(knee, knee / 2, knee), ahead, knee)
            self.assertRegex(QuickRun(H100).run(knee, knee, knee), "^No gain here")
        self.assertRegex(QuickRun(H100).run(0.001, 0.001, 0.001), "no router met the TTFT limit")
        self.assertRegex(QuickRun(H100).run(99, 99, 99), "every router met the TTFT limit")

    def test_a_resumed_search_reaches_the_points_of_an_uninterrupted_one(self) -> None:
        whole, pieces = QuickRun(H100), QuickRun(H100)
        whole.run(1.3, 0.6, 1.1)
        for _ in range(6):
            self.assertTrue(pieces.plan.missing(pieces.results))
            pieces.run(1.3, 0.6, 1.1, start_s=500)
        pieces.run(1.3, 0.6, 1.1)
        self.assertEqual((pieces.results, pieces.plan.missing(pieces.results)), (whole.results, []))


class Budgets(unittest.TestCase):
    def test_any_fleet_ends_within_the_stated_time_also_if_points_overrun_or_hang(self) -> None:
        for seed in range(100):
            draw = random.Random(seed)
            shrink, engines = draw.choice([1, 4, 16]), draw.choice([2, 3, 8, 64])
            scale = Scale(engines, int(10 ** draw.uniform(4, 7)), 10 ** draw.uniform(3.2, 5) / shrink, 8192, shrink)
            run = QuickRun(scale, token_s=10 ** draw.uniform(-3, 0))
            ours, round_robin, smg = (2 ** draw.uniform(-7, 7) for _ in range(3))
            run.run(ours, round_robin, smg, draw.choice([5, 10, 100, math.inf]))
            self.assertLess(run.now_s, run.budget.seconds, seed)
            self.assertEqual(run.budget.seconds > 900, "cannot keep to 15 min, since" in run.budget.statement, seed)
            for point in run.results:
                self.assertGreaterEqual(
                    round(point.load * SharedPrefix().timing(point, run.setting).sending_s), REQUESTS_MIN
                )

    def test_the_size_of_the_caches_does_not_matter(self) -> None:
        for tokens in (307_000, 2_200_000, 50_000_000):
            self.assertEqual(QuickRun(Scale(2, tokens, 15_000, 131_072)).budget.seconds, 900)

    def test_a_longer_budget_comes_with_its_reason(self) -> None:
        self.assertEqual(QuickRun(H100, "--router", "mine=c").budget.seconds, 900)
        for run, reason in (
            (QuickRun(H100, "--runs", "3"), "36 points.*within 33 min"),
            (QuickRun(H100, "--ttft-limit", "30"), "lower --ttft-limit"),
            (QuickRun(Scale(64, 2_200_000, 40_000, 8192)), "fewer engines"),
            (QuickRun(H100, "--length", "3"), "--length"),
            (QuickRun(Scale(2, 50_000, 1440, 8192)), "larger --shrink"),
        ):
            self.assertRegex(run.budget.statement, f"cannot keep to 15 min.*{reason}")
        with self.assertRaisesRegex(BenchmarkError, "no router can meet the TTFT limit.*--shrink"):
            QuickRun(Scale(2, 50_000, 1439, 8192))

    def test_outputs_are_shortened_only_as_far_as_the_engines_need(self) -> None:
        for token_s, tokens in ((0.001, 1000), (0.007, 250), (0.03, 62), (9, 2)):
            self.assertEqual(QuickRun(H100, token_s=token_s).setting.scale.output(1000), tokens)

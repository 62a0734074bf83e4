"""The parts `target` and `frontier` of `tools/bench overload`: their figures, targets and chart."""

import itertools
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock
from xml.etree import ElementTree

from lib.load import contenders
from lib.load.figures import Figures, Request, share_within
from lib.load.fleets.engines import Engines
from lib.load.point import Point
from lib.load.reports import chart, frontier
from lib.load.reports.tables import LONGEST, TAIL, WITHIN, Grid
from lib.load.runner import Runner, target_of
from lib.load.site import Site
from lib.load.store import Record
from lib.load.suites.overload import TARGETS, contender_of
from lib.load.workloads import own
from lib.run import BenchmarkError

WARM_AT, END = 60, 180
LOAD = TARGETS.load("60")


def served(ttft_s: float, at: float = 100) -> Request:
    return Request(at - ttft_s, at, at + 1)


def queued(for_s: float) -> Request:
    return Request(END - for_s)


def point_of(name: str) -> Point:
    return LOAD.point(contender_of(name), 1)


def record(*requests: Request, target_s: float | None = None) -> Record:
    """It is a run of `off`, though a grid may put it under any contender."""
    setting = LOAD.setups(END)[point_of("off").pair].setting
    return Record(point_of("off"), setting, {"turns": Figures.of(requests, WARM_AT, END, target_s)})


def grid(runs: dict[str, Record]) -> Grid:
    return {(LOAD.title, contender_of(name)): [each] for name, each in runs.items()}


class Attainment(unittest.TestCase):
    def share(self, *requests: Request) -> float | None:
        return share_within(10, requests, WARM_AT, END)

    def test_a_first_token_at_the_target_meets_it(self) -> None:
        self.assertEqual((self.share(served(10)), self.share(served(10.1))), (1, 0))

    def test_a_queued_request_misses_once_its_time_is_up(self) -> None:
        self.assertEqual(self.share(served(1), queued(10.1)), 0.5)
        self.assertEqual(self.share(served(1), queued(END)), 0.5)
        self.assertIsNone(self.share(queued(10)))

    def test_a_quick_failure_misses(self) -> None:
        self.assertEqual(self.share(served(1), replace(served(1), failure="503")), 0.5)

    def test_the_warm_up_counts_only_with_requests_that_outlast_it(self) -> None:
        self.assertIsNone(self.share(served(20, at=59), replace(served(1, at=50), failure="503")))
        self.assertEqual(self.share(served(20, at=60)), 0)

    def test_a_near_miss_is_not_rounded_up(self) -> None:
        for met, wanted in ((98, "98.9"), (99, "99.0")):
            run = record(*[served(1)] * met, served(20), target_s=10)
            self.assertEqual(WITHIN.cell([run]), wanted)


class Starvation(unittest.TestCase):
    def test_a_p99_that_is_still_queued_is_a_lower_bound(self) -> None:
        run = record(*[served(1)] * 98, queued(170), queued(175))
        self.assertEqual(TAIL.cell([run]), "> 170")
        ended = replace(run, players={"turns": replace(run.figures, is_p99_open=False)})
        with_arrow, without = (frontier.chart(grid({"kv": each})).count("<path") for each in (run, ended))
        self.assertEqual(with_arrow, without + 1)

    def test_a_median_is_a_lower_bound_only_if_a_queued_request_could_raise_it(self) -> None:
        for queued_s, wanted in ((10, "> 20"), (25, "> 25"), (40, "30")):
            runs = [record(served(20)), record(queued(queued_s)), record(served(30))]
            self.assertEqual((TAIL.cell(runs), LONGEST.cell(runs)), (wanted, wanted))

    def test_the_chart_names_a_tail_that_hides_above_the_p99(self) -> None:
        run, shorter = (record(*[served(10)] * 99, queued(seconds)) for seconds in (21, 20))
        self.assertEqual((TAIL.cell([run]), LONGEST.cell([run])), ("10", "> 21"))
        self.assertIn("ThunderAgent (max &gt; 21 s)", frontier.chart(grid({"thunderagent": run})))
        self.assertNotIn("(max", frontier.chart(grid({"thunderagent": shorter})))


class Targets(unittest.TestCase):
    def test_a_target_is_in_seconds_or_relative_to_off(self) -> None:
        known = {point_of("off"): record(served(16))}
        self.assertEqual([target_of(point_of(name), known) for name in ("1.25x", "0.5s", "off")], [20, 0.5, None])

    def test_a_relative_target_needs_a_p99(self) -> None:
        for known in ({}, {point_of("off"): record()}):
            self.assertRaisesRegex(BenchmarkError, "needs a TTFT p99 of `off`", target_of, point_of("2x"), known)

    def test_only_relative_targets_wait_for_off_and_bring_it_along(self) -> None:
        for names in (("2x", "off", "1s"), ("2x", "1s")):
            plan = TARGETS.choice(["60"], names, range(1, 2)).plan(END)
            self.assertEqual(list(plan.ready({})), [point_of("off"), point_of("1s")])
            self.assertIn(point_of("2x"), plan.ready({point_of("off"): record(served(1))}))

    def test_other_names_are_refused(self) -> None:
        TARGETS.choice((), ("off", "0.1s", "3x"), range(1))
        for name in ("kv", "0s", "30", "-1x", "infs", ""):
            self.assertRaisesRegex(BenchmarkError, f"not '{name}'", TARGETS.choice, (), (name,), range(1))

    def test_nodes_and_clients_get_the_same_target(self) -> None:
        scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        runner = Runner(LOAD.setups(0.01), Site(Path(), scratch), scratch, flags="-v")
        start = self.enterContext(mock.patch.object(contenders, "start_routers"))
        start.return_value = contenders.Routers(["http://127.0.0.1:1"])
        self.enterContext(mock.patch.object(LOAD.fleet, "start", return_value=Engines([])))
        self.enterContext(mock.patch("lib.load.runner.output_of", return_value=""))
        play = self.enterContext(mock.patch.object(own, "measure", return_value=record().players))
        runner.measure(point_of("2x"), {point_of("off"): record(served(15.75))})
        self.assertEqual(start.call_args.args[0].flags[-3:], ["-v", "--ttft-target-secs", "31.5"])
        self.assertEqual([client.target_s for _, client in play.call_args.args[0].values()], [31.5, 31.5])

    def test_the_table_has_the_true_multiple_after_off_has_changed(self) -> None:
        runs = grid({"2x": record(served(1), target_s=30), "off": record(served(20))})
        self.assertIn("target 30 s (1.5 times", frontier.table(runs))


class Chart(unittest.TestCase):
    def test_the_curve_follows_the_targets_rather_than_their_results(self) -> None:
        runs = grid({f"{at}s": record(served(p99), target_s=at) for at, p99 in ((30, 20), (9, 50), (100, 60))})
        svg = ElementTree.fromstring(frontier.chart(runs))
        names = [each.text for each in svg.iterfind("{*}text[@fill]")]
        self.assertEqual(names, ["100 s", "30 s", "9 s, given up"])
        dots = [(each.get("cx"), each.get("cy")) for each in svg.iterfind(f"{{*}}circle[@r='{chart.DOT_RADIUS}']")]
        self.assertEqual([(each.get("x1"), each.get("y1")) for each in svg.iterfind("{*}line")], dots)

    def test_names_of_equal_points_stay_apart_and_inside(self) -> None:
        for x, y in itertools.product((chart.LEFT, chart.RIGHT), (chart.TOP, chart.BOTTOM)):
            taken = [chart.Box(x, y, 10)]
            for _ in range(3):
                room = chart.place_name("Dynamo's KV router", taken[0], taken)
                self.assertFalse(any(map(room.overlaps, taken)))
                self.assertTrue(room.width / 2 <= room.x <= chart.WIDTH - room.width / 2)
                taken.append(room)

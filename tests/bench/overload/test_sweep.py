"""The parts `target` and `frontier` of `tools/bench overload`: their figures, targets and chart."""

import itertools
import unittest
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

from launcher.process import Processes
from lib.overload import chart, sweep_report, targets
from lib.overload.client import Client, Exchange
from lib.overload.contenders import Grapevine
from lib.overload.figures import Figures, Players, share_within
from lib.overload.grid import Grid
from lib.overload.kept import Conditions, Point, Record
from lib.overload.loads import Chats
from lib.overload.part import Given
from lib.overload.report import longest, tail
from lib.overload.results import Results
from lib.overload.sweep import TARGET
from lib.run import BenchmarkError
from overload import TRACE, check_choice

WARM_AT, END = 60, 180
TODAY = Conditions(END, "", "today")


def served(ttft_s: float, at: float = 100) -> Exchange:
    return Exchange(at - ttft_s, at, at + 1)


def queued(for_s: float) -> Exchange:
    return Exchange(END - for_s)


def turns(*exchanges: Exchange, target_s: float | None = None) -> Figures:
    return Figures.of(exchanges, WARM_AT, END, target_s)


def record(*exchanges: Exchange, target_s: float | None = None) -> Record:
    return Record({"turns": turns(*exchanges, target_s=target_s)}, TODAY, 0)


class Attainment(unittest.TestCase):
    def share(self, *exchanges: Exchange) -> float | None:
        return share_within(10, exchanges, WARM_AT, END)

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
            point = turns(*[served(1)] * met, served(20), target_s=10)
            self.assertEqual(sweep_report.within_percent(point), wanted)


class Starvation(unittest.TestCase):
    def test_a_p99_that_is_still_queued_is_a_lower_bound(self) -> None:
        point = turns(*[served(1)] * 98, queued(170), queued(175))
        self.assertEqual(tail(point), "> 170")
        ended = replace(point, is_p99_open=False)
        with_arrow, without = (sweep_report.chart({"kv": each}).count("<path") for each in (point, ended))
        self.assertEqual(with_arrow, without + 1)

    def test_a_median_is_a_lower_bound_only_if_a_queued_request_could_raise_it(self) -> None:
        for queued_s, wanted in ((10, "> 20"), (25, "> 25"), (40, "30")):
            median = Figures.median([turns(served(20)), turns(queued(queued_s)), turns(served(30))])
            self.assertEqual((tail(median), longest(median)), (wanted, wanted))

    def test_the_chart_names_a_tail_that_hides_above_the_p99(self) -> None:
        point = turns(*[served(10)] * 99, queued(21))
        self.assertEqual((tail(point), longest(point)), ("10", "> 21"))
        self.assertIn("ThunderAgent (max &gt; 21 s)", sweep_report.chart({"thunderagent": point}))
        self.assertNotIn("(max", sweep_report.chart({"thunderagent": turns(*[served(10)] * 99, queued(20))}))


class Targets(unittest.TestCase):
    def test_a_target_is_in_seconds_or_relative_to_off(self) -> None:
        known = {Point("60", "off"): record(served(16))}
        self.assertEqual(
            [targets.target_of(Point("60", name), known) for name in ("1.25x", "0.5s", "off")], [20, 0.5, None]
        )

    def test_a_relative_target_needs_a_p99(self) -> None:
        for known in ({}, {Point("60", "off"): record()}):
            self.assertRaisesRegex(BenchmarkError, "add off to --routers", targets.target_of, Point("60", "2x"), known)

    def test_only_relative_targets_wait_for_off(self) -> None:
        for names, first in ((("2x", "off", "1s"), ["off", "1s"]), (("2x", "1s"), ["2x", "1s"])):
            self.assertEqual([each.router for each in Grid(TARGET, ("60",), names, range(1)).missing({})], first)

    def test_other_names_are_refused(self) -> None:
        check_choice(TARGET, ("off", "0.1s", "3x"), (), TRACE)
        for name in ("kv", "0s", "30", "-1x", "infs", ""):
            self.assertRaisesRegex(BenchmarkError, f"not '{name}'", check_choice, TARGET, (name,), (), TRACE)

    def test_nodes_and_clients_get_the_same_target(self) -> None:
        def start(given: Given, load: str, contender: str, _: Processes) -> Players:
            return {f"{load} {contender} {given.grapevine.flags}": (Chats(), Client([]))}

        given, known = Given(Grapevine(Path(), "-v"), Path()), {Point("60", "off"): record(served(15.75))}
        players = targets.start(replace(TARGET, start=start), given, known, Point("60", "2x"), Processes(Path()))
        self.assertEqual(players["60 grapevine -v --ttft-target-secs 31.5"][1].target_s, 31.5)

    def test_the_table_has_the_true_multiple_after_off_has_changed(self) -> None:
        runs = {("60", "2x"): [record(served(1), target_s=30)], ("60", "off"): [record(served(20))]}
        self.assertIn("target 30 s (1.5 times", sweep_report.table(Results(runs)))


class Chart(unittest.TestCase):
    def test_the_curve_follows_the_targets_rather_than_their_results(self) -> None:
        records = {f"{at}s": turns(served(p99), target_s=at) for at, p99 in ((30, 20), (9, 50), (100, 60))}
        svg = ElementTree.fromstring(sweep_report.chart(records))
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

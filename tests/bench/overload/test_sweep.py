"""The parts `target` and `frontier` of `tools/bench overload`: their figures, targets, stored points and chart."""

import contextlib
import itertools
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

from launcher.process import Processes
from lib.overload import chart, sweep_report
from lib.overload.client import Client, Exchange
from lib.overload.contenders import Grapevine
from lib.overload.figures import Figures, Players, share_within
from lib.overload.kept import Conditions
from lib.overload.loads import Chats
from lib.overload.part import Given
from lib.overload.report import IMAGES, longest, paragraph, tail
from lib.overload.sweep import FRONTIER, RESULTS, TARGET, Record, stages, target_of
from lib.run import BenchmarkError

WARM_AT, END = 60, 180
TODAY = Conditions(END, "", "today")


def served(ttft_s: float, at: float = 100) -> Exchange:
    return Exchange(at - ttft_s, at, at + 1)


def queued(for_s: float) -> Exchange:
    return Exchange(END - for_s)


def record(*exchanges: Exchange, target_s: float | None = None, conditions: Conditions = TODAY) -> Record:
    return Record(Figures.of(exchanges, WARM_AT, END, target_s), Figures.of([served(1)], WARM_AT, END), conditions, 0)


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
            turns = record(*[served(1)] * met, served(20), target_s=10).turns
            self.assertEqual(sweep_report.within_percent(turns), wanted)


class Starvation(unittest.TestCase):
    def test_a_p99_that_is_still_queued_is_a_lower_bound(self) -> None:
        point = record(*[served(1)] * 98, queued(170), queued(175))
        self.assertEqual(tail(point.turns), "> 170")
        ended = replace(point, turns=replace(point.turns, is_p99_open=False))
        with_arrow, without = (sweep_report.chart({"kv": each}).count("<path") for each in (point, ended))
        self.assertEqual(with_arrow, without + 1)

    def test_the_chart_names_a_tail_that_hides_above_the_p99(self) -> None:
        point = record(*[served(10)] * 99, queued(21))
        self.assertEqual((tail(point.turns), longest(point.turns)), ("10", "> 21"))
        self.assertIn("ThunderAgent (max &gt; 21 s)", sweep_report.chart({"thunderagent": point}))
        self.assertNotIn("(max", sweep_report.chart({"thunderagent": record(*[served(10)] * 99, queued(20))}))


class Targets(unittest.TestCase):
    def test_a_target_is_in_seconds_or_relative_to_off(self) -> None:
        known = {"off": record(served(16))}
        self.assertEqual([target_of(name, known) for name in ("1.25x", "0.5s", "off")], [20, 0.5, None])

    def test_a_relative_target_needs_a_p99(self) -> None:
        for known in ({}, {"off": record()}):
            self.assertRaisesRegex(BenchmarkError, "add off to --routers", target_of, "2x", known)

    def test_only_relative_targets_wait_for_off(self) -> None:
        self.assertEqual(stages(("2x", "off", "1s")), [["off", "1s"], ["2x"]])
        self.assertEqual(stages(("2x", "1s")), [["2x", "1s"]])

    def test_other_names_are_refused(self) -> None:
        TARGET.check_names(("off", "0.1s", "3x"))
        for name in ("kv", "0s", "30", "-1x", "infs", ""):
            self.assertRaisesRegex(BenchmarkError, f"not '{name}'", TARGET.check_names, [name])

    def test_nodes_and_clients_get_the_same_target(self) -> None:
        def start(given: Given, load: str, contender: str, _: Processes) -> Players:
            return {f"{load} {contender} {given.grapevine.flags}": (Chats(), Client([]))}

        sweep = replace(TARGET, part=replace(TARGET.part, start=start))
        players = sweep.start(Given(Grapevine(Path(), "-v"), Path(), Path()), "2x", 31.5, Processes(Path()))
        self.assertEqual(players["60 grapevine -v --ttft-target-secs 31.5"][1].target_s, 31.5)

    def test_the_table_has_the_true_multiple_after_off_has_changed(self) -> None:
        records = {"2x": record(served(1), target_s=30), "off": record(served(20))}
        self.assertIn("target 30 s (1.5 times", sweep_report.table(records))


class Chart(unittest.TestCase):
    def test_the_curve_follows_the_targets_rather_than_their_results(self) -> None:
        records = {f"{at}s": record(served(p99), target_s=at) for at, p99 in ((30, 20), (9, 50), (100, 60))}
        svg = ElementTree.fromstring(sweep_report.chart(records))
        names = [each.text for each in svg.iterfind("{*}text[@fill]")]
        self.assertEqual(names, ["100 s", "30 s", "9 s, given up"])

    def test_names_of_equal_points_stay_apart_and_inside(self) -> None:
        for x, y in itertools.product((chart.LEFT, chart.RIGHT), (chart.TOP, chart.BOTTOM)):
            taken = [chart.Box(x, y, 10)]
            for _ in range(3):
                room = chart.place_name("Dynamo's KV router", taken[0], taken)
                self.assertFalse(any(map(room.overlaps, taken)))
                self.assertTrue(room.width / 2 <= room.x <= chart.WIDTH - room.width / 2)
                taken.append(room)


class Publishing(unittest.TestCase):
    def setUp(self) -> None:
        page = sweep_report.PAGE.read_text()
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        IMAGES.mkdir(parents=True)
        sweep_report.PAGE.parent.mkdir()
        sweep_report.PAGE.write_text(page)
        old = record(served(19), conditions=replace(TODAY, where="yesterday"))
        self.old = {"smg": old, "grapevine": old}
        sweep_report.publish(FRONTIER, self.old)

    def test_new_points_replace_their_own_and_keep_the_others(self) -> None:
        new = {"grapevine": record(served(50)), "22.5s": record(served(22), target_s=22.5)}
        sweep_report.publish(FRONTIER, new)
        self.assertEqual(FRONTIER.read(RESULTS), self.old | new)
        self.assertIn("For `grapevine,22.5s`, today. For `smg`, yesterday.", sweep_report.PAGE.read_text())
        self.assertIn("SMG", (IMAGES / FRONTIER.chart).read_text())

    def test_points_that_do_not_compare_change_nothing(self) -> None:
        for reason, point in (
            ("differ in --seconds", record(served(1), conditions=replace(TODAY, seconds=10))),
            ("had --flags", record(served(1), conditions=replace(TODAY, flags="--swap-share 1"))),
            ("served no request", record()),
        ):
            self.assertRaisesRegex(BenchmarkError, reason, sweep_report.publish, FRONTIER, {"grapevine": point})
            self.assertEqual(FRONTIER.read(RESULTS), self.old)


class Manual(unittest.TestCase):
    def test_it_shows_the_stored_points(self) -> None:
        page = sweep_report.PAGE.read_text()
        for records in (TARGET.read(RESULTS), FRONTIER.read(RESULTS)):
            table, footnote = sweep_report.table(records, is_aligned=False), sweep_report.footnote(records)
            self.assertIn(f"{table}\n\n{paragraph(footnote)}", page)
        self.assertEqual((IMAGES / FRONTIER.chart).read_text(), sweep_report.chart(FRONTIER.read(RESULTS)))

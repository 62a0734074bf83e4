"""From the plan of `tools/bench public --docs` to its data, and from that to the manual."""

import contextlib
import io
import math
import sys
import tempfile
import unittest
from collections import Counter
from dataclasses import replace
from unittest import mock

import public
from lib.load import tuning
from lib.load.contenders import Contender
from lib.load.figures import Figures
from lib.load.fleets import mockers
from lib.load.plan import Plan
from lib.load.point import Point, Setting
from lib.load.reports.analysis import GOAL
from lib.load.store import Record, Store
from lib.load.suites import public_manual as manual
from lib.run import BenchmarkError

BEST = tuning.DYNAMO[2]
# As multiples of the search's load. Those of round robin and SMG lie beyond both ends of every ladder.
KNEES = {"grapevine": 1.05, "dynamo": 0.5, "round-robin": 0.01, "smg": 9}


def modelled(point: Point) -> Record:
    factor = 1.2 if point.contender.tuning == BEST else KNEES[point.contender.name]
    ttft_s = GOAL.ttft_s * math.exp(point.load / (tuning.PUBLIC_LOADS[point.workload] * factor) - 1)
    figures = Figures(1, ttft_s, ttft_s, ttft_s, sent=1)
    if point.contender.name == "round-robin":
        figures = Figures(0, math.inf, math.inf, math.inf, sent=1, failed=1, errors={"timeout": 1})
    return Record(point, Setting("mockers", mockers.SCALES[point.workload]), {"requests": figures}, is_searched=True)


def finished(plan: Plan) -> dict[Point, Record]:
    results: dict[Point, Record] = {}
    while plan.missing(results):
        wave = list(plan.ready(results))
        assert wave and not results.keys() & wave
        results |= {point: modelled(point) for point in wave}
    return results


class Publishing(unittest.TestCase):
    results: dict[Point, Record]

    @classmethod
    def setUpClass(cls) -> None:
        cls.results = {point: one for name in manual.LADDERS for point, one in finished(manual.plan([name])).items()}

    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        for file in (manual.PAGE, manual.CHART):
            file.parent.mkdir(parents=True)
        manual.PAGE.write_text("before\n<!-- tools/bench public --docs -->\nold\n<!-- end -->\nafter\n")

    def test_only_winners_are_measured_and_later_runs_need_two_loads(self) -> None:
        reported = manual.plan().covered(self.results)
        self.assertEqual({point.seed for point in self.results.keys() - reported}, set(tuning.SEEDS))
        self.assertEqual({point.contender.tuning for point in reported}, {"", BEST})
        self.assertEqual(max(Counter(replace(point, load=0) for point in reported if point.seed > 1).values()), 2)

    def test_docs_writes_the_table_the_failures_and_the_losses_without_measuring(self) -> None:
        store = Store()
        store.records = dict(self.results)
        with (
            mock.patch.object(public, "Store", return_value=store),
            mock.patch.object(sys, "argv", ["public", "--docs"]),
            contextlib.redirect_stdout(io.StringIO()),
        ):
            public.main()
        page = " ".join(manual.PAGE.read_text().split())
        self.assertRegex(page, r"^before <!--[^|]*--> \| load.*after$")
        self.assertIn("| shared-prefix, requests/s | 15.1 | < 3 | ≥ 25 | ≥ 25 | 7.2 | 17.3 |", page)
        self.assertIn("Requests failed behind round robin (20).", page)
        self.assertIn("| shared-prefix | - | load within the limit | 15.1 | 25 | SMG |", page)
        self.assertRegex(page, r"\| shared-prefix \| 17 \| TTFT p90, s \| 5.66 \| 4.92 \| tuned Dynamo KV router \|")
        self.assertIn(f"| `{BEST}` | shared-prefix, shared-prefix (3 routers), mooncake", page)
        self.assertIn("tuned Dynamo", manual.CHART.read_text())

    def test_the_page_waits_for_all_points(self) -> None:
        self.assertEqual(manual.files(dict(list(self.results.items())[:-1])), {})

    def test_a_run_resumes_from_the_data_alone(self) -> None:
        plan, store = manual.plan(["agentx"], ["dynamo", "round-robin"]), Store(manual.DATA)
        while point := next(plan.ready(Store(manual.DATA).records), None):
            store.add(modelled(point))
        self.assertEqual(store.records.keys(), finished(plan).keys())
        self.assertEqual({point.seed for point in plan.covered(store.records)}, {1, 2, 3})
        last = Point("agentx", 6, mockers.ScaledMockers.name, Contender("round-robin"), 3)
        store.remove([last])
        self.assertEqual((Store(manual.DATA).records, set(plan.missing(store.records))), (store.records, {last}))
        other = replace(modelled(last).setting, trace="other")
        self.assertRaisesRegex(
            BenchmarkError, "public.jsonl has results of agentx with trace", store.check, last.pair, other
        )

    def test_docs_refuses_flags_for_grapevine(self) -> None:
        with (
            mock.patch.object(sys, "argv", ["public", "--docs", "--flags=-v"]),
            contextlib.redirect_stderr(io.StringIO()) as said,
        ):
            self.assertRaises(SystemExit, public.main)
        self.assertIn("takes no --flags", said.getvalue())


class Manual(unittest.TestCase):
    def test_the_tables_are_what_the_data_gives(self) -> None:
        files = manual.files(Store(manual.DATA).records)
        self.assertIn(manual.PAGE, files)
        for path, text in files.items():
            self.assertEqual(path.read_text(), text, "run tools/bench public --docs")

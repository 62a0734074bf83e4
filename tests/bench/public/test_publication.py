"""From the plan of `tools/bench public --docs` to its data, and from that to the manual."""

import contextlib
import io
import math
import sys
import tempfile
import unittest
from collections import Counter
from dataclasses import replace
from pathlib import Path
from unittest import mock

import public
from lib import tuning
from lib.public import manual, mockers
from lib.public.analysis import GOAL
from lib.public.contenders import Contender
from lib.public.kept import KeptStore
from lib.public.publication import COURSES, Publication
from lib.public.results import Figures, Point, Result, Setting
from lib.published import RESULTS, source_note
from lib.run import BenchmarkError

BEST = tuning.DYNAMO[2]
# As multiples of the search's load. Those of round robin and SMG lie beyond both ends of every ladder.
KNEES = {"grapevine": 1.05, "dynamo": 0.5, "round-robin": 0.01, "smg": 9}


def modelled(point: Point) -> Result:
    knee = COURSES[point.workload].tuning_load * (
        1.2 if point.contender.tuning == BEST else KNEES[point.contender.name]
    )
    figures = Figures([GOAL.ttft_s * math.exp(point.load / knee - 1)], 0, 1, 0, {}, 1)
    if point.contender.name == "round-robin":
        figures = Figures([], 1, 1, 1, {"timeout": 1}, 0)
    return Result(point, Setting("mockers", mockers.SCALES[point.workload], "", 1), figures, None, 0, 0, "", True)


def finished(publication: Publication) -> dict[Point, Result]:
    results: dict[Point, Result] = {}
    while publication.expected(results):
        wave: list[Point] = []
        while point := publication.choose(results, wave, math.inf):
            wave.append(point)
        assert wave and not results.keys() & wave
        results |= {point: modelled(point) for point in wave}
    return results


class Publishing(unittest.TestCase):
    results: dict[Point, Result]

    @classmethod
    def setUpClass(cls) -> None:
        cls.results = {point: one for name in COURSES for point, one in finished(Publication.of([name])).items()}

    def setUp(self) -> None:
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        for file in (manual.PAGE, manual.CHART):
            file.parent.mkdir(parents=True)
        manual.PAGE.write_text("before\n<!-- tools/bench public --docs -->\nold\n<!-- end -->\nafter\n")

    def test_only_winners_are_measured_and_later_runs_need_two_loads(self) -> None:
        reported = [each.point for each in Publication.of().reported(self.results)]
        self.assertEqual({point.run for point in self.results.keys() - reported}, set(tuning.SEEDS))
        self.assertEqual({point.contender.tuning for point in reported}, {"", BEST})
        self.assertEqual(max(Counter(replace(point, load=0) for point in reported if point.run > 1).values()), 2)

    def test_docs_writes_the_table_the_failures_and_the_losses_without_measuring(self) -> None:
        with (
            mock.patch.object(KeptStore, "_read", return_value=self.results.values()),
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
        publication, store = Publication.of(["agentx"], ["dynamo", "round-robin"]), KeptStore(Path())
        while point := publication.choose(KeptStore(Path()).results, [], math.inf):
            store.add(modelled(point))
        self.assertEqual(store.results.keys(), finished(publication).keys())
        self.assertEqual({point.run for point in store.results if publication.covers(point)}, {1, 2, 3})
        store.remove(last := Point("agentx", 6, Contender("round-robin"), 3))
        self.assertEqual(KeptStore(Path()).results, store.results)
        other = replace(modelled(last).setting, trace="other")
        self.assertRaisesRegex(
            BenchmarkError, "public-agentx.jsonl was measured with trace", store.check, "agentx", other
        )

    def test_docs_refuses_flags_for_grapevine(self) -> None:
        with (
            mock.patch.object(sys, "argv", ["public", "--docs", "--flags=-v"]),
            contextlib.redirect_stderr(io.StringIO()) as said,
        ):
            self.assertRaises(SystemExit, public.main)
        self.assertIn("takes no --flags", said.getvalue())


class Manual(unittest.TestCase):
    def test_a_table_that_cites_the_data_is_what_the_data_gives(self) -> None:
        files = manual.files(KeptStore(Path()).results)
        self.assertEqual(bool(files), source_note(RESULTS) in " ".join(manual.PAGE.read_text().split()))
        for path, text in files.items():
            self.assertEqual(path.read_text(), text, "run tools/bench public --docs")

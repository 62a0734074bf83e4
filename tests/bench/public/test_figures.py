"""From the tools' reports to the figures, and from those to the report."""

import dataclasses
import functools
import html.parser
import http.server
import json
import math
import random
import tempfile
import threading
import unittest
from pathlib import Path

import public
from lib.load.contenders import Contender
from lib.load.cpu import BUSY_MAX, Watch, limited_by
from lib.load.figures import Figures, Request
from lib.load.fleets import mockers
from lib.load.point import Point, Setting
from lib.load.reports.analysis import Comparison, Goal, capacity
from lib.load.reports.evaluation import Report
from lib.load.reports.spread import Runs
from lib.load.scale import Scale
from lib.load.store import Record
from lib.load.workloads import aiperf, inference_perf, sglang, traces
from lib.load.workloads.public import WORKLOADS
from lib.run import BenchmarkError

REPORTS = Path(__file__).with_name("reports")  # written by the real tools, and cut to three requests
PUBLISHED = Scale(8, 307_328, 15_000, 131_072)
SETTING = Setting("8 engines", PUBLISHED, "", 1)
GOAL = Goal(90, 5)


def answered(sent_at: float, ended_at: float, ttft_s: float) -> Request:
    return Request.reported(sent_at, ended_at, ttft_s, "", 10)


def refused(sent_at: float, ended_at: float, error: str) -> Request:
    return Request.reported(sent_at, ended_at, None, error, 0)


def result(name: str, load: float, run: int, ttft_s: float, routers: int = 1, per_s: float = 1) -> Record:
    figures = Figures(per_s, ttft_s, ttft_s, ttft_s, cached_share=0.5, sent=10)
    if math.isinf(ttft_s):
        figures = dataclasses.replace(figures, failed=10, errors={"refused": 10})
    point = Point("shared-prefix", load, "own", Contender(name, routers), run)
    return Record(point, SETTING, {"requests": figures}, "a machine", machine_busy=0.2, tool_busy=0.1)


def runs(name: str, load: float, *ttfts_s: float, routers: int = 1) -> list[Record]:
    return [result(name, load, run, ttft_s, routers) for run, ttft_s in enumerate(ttfts_s)]


class WithFolder(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))


class Evidence(unittest.TestCase):
    def test_the_offered_load_comes_with_the_highest_throughput(self) -> None:
        points = (("grapevine", 10, 1, 9), ("grapevine", 20, 9, 12), ("smg", 10, 1, 8), ("smg", 20, math.inf, 3))
        results = [result(name, load, 1, ttft_s, per_s=per_s) for name, load, ttft_s, per_s in points]
        self.assertIn("responses/s were 12 with Grapevine and 8 with SMG.", Report(results, GOAL).html())


class Requests(unittest.TestCase):
    def test_the_report_of_each_tool_is_read_with_its_failures(self) -> None:
        for module, ttft_s, tokens in ((inference_perf, 0.04002, 95), (aiperf, 0.04354, 38), (sglang, 0.01608, 16)):
            with self.subTest(module.__name__):
                *good, failed = module.read(REPORTS / module.TOOL.package.name)
                self.assertAlmostEqual(good[0].wait_s(), ttft_s, places=4)
                self.assertTrue(all(not each.failure and each.first_at <= each.ended_at for each in good))
                self.assertEqual((len(good), good[0].output_tokens, failed.wait_s()), (2, tokens, math.inf))
                self.assertIn("context length", failed.failure)

    def test_failed_requests_count_as_the_slowest(self) -> None:
        for failed, expected_s in ((0, 90), (10, 90), (11, math.inf)):
            requests = [answered(i, i + 1, i + 1) for i in range(100 - failed)] + [refused(0, 1, "no")] * failed
            figures = Figures.of_ended(requests, 0)
            self.assertEqual((figures.ttft_s(90), figures.failed, figures.sent), (expected_s, failed, 100))

    def test_the_warm_up_counts_only_with_its_failures(self) -> None:
        figures = Figures.of_ended([answered(1, 2, 9), answered(2, 3, 1), refused(0, 1, "no"), answered(3, 4, 1)], 0.5)
        self.assertEqual((figures.ttft_s(100), figures.failed, figures.errors), (1, 1, {"no": 1}))

    def test_throughput_is_what_the_fleet_finishes_and_not_what_is_offered(self) -> None:
        for offered, finished in ((10, 10), (10, 4)):
            requests = [answered(i / offered, 20 + i / finished, 1) for i in range(3000)]
            self.assertAlmostEqual(Figures.of_ended(requests, 1 / 3).per_s, finished, delta=0.02)
        figures = Figures.of_ended([answered(0, 4, 1)] * 8, 0)
        self.assertEqual((figures.per_s, figures.output_tokens_per_s), (2, 20))

    def test_responses_that_outlast_the_sending_count(self) -> None:
        requests = [answered(i / 25, 10 + (i + 1) / 5, 1) for i in range(200)]
        self.assertEqual(Figures.of_ended(requests, 1 / 3).per_s, 200 / 50)
        for seed in range(200):
            draw = random.Random(seed)
            served, delay_s = draw.uniform(0.1, 25), draw.uniform(0, 20)
            requests = [answered(i / 25, delay_s + (i + 1) / served, 1) for i in range(200)]
            per_s = Figures.of_ended(requests, draw.choice([0, 1 / 3])).per_s
            self.assertTrue(200 / (requests[-1].ended_at or 0) <= per_s <= served + 0.2, seed)
        self.assertEqual(Figures.of_ended([refused(0, 1, "no")], 0).per_s, 0)

    def test_a_backlog_from_the_warm_up_adds_no_throughput(self) -> None:
        requests = [answered(i / 10, max(15, i / 10 + 1), 1) for i in range(300)]
        self.assertAlmostEqual(Figures.of_ended(requests, 1 / 3).per_s, 10, delta=0.1)

    def test_a_quick_point_cannot_meet_the_limit_by_dropping_its_warm_up(self) -> None:
        requests = [refused(i, i + 30, "timeout") if i < 25 else answered(i, i + 2, 1) for i in range(90)]
        self.assertEqual(
            [Figures.of_ended(requests, 1 / 3, is_quick).ttft_s(90) for is_quick in (False, True)], [1, math.inf]
        )

    def test_a_point_is_limited_by_cpu_time_only_while_its_load_runs(self) -> None:
        watch = Watch([(0, 1, 1), (1, 0.5, 0.2), (2, 0.7, 0.4), (3, 1, 1)])
        self.assertEqual([limited_by(*watch.between(*window)) for window in ((1, 2), (3, 4))], ["", "load tool"])
        self.assertEqual([limited_by(busy, 0) for busy in (BUSY_MAX, BUSY_MAX + 0.01)], ["", "machine"])


class Verdicts(unittest.TestCase):
    def test_the_load_within_the_limit_is_at_the_first_crossing(self) -> None:
        for ttfts_s, expected in (
            ({1: 1, 3: 25}, 2),
            ({1: 1, 2: 5}, 2),
            ({1: 5.1, 2: 1}, 0),
            ({1: 1, 3: 25, 4: 1}, 2),
            ({1: 1, 2: math.inf}, 1),
        ):
            self.assertAlmostEqual(capacity({float(load): s for load, s in ttfts_s.items()}, 5), expected)

    def test_a_run_with_a_gap_in_its_ladder_has_no_capacity(self) -> None:
        comparison = Comparison([*runs("smg", 1, 1, 1), *runs("smg", 3, 25), *runs("dynamo", 1, 1)], GOAL)
        self.assertEqual(comparison.capacity(Contender("smg")), Runs((2,)))
        self.assertIsNone(comparison.capacity(Contender("dynamo")))

    def test_the_default_is_behind_only_by_more_than_both_spreads(self) -> None:
        for ours, theirs, is_behind in (
            ((2, 2.25, 2.5), (1, 1.25, 1.5), True),
            ((1.5, 1.75, 2), (1, 1.25, 1.5), False),
            ((2, 2, 2), (0.5, 1, 2), False),
            ((1, 2, 3), (1, 1, 1), False),
            ((1, 1, 1), (2, 2, 2), False),
            ((4,), (1, 1, 1), False),
            ((1, math.inf, math.inf), (1, 1, 1), True),
            ((math.inf,) * 3, (math.inf,) * 3, False),
        ):
            losses = Comparison(runs("grapevine", 1, *ours) + runs("smg", 1, *theirs), GOAL).losses()
            self.assertEqual("TTFT p90, s" in [loss.measure for loss in losses], is_behind, (ours, theirs))

    def test_a_load_is_judged_only_by_the_seeds_that_both_routers_had(self) -> None:
        results = runs("grapevine", 1, 4, 4) + [result("smg", 1, run, 1) for run in (1, 2)]
        self.assertEqual(list(Comparison(results, GOAL).losses()), [])

    def test_every_measure_is_judged_against_rivals_with_as_many_routers(self) -> None:
        results = runs("grapevine", 1, math.inf, math.inf) + runs("dynamo", 1, 1, 1, routers=3)
        results += [result("smg", 1, run, 1, per_s=2) for run in range(2)]
        losses = list(Comparison(results, GOAL).losses())
        self.assertEqual({loss.rival for loss in losses}, {Contender("smg")})
        measures = ["load within the limit", "TTFT p90, s", "TTFT p99, s", "responses/s", "failed requests"]
        self.assertEqual([loss.measure for loss in losses], measures)


class Tags(html.parser.HTMLParser):
    def __init__(self, page: str) -> None:
        super().__init__()
        self.names: list[str] = []
        self.text = ""
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.names += [tag, *(name for name, _ in attrs)]

    def handle_data(self, data: str) -> None:
        self.text += data


class Reports(WithFolder):
    def test_the_report_has_a_chart_and_a_range_and_needs_no_other_file(self) -> None:
        results = runs("grapevine", 1, 1, 1) + runs("grapevine", 3, 25, 5) + runs("smg", 1, 9, routers=3)
        page = Tags(Report([*results, *runs("smg", 3, math.inf, routers=3)], GOAL).html())
        self.assertEqual(page.names.count("svg"), 2)
        self.assertFalse({"src", "href", "script", "link"} & set(page.names))
        for text in ("< 1", "10 of 60 requests failed", "refused"):
            self.assertIn(text, page.text)
        self.assertEqual(Report(results, GOAL).capacities().rows[0][1:], ["Grapevine", "≥ 2.5", "2", "3", "2"])

    def test_the_report_opens_with_a_verdict_that_the_runs_support(self) -> None:
        def searched(name: str, knees: list[tuple[float, float]]) -> list[Record]:
            """A knee is a load that just meets the limit, and one that misses it. 0 was not measured."""
            return [
                dataclasses.replace(result(name, load, run, ttft_s), is_searched=True)
                for run, knee in enumerate(knees)
                for load, ttft_s in zip(knee, (5, 50), strict=True)
                if load
            ]

        cases: list[tuple[list[tuple[float, float]], list[tuple[float, float]], str]] = [
            ([(126, 150)], [(100, 120)], "Grapevine carries more load than SMG."),
            ([(125, 150)], [(100, 120)], "No gain here: Grapevine is within the noise of SMG."),
            ([(100, 120)], [(126, 150)], "No gain here: Grapevine carries less load than SMG."),
            ([(110, 120), (112, 120)], [(100, 120), (102, 120)], "Grapevine carries more"),
            ([(100, 120), (200, 240)], [(100, 120), (102, 120)], "No gain here"),
            ([(4, 0)], [(0, 4)], "Grapevine carries more"),
            ([(4, 5)], [(1, 0)], "No verdict yet"),
            ([(1, 4)], [(1, 4)], "No verdict yet"),
            ([(0, 1)], [(0, 1)], "No verdict: no router met"),
            ([(1, 0)], [(1, 0)], "No gain at these loads"),
            ([(1, 2)], [], "No verdict: it takes"),
        ]
        for ours, theirs, opening in cases:
            report = Report(searched("grapevine", ours) + searched("smg", theirs), GOAL)
            self.assertEqual(report.text(is_full=False)[: len(opening)], opening, (ours, theirs))
            self.assertIn(f'</h1>\n<p class="verdict">{opening}', report.html())

    def test_a_verdict_is_uncertain_if_a_miss_may_be_due_to_the_machine(self) -> None:
        met, missed = result("grapevine", 1, 1, 1), result("smg", 1, 1, 9)
        for busy, other in ((met, missed), (missed, met)):
            report = Report([dataclasses.replace(busy, machine_busy=1), other], GOAL)
            self.assertEqual("This is uncertain" in report.html(), busy is missed)

    def test_a_cell_has_one_figure(self) -> None:
        results = runs("grapevine", 1, 3, 4) + runs("grapevine", 2, 9, math.inf)
        report = Report(results + runs("smg", 1, 1, 1.5) + runs("smg", 2, 6, 7), GOAL)
        for section in (report.capacities(), report.losses(), report.problems(), report.points("shared-prefix")):
            self.assertEqual({len(row) for row in section.rows}, {len(section.heads)})
            self.assertNotRegex("\n".join(cell for row in section.rows for cell in row), r"\d.*[ ;/].*\d")

    def test_results_of_the_last_release_are_read_and_taken_over(self) -> None:
        stored = {
            "format": 1,
            "point": {"workload": "shared-prefix", "load": 1, "contender": {"name": "smg", "routers": 1}, "run": 1},
            "setting": {"engines": "8 engines", "scale": vars(PUBLISHED), "trace": "", "length": 1},
            "figures": {"ttfts_s": [1] * 10, "missing": 0, "sent": 10, "failed": 0, "errors": {}, "per_s": 1},
            **{"cached_share": 0.5, "machine_busy": 0.2, "tool_busy": 0.1, "machine": "a machine"},
        }
        (self.folder / "points").mkdir()
        (self.folder / "points/broken.json").write_text("[]")
        self.assertRaisesRegex(BenchmarkError, "broken.json.*Remove it", public.store_in, self.folder)
        (self.folder / "points/broken.json").write_text(json.dumps(stored))
        public.store_in(self.folder).add(new := result("smg", 2, 1, 1))
        old = result("smg", 1, 1, 1)
        old.players["requests"] = dataclasses.replace(old.figures, ttfts_s=[1] * 10)
        self.assertEqual(list(public.store_in(self.folder).records.values()), [old, new])

    def test_text_of_users_and_engines_stays_text(self) -> None:
        text = "<img src=x>&amp;\x1b[2J"
        figures = Figures(1, 1, math.inf, math.inf, sent=2, failed=1, errors={text: 1})
        one = Record(result(text, 1, 1, 1).point, Setting(text, PUBLISHED, text, 1), {"requests": figures})
        report = Report([one], Goal(50, 5))
        self.assertNotIn("img", Tags(report.html()).names)
        self.assertIn("<img src=x>&amp;\\x1b[2J", Tags(report.html()).text)
        self.assertNotIn("\x1b", report.text(is_full=True))

    def test_any_figures_can_be_drawn(self) -> None:
        for seed in range(200):
            draw = random.Random(seed)
            results = [
                result(
                    name, load, 1, draw.choice([math.inf, 10 ** draw.uniform(-4, 4)]), 1, draw.choice([0, 0.01, 900])
                )
                for name in draw.sample(["grapevine", "smg", "a", "b", "c"], draw.randint(1, 5))
                for load in range(1, draw.randint(2, 5))
            ]
            self.assertNotRegex(Report(results, GOAL).html(), r"\b(nan|inf)\b")

    def test_results_are_kept_and_those_of_another_fleet_refused(self) -> None:
        kept = runs("smg", 1.5, 1, math.inf)
        for each in kept:
            public.store_in(self.folder).add(each)
        self.assertEqual(list(public.store_in(self.folder).records.values()), kept)
        with self.assertRaisesRegex(BenchmarkError, "length 1, not 2.*--results"):
            public.store_in(self.folder).add(
                dataclasses.replace(kept[0], setting=dataclasses.replace(SETTING, length=2))
            )
        shrunk = dataclasses.replace(SETTING, scale=dataclasses.replace(SETTING.scale, shrink=8))
        with self.assertRaisesRegex(BenchmarkError, r"with shrink \d+, not 8\. "):
            public.store_in(self.folder).add(dataclasses.replace(kept[0], setting=shrunk))
        with self.assertRaisesRegex(BenchmarkError, "with engines '8 engines', not 'mockers'"):
            public.store_in(self.folder).check(("shared-prefix", "scaled-mockers"), Setting("mockers", PUBLISHED))


class Scaling(WithFolder):
    def test_the_published_fleet_gets_the_published_sizes(self) -> None:
        self.assertEqual((PUBLISHED.count(150), PUBLISHED.prompt(6000), PUBLISHED.output(1000)), (150, 6000, 1000))
        self.assertEqual(PUBLISHED.rate(15 / 8), 15)

    def test_every_fleet_keeps_the_ratios_of_prompts_to_cache_and_of_load_to_capacity(self) -> None:
        def ratios(scale: Scale) -> tuple[float, float]:
            prompt = scale.prompt(6000) / scale.engines
            return scale.count(150) * prompt / scale.kv_tokens, scale.rate(1) * prompt / scale.prefill_tps

        for scale in (*mockers.SCALES.values(), Scale(3, 900_000, 50_000, 32_768), Scale(64, 50_000, 400, 8192, 8, 8)):
            for ours, published in zip(ratios(scale), ratios(PUBLISHED), strict=True):
                self.assertAlmostEqual(ours / published, 1, delta=0.02)
        self.assertEqual(list(mockers.SCALES), list(WORKLOADS))

    def test_a_trace_keeps_its_blocks_and_fits_the_context(self) -> None:
        for shrink in (1, 8, 32):
            scale = Scale(4, 300_000 // shrink, 1000, 32_768 // shrink, shrink, shrink)
            rows = traces.mooncake(traces.SAMPLE, scale, 300, 1)
            self.assertEqual((len(rows), rows[0]["timestamp"], rows[-1]["timestamp"]), (300, 0, 1))
            self.assertEqual(rows, traces.mooncake(traces.SAMPLE, scale, 300, 1))
            for row in rows:
                self.assertEqual(math.ceil(row["input_length"] * shrink / 512), len(row["hash_ids"]))
                self.assertLess(row["input_length"] + row["output_length"], scale.context_tokens)

    def test_both_formats_of_agent_sessions_give_the_same_input(self) -> None:
        first, child, last = ({"t": t, "type": "n", "in": 64 * n, "out": 64} for t, n in ((0, 16), (0, 8), (9000, 24)))
        lines = [first | {"h": [[1, 16]]}, child | {"h": [[90, 8]], "agent": "a"}, last | {"h": [[1, 24]]}]
        (self.folder / "lines").write_text(
            "".join(json.dumps({"trace": 1, "agent": ""} | each) + "\n" for each in lines)
        )
        subagent = {"t": 0, "type": "subagent", "agent_id": "a", "requests": [child | {"hash_ids": [*range(90, 98)]}]}
        nested = [first | {"hash_ids": [*range(1, 17)]}, subagent, last | {"hash_ids": [*range(1, 25)]}]
        (self.folder / "files").mkdir()
        (self.folder / "files/1.json").write_text(json.dumps({"requests": nested}))
        written = []
        for name in ("lines", "files"):
            traces.write_agents(self.folder / name, mockers.SCALES["agentx"], 5, 1, self.folder / f"{name}-out")
            written.append(json.loads((self.folder / f"{name}-out/trace_0000.json").read_text()))
        self.assertEqual(written[0], written[1])
        turn = written[0]["requests"][2]
        self.assertEqual((written[0]["block_size"], turn["in"], turn["hash_ids"], turn["t"]), (16, 48, [8, 16, 24], 75))

    def test_a_download_is_kept_and_a_failed_one_names_the_way_out(self) -> None:
        class Quiet(http.server.SimpleHTTPRequestHandler):
            def log_message(self, *_: object) -> None:
                pass

        (self.folder / "trace").write_text("rows")
        server = http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Quiet, directory=str(self.folder)))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        url = f"http://127.0.0.1:{server.server_port}"
        for path in ("trace", "absent"):
            self.assertEqual(traces.download(f"{url}/{path}", self.folder / "kept/trace").read_text(), "rows")
        with self.assertRaisesRegex(BenchmarkError, "404.*--trace or --agents"):
            traces.download_agents(url, self.folder / "agents")

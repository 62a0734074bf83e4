"""Whole runs on mock engines. A few lines of Python are the load tool here; slow_test_tools.py has the real ones."""

import itertools
import json
import os
import signal
import sys
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest import mock

import public
from launcher.cluster import start_node
from launcher.loopback import free_port, url_of
from launcher.process import Processes, wait_for
from lib import load_tool_setup
from lib.load import contenders
from lib.load.figures import Request
from lib.load.scale import Scale
from lib.load.workloads import traces
from lib.load.workloads.public import WORKLOADS
from lib.load.workloads.tool import Command, Job, Tool, ToolWorkload
from lib.run import BIN, BenchmarkError
from mock_fleet import WithEngines

# Sends four prompts twice. While the file "hold" exists, it waits instead, and says so with the file "held".
CLIENT = """
import json, pathlib, random, sys, time, urllib.request
url, model, key, seed, out, folder = sys.argv[1:]
if pathlib.Path(folder, "hold").exists():
    pathlib.Path(folder, "held").touch()
    time.sleep(600)
draw, requests = random.Random(seed), []
for prompt in [draw.randbytes(1000).hex() for _ in range(4)] * 2:
    body, began = json.dumps({"model": model, "prompt": prompt, "max_tokens": 1}).encode(), time.time()
    headers = {"content-type": "application/json", "authorization": "Bearer " + key}
    urllib.request.urlopen(urllib.request.Request(url + "/v1/completions", body, headers)).read()
    requests.append([began, time.time(), time.time() - began + 0.001])
pathlib.Path(out).write_text(json.dumps(requests))
"""


def read(folder: Path) -> list[Request]:
    return [
        Request.reported(sent_at, ended_at, ttft_s, "", 1)
        for sent_at, ended_at, ttft_s in json.loads((folder / "out").read_text())
    ]


class Repeats(ToolWorkload):
    name = title = "shared-prefix"
    tool = Tool(load_tool_setup.AIPERF, ("urllib.request",), read)
    ladder, largest = (1, 2, 3, 4), (7200, 1000)

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.jobs: list[Job] = []
        self.hold_from = sys.maxsize

    def seconds(self, scale: Scale, load: float) -> float:
        return 100

    def command(self, job: Job) -> Command:
        if len(self.jobs) >= self.hold_from:
            (self.folder / "hold").touch()
        self.jobs.append(job)
        arguments = (job.url, job.model, job.api_key, job.text_seed, job.folder / "out", self.folder)
        return Command(["-c", CLIENT, *map(str, arguments)], {})


class Runs(WithEngines):
    def setUp(self) -> None:
        super().setUp()
        self.workload = Repeats(self.folder)
        kind = mock.Mock(return_value=self.workload, title="repeats", unit=Repeats.unit, tool=Repeats.tool)
        self.enterContext(mock.patch.dict(WORKLOADS, {self.workload.name: kind}))
        self.enterContext(mock.patch.object(load_tool_setup, "install", return_value=Path(sys.executable)))

    def run_on(self, urls: list[str], *more: object) -> str:
        fixed = "--workloads shared-prefix --contenders grapevine round-robin --steps 1 --runs 1".split()
        return self.public("--engines", *urls, "--tokenizer", self.folder, *fixed, *more)

    def test_no_contender_profits_from_the_caches_of_another(self) -> None:
        urls = self.engines("--speed", 0)
        self.run_on(urls)
        self.run_on(urls, "--again", "grapevine")
        self.assertEqual(len({job.text_seed for job in self.workload.jobs}), 3)
        self.assertEqual(len({job.timing_seed for job in self.workload.jobs}), 1)
        shares = [result.figures.cached_share or 0 for result in self.store().records.values()]
        # Only the second half of a point's own requests can be cached.
        self.assertEqual(len(shares), 2)
        self.assertTrue(0.4 < max(shares) <= 0.5, shares)

    def test_ctrl_c_ends_all_processes_keeps_the_finished_points_and_can_be_resumed(self) -> None:
        urls, groups = self.engines("--speed", 0), []
        self.workload.hold_from = 1

        def interrupt() -> None:
            wait_for("the second point", (self.folder / "held").exists)
            signal.raise_signal(signal.SIGINT)

        def remember(*arguments: Any, **named: Any) -> Processes:
            groups.append(Processes(*arguments, **named))
            return groups[-1]

        self.addCleanup(signal.signal, signal.SIGINT, signal.signal(signal.SIGINT, signal.default_int_handler))
        threading.Thread(target=interrupt, daemon=True).start()
        with mock.patch("lib.load.runner.Processes", remember), self.assertRaises(KeyboardInterrupt):
            self.run_on(urls)
        self.assertEqual([each.is_running() for group in groups for each in group.started], [False] * 4)
        self.assertFalse(groups[0].folder.parent.exists())
        self.assertEqual(len(self.store().records), 1)
        self.assertIn("Grapevine", (self.results / "report.html").read_text())

        self.workload.hold_from = sys.maxsize
        (self.folder / "hold").unlink()
        self.assertIn("[1/1] shared-prefix", self.run_on(urls))
        self.assertEqual(len(self.store().records), 2)
        self.assertIn("All points are measured already", self.run_on(urls))

    def test_the_api_key_reaches_the_engines_and_no_result(self) -> None:
        urls = self.engines("--speed", 0, "--worker-api-key", "sesame")
        with self.assertRaisesRegex(BenchmarkError, "status 401.*--api-key-file"):
            self.run_on(urls)
        (self.folder / "key").write_text("sesame\n")
        printed = self.run_on(urls, "--api-key-file", self.folder / "key", "--router", f"mine={urls[0]}")
        self.assertEqual({point.contender.name for point in self.store().records}, {"grapevine", "round-robin", "mine"})
        self.assertNotIn("sesame", printed + "".join(file.read_text() for file in self.results.rglob("*.*")))

    def test_a_router_whose_port_was_taken_is_started_again(self) -> None:
        urls, taken = self.engines("--speed", 0), start_node(self.group).port
        start, starts = contenders.start_grapevine, itertools.count()

        def first_on_a_taken_port(given: contenders.Start) -> contenders.Routers:
            return start(given if next(starts) else replace(given, flags=["--port", str(taken)]))

        with mock.patch.object(contenders, "start_grapevine", first_on_a_taken_port):
            self.run_on(urls, "--contenders", "grapevine")
        self.assertEqual((next(starts), len(self.store().records)), (2, 1))

    def test_points_that_cannot_be_measured_end_the_run_and_leave_their_logs(self) -> None:
        with self.assertRaisesRegex(BenchmarkError, "3 points in a row"):
            self.run_on(self.engines("--speed", 0), "--contenders", "grapevine", "--runs", 5, "--flags=--no-such-flag")
        logs = list(self.results.glob("logs/*/*.log"))
        self.assertEqual(["--no-such-flag" in log.read_text() for log in logs], [True] * 3)

    def test_a_dry_run_tells_the_fleet_and_the_duration_and_measures_nothing(self) -> None:
        urls = self.engines("--capacity-tokens", 160_000, "--speed", 0, count=3)
        printed = self.run_on([f"{url}/v1/" for url in urls], "--dry-run", "--runs", 3, "--prefill-tps", 30_000)
        self.assertIn("3 engines with mock-model; each holds 160,000 tokens", printed)
        self.assertIn("shared-prefix at 6 requests/s", printed)
        self.assertIn("6 points take about 16 min", printed)
        self.assertEqual((self.workload.jobs, self.results.exists()), ([], False))

    def test_a_dry_run_plans_the_public_traces_without_downloading_them_or_a_tool(self) -> None:
        self.enterContext(mock.patch.multiple(traces, TOOLAGENT=self.folder / "a", AGENTS=self.folder / "b"))
        with mock.patch.object(traces, "download") as download, mock.patch.object(load_tool_setup, "install") as tool:
            printed = self.public("--engines", *self.engines("--speed", 0), "--download", "--dry-run", "--shrink", 4)
        self.assertRegex(printed, "mooncake at .*\n  agentx at ")
        self.assertEqual((download.call_count, tool.call_count), (0, 0))

    def test_a_dry_run_without_a_grapevine_starts_no_program_and_says_what_it_assumes(self) -> None:
        urls = self.engines("--speed", 0)
        self.enterContext(mock.patch.dict(os.environ, PATH=str(self.folder)))
        del os.environ["GV_BIN"]
        with mock.patch.object(public, "BIN", self.folder), mock.patch("subprocess.Popen") as start:
            printed = self.run_on(urls, "--dry-run", "--quick", "--prefill-tps", 30_000)
        self.assertRegex(printed, "(?s)the real run builds one.*is assumed.*--quick ends within 15 min")
        self.assertEqual((start.call_count, self.results.exists()), (0, False))

    def test_an_installed_grapevine_is_used_unless_another_is_named(self) -> None:
        urls = self.engines("--speed", 0, "--capacity-tokens", 160_000)
        (self.folder / "grapevine").symlink_to(BIN.resolve() / "grapevine")
        self.enterContext(mock.patch.dict(os.environ, PATH=f"{self.folder}:{os.environ['PATH']}", GV_BIN="absent"))
        self.assertRaisesRegex(BenchmarkError, "GV_BIN is 'absent'", self.run_on, urls)
        del os.environ["GV_BIN"]
        with mock.patch.object(public, "build") as build:
            self.assertIn(f"Using {self.folder}/grapevine", self.run_on(urls, "--dry-run"))
            self.assertEqual(public.find_binaries(may_be_installed=True, may_build=True), self.folder)
        build.assert_not_called()

    def test_the_loads_fall_while_the_limit_is_missed_and_the_report_has_what_nodes_learned(self) -> None:
        urls = self.engines("--speed", 0, "--capacity-tokens", 160_000)
        flags = "--workloads shared-prefix --contenders grapevine --runs 1 --prefill-tps 15000 --ttft-limit 0.0001"
        with mock.patch("lib.load.suites.public.DOUBLINGS_MAX", 1):
            printed = self.public("--engines", *urls, "--tokenizer", self.folder, *flags.split())
        self.assertEqual([job.load for job in self.workload.jobs], [4, 2])
        for url in urls:
            self.assertRegex(printed, rf"{url} +\| +160,000 \| +engine")

    def test_an_unfit_fleet_is_refused_with_what_to_do(self) -> None:
        good, short = self.engines("--speed", 0), self.engines("--speed", 0, "--context-tokens", 4096)
        for urls, more, message in (
            ([good[0], url_of(free_port())], (), "cannot reach .*Check the URL"),
            ([good[0], good[0] + "/"], (), "two or more different URLs"),
            ([good[0], "gpu-1:8000"], (), "is not a URL"),
            ([good[0], good[1].replace("//", "//me:secret@")], (), "must not contain credentials"),
            ([good[0], *self.engines("--model", "other", count=1)], (), "--model: .*serves \\['other'\\]"),
            (good, ("--model", "absent"), "name a model that all engines serve"),
            ([good[0], short[0]], (), "context of 4,096 tokens.*--shrink 4"),
            (good, ("--workloads", "agentx"), "--download or --agents"),
            (good, ("--api-key-file", self.folder / "absent"), "cannot read --api-key-file"),
            (good, ("--workloads", "mooncake", "--trace", "README.md"), "not a trace in Mooncake's format"),
        ):
            with self.subTest(message), self.assertRaisesRegex(BenchmarkError, message):
                self.run_on(urls, "--dry-run", *more)
        self.assertIn("2 points take", self.run_on(short, "--dry-run", "--shrink", 4))

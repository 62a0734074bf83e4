"""`tools/bench gpu` without a GPU: its load, its bundle's sources, and a run with a mock in the engine's place."""

import contextlib
import io
import os
import subprocess
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest import mock

import gpu as driver
from launcher.cluster import start_engines, start_node
from launcher.loopback import url_of
from launcher.process import Processes
from lib.load import engine_times
from lib.load.fleets.engines import Engines
from lib.load.fleets.real_gpu import RealGpu
from lib.load.reports import manual
from lib.load.store import Store
from lib.load.suites import gpu
from lib.real_gpu import bundle
from lib.run import BIN, BenchmarkError, processes

H100_MIB, H200_MIB, L40S_MIB = 81_559, 143_771, 46_068


def fleet(memory_mib: int = H200_MIB) -> RealGpu:
    return RealGpu("NVIDIA H200", memory_mib, "0.26.0", Path())


class Loads(unittest.TestCase):
    def test_the_agents_need_twice_the_cache_of_any_gpu(self) -> None:
        for memory_mib, tokens, agents in ((H100_MIB, 409_600, 8), (H200_MIB, 819_200, 15)):
            self.assertEqual((fleet(memory_mib).kv_tokens, gpu.load_on(fleet(memory_mib)).agents), (tokens, agents))

    def test_a_gpu_whose_cache_holds_no_whole_context_is_refused(self) -> None:
        self.assertRaisesRegex(BenchmarkError, "46068 MiB.*64 GB", fleet, L40S_MIB)
        self.assertGreater(fleet(64 * 10**9 // 2**20).kv_tokens, 0)


class Times(unittest.TestCase):
    def test_the_engine_is_timed_without_the_node_whose_model_is_read(self) -> None:
        with processes() as group:
            ports = start_engines(group, "--kind", "vllm", "--prefill-tps", 100_000, "--decode-ms", 2)
            engines = Engines([url_of(ports[0])])
            node = start_node(group, "--worker-urls", *engines.urls)
            node.wait_until_knows(1, 1)
            times = engine_times.compare_times(engines, node, (4000, 8000))
            self.assertEqual(node.workers()[0]["blocks"], 0)
            self.assertTrue(engines.is_idle())
        measured_ms, expected_ms = zip(*times.values(), strict=True)
        # A node that has seen nothing expects 8,000 tokens a second, and 20 ms for each output token.
        for got_ms, usual_ms in zip(expected_ms, (500, 125, 20, 1000, 125, 20), strict=True):
            self.assertAlmostEqual(got_ms / usual_ms, 1, delta=0.05)
        self.assertGreaterEqual(measured_ms[0], 40)
        self.assertGreaterEqual(measured_ms[3], 80)


class Runs(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.out = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def test_only_the_default_has_times_and_all_points_share_one_engine(self) -> None:
        def start_mock(_fleet: RealGpu, _site: object, group: Processes, _point: object) -> Engines:
            return Engines(list(map(url_of, start_engines(group, "--kind", "vllm", "--decode-ms", 1))))

        crowd = replace(gpu.CROWD.agents, first_tokens=(100, 200), shared_tokens=10, ramp_s=0)
        self.enterContext(mock.patch.object(gpu.CROWD, "agents", crowd))
        self.enterContext(mock.patch.object(type(crowd), "users_at", return_value=2))
        self.enterContext(mock.patch.object(RealGpu, "of_this_machine", return_value=fleet()))
        self.enterContext(mock.patch("lib.load.fleets.real_gpu.compare_times", return_value={"a prompt": [200, 300]}))
        start = self.enterContext(mock.patch.object(RealGpu, "start", autospec=True, side_effect=start_mock))
        self.enterContext(mock.patch.object(driver.DRIVER, "is_short", True))
        driver.measure(("grapevine", "off"), runs=1, seconds=1, keep=self.folder)
        self.assertEqual(start.call_count, 1)
        self.assertRegex(self.out.getvalue(), r"Grapevine, 3 routers \| Grapevine, `--admission off`, 3 routers")
        self.assertRegex(self.out.getvalue(), r"a prompt +\| +200.0 \| +300.0 \| +1.50")

    def test_the_page_has_the_tables_of_the_published_runs(self) -> None:
        blocks = gpu.report(Store(gpu.SUITE.published).records, is_aligned=False)
        self.assertEqual(manual.with_block(gpu.PAGE, "gpu report", blocks), gpu.PAGE.read_text())

    def test_adding_a_missing_file_is_refused(self) -> None:
        self.assertRaisesRegex(BenchmarkError, "has no points", driver.report, self.folder / "gpu.jsonl")

    def test_a_new_bundle_does_not_replace_the_results_of_the_last(self) -> None:
        (self.folder / "results").mkdir()
        self.assertRaisesRegex(BenchmarkError, "Move that folder", bundle.pack, self.folder, True)
        self.assertTrue((self.folder / "results").exists())

    def test_the_sources_of_a_bundle_run_without_the_checkout(self) -> None:
        bundle.copy_sources(self.folder)
        environment = os.environ | {"GV_BIN": str(BIN), "PYTHONPATH": ""}
        command = [str(self.folder / "tools/bench"), "gpu", "measure"]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        self.assertRegex(done.stderr, "^tools/bench: this Python has no vLLM")

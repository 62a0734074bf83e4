"""The statistics of `tools/bench compare`, the release's sources, and the command on short runs."""

import json
import os
import random
import subprocess
import tempfile
import unittest
from pathlib import Path

from lib.compare.loads import choose
from lib.compare.ratios import Pairs, ratio, regressions, set_regressions, speed, t_quantile
from lib.compare.release import find_release, lay_world_over, mirror
from lib.compare.runs import Figures
from lib.lab import REPLAY, simulate
from lib.run import BenchmarkError


def load(*gains: float, p99_s: float = 4) -> Pairs:
    """The seeds differ far more than the sides do."""
    return [[(Figures(gain * 2**seed, 1, p99_s), Figures(2**seed, 1, 4)) for seed, gain in enumerate(gains)]]


class Statistics(unittest.TestCase):
    def test_the_mean_is_geometric(self) -> None:
        self.assertEqual(str(ratio(load(1, 2, 4), "turns_per_minute")), "2.00 (0.36-11.19)")

    def test_quantiles_beyond_the_table_are_those_of_student(self) -> None:
        for degrees, wanted in ((9, 2.262), (10, 2.228), (20, 2.086), (100, 1.984)):
            self.assertAlmostEqual(t_quantile(degrees), wanted, delta=0.002)

    def test_intervals_cover_the_truth_19_times_in_20_though_loads_share_their_noise(self) -> None:
        prng = random.Random(1)
        for seeds in (2, 6, 15):
            samples = (load(*(0.9 * prng.lognormvariate(0, 0.1) for _ in range(seeds))) * 3 for _ in range(1000))
            found = [ratio(pairs, "turns_per_minute") for pairs in samples]
            self.assertAlmostEqual(sum(each.low < 0.9 < each.high for each in found), 950, delta=20)

    def test_a_regression_lies_beyond_both_tolerance_and_noise(self) -> None:
        for pairs, wanted in (
            (load(0.951, 0.951), []),
            (load(0.949, 0.949), ["throughput"]),
            (load(0.971, 0.971) * 2, []),
            (load(0.969, 0.969) * 2, ["throughput"]),
            (load(0.6, 1.2, 0.8), []),
            (load(0, 0, 0), ["throughput"]),
            (load(1, 1, p99_s=5.9), []),
            (load(1.09, 1.09, p99_s=6.1), ["TTFT"]),
            (load(1.11, 1.11, p99_s=60), []),
        ):
            self.assertEqual([text.split()[0] for text in regressions(pairs)], wanted, pairs)


def fixed_set(*times_s: float, unserved: int = 0, failed: int = 0) -> Pairs:
    """The other side serves 100 turns in 100 s."""
    other = Figures(60, 1, 4, finish_s=100)
    ours = other._replace(ttft_s_p99=900, unserved_turns=unserved, failed_begun_sessions=failed)
    return [[(ours._replace(finish_s=each, turns_per_minute=60 * (100 - unserved) / each), other) for each in times_s]]


class FixedSets(unittest.TestCase):
    def test_a_shorter_time_is_a_higher_speed_and_unserved_turns_buy_none(self) -> None:
        self.assertAlmostEqual(speed(fixed_set(50, 50)).mean, 2)
        self.assertAlmostEqual(speed(fixed_set(50, 50, unserved=75)).mean, 0.5)

    def test_a_longer_time_and_more_failed_sessions_are_regressions_but_ttft_is_none(self) -> None:
        for pairs, wanted in (
            (fixed_set(105, 105), []),
            (fixed_set(106, 106), ["speed"]),
            (fixed_set(104, 104) * 2, ["speed"]),
            (fixed_set(50, 50, unserved=1, failed=1), ["failed"]),
            ([[*fixed_set(50, failed=1)[0], *fixed_set(50)[0]]], []),
        ):
            self.assertEqual([text.split()[0] for text in set_regressions(pairs)], wanted, pairs)


class Command(unittest.TestCase):
    def setUp(self) -> None:
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.folder = Path(scratch.name)

    def expect(self, status: int, text: str, *flags: str, baseline: str = "") -> None:
        """The baseline is the tree's simulator with further flags. It logs its runs."""
        program = self.folder / "baseline"
        program.write_text(f'#!/bin/sh\necho >>"{program}.log"\nexec "{REPLAY}" "$@" {baseline}\n')
        program.chmod(0o755)
        command = ["tools/bench", "compare", "--short", "--loads", "dense@0.5", "--against", str(program), *flags]
        environment = os.environ | {"XDG_CACHE_HOME": str(self.folder)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        self.assertIn(text, done.stdout + done.stderr)
        self.assertEqual(done.returncode, status)

    def test_an_equal_baseline_passes_and_a_better_one_fails(self) -> None:
        self.expect(0, "No regression against")
        self.expect(1, "profiles/dense@0.5: throughput 0.", "--seeds", "4", baseline="--first-tokens 500")

    def test_each_seed_runs_once(self) -> None:
        self.expect(0, "Seeds 1 to 2")
        self.expect(0, "Seeds 2 to 3", "--seed", "2")
        self.assertEqual((self.folder / "baseline.log").read_text(), "\n" * 3)

    def test_overloaded_loads_have_their_own_mean(self) -> None:
        self.expect(0, "| mean of profiles, overloaded |", "--loads", "dense@")

    def test_mistakes_are_explained(self) -> None:
        self.expect(1, "needs --seeds 2", "--seeds", "1")
        self.expect(1, "so many --set-seeds", "--set-seeds", "1")
        self.expect(1, "'sessions/' is in none of profiles/dense@0.5", "--loads", "sessions/")
        self.expect(1, "is no program", "--against", str(self.folder))

    def test_a_release_is_found_by_its_version(self) -> None:
        self.assertEqual(find_release("0.7.0"), ("0.7.0", "9a247377"))
        with self.assertRaisesRegex(BenchmarkError, "'0.5' is none of the releases 0.7.0"):
            find_release("0.5")

    def test_a_trace_has_the_same_figures(self) -> None:
        (self.folder / "conversation").mkdir()
        (self.folder / "conversation/trace.jsonl").symlink_to(Path("tools/replay/sample/conversation.jsonl").resolve())
        self.expect(0, "| public/toolagent@0.8 |", "--loads", "toolagent@0.8", "--traces", str(self.folder))

    def write_sessions(self) -> None:
        """Both halves have one session of four turns."""
        (self.folder / "agentic").mkdir()
        lines = (
            json.dumps({"trace": name, "in": 64 * blocks, "out": 5, "think_time": 1, "h": [[1, blocks]]}) + "\n"
            for name in "ab"
            for blocks in range(2000, 2004)
        )
        (self.folder / "agentic/trace.jsonl").write_text("".join(lines))

    def test_fixed_sets_are_compared_by_their_time(self) -> None:
        self.write_sessions()
        flags = ("--loads", "moe@1/10s", "--traces", str(self.folder), "--rounds", "0.1", "--flags=--ramp-s 0")
        self.expect(0, "the working tree / the best fixed --swap-share", *flags, "--swap-shares", "0.03,0.3")
        self.expect(1, "sessions/moe@1/10s: speed 0.", *flags, baseline="--context-tokens 1000")

    def test_the_simulator_takes_every_load_on_calibrated_engines(self) -> None:
        self.write_sessions()
        for each in choose(("@0.", "@1/10s"), self.folder):
            if "toolagent" not in each.name:
                flags = ("--seconds", 2, "--warm-up-s", 0, "--contenders", "prefix_cost")
                (result,) = simulate(*each.words(1, self.folder, 1), *flags)
                self.assertEqual(result["trouble"], "")
            self.assertIn("--engine ", each.flags)

    def test_the_release_keeps_its_routers_and_gets_the_engines_of_the_tree(self) -> None:
        tree, release, built = (self.folder / name for name in ("tree", "release", "built"))
        lab = "tools/replay/lab"
        for root, names in ((tree, "engine new router_time router_new"), (release, "engine old router_time")):
            (root / lab).mkdir(parents=True)
            for name in names.split():
                (root / lab / f"{name}.c").write_text(root.name)
        mirror(release, built)
        os.utime(built / lab / "router_time.c", (1, 1))
        lay_world_over(tree, release)
        mirror(release, built)
        found = {path.stem: path.read_text() for path in (built / lab).iterdir()}
        self.assertEqual(found, {"engine": "tree", "new": "tree", "router_time": "release"})
        self.assertEqual((built / lab / "router_time.c").stat().st_mtime, 1)

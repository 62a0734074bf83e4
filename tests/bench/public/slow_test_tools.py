"""The real load tools against mock engines."""

import json
import random
from pathlib import Path

from lib.load.workloads.public import WORKLOADS
from mock_fleet import WithEngines

SMALL = "--tokenizer openai-community/gpt2 --shrink 16 --kv-tokens 9600 --runs 1 --steps 4 --length 0.5".split()
SPEEDS = {"generated-shared-prefix": 300, "multi-round-qa": 2000}  # prefill tokens a second, for points of 10 s


def write_sessions(file: Path) -> Path:
    draw = random.Random(1)
    rows = [
        {"trace": session, "agent": "", "t": 5 * turn, "type": "n", "in": 64 * blocks, "out": 50, "h": [[1, blocks]]}
        for session in range(8)
        for turn, blocks in enumerate(range(draw.randrange(200, 400), 1000, 20))
    ]
    file.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return file


class Tools(WithEngines):
    def test_no_tool_sends_a_prompt_that_an_earlier_point_left_in_the_caches(self) -> None:
        """The engines forget nothing, and all requests go to one of them. A repeated point would be all hits."""
        agents = write_sessions(self.folder / "agents.jsonl")
        for name in WORKLOADS:
            with self.subTest(name):
                self.results = self.folder / name
                urls = self.engines("--speed", 0, "--capacity-tokens", 8_000_000)
                fleet = ("--engines", *urls, "--prefill-tps", SPEEDS.get(name, 8000), "--agents", agents, *SMALL)
                routers = ("--contenders", "round-robin", "--router", f"a={urls[0]}", "--router", f"b={urls[0]}")
                self.public(*fleet, *routers, "--workloads", name)
                results = {point.contender.name: result for point, result in self.store().records.items()}
                self.assertEqual([result.figures.failed for result in results.values()], [0, 0, 0])
                for contender in "ab":
                    self.assertLess(results[contender].figures.cached_share or 0, 0.95)
                    self.assertGreater(results[contender].figures.sent or 0, 5)
                    self.assertGreater(results[contender].figures.output_tokens_per_s or 0, 0)
                self.assertAlmostEqual(
                    results["a"].figures.cached_share or 0, results["b"].figures.cached_share or 1, delta=0.1
                )

"""The rule that fits a published workload to a fleet.

The workloads were published for eight engines with Qwen3-32B, or similar ones. The number of prefixes, users and
requests follows the fleet's KV cache, and the rates follow its prefill throughput. So the ratios of prompts to cache
and of load to capacity stay as published.
"""

from dataclasses import dataclass

PUBLISHED_ENGINES = 8
PUBLISHED_KV_TOKENS = 307_328
PUBLISHED_PREFILL_TPS = 15_000
OUTPUT_TOKENS_MIN = 2  # inference-perf reports no TTFT for a single token


@dataclass(frozen=True)
class Scale:
    """A fleet. Its figures are those of one engine, in the tokens that it is really sent."""

    engines: int
    kv_tokens: int
    prefill_tps: float
    context_tokens: int
    shrink: int = 1  # prompts are so many times shorter than published
    output_shrink: int = 1

    def prompt(self, published_tokens: int) -> int:
        return max(1, round(published_tokens / self.shrink))

    def output(self, published_tokens: int) -> int:
        return max(OUTPUT_TOKENS_MIN, round(published_tokens / self.output_shrink))

    @property
    def memory(self) -> float:
        """The fleet's KV cache, in published tokens."""
        return self.engines * self.kv_tokens * self.shrink

    @property
    def size(self) -> float:
        """The fleet's KV cache, as a multiple of the published fleet's."""
        return self.memory / (PUBLISHED_ENGINES * PUBLISHED_KV_TOKENS)

    @property
    def speed(self) -> float:
        """How many times faster than the published engine one of these computes the same prompt."""
        return self.prefill_tps * self.shrink / PUBLISHED_PREFILL_TPS

    def count(self, published: float) -> int:
        """Every engine gets at least two prefixes or users, since a router has nothing to decide otherwise."""
        return max(2 * self.engines, round(published * self.size))

    def rate(self, published_per_engine: float) -> float:
        return float(f"{published_per_engine * self.engines * self.speed:.3g}")

    def fits(self, tokens: int) -> bool:
        """The margin is for the chat template, and for text that becomes more tokens than it was made from."""
        return tokens * 1.05 + 32 <= min(self.context_tokens, self.kv_tokens)

"""The five public workloads: their published sizes, their ladders of load, and the commands of their tools."""

import itertools
import json
import math
from dataclasses import replace

from ..point import Point, Setting
from ..scale import Scale
from . import aiperf, inference_perf, sglang, traces
from .tool import START_S, Command, Job, ToolWorkload
from .workload import Timing

QUICK_START_S = 10  # without the making of prompts
MADE_TOKENS_PER_S = 80_000  # about so fast does inference-perf make prompts
DRAIN_SHARE = 1 / 3  # of the timeout, on average; only the most overloaded points of a search wait for all of it


class SharedPrefix(ToolWorkload):
    name = "shared-prefix"
    title = "inference-perf: shared prefixes, as llm-d runs it"
    tool = inference_perf.TOOL
    ladder = (0.9, 1.5, 2.1, 3.6)
    largest = (7200, 1000)
    GROUPS, QUESTIONS = 150, 5
    GROUP_TOKENS = 6000 + QUESTIONS * 1200

    def groups(self, scale: Scale, requests: float) -> int:
        """Of a quick point. It has as many as it can send twice, since routers differ only on prompts that return."""
        return min(scale.count(self.GROUPS), max(scale.count(0), round(requests / (2 * self.QUESTIONS))))

    def seconds(self, scale: Scale, load: float) -> float:
        """Two passes over the prompts at the second step. A shorter point would end before its queue has formed."""
        return 2 * scale.count(self.GROUPS) * self.QUESTIONS / scale.rate(self.ladder[1])

    def timing(self, point: Point, setting: Setting) -> Timing:
        usual, scale = super().timing(point, setting), setting.scale
        if not setting.quick_s:
            return usual
        sending_s, timeout_s = usual.sending_s, round(setting.quick_s * max(1, setting.length))
        making_s = self.groups(scale, point.load * sending_s) * scale.prompt(self.GROUP_TOKENS) / MADE_TOKENS_PER_S
        return Timing(sending_s, timeout_s, QUICK_START_S + making_s + sending_s + DRAIN_SHARE * timeout_s, making_s)

    def command(self, job: Job) -> Command:
        scale = job.scale
        sizes = {"system_prompt_len": scale.prompt(6000), "question_len": scale.prompt(1200)}
        sizes |= {"output_len": scale.output(1000)}
        seconds = self.seconds(scale, job.load) * job.length
        groups = self.groups(scale, job.load * seconds) if job.is_quick else scale.count(self.GROUPS)
        # The tool repeats its prompts in a fixed order. With a multiple of the engines, round robin would send each
        # to the engine that has it, and so do far better at some loads than at their neighbours.
        while job.is_quick and math.gcd(groups, scale.engines) > 1:
            groups += 1
        counts = {"num_groups": groups, "num_prompts_per_group": self.QUESTIONS}
        return inference_perf.command(job, sizes | counts, seconds)


class Mooncake(ToolWorkload):
    name = "mooncake"
    title = "aiperf: a Mooncake trace, as Dynamo runs it"
    tool = aiperf.TOOL
    ladder = (0.25, 0.38, 0.52, 0.7)
    warm_up_share = 0.2
    largest = (30_000, 2000)  # Longer requests are left out. They are a tenth of the conversation trace.
    REQUESTS = 600

    def seconds(self, scale: Scale, load: float) -> float:
        return scale.count(self.REQUESTS) / load

    def command(self, job: Job) -> Command:
        assert self.trace
        count = round(job.scale.count(self.REQUESTS) * job.length)
        rows = traces.mooncake(self.trace, job.scale, max(2, count), job.timing_seed)
        span_ms = 1000 * len(rows) / job.load
        file = job.folder / "trace.jsonl"
        file.write_text(
            "".join(json.dumps(row | {"timestamp": int(row["timestamp"] * span_ms)}) + "\n" for row in rows)
        )
        block_tokens = job.scale.prompt(traces.MOONCAKE_BLOCK_TOKENS)
        flags = f"--custom-dataset-type mooncake_trace --fixed-schedule --isl-block-size {block_tokens}"
        return aiperf.command(job, flags, job.text_seed, file)


class AgentX(ToolWorkload):
    name = "agentx"
    title = "aiperf: AgentX, sessions of Claude Code"
    tool = aiperf.TOOL
    unit = "sessions"
    ladder = (0.4, 0.7, 1, 1.5)  # the sessions' contexts, as a multiple of the fleet's KV cache
    warm_up_share = 0  # aiperf warms up by itself
    CONTEXT_TOKENS = 115_000  # the median
    SECONDS = 300
    SESSIONS_MIN = 8

    def load(self, scale: Scale, step: float) -> float:
        return max(1, round(step * scale.memory / self.CONTEXT_TOKENS))

    def seconds(self, scale: Scale, load: float) -> float:
        return self.SECONDS / scale.speed

    def timing(self, point: Point, setting: Setting) -> Timing:
        """With subagents in the sessions, aiperf waits out its whole grace period."""
        usual = super().timing(point, setting)
        return replace(usual, total_s=START_S + 1.2 * usual.sending_s + usual.timeout_s)

    def fits(self, scale: Scale) -> bool:
        return self.trace is not None and len(traces.fitting_sessions(self.trace, scale)) >= self.SESSIONS_MIN

    def command(self, job: Job) -> Command:
        """The scenario puts a new marker before each session, so its prompts are fresh with any seed.

        It accepts a local trace and less than 900 s only with --unsafe-override, which marks the run as no submission.
        Without the burst, its warm-up would wait out the sessions' recorded pauses, for a time that nobody can predict.
        """
        assert self.trace
        folder = job.folder / "sessions"
        traces.write_agents(self.trace, job.scale, max(self.SESSIONS_MIN, int(job.load)), job.timing_seed, folder)
        flags = f"""--scenario inferencex-agentx-mvp --unsafe-override --custom-dataset-type weka_trace
            --concurrency {job.load:.0f} --benchmark-duration {self.seconds(job.scale, job.load) * job.length:.1f}
            --benchmark-grace-period {job.timeout_s + 5} --trajectory-start-min-ratio 0.25
            --trajectory-start-max-ratio 0.75 --burst-phase-starts"""
        return aiperf.command(job, flags, job.timing_seed, folder)


class GeneratedSharedPrefix(ToolWorkload):
    name = "generated-shared-prefix"
    title = "SGLang: generated shared prefixes"
    tool = sglang.TOOL
    ladder = (6, 12, 24, 48)
    warm_up_share = 0  # the published figure is that of one batch on cold caches
    largest = (2400, 256)  # its random text becomes about a tenth more tokens
    GROUPS, PROMPTS = 47, 16  # 64 groups on engines of 420,000 tokens

    def seconds(self, scale: Scale, load: float) -> float:
        return scale.count(self.GROUPS) * self.PROMPTS / load

    def command(self, job: Job) -> Command:
        scale = job.scale
        flags = f"""--dataset-name generated-shared-prefix --gsp-fast-prepare --gsp-prompts-per-group {self.PROMPTS}
            --gsp-num-groups {max(2, round(scale.count(self.GROUPS) * job.length))}
            --gsp-system-prompt-len {scale.prompt(2048)} --gsp-question-len {scale.prompt(128)}
            --gsp-output-len {scale.output(256)}"""
        return sglang.command(job, flags)


class MultiRoundQa(ToolWorkload):
    name = "multi-round-qa"
    title = "aiperf: multi-round QA, as vLLM's production stack defines it"
    tool = aiperf.TOOL
    ladder = (0.5, 0.85, 1.3, 2)
    largest = (21_300, 1000)
    USERS, ROUNDS = 80, 10  # their histories fill 70 % of the KV cache
    REQUESTS_PER_USER = 7  # at the second step

    def seconds(self, scale: Scale, load: float) -> float:
        """The same at every load, so that the warm-up covers the users' first turns, which are all cache misses."""
        return scale.count(self.USERS) * self.REQUESTS_PER_USER / scale.rate(self.ladder[1])

    def command(self, job: Job) -> Command:
        scale, seconds = job.scale, self.seconds(job.scale, job.load) * job.length
        # Users send in a fixed order. With a multiple of the engines, round robin would keep each on one engine.
        users = next(n for n in itertools.count(scale.count(self.USERS)) if math.gcd(n, scale.engines) == 1)
        # aiperf would reuse the histories of earlier users if it had no others.
        histories = 2 * users + round(job.load * seconds / (self.ROUNDS - 1))
        flags = f"""--user-centric-rate {job.load} --num-users {users} --session-turns-mean {self.ROUNDS}
            --shared-system-prompt-length {scale.prompt(1000)} --user-context-prompt-length {scale.prompt(20_000)}
            --num-dataset-entries {histories} --isl {scale.prompt(30)} --osl {scale.output(100)}
            --benchmark-duration {seconds:.1f} --benchmark-grace-period {job.timeout_s + 5}"""
        return aiperf.command(job, flags, job.text_seed)


WORKLOADS: dict[str, type[ToolWorkload]] = {
    kind.name: kind for kind in (SharedPrefix, Mooncake, AgentX, GeneratedSharedPrefix, MultiRoundQa)
}

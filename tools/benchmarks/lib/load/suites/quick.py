"""Fits --quick into its time budget, or says why that is impossible."""

import math
from dataclasses import dataclass, replace

from ...run import BenchmarkError
from ..plan import Plan
from ..point import Point, Setting
from ..reports.analysis import Goal
from ..reports.text import duration
from ..scale import OUTPUT_TOKENS_MIN
from ..workloads.public import SharedPrefix
from ..workloads.tool import REQUESTS_MIN

BUDGET_S = 15 * 60
RESERVE_S = 20  # for ending the processes and writing the report
SENDING_S = 30
LIMITS_PER_POINT = 4  # a queue needs several times the TTFT limit to grow beyond it
RESPONSES_PER_POINT = 16  # one after the other on an idle engine; under load, each takes several times as long


def shorten(setting: Setting, goal: Goal, token_s: float) -> Setting:
    """Gives shared-prefix points of a fixed time, whatever the caches hold, and outputs that end well within it."""
    scale, (prompt, output) = setting.scale, SharedPrefix.largest
    if (prefill_s := scale.prompt(prompt) / scale.prefill_tps) > goal.ttft_s:
        raise BenchmarkError(
            f"an idle engine takes {prefill_s:.3g} s for one prompt of {scale.prompt(prompt):,} tokens, so no router "
            f"can meet the TTFT limit of {goal.ttft_s:g} s. Give a larger --shrink or --ttft-limit."
        )
    sending_s = max(SENDING_S, LIMITS_PER_POINT * goal.ttft_s)
    while scale.output(output) > max(OUTPUT_TOKENS_MIN, sending_s / RESPONSES_PER_POINT / token_s):
        scale = replace(scale, output_shrink=2 * scale.output_shrink)
    return replace(setting, scale=scale, quick_s=sending_s)


@dataclass(frozen=True)
class Budget:
    seconds: float
    statement: str


def _why_longer(points: list[Point], plan: Plan) -> str:
    timings = {
        point: plan.setups[point.pair].workload.timing(point, plan.setups[point.pair].setting) for point in points
    }
    longest = max(points, key=lambda point: timings[point].sending_s)
    setting, sending_s = plan.setups[longest.pair].setting, timings[longest].sending_s
    if setting.length > 1:
        return f"--length makes a point send for {sending_s:.0f} s"
    if longest.workload != SharedPrefix.name:
        return f"a point of {longest.workload} cannot be shorter than {sending_s:.0f} s"
    if setting.quick_s and sending_s > setting.quick_s:
        return f"these engines need {sending_s:.0f} s for the {REQUESTS_MIN} requests of a point; try a larger --shrink"
    if setting.quick_s > SENDING_S:
        return f"a point must last {LIMITS_PER_POINT} times the TTFT limit; try a lower --ttft-limit"
    if (making_s := timings[longest].making_s) > SENDING_S / 2:
        return f"the load tool needs about {making_s:.0f} s to make the prompts of a point; try fewer engines"
    return f"it needs {len(points)} points; try fewer contenders, routers or runs"


def budget_for(points: list[Point], plan: Plan, spent_s: float) -> Budget:
    """`spent_s` has gone into asking the engines."""
    needed_s = spent_s + plan.estimate_s(points) + RESERVE_S
    seconds = max(BUDGET_S, 60 * math.ceil(needed_s / 60))
    promise = f"ends within {duration(seconds)}, not counting what it has to install or build."
    if seconds == BUDGET_S:
        return Budget(seconds, f"--quick {promise}")
    why = _why_longer(points, plan)
    return Budget(seconds, f"--quick cannot keep to {duration(BUDGET_S)}, since {why}. This run {promise}")

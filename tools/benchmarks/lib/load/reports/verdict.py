"""Says in plain words how Grapevine compares with each rival, and how far to trust that."""

import math
from collections import defaultdict
from collections.abc import Iterator
from enum import Enum
from statistics import median

from ..contenders import DEFAULT, Contender
from ..workloads.public import WORKLOADS, SharedPrefix
from .analysis import Comparison, Knee
from .spread import RUNS_FOR_A_SPREAD, Runs
from .text import listed, number

ONE_RUN_NOISE = 0.25  # assumed, since one run has no spread; it exceeds a step of the search
TIE_WIDTH_MAX = 2.1  # a knee that is known less exactly than to a doubling shows no tie


class Outcome(Enum):
    AHEAD = "carries more load than"
    BEHIND = "carries less load than"
    TIED = "is within the noise of"
    OPEN = "could not be ranked against"


def _loads(knees: list[Knee]) -> Runs:
    return Runs.of(knee.load for knee in knees)


def _differs(more: list[Knee], less: list[Knee]) -> bool:
    if min(len(more), len(less)) >= RUNS_FOR_A_SPREAD:
        return _loads(more).exceeds(_loads(less))
    return _loads(more).median > _loads(less).median * (1 + ONE_RUN_NOISE)


def judge(ours: list[Knee], theirs: list[Knee]) -> Outcome:
    """Unless repeated runs have enclosed both knees, a winner must have met the limit where the other missed it."""
    is_known = all(median(knee.width for knee in knees) <= TIE_WIDTH_MAX for knees in (ours, theirs))
    is_repeated = min(len(ours), len(theirs)) >= RUNS_FOR_A_SPREAD
    for more, less, outcome in ((ours, theirs, Outcome.AHEAD), (theirs, ours, Outcome.BEHIND)):
        if _differs(more, less):
            is_seen = median(knee.within for knee in more) >= median(knee.beyond for knee in less)
            return outcome if is_seen or (is_known and is_repeated) else Outcome.OPEN
    return Outcome.TIED if is_known else Outcome.OPEN


def _headline(knees: dict[Contender, list[Knee]]) -> str:
    ours = next((each for each in knees if each.name == DEFAULT), None)
    if not ours or len(knees) < 2:
        return "No verdict: it takes results of Grapevine and of a rival."
    if not any(knee.within for each in knees.values() for knee in each):
        return "No verdict: no router met the TTFT limit. Try a larger --shrink or --ttft-limit."
    if all(math.isinf(knee.beyond) for each in knees.values() for knee in each):
        return "No gain at these loads: every router met the TTFT limit. Try a larger --load-factor."
    rivals = defaultdict(list)
    for rival in (each for each in knees if each != ours):
        rivals[judge(knees[ours], knees[rival])].append(rival.kind)
    opening = "" if Outcome.AHEAD in rivals else "No verdict yet: " if Outcome.OPEN in rivals else "No gain here: "
    clauses = [f"{outcome.value} {listed(rivals[outcome])}" for outcome in Outcome if outcome in rivals]
    return f"{opening}Grapevine {listed(clauses, ', and ')}."


def _carried(knees: list[Knee]) -> str:
    load, beyond = _loads(knees).median, median(knee.beyond for knee in knees)
    return f"{'at least ' * math.isinf(beyond)}{number(load)}" if load else f"less than {number(beyond)}"


def _peak_per_s(comparison: Comparison, contender: Contender) -> float:
    cells = filter(None, (comparison.at(contender, load) for load in comparison.loads))
    return max(median(result.figures.per_s for result in cell) for cell in cells)


def _evidence(comparison: Comparison, knees: dict[Contender, list[Knee]], unit: str) -> str:
    goal = comparison.goal
    carried = [f"{each.kind} carries {_carried(own)}" for each, own in knees.items()]
    text = f"With {goal.percentile:g}% of first tokens within {goal.ttft_s:g} s, {listed(carried)} {unit}."
    # A short point ends before its queue has grown, so the load that was sent may not be sustainable.
    peaks = [f"{number(_peak_per_s(comparison, each))} with {each.kind}" for each in knees]
    text += f" That is the offered load; the most responses/s were {listed(peaks)}."
    if common := [load for load in comparison.loads if all(comparison.at(each, load) for each in knees)]:
        waits = []
        for each in knees:
            ttft_s = median(result.figures.ttft_s(goal.percentile) for result in comparison.at(each, common[0]))
            waits += [f"{number(ttft_s)} s with {each.kind}"] if math.isfinite(ttft_s) else []
        text += f" At {common[0]:g} {unit}, the TTFT p{goal.percentile:g} is {listed(waits)}." if waits else ""
    return text


def findings(comparisons: dict[str, Comparison]) -> Iterator[tuple[str, str]]:
    """A headline and its figures, for each workload and number of routers."""
    for name, comparison in comparisons.items():
        for routers in sorted({each.routers for each in comparison.contenders}):
            alike = (each for each in comparison.contenders if each.routers == routers)
            knees = {each: own for each in alike if (own := comparison.knees(each))}
            scope = [name] * (len(comparisons) > 1) + [f"{routers} routers each"] * (routers > 1)
            headline = (f"[{', '.join(scope)}] " if scope else "") + _headline(knees)
            misses = (one for each, own in knees.items() for knee in own for one in comparison.at(each, knee.beyond))
            if any(one.limited_by for one in misses):
                headline += " This is uncertain, since CPU time was short when a router missed the limit."
            yield headline, _evidence(comparison, knees, WORKLOADS[name].unit) if knees else ""


def caveats(comparisons: dict[str, Comparison]) -> Iterator[str]:
    results = [result for each in comparisons.values() for cell in each.cells.values() for result in cell]
    if any(each.validity for each in results):
        yield "The engines are real, and their GPUs are simulated."
    if limited := sum(bool(each.limited_by) for each in results):
        yield (
            f"This machine or the load tool ran out of CPU time in {limited} of {len(results)} measurements, "
            "so the figures may show that limit and not the engines'."
        )
    if any(len(each.knees(one)) == 1 for each in comparisons.values() for one in each.contenders):
        yield f"With one run, a difference of up to {ONE_RUN_NOISE:.0%} counts as noise. --runs 3 measures the noise."
    if quick := [each for each in results if each.setting.quick_s]:
        scale = quick[0].setting.scale
        groups = SharedPrefix().groups(scale, max(each.figures.sent or 0 for each in quick))
        output, filled = scale.output(SharedPrefix.largest[1]), groups * SharedPrefix.GROUP_TOKENS / scale.memory
        yield (
            f"A quick run sends short bursts to cold caches, here with outputs of {output} tokens, "
            f"and with prompts that fill up to {filled:.0%} of the caches. "
            "The gain under lasting load can be larger or smaller; a run without --quick measures it."
        )

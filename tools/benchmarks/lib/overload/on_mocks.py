"""More and more agents on mock engines that have memory for about 30 of them."""

from launcher.process import Processes

from .. import tuning
from ..published import RUNS
from .chart import Labels, line_chart
from .client import Client
from .contenders import RELEASE, TITLES, agents_client, start_mocks, start_smg
from .figures import Players
from .loads import Agents, Chats
from .part import Given, Part
from .report import CACHED, LONGEST, MEDIAN, PER_SECOND, Report, Spread, Summary, details_of, summary_of
from .results import Results

PREFILL_TOKENS_PER_S = 8000
ENGINE_TOKENS = 100000
ENGINES = f"--capacity-tokens {ENGINE_TOKENS} --prefill-tps {PREFILL_TOKENS_PER_S} --decode-ms 5 --per-running-ms 0.5"
CHART = "overload.svg"
LABELS = Labels(
    title="Throughput when agents outgrow the KV caches",
    subtitle="Real routers, four mock engines. Admission control queues new sessions until they fit. Higher is better.",
    x="concurrent agents",
    y="throughput, turns/s",
    mark=(30, "the caches hold about 30 agents"),
)
LINE_TITLES = {"off": "Grapevine without admission control"}  # for readers who do not know the flag


def start(given: Given, load: str, contender: str, group: Processes) -> Players:
    engines = start_mocks(group, ENGINES)
    if contender == "smg":
        ports = start_smg(group, engines, given.tuning)
    else:
        ports = given.grapevine.start(contender, group, engines)
    return {
        "turns": (Agents(int(load)), agents_client(ports, contender, given.tuning)),
        "chats": (Chats(), Client(ports)),
    }


def title(load: str) -> str:
    return f"{load} agents"


# The chart has the rates under all loads. The table adds what they cost, just below the caches' size and at twice that.
SUMMARY: Summary = {
    "24": (PER_SECOND, Spread(PER_SECOND), LONGEST),
    "60": (PER_SECOND, Spread(PER_SECOND), CACHED, MEDIAN, LONGEST),
}


def chart_of(results: Results) -> str:
    rates = {
        LINE_TITLES.get(name, TITLES[name]): {int(load): each.per_s for load, each in results.of(name, "turns").items()}
        for name in results.contenders()
    }
    return line_chart(rates, LABELS)


def report_of(results: Results) -> Report:
    files = {CHART: chart_of(results)} if len(results.loads()) > 1 else {}
    return Report(details_of(results, PER_SECOND, title), summary_of(results, SUMMARY, title), files)


PART = Part(
    name="mocks",
    data="mocks",
    loads=("16", "24", "36", "48", "60"),
    contenders=("grapevine", "off", "smg", "smg-tuned"),
    at_once=12,
    start=start,
    report=report_of,
    other_contenders=(RELEASE,),
    is_load=lambda load: load.isdecimal() and int(load) > 0,
    title=title,
    runs=RUNS,
    candidates={"smg": tuning.SMG_OVERLOADED},
    tuning_load="60",
)

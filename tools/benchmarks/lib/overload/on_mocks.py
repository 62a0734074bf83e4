"""More and more agents on mock engines that have memory for about 30 of them."""

from launcher.process import Processes

from ..table import markdown
from .chart import Labels, line_chart
from .client import Client
from .contenders import RELEASE, TITLES, start_mocks, start_smg
from .figures import Figures, Players
from .loads import Agents, Chats
from .part import Given, Part
from .points import Results
from .report import Report, Row, cached_percent, first_token, longest, median, summary_of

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
    ports = start_smg(group, engines) if contender == "smg" else given.grapevine.start(contender, group, engines)
    return {"turns": (Agents(int(load)), Client(ports)), "chats": (Chats(), Client(ports))}


def per_second(figures: Figures) -> str:
    return f"{figures.per_s:.1f}"


# The chart has the rates under all loads. The table adds what they cost, just below the caches' size and at twice that.
SUMMARY = (
    Row("24", "max TTFT, s", longest),
    Row("60", "turns/s", per_second),
    Row("60", "cache hit rate, %", cached_percent),
    Row("60", "TTFT p50, s", median),
    Row("60", "max TTFT, s", longest),
)


def chart_of(results: Results) -> str:
    rates = {
        LINE_TITLES.get(name, TITLES[name]): {int(load): each.per_s for load, each in results.of(name, "turns").items()}
        for name in results.contenders()
    }
    return line_chart(rates, LABELS)


def report_of(results: Results) -> Report:
    heads = (
        "agents",
        "router",
        "turns/s",
        "cache hit rate",
        "TTFT p50 / p99, s",
        "max TTFT, s",
        "chats' TTFT, s",
        "failed",
    )
    rows = []
    for (load, name), players in results.figures.items():
        turns, chats = players["turns"], players["chats"]
        cells = (per_second(turns), f"{turns.cached_share:.2f}", first_token(turns), longest(turns))
        rows.append((load, TITLES[name], *cells, first_token(chats), len(turns.failures + chats.failures)))
    files = {CHART: chart_of(results)} if len(results.loads()) > 1 else {}
    return Report(markdown(heads, rows), summary_of(results, SUMMARY, "{} agents".format), files)


PART = Part(
    loads=("16", "24", "36", "48", "60"),
    contenders=("grapevine", "off", "smg"),
    at_once=12,
    start=start,
    report=report_of,
    other_contenders=(RELEASE,),
    is_load=lambda load: load.isdecimal() and int(load) > 0,
)

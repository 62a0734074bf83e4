"""More and more agents on mock engines that have memory for about 30 of them."""

from ..run import Processes
from .chart import line_chart
from .client import Client
from .contenders import RELEASE, TITLES, start_mocks, start_smg
from .figures import Players
from .loads import Agents, Chats
from .part import Given, Part
from .points import Results
from .report import Report, first_token, longest, seconds

PREFILL_TOKENS_PER_S = 8000
ENGINES = f"--capacity-tokens 100000 --prefill-tps {PREFILL_TOKENS_PER_S} --decode-ms 5 --per-running-ms 0.5"
CHART = "overload.svg"
LOWEST_SHARE_OF_BEST = 0.9
FIRST_TOKEN_MAX_S = 0.5
WAIT_MAX_S = 90


def start(given: Given, load: str, contender: str, group: Processes) -> Players:
    engines = start_mocks(group, ENGINES)
    ports = start_smg(group, engines) if contender == "smg" else given.grapevine.start(contender, group, engines)
    return {"turns": (Agents(int(load)), Client(ports)), "chats": (Chats(), Client(ports))}


def add_goals(report: Report, results: Results) -> None:
    turns, chats = results.of("grapevine", "turns"), results.of("grapevine", "chats")
    best, most = max(turns, key=lambda load: turns[load].per_s), max(turns, key=int)
    shares = {load: figures.per_s / turns[best].per_s for load, figures in turns.items() if turns[best].per_s}
    report.add_goal(
        min(shares.values(), default=0) >= LOWEST_SHARE_OF_BEST,
        f"never below {LOWEST_SHARE_OF_BEST} of the best rate",
        ", ".join(f"{share:.2f} at {load} users" for load, share in shares.items() if load != best) or "one load",
    )
    report.add_goal(
        max(turns[most].first_p50_s, chats[most].first_p50_s) < FIRST_TOKEN_MAX_S,
        f"at {most} users, a median first token under {FIRST_TOKEN_MAX_S} s",
        f"turns {seconds(turns[most].first_p50_s)} s, chats {seconds(chats[most].first_p50_s)} s",
    )
    slowest = max(*turns.values(), *chats.values(), key=lambda figures: figures.longest_s)
    report.add_goal(slowest.longest_s <= WAIT_MAX_S, f"no wait above {WAIT_MAX_S} s", f"{longest(slowest)} s")


def report_of(results: Results) -> Report:
    report = Report()
    names = dict.fromkeys(contender for _, contender in results.figures)
    if len(results.loads()) > 1:
        rates = {
            TITLES[name].replace("`", ""): {int(load): each.per_s for load, each in results.of(name, "turns").items()}
            for name in names
        }
        report.files[CHART] = line_chart(rates, "users", "turns a second")
        report.blocks.append(f"![Turns a second against the number of users, as in the table]({CHART})")
    heads = (
        "users",
        "router",
        "turns a second",
        "cached",
        "first token, s",
        "longest wait, s",
        "of chats, s",
        "failed",
    )
    rows = []
    for (load, name), players in results.figures.items():
        turns, chats = players["turns"], players["chats"]
        cells = (f"{turns.per_s:.1f}", f"{turns.cached_share:.2f}", first_token(turns), longest(turns))
        rows.append((load, TITLES[name], *cells, first_token(chats), len(turns.failures + chats.failures)))
    report.add_table(heads, rows)
    if "grapevine" in names:
        add_goals(report, results)
    return report


PART = Part(
    loads=("16", "24", "36", "48", "60"),
    contenders=("grapevine", "off", RELEASE, "smg"),
    at_once=12,
    start=start,
    report=report_of,
    is_load=lambda load: load.isdecimal() and int(load) > 0,
)

"""Two tenants flood the same mock engines through two nodes, while interactive requests come through a third."""

from collections.abc import Callable
from dataclasses import dataclass

from launcher.process import Processes

from ..table import markdown
from .client import Client
from .contenders import start_mocks
from .figures import Figures, Players
from .loads import Agents, Chats, Flood, Load, Range
from .on_mocks import ENGINES, PREFILL_TOKENS_PER_S
from .part import Given, Part
from .report import Report, longest, seconds
from .results import Results

WEIGHTS = {"1:1": (1, 1), "3:1": (3, 1)}  # of the tenants a and b
USERS = (32, 64)


@dataclass(frozen=True)
class Scene:
    """Each tenant alone would fill the engines. b has more users, and without fair shares it gets more."""

    title: str
    engines: str
    loads: tuple[Load, Load]
    interactive_tokens: int


def floods(prompt_tokens: Range, output_tokens: int) -> tuple[Load, Load]:
    return Flood(USERS[0], prompt_tokens, output_tokens), Flood(USERS[1], prompt_tokens, output_tokens)


FEW_SLOTS = f"--max-running 4 --prefill-tps {PREFILL_TOKENS_PER_S} --decode-ms 40 --per-running-ms 0.5"
SCENES = {
    "agents": Scene("agents", ENGINES, (Agents(USERS[0]), Agents(USERS[1])), 2000),
    "prompts": Scene("large prompts", ENGINES, floods((8000, 12000), 40), 2000),
    "small": Scene("small requests", FEW_SLOTS, floods((50, 150), 20), 100),
}


def start(given: Given, load: str, contender: str, group: Processes) -> Players:
    """The contender `off` has no admission, and `idle` has no flood."""
    scene = SCENES[load]
    flags = ["--tenant-api-keys", "a:key-of-tenant-a", "b:key-of-tenant-b", "--tenant-max-class", "b=interactive"]
    if contender in WEIGHTS:
        flags += ["--tenant-weight", *map("{}={}".format, "ab", WEIGHTS[contender])]
    first, second, third = given.grapevine.start(contender, group, start_mocks(group, scene.engines), flags)
    of_a, of_b = (f"authorization: Bearer key-of-tenant-{name}" for name in "ab")
    questions = Chats(gap_s=2, prompt_tokens=scene.interactive_tokens, output_tokens=8)
    # A third tenant would go first by its share alone, whatever its class.
    players: Players = {"interactive": (questions, Client([third], (of_b, "x-smg-priority: interactive")))}
    flooding = {"a": (scene.loads[0], Client([first], (of_a,))), "b": (scene.loads[1], Client([second], (of_b,)))}
    return players if contender == "idle" else {**players, **flooding}


def share_of_a(players: dict[str, Figures]) -> float:
    """Weights apply within a class, so the interactive requests do not count."""
    a, b = players["a"].service_tokens, players["b"].service_tokens
    return a / max(a + b, 1)


def summary_of(results: Results) -> str:
    """Of the flood of agents."""
    titles = {**{name: f"weights {name}" for name in WEIGHTS}, "off": "`--admission off`"}
    points = {title: players for name, title in titles.items() if (players := results.figures.get(("agents", name)))}
    measures: dict[str, Callable[[dict[str, Figures]], str]] = {
        "smaller tenant's share, %": lambda players: f"{share_of_a(players) * 100:.0f}",
        "larger tenant's max TTFT, s": lambda players: longest(players["b"]),
        "interactive requests' TTFT p90, s": lambda players: seconds(players["interactive"].first_p90_s),
    }
    rows = [(title, *map(cell, points.values())) for title, cell in measures.items()]
    return markdown(("measure", *points), rows, is_aligned=False)


def report_of(results: Results) -> Report:
    rows = []
    for (load, name), players in results.figures.items():
        cells = [""] * 5
        if name != "idle":
            a, b = players["a"], players["b"]
            cells = [f"{share_of_a(players):.2f}", f"{a.per_s:.1f}", f"{b.per_s:.1f}", longest(a), longest(b)]
        interactive = players["interactive"]
        waits = seconds(interactive.first_p50_s), seconds(interactive.first_p90_s)
        weights = {"off": "`--admission off`", "idle": "no flood"}.get(name, name)
        rows.append((SCENES[load].title, weights, *cells, *waits, sum(len(each.failures) for each in players.values())))
    heads = ("flood", "weights", "share of a", "a: requests/s", "b: requests/s", "a: max TTFT, s", "b: max TTFT, s")
    return Report(markdown((*heads, "interactive p50, s", "interactive p90, s", "failed"), rows), summary_of(results))


PART = Part(
    "tenants",
    "tenants",
    loads=tuple(SCENES),
    contenders=(*WEIGHTS, "off", "idle"),
    at_once=12,
    start=start,
    report=report_of,
)

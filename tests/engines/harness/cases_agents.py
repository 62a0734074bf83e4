"""Answers with reasoning and tool calls, in chat, Messages and Responses, outlive a break after any event."""

from __future__ import annotations

import dataclasses
import functools
import itertools
import signal
import threading
from collections.abc import Callable

from harness import apis, client, streams
from harness.breaking import Tally, breaking, own_router
from harness.case import Case, Group, at_once, expect
from harness.engines import Engine, Setup, llama_reciter, sglang_reciter, sglang_reciter_pair, vllm_reciter, vllm_seeing
from harness.fleet import Fleet

STARTERS: dict[str, Callable[..., Engine]] = {"vllm": vllm_reciter, "sglang": sglang_reciter, "llama": llama_reciter}
GOAL = 0.95
THOUGHTLESS = ("plain", "steps", "act")
REASONED = tuple(name for name in apis.questions("chat") if name not in (*THOUGHTLESS, "xml", "image"))
FOR_TEMPLATES = {
    "opening": ("calls",),
    "trimming": ("call", "spaces"),
    "dropping": ("call",),
    "xml": ("xml",),
    "thoughtless": THOUGHTLESS,
}
UNSTORED = {"responses": {"store": False}}
RESPONSES = apis.PATHS["responses"]


@functools.cache
def reciters(kind: str, name: str, count: int = 1, **traits: str | bool) -> Callable[[Setup], Fleet]:
    def make(setup: Setup) -> Fleet:
        engines = [STARTERS[kind](setup, f"{kind}-{name}-{n + 1}", **traits) for n in range(count)]
        return Fleet(setup, f"{kind}-{name}", engines, nodes=0)

    return make


def seeing(setup: Setup) -> Fleet:
    return Fleet(setup, "vllm-seeing", [vllm_seeing(setup, "vllm-seeing")], nodes=0)


def pair(setup: Setup) -> Fleet:
    return Fleet(setup, "sglang-reciter-pair", sglang_reciter_pair(setup), nodes=0)


def goes_on(api: str, names: tuple[str, ...], fleet: Fleet, temperature: float = 0, again: int = 0) -> str:
    """Above temperature 0 the model says the same, but the router cannot know that and must not replay."""
    # A busy SGLang loses text that reaches its parser in one piece with a call. vLLM's parser for XML sends the line
    # break between calls only if it has seen text before them.
    tally = Tally(parser_varies=fleet.engines[0].kind == "sglang" or names == ("xml",))
    with breaking(fleet) as breaker:
        for name in names:
            body = apis.questions(api)[name] | {"temperature": temperature}
            breaker.after_each_event(tally, f"{api}_{name}", apis.PATHS[api], body, again)
    is_unread = fleet.engines[0].kind == "llama" and api != "chat"  # the router does not know its order of events
    return tally.verdict(GOAL if temperature == 0 and not is_unread else 0)


def pair_keeps_its_reasoning(fleet: Fleet) -> str:
    """A pair cannot resume inside reasoning. Behind it, the model is lost unless its prompt has that reasoning."""
    path, body, tally = apis.PATHS["chat"], apis.questions("chat")["text"] | {"temperature": 1}, Tally()
    with breaking(fleet, (1, 1)) as breaker:
        own = breaker.ask("pair", path, body, []).stream
        trials = [breaker.ask("pair", path, body, [count]) for count in range(1, own.count(b"\n\n"))]
        breaker.read_log(trials)
    for trial in trials:
        tally.add(trial, streams.read(path, own, "sglang"))
    expect(tally.ways["text"] > 0 and set(tally.cuts) <= {"reasoning"}, tally.verdict())
    return tally.verdict()


def stored_responses_are_whole(fleet: Fleet) -> str:
    """What the client got can be read back and built upon. Only the ids of its items may be the second worker's."""
    body = apis.question("responses", "SAY_CALLS") | {"store": True}
    own = client.ask(fleet.engines[0].port, RESPONSES, body)
    whole = streams.read(RESPONSES, own.body)

    def next_turn(port: int, said: streams.Said) -> streams.Said:
        calls = [item["call_id"] for item in said.final["output"] if "call_id" in item]
        results = [{"type": "function_call_output", "call_id": call, "output": "Empty."} for call in calls]
        answer = client.ask(port, RESPONSES, body | {"previous_response_id": said.final["id"], "input": results})
        expect(answer.status == 200, f"the next turn has status {answer.status}: {answer.body[:300]!r}")
        return streams.read(RESPONSES, answer.body)

    second, tally = next_turn(fleet.engines[0].port, whole), Tally()
    with breaking(fleet, (0, 1)) as breaker:
        for count in range(1, len(own.events()), 3):
            trial = breaker.ask("stored", RESPONSES, body, [count])
            breaker.read_log([trial])
            tally.add(trial, whole)
            if tally.wrong or trial.cut:
                continue
            said = trial.said(whole)
            kept = client.ask(breaker.router.port, f"{RESPONSES}/{said.final['id']}")
            expect(kept.status == 200, f"{trial.name}: reading it has status {kept.status}: {kept.body[:300]!r}")
            items = [[streams.item_summary(item)[1:] for item in one["output"]] for one in (kept.json(), said.final)]
            expect(items[0] == items[1], f"{trial.name}: {items[0]} is stored, and the client has {items[1]}")
            following = next_turn(breaker.router.port, said)
            expect(following == second, f"{trial.name}: the next turn is {following} instead of {second}")
    return tally.verdict()


def outlive_a_killed_engine(fleet: Fleet) -> str:
    """No relay is in between. Each engine has one stream of each API, which has begun its reasoning."""
    asked = [(path, apis.question(api, "SAY_ODD") | UNSTORED.get(api, {})) for api, path in apis.PATHS.items()]
    survivor, victim = fleet.engines
    wanted = [streams.read(path, client.ask(survivor.port, path, body).body, survivor.kind) for path, body in asked]
    all_begun = threading.Barrier(2 * len(asked), lambda: victim.send(signal.SIGKILL), client.TIMEOUT_S)
    with own_router(fleet, [engine.url for engine in fleet.engines], "--policy", "round_robin") as router:

        def read(number: int) -> None:
            (path, body), whole = asked[number // 2], wanted[number // 2]
            with client.Stream(router.port, path, body) as stream:
                came = b"".join(itertools.islice(stream.lines, 18))
                all_begun.wait()
                said = streams.read(path, came + b"".join(stream.lines), survivor.kind)
            expect(said == whole, f"{path}: {said} instead of {whole}")

        at_once(all_begun.parties, read)
        moved = client.metric(router.admin_port, "gv_stream_continuations_total")
    expect(moved > 0, "no stream moved, so this test says nothing")
    return f"{moved:.0f} of {all_begun.parties} streams moved; all equal"


def in_each_api(kind: str, title: str, names: tuple[str, ...], temperature: float = 0, again: int = 0) -> list[Case]:
    check = functools.partial(goes_on, temperature=temperature, again=again)
    return [Case(f"{kind}_agents_{api}_{title}", functools.partial(check, api, names)) for api in apis.PATHS]


def at_both_temperatures(kind: str, title: str, names: tuple[str, ...]) -> list[Case]:
    return in_each_api(kind, f"greedy_{title}", names) + in_each_api(kind, f"sampled_{title}", names, temperature=1)


def groups(kind: str) -> list[Group]:
    stock = [
        *(dataclasses.replace(case, quick=True) for case in in_each_api(kind, "one_call", ("call",))),
        *in_each_api(kind, "greedy", REASONED),
        *in_each_api(kind, "sampled", ("calls", "second_turn"), temperature=1),
        *in_each_api(kind, "broken_twice", ("calls",), again=9),
    ]
    storing = [
        Case(f"{kind}_agents_stored_responses_are_whole", stored_responses_are_whole),
        Case(f"{kind}_agents_outlive_a_killed_engine", outlive_a_killed_engine),
    ]
    found = [Group(stock, reciters(kind, "reciter")), Group(storing, reciters(kind, "storing", 2, stores=True))]
    for template, names in FOR_TEMPLATES.items():  # sampled, since a replay would hide what a template does
        cases = in_each_api(kind, f"{template}_template", names, temperature=1)
        found.append(Group(cases, reciters(kind, template, template=template)))
    return found


GROUPS = [
    *groups("vllm"),
    *groups("sglang"),
    Group([Case("sglang_agents_pair_keeps_its_reasoning", pair_keeps_its_reasoning)], pair),
    Group(at_both_temperatures("vllm", "image", ("image",)), seeing),
    Group(at_both_temperatures("llama", "answers", ("text", "calls", "odd")), reciters("llama", "reciter")),
]

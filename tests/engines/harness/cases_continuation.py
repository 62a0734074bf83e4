"""Streams that break go on at another engine, or are cut for the documented reason."""

from __future__ import annotations

import contextlib
import functools
import http.client
import itertools
import re
import signal
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from harness import client, fleets
from harness.case import Case, Group, at_once, chat, expect
from harness.engines import MODEL, Setup, llama, sglang, vllm
from harness.fleet import Fleet, Router, start_router
from harness.model import LORA_RANK
from harness.process import wait_for
from harness.relay import Relay

Body = dict[str, Any]

TEMPLATE = str(Path(__file__).with_name("reasoning.jinja"))
STREAM: Body = {"model": MODEL, "stream": True, "temperature": 0, "stream_options": {"include_usage": True}}
REASONING = chat([{"role": "user", "content": "Tell a long story."}], 20) | STREAM
CHAT = REASONING | {"max_tokens": 14, "chat_template_kwargs": {"enable_thinking": False}}
COMPLETION = STREAM | {"prompt": "Once upon a time", "max_tokens": 8}
ROUTER_NUMBERS = itertools.count(1)


def two_vllm(setup: Setup) -> Fleet:
    """The second one puts three tokens into an event, as a busy engine does."""
    lora = ["--enable-lora", "--max-lora-rank", str(LORA_RANK), "--max-loras", "1"]
    options = [*lora, "--chat-template", TEMPLATE, "--reasoning-parser", "qwen3", "--stream-interval"]
    return Fleet(setup, "vllm-reasoning", [vllm(setup, f"vllm-reasoning-{n}", *options, n) for n in "13"])


def two_sglang(setup: Setup) -> Fleet:
    options = ["--chat-template", TEMPLATE, "--reasoning-parser", "qwen3"]
    return Fleet(setup, "sglang-reasoning", [sglang(setup, f"sglang-reasoning-{n}", *options) for n in "12"])


def two_llama(setup: Setup) -> Fleet:
    """With a cache of 16-bit numbers, what else is in a batch changes the choice between two close tokens."""
    exact = ["--cache-type-k", "f32", "--cache-type-v", "f32", "--flash-attn", "off"]
    engines = [llama(setup, f"llama-reasoning-{n}", "--chat-template-file", TEMPLATE, *exact) for n in "12"]
    return Fleet(setup, "llama-reasoning", engines)


def path_of(body: Body) -> str:
    return "/v1/chat/completions" if "messages" in body else "/v1/completions"


def summary(answer: client.Answer) -> Body:
    """What must not depend on a break."""
    events = [event for event in answer.events() if event != "[DONE]"]
    choices = [choice for event in events for choice in event["choices"]]
    deltas = [choice.get("delta", {}) for choice in choices]
    counts = ("prompt_tokens", "completion_tokens", "total_tokens")
    return {
        "text": answer.text(),
        "reasoning": "".join(delta.get("reasoning") or delta.get("reasoning_content") or "" for delta in deltas),
        "roles": sum("role" in delta for delta in deltas),
        "ids": len({event["id"] for event in events}),
        "finish": [choice["finish_reason"] for choice in choices if choice.get("finish_reason")],
        "usage": [[event["usage"][name] for name in counts] for event in events if event.get("usage")],
        "ends": answer.events().count("[DONE]"),
    }


@contextlib.contextmanager
def own_router(fleet: Fleet, urls: list[str], *options: str) -> Iterator[Router]:
    name = f"continuation-router-{next(ROUTER_NUMBERS)}"
    router = start_router(fleet.setup, name, ["--drain-settle-secs", "0", *options, "--worker-urls", *urls])
    try:
        wait_for(name, lambda: sum(worker["is_healthy"] for worker in workers_of(router)) == len(urls), 60)
        yield router
    finally:
        router.program.stop(signal.SIGKILL)


def workers_of(router: Router) -> list[Body]:
    workers: list[Body] = client.ask(router.port, "/workers").json()["workers"]
    return workers


@contextlib.contextmanager
def breaking(fleet: Fleet, engine: int) -> Iterator[Callable[[Body, list[int]], Body | str]]:
    """A function that asks for a stream with breaks. It returns its summary, or why it was cut."""
    breaks: list[int] = []
    port = fleet.engines[engine].port
    with (
        Relay(port, breaks) as one,
        Relay(port, breaks) as two,
        own_router(fleet, [one.url, two.url], "--disable-circuit-breaker") as router,
    ):

        def cuts() -> list[str]:
            return re.findall(r"stream\.cut .*reason=(\w+)", router.program.text())

        def ask(body: Body, wanted: list[int]) -> Body | str:
            breaks[:] = wanted
            before = len(cuts())
            with contextlib.suppress(http.client.IncompleteRead):
                answer = client.ask(router.port, path_of(body), body)
                expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
                if "[DONE]" in answer.events():
                    return summary(answer)
            wait_for("the log says why the stream was cut", lambda: len(cuts()) > before, 10)
            return cuts()[-1]

        yield ask


def goes_on_after_any_event(body: Body, fleet: Fleet, engine: int = 0, may_cut: str = "") -> str:
    own = client.ask(fleet.engines[engine].port, path_of(body), body)
    places = [[count] for count in range(1, len(own.events()))] + [[2, 2]]
    with breaking(fleet, engine) as ask:
        results = [ask(body, place) for place in places]
    for place, result in zip(places, results, strict=True):
        expect(result in (summary(own), may_cut), f"after {place} events {result} instead of {summary(own)}")
    cut = results.count(may_cut)
    expect(cut < len(places) - 3, f"{cut} of {len(places)} were cut")
    return f"equal after {len(places) - cut} breaks" + (f", {cut} cut for {may_cut}" if may_cut else "")


def reasoning_is_cut_rather_than_changed(fleet: Fleet) -> str:
    """SGLang puts the text so far behind the template's open `<think>`, so that what follows is reasoning again."""
    own = client.ask(fleet.engines[0].port, path_of(REASONING), REASONING)
    with breaking(fleet, 0) as ask:
        results = [ask(REASONING, [count]) for count in range(1, len(own.events()))]
    for count, result in enumerate(results, 1):
        # SGLang drops the reasoning of the last message, so usage counts too short a prompt.
        said = result if isinstance(result, str) else result | {"usage": summary(own)["usage"]}
        expect(said in (summary(own), "reasoning", "refused"), f"after {count} events {result}, not {summary(own)}")
    expect(results[0] == results[-1] == summary(own), "a break before or after all output cut the stream")
    cuts = f"{results.count('reasoning')} cut for reasoning, {results.count('refused')} for refused"
    return f"equal after {sum(isinstance(result, dict) for result in results)} breaks, {cuts}"


def what_cannot_go_on_is_cut(fleet: Fleet) -> str:
    schema = {"name": "story", "schema": {"type": "string", "minLength": 200}}
    rows = {
        "samples": CHAT | {"n": 2, "temperature": 1},
        "logprobs": CHAT | {"logprobs": True},
        "structured": CHAT | {"response_format": {"type": "json_schema", "json_schema": schema}},
        "prompt": COMPLETION | {"prompt": [300, 301]},
    }
    with breaking(fleet, 0) as ask:
        for reason, body in rows.items():
            result = ask(body | {"max_tokens": 40}, [2])
            expect(result == reason, f"{result} instead of a cut for {reason}")
    return ", ".join(rows)


def streams_outlive(fault: str, tokens: int, fleet: Fleet) -> str:
    """The second engine is removed, stopped or killed under its half of four streams."""
    bodies = [body | {"max_tokens": tokens} for body in (CHAT, CHAT, COMPLETION, COMPLETION)]
    wanted = [summary(client.ask(fleet.engines[0].port, path_of(body), body)) for body in bodies[::2]]
    victim = fleet.engines[1]
    options = ["--policy", "round_robin", "--drain-timeout-secs", "0", "--stream-idle-timeout-secs", "10"]
    with own_router(fleet, [engine.url for engine in fleet.engines], *options) as router:

        def fail() -> None:
            if fault == "removed":
                router.remove(victim.url)
            else:
                victim.send(signal.SIGSTOP if fault == "stopped" else signal.SIGKILL)

        all_begun = threading.Barrier(len(bodies), fail, client.TIMEOUT_S)

        def read(number: int) -> None:
            with client.Stream(router.port, path_of(bodies[number]), bodies[number]) as stream:
                came = b"".join(itertools.islice(stream.lines, 10))
                all_begun.wait()
                came += b"".join(stream.lines)
            got = summary(client.Answer(200, {"content-type": "text/event-stream"}, came))
            expect(got == wanted[number // 2], f"{got} instead of {wanted[number // 2]}")

        try:
            at_once(len(bodies), read)
        finally:
            victim.send(signal.SIGCONT)
        moved = client.metric(router.admin_port, "gv_stream_continuations_total")
    expect(moved > 0, "no stream moved, so this test says nothing")
    return f"{moved:.0f} of {len(bodies)} streams of {tokens} tokens moved; all equal"


def cases(kind: str) -> list[Case]:
    """The last one leaves an engine dead."""
    is_llama = kind == "llama"
    checks: dict[str, Callable[[Fleet], str]] = {
        "a_chat": functools.partial(goes_on_after_any_event, CHAT),
        "a_completion": functools.partial(goes_on_after_any_event, COMPLETION),
        "reasoning": functools.partial(goes_on_after_any_event, REASONING, may_cut="" if is_llama else "reasoning"),
        "nothing_that_would_be_wrong": what_cannot_go_on_is_cut,
    }
    if kind == "vllm":
        checks["events_of_several_tokens"] = functools.partial(goes_on_after_any_event, CHAT, engine=1)
    if kind == "sglang":
        checks["reasoning"] = reasoning_is_cut_rather_than_changed
    for fault in ("removed", "stopped", "killed"):
        checks[f"streams_of_a_{fault}_engine"] = functools.partial(streams_outlive, fault, 400 if is_llama else 120)
    return [Case(f"{kind}_continues_{name}", check) for name, check in checks.items()]


def quick_cases(kind: str) -> list[Case]:
    """One engine is enough, since two relays stand for two workers."""
    check = functools.partial(goes_on_after_any_event, CHAT)
    return [Case(f"{kind}_continues_a_chat_with_a_plain_template", check, quick=True)]


GROUPS = [
    Group(cases("vllm"), two_vllm),
    Group(cases("sglang"), two_sglang),
    Group(cases("llama"), two_llama),
    Group(quick_cases("vllm"), fleets.one_vllm),
    Group(quick_cases("sglang"), fleets.one_sglang),
    Group(quick_cases("llama"), fleets.one_llama),
]

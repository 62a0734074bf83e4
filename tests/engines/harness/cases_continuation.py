"""Streams that break go on at another engine, or are cut for the documented reason."""

from __future__ import annotations

import functools
import itertools
import signal
import threading
from collections.abc import Callable
from pathlib import Path

from harness import client, fleets, streams
from harness.apis import Body
from harness.breaking import Tally, breaking, own_router
from harness.case import Case, Group, at_once, chat, expect
from harness.engines import EXACT_LLAMA, MODEL, Setup, llama, sglang, vllm
from harness.fleet import Fleet, remove_worker
from harness.model import LORA_RANK

TEMPLATE = str(Path(__file__).with_name("reasoning.jinja"))
STREAM: Body = {"model": MODEL, "stream": True, "temperature": 0, "stream_options": {"include_usage": True}}
REASONING = chat([{"role": "user", "content": "Tell a long story."}], 20) | STREAM
CHAT = REASONING | {"max_tokens": 14, "chat_template_kwargs": {"enable_thinking": False}}
COMPLETION = STREAM | {"prompt": "Once upon a time", "max_tokens": 8}
SEEDED: Body = {"temperature": 1, "seed": 7}


def two_vllm(setup: Setup) -> Fleet:
    """The second one puts three tokens into an event, as a busy engine does."""
    lora = ["--enable-lora", "--max-lora-rank", str(LORA_RANK), "--max-loras", "1"]
    options = [*lora, "--chat-template", TEMPLATE, "--reasoning-parser", "qwen3", "--stream-interval"]
    return Fleet(setup, "vllm-reasoning", [vllm(setup, f"vllm-reasoning-{n}", *options, n) for n in "13"])


def two_sglang(setup: Setup) -> Fleet:
    options = ["--chat-template", TEMPLATE, "--reasoning-parser", "qwen3"]
    return Fleet(setup, "sglang-reasoning", [sglang(setup, f"sglang-reasoning-{n}", *options) for n in "12"])


def two_llama(setup: Setup) -> Fleet:
    engines = [llama(setup, f"llama-reasoning-{n}", "--chat-template-file", TEMPLATE, *EXACT_LLAMA) for n in "12"]
    return Fleet(setup, "llama-reasoning", engines)


def path_of(body: Body) -> str:
    return "/v1/chat/completions" if "messages" in body else "/v1/completions"


def goes_on_after_any_event(body: Body, fleet: Fleet, engine: int = 0) -> str:
    tally = Tally()
    with breaking(fleet, (engine,) * 3) as breaker:
        breaker.after_each_event(tally, "once", path_of(body), body)
        breaker.after_each_event(tally, "twice", path_of(body), body, again=3)
    return tally.verdict(least_share=1)


def what_cannot_go_on_is_cut(fleet: Fleet) -> str:
    schema = {"name": "story", "schema": {"type": "string", "minLength": 200}}
    rows = {
        "samples": CHAT | {"n": 2},
        "logprobs": CHAT | {"logprobs": True},
        "structured": CHAT | {"response_format": {"type": "json_schema", "json_schema": schema}},
        "prompt": COMPLETION | {"prompt": [300, 301]},
    }
    with breaking(fleet) as breaker:
        for reason, body in rows.items():
            trial = breaker.ask(reason, path_of(body), body | {"max_tokens": 40, "temperature": 1}, [4])
            breaker.read_log([trial])
            expect(trial.is_aborted, f"{trial} has ended in good order")
            expect(trial.cut == reason and not trial.fault, f"{trial} instead of a cut for {reason}")
            errors = [event["error"] for event in streams.events_of(trial.stream) if "error" in event]
            expect(len(errors) == 1 and reason in errors[0]["message"], f"{reason}: the errors are {errors}")
    return ", ".join(rows)


def a_seed_gives_one_text(fleet: Fleet) -> str:
    """An engine that does not reproduce its samples has its streams cut."""
    tally = Tally()
    with breaking(fleet) as breaker:
        for body in (CHAT | SEEDED, COMPLETION | SEEDED):
            breaker.after_each_event(tally, "seeded", path_of(body), body)
    return tally.verdict(least_share=0.5)


def streams_outlive(fault: str, tokens: int, fleet: Fleet) -> str:
    """The second engine is removed, stopped or killed under its half of four streams."""
    bodies = [body | {"max_tokens": tokens} for body in (CHAT, CHAT, COMPLETION, COMPLETION)]
    wanted = [streams.read(path_of(it), client.ask(fleet.engines[0].port, path_of(it), it).body) for it in bodies[::2]]
    victim = fleet.engines[1]
    options = ["--policy", "round_robin", "--drain-timeout-secs", "0", "--stream-idle-timeout-secs", "10"]
    with own_router(fleet, [engine.url for engine in fleet.engines], *options) as router:

        def fail() -> None:
            if fault == "removed":
                remove_worker(router, victim.url)
            else:
                victim.send(signal.SIGSTOP if fault == "stopped" else signal.SIGKILL)

        all_begun = threading.Barrier(len(bodies), fail, client.TIMEOUT_S)

        def read(number: int) -> None:
            with client.Stream(router.port, path_of(bodies[number]), bodies[number]) as stream:
                came = b"".join(itertools.islice(stream.lines, 10))
                all_begun.wait()
                came += b"".join(stream.lines)
            got = streams.read(path_of(bodies[number]), came)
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
        "reasoning": functools.partial(goes_on_after_any_event, REASONING),
        "nothing_that_would_be_wrong": what_cannot_go_on_is_cut,
    }
    if kind == "vllm":
        checks["events_of_several_tokens"] = functools.partial(goes_on_after_any_event, CHAT, engine=1)
    for fault in ("removed", "stopped", "killed"):
        checks[f"streams_of_a_{fault}_engine"] = functools.partial(streams_outlive, fault, 400 if is_llama else 120)
    return [Case(f"{kind}_continues_{name}", check) for name, check in checks.items()]


def quick_cases(kind: str) -> list[Case]:
    """One engine is enough, since two relays stand for two workers."""
    check = functools.partial(goes_on_after_any_event, CHAT)
    found = [Case(f"{kind}_continues_a_chat_with_a_plain_template", check, quick=True)]
    if kind != "sglang":  # it ignores a seed unless it runs in its deterministic mode
        found.append(Case(f"{kind}_continues_a_seeded_stream_with_the_same_text", a_seed_gives_one_text, quick=True))
    if kind == "vllm":
        found.append(Case("vllm_aborts_a_stream_that_cannot_go_on", what_cannot_go_on_is_cut, quick=True))
    return found


GROUPS = [
    Group(cases("vllm"), two_vllm),
    Group(cases("sglang"), two_sglang),
    Group(cases("llama"), two_llama),
    Group(quick_cases("vllm"), fleets.one_vllm),
    Group(quick_cases("sglang"), fleets.one_sglang),
    Group(quick_cases("llama"), fleets.one_llama),
]

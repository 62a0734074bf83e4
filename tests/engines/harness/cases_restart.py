"""vLLM gets SIGTERM while answers of all three APIs are in their reasoning, their text and a tool call."""

from __future__ import annotations

import dataclasses
import functools
import os
import re
import signal
import threading
from collections import Counter
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

from harness import apis, client, streams
from harness.breaking import own_router
from harness.case import Case, Group, expect
from harness.engines import Engine, Setup, vllm_reciter
from harness.fleet import Fleet
from harness.scripts import SCRIPTS
from launcher.cluster import Node
from launcher.process import wait_for

RESPONSES = apis.PATHS["responses"]
PARTS = ("reasoning", "text", "call")
WAVES = 5
EVENTS_APART = 11  # of a chat; less than any part of the answer has
ROUNDS = 4


def question(api: str) -> apis.Body:
    """Sampled, so that the router may not replay it. The model says the same."""
    return apis.question(api, "SAY_ODD") | {"temperature": 1} | ({"store": False} if api == "responses" else {})


def items_of(response: dict[str, Any]) -> list[streams.Block]:
    return [streams.item_summary(item)[2] for item in response["output"]]


def said_in(api: str, stream: bytes) -> streams.Said:
    """Without the count of reasoning tokens: with characters of several tokens, vLLM's own varies from run to run."""
    return dataclasses.replace(streams.read(apis.PATHS[api], stream), reasoning_tokens=None)


def part_at(engine: Engine, tokens: int) -> str:
    """The part of the answer that follows its first `tokens`."""
    body = question("chat") | {"max_tokens": max(tokens, 1)}
    blocks = said_in("chat", client.ask(engine.port, apis.PATHS["chat"], body).body).blocks
    text = "".join(block.content for block in blocks if block.kind == "text")
    return "call" if text.strip() == SCRIPTS["SAY_ODD"].text else "text" if text else "reasoning"


def let_it_abort(engine: Engine) -> None:
    """After SIGTERM the server passes the signal to its core, and kills that without waiting. The core aborts only if
    its step ends in between, which on a busy CPU is rare. So the server is held up until the core has done so."""
    before = engine.text()
    os.kill(engine.pid, signal.SIGSTOP)
    engine.terminate()
    os.kill(int(re.findall(r"\(EngineCore pid=(\d+)\)", before)[-1]), signal.SIGTERM)
    wait_for("the core aborts", lambda: "request processing complete" in engine.text()[len(before) :], 60)
    os.kill(engine.pid, signal.SIGCONT)


def read_stream(router: Node, api: str, name: str, has_begun: threading.Event) -> bytes:
    connection = client.request(router.port, apis.PATHS[api], question(api), name=name)
    came = b""
    try:
        for line in connection.getresponse():
            came += line
            if came.count(b"data: ") >= EVENTS_APART:
                has_begun.set()
    finally:
        has_begun.set()
        connection.close()
    router.program.log.with_name(f"{router.program.name}-{name}.sse").write_bytes(came)
    return came


def stop_amid_answers(fleet: Fleet, stop: Callable[[Engine], None]) -> tuple[Engine, Engine, str]:
    """Streams begin in waves at one engine, which is then stopped. Returns it, the other one, and the router's log."""
    whole = {
        api: said_in(api, client.ask(engine.port, path, question(api)).body)
        for engine in fleet.engines  # the first answers of an engine are slow
        for api, path in apis.PATHS.items()
    }
    in_one_piece = question("responses") | {"stream": False}
    items = items_of(client.ask(fleet.engines[0].port, RESPONSES, in_one_piece).json())
    options = ("--policy", "passthrough", "--worker-silence-timeout-secs", "10")
    urls = [engine.url for engine in fleet.engines]
    with own_router(fleet, urls, *options) as router, ThreadPoolExecutor(WAVES * len(apis.PATHS) + 1) as pool:
        chosen = client.ask(router.port, RESPONSES, in_one_piece | {"max_output_tokens": 2}).worker
        victim, other = sorted(fleet.engines, key=lambda engine: engine.url != chosen)
        asked: dict[tuple[str, int], Future[bytes]] = {}
        for wave in range(WAVES):
            begun = {api: threading.Event() for api in apis.PATHS}
            for api, has_begun in begun.items():
                asked[api, wave] = pool.submit(read_stream, router, api, f"{api}_{wave}", has_begun)
            if wave == WAVES - 2:
                unstreamed = pool.submit(client.ask, router.port, RESPONSES, in_one_piece)
            begun["chat"].wait()
        stop(victim)
        for (api, wave), stream in asked.items():
            said = said_in(api, stream.result())
            expect(said == whole[api], f"{api}_{wave}: {said} instead of {whole[api]}")
        answer = unstreamed.result()
        expect(answer.status == 200 and items_of(answer.json()) == items, f"in one piece: {answer.body[:1000]!r}")
        wait_for("the access log", lambda: router.program.text().count(" outcome=") >= len(asked) + 2, 30)
        return victim, other, router.program.text()


def aborted_answers_go_on(fleet: Fleet) -> str:
    """No signal can be aimed at a token, so it may take several rounds until each part was met."""
    seen: Counter[str] = Counter()
    wanted = {f"{api} in {part}" for api in apis.PATHS for part in PARTS}
    for _ in range(ROUNDS):
        victim, other, log = stop_amid_answers(fleet, let_it_abort)
        part_of = functools.cache(functools.partial(part_at, other))
        for tokens, api in re.findall(r"stream\.continued .*cause=closed .*tokens=(\d+) .*request_id=([a-z]+)_", log):
            if re.search(rf"leg_failed .*status=503 .*request_id={api}_", log):  # not the engine's error, which is 500
                seen[f"{api} in {part_of(int(tokens))}"] += 1
        victim.wait_until_ended()
        if wanted <= set(seen):
            break
        victim.restart()
    expect(wanted <= set(seen), f"all answers are whole, but no abort has met {sorted(wanted - set(seen))}")
    return "all equal; moved: " + ", ".join(f"{place} {count}" for place, count in sorted(seen.items()))


def answers_go_on(fleet: Fleet) -> str:
    """The signal as Kubernetes sends it, whichever of vLLM's processes is quicker."""
    victim, _, log = stop_amid_answers(fleet, Engine.terminate)
    victim.wait_until_ended()
    causes = Counter(re.findall(r"stream\.continued .*cause=(\w+)", log))
    expect(causes.total() > 0, "no stream moved, so this test says nothing")
    return f"all equal; moved: {dict(causes)}"


def drained_answers_stay(fleet: Fleet) -> str:
    """With a timeout, vLLM finishes its answers, though its tokenizer fails as it does before an abort."""
    victim, _, log = stop_amid_answers(fleet, Engine.terminate)
    expect("after shutdown" in victim.text(), "no response has ended during the shutdown")
    moved = re.findall(r"(?:stream\.continued|stream\.cut|exchange\.leg_failed) .*", log)
    expect(not moved, f"answers that ended well were taken for aborted: {moved}")
    return f"{WAVES * len(apis.PATHS) + 1} answers have ended where they began"


def stock(setup: Setup) -> Fleet:
    return Fleet(setup, "restarted-vllm", [vllm_reciter(setup, f"restarted-vllm-{i}") for i in (1, 2)], nodes=0)


def draining(setup: Setup) -> Fleet:
    engines = [vllm_reciter(setup, f"draining-vllm-{i}", "--shutdown-timeout", "300") for i in (1, 2)]
    return Fleet(setup, "draining-vllm", engines, nodes=0)


GROUPS = [
    Group([Case("vllm_sigterm_aborted_answers_go_on", aborted_answers_go_on)], stock),
    Group([Case("vllm_sigterm_answers_go_on", answers_go_on)], stock),
    Group([Case("vllm_sigterm_drained_answers_stay", drained_answers_stay)], draining),
]

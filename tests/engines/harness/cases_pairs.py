"""Prefill and decode workers where something is unusual: ports, caches, log-probabilities, later turns."""

from __future__ import annotations

import collections
import contextlib
import random
import signal
import time
from functools import partial
from typing import Any

from harness import cases_vllm, client
from harness.case import Case, Group, at_once, chat, expect, words
from harness.engines import MODEL, Engine, Setup, sglang, sglang_decode, sglang_prefill
from harness.fleet import Fleet, as_sglang_pairs, mesh
from launcher.cluster import Node
from launcher.loopback import free_port
from launcher.process import wait_for

CHAT = "/v1/chat/completions"
COMPLETIONS = "/v1/completions"
TOLERANCE = 0.1  # of a log-probability; engines compute with 16 bits, in batches of different shapes


def question(seed: int, length: int = 40) -> list[dict[str, str]]:
    return [{"role": "user", "content": words(length, random.Random(seed))}]


def answer_of(port: int, path: str, body: dict[str, Any]) -> client.Answer:
    answer = client.ask(port, path, body)
    expect(answer.status == 200, f"{path}: status {answer.status}: {answer.body[:300]!r}")
    return answer


def wait_for_workers(router: Node) -> None:
    """A router is ready with one worker in each pool."""
    wait_for(
        "all workers", lambda: all(w["is_healthy"] for w in client.ask(router.port, "/workers").json()["workers"]), 60
    )


def is_near(one: Any, other: Any) -> bool:
    """Equal, but for the rounding of numbers. Of the likeliest tokens only the number is compared."""
    if isinstance(one, list) and isinstance(other, list):
        return len(one) == len(other) and all(is_near(a, b) for a, b in zip(one, other, strict=True))
    if isinstance(one, dict) and isinstance(other, dict):
        return len(one) == len(other)
    if isinstance(one, float) and isinstance(other, float):
        return abs(one - other) < TOLERANCE
    return bool(one == other)


def echoed(answer: client.Answer, is_stream: bool) -> list[list[Any]]:
    """The lists of log-probabilities of each choice."""
    lists: dict[tuple[int, str], list[Any]] = collections.defaultdict(list)
    for part in answer.events()[:-1] if is_stream else [answer.json()]:
        for choice in part["choices"]:
            for name, values in (choice["logprobs"] or {}).items():
                lists[choice["index"], name] += values
    return [lists[key] for key in sorted(lists)]


# ---- SGLang ----


def sglang_pools(setup: Setup) -> Fleet:
    """Two engines for prefill, and two for decode that have no prefix cache."""
    engines = [sglang_prefill(setup, f"sglang-prefill-{i}") for i in (1, 2)]
    engines += [sglang_decode(setup, f"sglang-decode-{i}") for i in (1, 2)]
    return Fleet(setup, "sglang-pools", engines, as_sglang_pairs, nodes=1, reference=sglang(setup, "sglang-whole"))


def closed_bootstrap_port_is_avoided(fleet: Fleet, *, is_stream: bool) -> str:
    """Decode reports a prefill worker that it cannot reach. No request is lost, and that worker is avoided."""
    closed, well, decode, _ = fleet.engines
    prefills = ["--prefill", closed.url, str(free_port()), "--prefill", well.url]
    options = ["--pd-disaggregation", *prefills, "--decode", decode.url, "--policy", "round_robin"]
    with mesh(fleet.setup, options) as (router,):
        wait_for_workers(router)
        statuses: list[int] = []

        def ask(number: int) -> None:
            body = chat(question(number), 4, stream=is_stream)
            answer = client.ask(router.port, CHAT, body)
            statuses.append(answer.status if answer.text() else 0)

        began = time.monotonic()
        at_once(8, ask)
        first_s = time.monotonic() - began
        expect(statuses == [200] * 8, f"statuses: {statuses}")
        failures = client.metric(router.admin_port, "gv_upstream_errors_total")
        expect(failures > 0, "no attempt has failed, so this test says nothing")
        for number in range(8, 32):
            ask(number)
            is_avoided = client.metric(router.admin_port, "gv_upstream_errors_total") == failures
            expect(statuses[-1] == 200 and is_avoided, f"request {number} still went to the closed port")
        blamed = [line for line in router.program.text().splitlines() if "pair.blamed" in line]
        expect(all(f" worker={closed.url} " in line for line in blamed), f"blamed: {blamed}")
        expect("worker.bootstrap_port" in router.program.text(), "no warning of the wrong port")
    return f"32 of 32; {failures:.0f} of the first 8 were retried within {first_s:.0f} s, none of the next 24"


def bootstrap_port_is_that_of_the_engine(fleet: Fleet) -> str:
    prefill, decode = fleet.engines[0], fleet.engines[2]
    with mesh(fleet.setup, ["--pd-disaggregation", "--prefill", prefill.url, "--decode", decode.url]) as (router,):
        answer_of(router.port, CHAT, chat(question(100), 4))
    return f"port {prefill.bootstrap_port}"


def decode_without_a_cache_is_placed_by_load(fleet: Fleet) -> str:
    """Four questions on one document are under way at once."""
    router = fleet.routers[0]
    wait_for_workers(router)
    document = words(600, random.Random(101))
    workers: list[str] = []
    with contextlib.ExitStack() as streams:
        for number in range(4):
            body = chat([{"role": "user", "content": f"{document} {number}"}], 600)
            stream = streams.enter_context(client.Stream(fleet.routers[0].port, CHAT, body))
            workers.append(stream.response.getheader("x-grapevine-worker", ""))
    shares = [workers.count(engine.url) for engine in fleet.engines[2:]]
    expect(shares == [2, 2], f"the questions went {shares}")
    return f"{shares}"


def logprobs_are_those_of_one_engine(fleet: Fleet) -> str:
    """All that one engine says of the prompt's tokens comes from a pair, too, or is refused by name."""
    assert fleet.reference is not None
    ports = (fleet.routers[0].port, fleet.reference.port)
    prompts = [words(12, random.Random(seed)) for seed in (110, 111)]
    variants = [
        {"prompt": prompt, "max_tokens": tokens, "stream": is_stream, "logprobs": 2}
        for prompt in (prompts[0], prompts)
        for tokens in (1, 3)
        for is_stream in (False, True)
    ]
    variants.append({"prompt": prompts[0], "max_tokens": 3, "stream": False, "logprobs": 0})
    for variant in variants:
        body = {"model": MODEL, "echo": True, "temperature": 0, "ignore_eos": True} | variant
        pair, whole = (echoed(answer_of(port, COMPLETIONS, body), bool(variant["stream"])) for port in ports)
        expect(is_near(pair, whole), f"{variant}: the pair says {pair}, one engine {whole}")
    native = {"text": prompts[0], "return_logprob": True, "logprob_start_len": 0, "top_logprobs_num": 2}
    native |= {"token_ids_logprob": [5, 6], "sampling_params": {"max_new_tokens": 3, "temperature": 0}}
    for more in ({}, {"return_flat_raw_top_logprobs": True}):
        of_pair, of_whole = (answer_of(port, "/generate", native | more).json()["meta_info"] for port in ports)
        for name in (name for name in of_whole if name.startswith("input_")):
            is_ranked = name in ("input_top_logprobs", "input_top_logprobs_idx_flat")  # ties may change places
            sizes = (len(of_pair.get(name, [])), len(of_whole[name])) if is_ranked else None
            is_same = sizes[0] == sizes[1] if sizes else is_near(of_pair.get(name), of_whole[name])
            expect(is_same, f"{name}: the pair says {of_pair.get(name)}, one engine {of_whole[name]}")
    refusal = client.ask(ports[0], "/generate", native | {"return_routed_experts": True})
    expect(refusal.status == 400 and b"return_routed_experts" in refusal.body, f"{refusal.body[:300]!r}")
    return f"{len(variants)} completions and 2 native requests"


def both_sides(regular: Engine, prefill: Engine, decode: Engine) -> list[str]:
    return ["--worker-urls", regular.url, "--prefill", prefill.url, "--decode", decode.url]


def regular_engine_serves_beside_a_pair(fleet: Fleet) -> str:
    """Both sides get conversations and answer alike. Each conversation stays where its history is cached."""
    assert fleet.reference is not None
    regular, decode = fleet.reference, fleet.engines[2]
    sessions: collections.Counter[str] = collections.Counter()
    with mesh(fleet.setup, both_sides(regular, fleet.engines[0], decode)) as (router,):
        wait_for_workers(router)
        while len(sessions) < 2 or sessions.total() < 8:
            expect(sessions.total() < 40, f"only one side gets conversations: {sessions}")
            messages = question(300 + sessions.total(), 200)
            body = chat(messages, 6, temperature=0)
            first = answer_of(router.port, CHAT, body)
            sessions[first.worker] += 1
            messages = [*messages, {"role": "assistant", "content": first.text()}, *question(400, 10)]
            second = answer_of(router.port, CHAT, chat(messages, 6))
            expect(second.worker == first.worker, f"a conversation moved from {first.worker} to {second.worker}")
            cached = second.json()["usage"]["prompt_tokens_details"]["cached_tokens"]
            expect(cached >= 200, f"{second.worker} had only {cached} tokens of the history")
            own = answer_of(regular.port, CHAT, body).text()
            expect(first.text() == own, f"{first.worker} says {first.text()!r}, the regular engine {own!r}")
        for seed in range(4):
            samples = answer_of(router.port, CHAT, chat(question(350 + seed), 2, n=2))
            expect(samples.worker == regular.url, f"two samples were asked of {samples.worker}")
    return f"{sessions[regular.url]} conversations at the regular engine, {sessions[decode.url]} at the pair"


def either_side_survives_the_other(fleet: Fleet) -> str:
    """An engine is killed while it streams. The other side finishes that answer, and serves later requests."""
    assert fleet.reference is not None
    regular, prefill, first_decode, second_decode = fleet.reference, fleet.engines[0], *fleet.engines[2:]
    for decode, lost, left in ((first_decode, first_decode, regular), (second_decode, regular, second_decode)):
        with mesh(fleet.setup, both_sides(regular, prefill, decode)) as (router,):
            wait_for_workers(router)
            for seed in range(500, 540):
                with client.Stream(router.port, CHAT, chat(question(seed), 400)) as stream:
                    if stream.response.getheader("x-grapevine-worker") != lost.url:
                        continue
                    stream.read_events(5)
                    lost.stop(signal.SIGKILL)
                    rest = b"".join(stream.lines)
                    expect(b'"finish_reason":"length"' in rest and b"[DONE]" in rest, f"the end: {rest[-300:]!r}")
                    break
            continued = [line for line in router.program.text().splitlines() if "stream.continued" in line]
            expect(len(continued) == 1 and f" worker={left.url} " in continued[0], f"continued: {continued}")
            workers = {answer_of(router.port, CHAT, chat(question(seed), 4)).worker for seed in range(600, 612)}
            expect(workers == {left.url}, f"later requests went to {workers}")
    return "2 of 2 streams were continued on the other side, and 24 of 24 later requests served"


# ---- vLLM ----


def requests_of(engine: Engine) -> float:
    return client.metric(engine.port, "vllm:request_success_total")


def taken_over(decode: Engine) -> float:
    return client.metric(decode.port, "vllm:external_prefix_cache_hits_total")


def every_api_is_handed_over(fleet: Fleet) -> str:
    prefill, decode = fleet.engines
    apis = [("/v1/messages", "messages", "max_tokens"), ("/v1/responses", "input", "max_output_tokens")]
    tokens = []
    for number, (path, prompt, limit) in enumerate(2 * apis):
        body = {"model": MODEL, "stream": number >= 2, prompt: question(120 + number, 200), limit: 6}
        before = (taken_over(decode), client.metric(prefill.port, "vllm:generation_tokens_total"))
        answer_of(fleet.routers[0].port, path, body)
        tokens.append(taken_over(decode) - before[0])
        made = client.metric(prefill.port, "vllm:generation_tokens_total") - before[1]
        expect(tokens[-1] > 0 and made == 1, f"{path}: prefill made {made} tokens, decode took {tokens[-1]}")
    return f"tokens taken over: {tokens}"


def prefill_is_not_computed_in_vain(fleet: Fleet) -> str:
    """Several samples, and log-probabilities of the prompt, come whole from decode."""
    prefill, port = fleet.engines[0], fleet.routers[0].port
    before = requests_of(prefill)
    samples = answer_of(port, CHAT, chat(question(130, 200), 4, n=3)).json()
    expect(len(samples["choices"]) == 3, f"{len(samples['choices'])} of 3 samples")
    whole = answer_of(port, CHAT, chat(question(131, 200), 4, prompt_logprobs=1)).json()
    count = len(whole["prompt_logprobs"])
    expect(count == whole["usage"]["prompt_tokens"], f"{count} log-probabilities for {whole['usage']}")
    body = {"model": MODEL, "prompt": words(200, random.Random(132)), "max_tokens": 2, "echo": True, "logprobs": 1}
    echo = answer_of(port, COMPLETIONS, body).json()
    listed = len(echo["choices"][0]["logprobs"]["token_logprobs"])
    expect(listed == echo["usage"]["total_tokens"], f"{listed} log-probabilities for {echo['usage']}")
    expect(requests_of(prefill) == before, "prefill was asked")
    return f"{count} and {listed} log-probabilities"


def later_turns_go_to_decode_alone(fleet: Fleet) -> str:
    prefill, port = fleet.engines[0], fleet.routers[0].port
    messages = question(140, 800)
    before = requests_of(prefill)
    hits = client.metric(fleet.engines[1].port, "vllm:prefix_cache_hits_total")
    for turn in range(4):
        body = chat(messages, 8, temperature=0)
        said = answer_of(port, CHAT, body).text()
        messages = [*messages, {"role": "assistant", "content": said}, *question(141 + turn, 20)]
    asked = requests_of(prefill) - before
    expect(asked == 1, f"prefill was asked in {asked:.0f} of 4 turns")
    hits = client.metric(fleet.engines[1].port, "vllm:prefix_cache_hits_total") - hits
    expect(hits >= 3 * 750, f"decode had only {hits:.0f} tokens of three turns")
    own = answer_of(prefill.port, CHAT, body).text()
    expect(said == own, f"decode alone says {said!r}, the other engine {own!r}")
    return f"prefill in 1 of 4 turns; decode had {hits:.0f} tokens of the others"


SGLANG = [
    # First, because requests of other routers count as load until the engines are asked again.
    Case("sglang_pair_places_decode_without_a_cache_by_load", decode_without_a_cache_is_placed_by_load),
    Case("sglang_pair_uses_the_bootstrap_port_of_the_engine", bootstrap_port_is_that_of_the_engine),
    Case("sglang_pair_has_the_logprobs_of_one_engine", logprobs_are_those_of_one_engine),
    Case("sglang_pair_avoids_a_closed_bootstrap_port", partial(closed_bootstrap_port_is_avoided, is_stream=False)),
    Case("sglang_pair_streams_avoid_a_closed_port", partial(closed_bootstrap_port_is_avoided, is_stream=True)),
    Case("sglang_pair_serves_beside_a_regular_engine", regular_engine_serves_beside_a_pair),
    # Last, because it kills engines.
    Case("sglang_pair_beside_a_regular_engine_loses_either_side", either_side_survives_the_other),
]
VLLM = [
    Case("vllm_pair_hands_over_in_every_api", every_api_is_handed_over),
    Case("vllm_pair_computes_no_prefill_in_vain", prefill_is_not_computed_in_vain),
    Case("vllm_pair_sends_later_turns_to_decode_alone", later_turns_go_to_decode_alone),
]
GROUPS = [Group(SGLANG, sglang_pools), Group(VLLM, cases_vllm.pair)]

"""Clients that leave, and engines that die, stand still and come back."""

from __future__ import annotations

import itertools
import random
import signal
import time

from harness import client, fleets
from harness.case import Case, FailedError, Group, at_once, chat, expect, words
from harness.engines import Engine
from harness.fleet import Fleet
from launcher.process import wait_for

RUNNING = {
    "vllm": "vllm:num_requests_running",
    "sglang": "sglang:num_running_reqs",
    "llama": "llamacpp:requests_processing",
}
TAKEN_OVER_S = 10.0
USED_AGAIN_S = 90.0
ANSWER_S = 60.0


def engine_of(fleet: Fleet, answer: client.Answer) -> Engine:
    for engine in fleet.engines:
        if engine.url == answer.worker:
            return engine
    raise FailedError(f"no engine named {answer.worker!r}; status {answer.status}: {answer.body[:300]!r}")


def ask(fleet: Fleet, number: int, seed: int) -> client.Answer:
    """One of a few prompts of 2 KB, by its seed, through router `number`."""
    messages = [{"role": "user", "content": words(400, random.Random(seed))}]
    router = fleet.routers[number % len(fleet.routers)]
    try:
        return client.ask(router.port, "/v1/chat/completions", chat(messages, 4), timeout_s=ANSWER_S)
    except TimeoutError:
        raise FailedError(f"no answer within {ANSWER_S:.0f} s") from None


def known_prompt(fleet: Fleet, seed: int) -> Engine:
    """Send a prompt twice, and return the engine that now holds it."""
    ask(fleet, 0, seed)
    return engine_of(fleet, ask(fleet, 1, seed))


def leaving_reaches(kind: str) -> Case:
    def check(fleet: Fleet) -> str:
        """A client leaves a stream of 4,000 tokens after the third; the engine stops computing."""

        def running() -> float:
            return sum(client.metric(engine.port, RUNNING[kind]) for engine in fleet.engines)

        messages = [{"role": "user", "content": "Tell a long story."}]
        took = []
        for router in fleet.routers:
            wait_for("engines at rest", lambda: running() == 0, 30)
            with client.Stream(router.port, "/v1/chat/completions", chat(messages, 4000)) as stream:
                stream.read_events(3)
                wait_for("the engine counts the request", lambda: running() == 1, 10)
            took.append(wait_for("the engine's running count falls", lambda: running() == 0, 10))
        return f"running fell from 1 to 0 within {max(took):.1f} s"

    return Case(f"{kind}_a_client_that_leaves_ends_the_engines_work", check, quick=True)


def known_prompts_leave_a_stopped_engine(fleet: Fleet) -> str:
    """SIGSTOP: connections stay open, nothing answers."""
    engine = known_prompt(fleet, 1)
    engine.send(signal.SIGSTOP)
    took = []
    try:
        for number in range(len(fleet.routers)):
            began = time.monotonic()
            answer = ask(fleet, number, 1)
            took.append(time.monotonic() - began)
            expect(answer.status == 200, f"status {answer.status}: {answer.body[:300]!r}")
            expect(answer.worker != engine.url, "answered by the stopped engine?")
    finally:
        engine.send(signal.SIGCONT)
    said = "answered by the other after " + ", ".join(f"{seconds:.1f}" for seconds in took) + " s"
    expect(max(took) <= TAKEN_OVER_S, said)
    return said


def wait_until_used(fleet: Fleet, engine: Engine, seed: int) -> float:
    """Send new prompts, six at a time, until one goes to `engine`. Returns how long that took."""
    seeds = itertools.count(seed)

    def is_used() -> bool:
        return any(ask(fleet, number, next(seeds)).worker == engine.url for number in range(6))

    return wait_for(f"{engine.name} gets requests", is_used, USED_AGAIN_S)


def a_continued_engine_is_used_again(fleet: Fleet) -> str:
    """After SIGCONT both get new prompts."""
    took = [wait_until_used(fleet, engine, 1000 * (n + 1)) for n, engine in enumerate(fleet.engines)]
    return f"both used within {sum(took):.1f} s"


def are_all_ready(fleet: Fleet) -> bool:
    answers = [client.ask(router.port, "/readiness").json() for router in fleet.routers]
    return all(answer.get("healthy_workers") == len(fleet.engines) for answer in answers)


def no_request_is_lost_when_an_engine_is_killed(fleet: Fleet) -> str:
    """SIGKILL while eight clients wait for answers: all get one, from the other engine where needed."""
    wait_for("every router has both engines", lambda: are_all_ready(fleet), USED_AGAIN_S)
    engine = known_prompt(fleet, 2)
    statuses: list[int] = []

    def work(number: int) -> None:
        if number == 8:
            time.sleep(0.5)
            engine.stop(signal.SIGKILL)
            return
        for turn in range(6):
            statuses.append(ask(fleet, number, 2 if number % 2 else 50 + 10 * number + turn).status)

    at_once(9, work)
    bad = [status for status in statuses if status != 200]
    expect(not bad, f"{len(bad)} of {len(statuses)} requests failed: {sorted(set(bad))}")
    began = time.monotonic()
    answer = ask(fleet, 0, 2)
    expect(answer.status == 200 and answer.worker != engine.url, f"status {answer.status} from {answer.worker}")
    return f"{len(statuses)} requests answered; a known prompt by the other in {time.monotonic() - began:.1f} s"


def a_restarted_engine_is_used_again(fleet: Fleet) -> str:
    """The killed engine comes back at the same address, with an empty cache."""
    engine = next(engine for engine in fleet.engines if not engine.is_running())
    engine.start()
    engine.wait()
    took = wait_until_used(fleet, engine, 200000)
    return f"used {took:.1f} s after it was well"


STORIES = [
    known_prompts_leave_a_stopped_engine,
    a_continued_engine_is_used_again,
    no_request_is_lost_when_an_engine_is_killed,
    a_restarted_engine_is_used_again,
]


def cases(kind: str) -> list[Case]:
    return [Case(f"{kind}_{check.__name__}", check) for check in STORIES]


GROUPS = [
    Group([leaving_reaches("vllm")], fleets.one_vllm),
    Group([leaving_reaches("sglang")], fleets.one_sglang),
    Group([leaving_reaches("llama")], fleets.one_llama),
    Group(cases("vllm"), fleets.two_vllm),
    Group(cases("sglang"), fleets.two_sglang),
    Group(cases("llama"), fleets.two_llama),
]

"""The checks. Each notes what the engine does in rows that begin with its own name; none knows the right result.

Time is measured in tokens of other answers, so "early" means "while the request is still queued". Seconds count only
for what must not happen in an engine that makes no tokens. There a slow machine can hide a difference, but it cannot
cause one.
"""

from __future__ import annotations

import functools
import re
import time
from collections.abc import Callable
from typing import Any

from blackbox.apis import PATHS, Form, shape, usage_of
from blackbox.call import Call, StuckError
from blackbox.subject import ADMIN_KEY, CONTEXT_TOKENS, PAGE_TOKENS, QUEUE, SLOTS, TEMPLATE_TOKENS, Subject

SHORT = 4  # tokens of an answer
ENDLESS = CONTEXT_TOKENS - 200  # tokens of an answer that outlasts its check
MARKUP = 30  # at most so many tokens mark the roles of a chat
PACE = 15  # events of a running stream that pass before something counts as "has not come"
CHAT, CHAT_STREAM, COMPLETION = Form("chat", False), Form("chat", True), Form("completions", False)

# The paths by which a router tells engines apart, and reads their state.
PROBED = """/ /health /metrics /version /server_info /model_info /v1/loads /props /slots /api/version /api/tags
    /is_sleeping /is_paused""".split()
GAUGES = {
    "vllm": ("vllm:num_requests_running", "vllm:num_requests_waiting"),
    "sglang": ("sglang:num_running_reqs", "sglang:num_queue_reqs"),
    "llamacpp": ("llamacpp:requests_processing", "llamacpp:requests_deferred"),
}
ABORT_ALL: dict[str, tuple[str, dict[str, Any]]] = {
    "vllm": ("/abort_requests", {}),
    "sglang": ("/abort_request", {"abort_all": True}),
}


def load(engine: Subject) -> tuple[int | None, int | None]:
    """Running and waiting requests. SGLang's gauges are refreshed only now and then, unlike its /v1/loads."""
    if engine.kind == "sglang":
        rank = engine.call("/v1/loads").json()["loads"][0]
        return rank["num_running_reqs"], rank["num_waiting_reqs"]
    running, waiting = GAUGES[engine.kind]
    return engine.metric(running), engine.metric(waiting)


def await_load(engine: Subject, running: int, waiting: int) -> None:
    if engine.kind in GAUGES:  # Ollama does not tell
        engine.need(f"{running} requests run and {waiting} wait", lambda: load(engine) == (running, waiting))


def health(engine: Subject) -> str:
    return str(engine.call("/" if engine.kind == "ollama" else "/health").wait().status or "closed")


def has_text(call: Call) -> bool:
    return "text" in re.split("[ +]", shape(call))


class Crowd:
    """Fills every slot with an endless answer and the queue with short ones, in both cases one of each form."""

    def __init__(self, engine: Subject) -> None:
        self.engine = engine
        await_load(engine, 0, 0)
        self.running = {form: engine.ask(form, ENDLESS) for form in engine.forms}
        self.others = [engine.ask(CHAT_STREAM, ENDLESS) for _ in range(SLOTS - len(engine.forms))]
        await_load(engine, SLOTS, 0)
        streams = [call for form, call in self.running.items() if form.is_stream] + self.others
        engine.need("all streams have begun", lambda: all(call.data_count > PACE for call in streams))
        self.waiting = {form: engine.ask(form, SHORT) for form in engine.forms}
        for _ in range(QUEUE - len(engine.forms)):
            engine.ask(CHAT_STREAM, SHORT)
        await_load(engine, SLOTS, QUEUE)
        self.let_time_pass()

    def let_time_pass(self) -> None:
        """Wait until the engine has made some more tokens, or will make no more."""
        clock = self.running[CHAT_STREAM]
        enough = clock.data_count + PACE
        self.engine.need("a stream goes on or ends", lambda: clock.data_count >= enough or clock.ended.is_set())

    def progress(self) -> str:
        clock = self.running[CHAT_STREAM]
        before = clock.data_count
        if clock.ended.wait(self.engine.quiet_s):
            return "ends"
        return "goes on" if clock.data_count > before else "stands still"

    def confirm(self) -> None:
        if any(call.ended.is_set() for call in [*self.running.values(), *self.others]):
            raise StuckError("an answer that should have kept its slot has ended")

    def free_slots(self) -> None:
        for call in [*self.running.values(), *self.others]:
            call.leave()


def metadata(engine: Subject) -> None:
    """Which paths it has, and what it says of its model and its cache."""
    for path in PROBED:
        engine.note(f"metadata GET {path}", engine.call(path).wait().status)
    engine.note("metadata POST /generate", engine.ask(Form("generate", False), 1).wait().status)
    if engine.kind == "sglang":
        for path in ("/flush_cache", "/abort_request", "/continue_generation"):
            engine.note(f"metadata POST {path} without the admin key", engine.call(path, {"rid": "x"}).wait().status)
    call = engine.call("/v1/models")
    model = call.json()["data"][0]
    engine.note("metadata model", f"{model['id']} owned_by={model['owned_by']}", call)
    engine.note("metadata max_model_len", model.get("max_model_len", "absent"))
    if engine.kind == "vllm":
        page = re.search(r'^vllm:cache_config_info.*\bblock_size="(\d+)"', engine.call("/metrics").wait().body, re.M)
        engine.note("metadata page", page and page[1])
    elif engine.kind == "sglang":
        info = engine.call("/server_info", key=ADMIN_KEY).json()
        for name in ("page_size", "context_length", "max_running_requests", "disable_radix_cache"):
            engine.note(f"metadata {name}", info.get(name))
    elif engine.kind == "llamacpp":
        props = engine.call("/props").json()
        engine.note("metadata slots", f"{props['total_slots']} of {props['default_generation_settings']['n_ctx']}")


def answer(engine: Subject) -> None:
    """The events of an undisturbed answer, and the tokens that it counts."""
    for form in engine.forms:
        call = engine.ask(form, SHORT, engine.words(100))
        engine.note_end(f"answer {form}", call)
        usage = usage_of(call)
        sizes = {"words": 100, "template+words": 100 + TEMPLATE_TOKENS}
        prompt = next((name for name, size in sizes.items() if 0 <= (usage.prompt or 0) - size < MARKUP), usage.prompt)
        engine.note(f"answer usage {form}", f"prompt={prompt} output={usage.output}")


def refusal(engine: Subject) -> None:
    """A prompt longer than the context, and a model that it does not have."""
    prompt = engine.words(CONTEXT_TOKENS + 100)
    for form in [CHAT_STREAM] if engine.kind == "ollama" else engine.forms:  # Ollama computes it, for seconds
        engine.note_end(f"refusal too_long {form}", engine.ask(form, SHORT, prompt))
    for form in engine.forms:
        call = engine.ask(form, SHORT, model="other").wait()
        engine.note(f"refusal unknown_model {form}", "served" if has_text(call) else shape(call), call)


def cached_part(call: Call, page: int) -> str:
    """The cached tokens of a prompt that the engine has seen before."""
    usage = usage_of(call.wait())
    if usage.cached is None or usage.prompt is None:
        return "not reported"
    if usage.cached == (usage.prompt - 1) // page * page:
        return "whole pages before the last token"
    return f"{usage.cached} of {usage.prompt}" if usage.cached else "0"


def cache(engine: Subject) -> None:
    """The cached tokens that it reports."""
    page = PAGE_TOKENS[engine.kind]
    for form in engine.forms:
        prompt = engine.words(150)
        engine.ask(form, 1, prompt).wait()
        call = engine.ask(form, 1, prompt)
        engine.note(f"cache repeated {form}", cached_part(call, page), call)

    prompt = engine.words(150)
    prompt += engine.words(-(usage_of(engine.ask(COMPLETION, 1, prompt).wait()).prompt or 0) % page)
    engine.ask(COMPLETION, 1, prompt).wait()
    call = engine.ask(COMPLETION, 1, prompt)
    engine.note("cache repeated, ending with a page", cached_part(call, page), call)

    # No other prompt begins with these words, so only the template can be cached.
    call = engine.ask(CHAT, 1, "Zebras" + engine.words(150)).wait()
    cached = usage_of(call).cached
    is_template = (
        cached is not None and cached % page == 0 and TEMPLATE_TOKENS - page < cached < TEMPLATE_TOKENS + MARKUP
    )
    engine.note("cache new chat", "whole pages of the template" if is_template else cached, call)
    call = engine.ask(COMPLETION, 1, "Quails" + engine.words(150)).wait()
    engine.note("cache new completion", usage_of(call).cached, call)


def lookups(engine: Subject) -> tuple[int, int]:
    """The tokens of prompts that it has taken, and those that it had to compute, as a router reads them."""
    if engine.kind == "sglang":
        rank = engine.call("/v1/loads?include=core,queues,memory").json()["loads"][0]
        waiting = rank["num_total_tokens"] - rank["num_used_tokens"]
        return rank["total_received_tokens"] - waiting, rank["total_prefill_uncached_tokens"]
    queried, found, external = (
        engine.metric(f"vllm:{name}_total") or 0
        for name in ("prefix_cache_queries", "prefix_cache_hits", "external_prefix_cache_hits")
    )
    return queried, queried - found - external


def counters(engine: Subject) -> None:
    """How its counters of cache hits move, compared with what its answers say."""

    def note_beyond(row: str, queried: int, missed: int) -> None:
        def look() -> str:
            now = lookups(engine)
            return f"queried {now[0] - queried:+} missed {now[1] - missed:+}"

        engine.note_soon(f"counters {row}", look)

    await_load(engine, 0, 0)
    queried, missed = lookups(engine)
    prompt = engine.words(150)
    for name in ("new", "repeated"):
        usage = usage_of(engine.ask(COMPLETION, SHORT, prompt).wait())
        queried += usage.prompt or 0
        missed += (usage.prompt or 0) - (usage.cached or 0)
        note_beyond(f"beyond the answer to a {name} prompt", queried, missed)

    # These prompts are as long as the first, and have no page in common with any other.
    def start_endless() -> Call:
        return engine.ask(Form("completions", True), ENDLESS, engine.words(150))

    running = [start_endless() for _ in range(SLOTS)]
    engine.need("all streams have begun", lambda: all(call.data_count > PACE for call in running))
    queried, missed = (count + SLOTS * (usage.prompt or 0) for count in (queried, missed))
    note_beyond("beyond the prompts of running requests", queried, missed)
    start_endless()
    await_load(engine, SLOTS, 1)
    note_beyond("beyond them while a request waits", queried, missed)


def queued(engine: Subject) -> None:
    """What a request gets before its prompt is computed, and what one gets for which the queue has no room."""
    crowd = Crowd(engine)
    engine.note_calls("queued", crowd.waiting, crowd.let_time_pass)
    engine.note("queued health", health(engine))
    for name in GAUGES.get(engine.kind, ()):
        engine.note_soon(f"queued {name}", functools.partial(engine.metric, name))
    surplus = {form: engine.ask(form, SHORT) for form in engine.forms}
    engine.note_calls("queued beyond the limit", surplus, crowd.let_time_pass)
    crowd.confirm()
    crowd.free_slots()
    # The slots of clients that have left are free for the queue.
    ends = [call.ended.wait(engine.patience_s) and has_text(call) for call in crowd.waiting.values()]
    engine.note("queued and served later", "all" if all(ends) else ends)


def abort(engine: Subject) -> None:
    """An operator aborts all requests."""
    crowd = Crowd(engine)
    engine.note("abort order", engine.call(*ABORT_ALL[engine.kind], ADMIN_KEY).wait().status)
    for form in engine.forms:
        engine.note_end(f"abort running {form}", crowd.running[form])
    for form in engine.forms:
        engine.note_end(f"abort waiting {form}", crowd.waiting[form])
    engine.note("abort health", health(engine))


def sleep_state(engine: Subject) -> str:
    awake = engine.metric("vllm:engine_sleep_state", 'sleep_state="awake"')
    flags = " ".join(f"{name}={engine.call(f'/{name}').json()[name]}" for name in ("is_sleeping", "is_paused"))
    return f"awake={awake} {flags} health={health(engine)}"


def pause(engine: Subject, name: str, order: tuple[str, dict[str, Any]], undo: str) -> None:
    """An order stops the engine in mid-answer, and another lets it go on."""
    stream = engine.ask(CHAT_STREAM, ENDLESS)
    engine.need("the stream has begun", lambda: stream.data_count > PACE)
    engine.note(f"sleep {name} order", engine.call(*order, ADMIN_KEY).wait().status)
    engine.note_end(f"sleep {name} running", stream)
    late = engine.ask(CHAT, 1)
    if engine.kind == "vllm":
        engine.note_soon(f"sleep {name} state", lambda: sleep_state(engine))
    time.sleep(engine.quiet_s)
    engine.note(f"sleep {name} new request", shape(late))
    engine.call(undo, {}, ADMIN_KEY).wait()
    engine.note_end(f"sleep {name} new request, after {undo}", late)
    if engine.kind == "vllm":
        engine.note_soon(f"sleep {name} state, after {undo}", lambda: sleep_state(engine))


def doze(engine: Subject) -> None:
    """llama.cpp sleeps when it is idle, and some paths wake it."""

    def is_asleep() -> bool:
        return bool(engine.call("/props").json()["is_sleeping"])

    def disturb(path: str) -> str:
        engine.need("it falls asleep", is_asleep)
        call = (engine.ask(CHAT, 1) if path == PATHS["chat"] else engine.call(path)).wait()
        return f"{call.status} {'sleeps on' if is_asleep() else 'wakes'}"

    # On a slow machine it may be asleep again before it is seen awake.
    for path in ("/health", "/v1/models", "/slots", "/metrics", PATHS["chat"]):
        engine.note_soon(f"sleep idle {path}", functools.partial(disturb, path))


def sleep(engine: Subject) -> None:
    """It is alive, but computes nothing."""
    if engine.kind == "vllm":
        pause(engine, "/pause", ("/pause", {}), "/resume")
        pause(engine, "/sleep", ("/sleep?level=0", {}), "/wake_up")
    elif engine.kind == "sglang":
        pause(engine, "/pause_generation", ("/pause_generation", {}), "/continue_generation")
    else:
        doze(engine)


def sigterm(engine: Subject) -> None:
    """It is stopped with answers under way and in the queue. This must be the last check."""
    crowd = Crowd(engine)
    engine.terminate()
    engine.note_soon("sigterm health", lambda: health(engine))
    engine.note_soon("sigterm generation", crowd.progress)
    engine.note_calls("sigterm running", crowd.running, lambda: None)
    crowd.free_slots()
    engine.note_calls("sigterm waiting", crowd.waiting, lambda: time.sleep(engine.quiet_s))
    engine.leave_all()
    engine.note_soon("sigterm process", lambda: "runs" if engine.is_running() else "ends")


def checks_of(kind: str) -> list[Callable[[Subject], None]]:
    """In the order in which they must run. Only vLLM and SGLang abort and count hits; Ollama has no sleep."""
    optional = {abort: kind in ABORT_ALL, sleep: kind != "ollama", counters: kind in ("vllm", "sglang")}
    in_order = (metadata, answer, refusal, cache, counters, queued, abort, sleep, sigterm)
    return [check for check in in_order if optional.get(check, True)]

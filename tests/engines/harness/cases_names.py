"""An engine behind an alias answers in the three APIs, and its broken streams go on."""

from __future__ import annotations

from harness import client, fleets, streams
from harness.apis import PATHS, Body
from harness.breaking import breaking
from harness.case import Case, Group, expect
from harness.engines import MODEL
from harness.fleet import Fleet

ALIAS = "an-alias"
ASKED = [{"role": "user", "content": "Tell a long story."}]
QUESTIONS: dict[str, Body] = {
    "chat": {"messages": ASKED, "max_tokens": 14, "stream_options": {"include_usage": True}},
    "messages": {"messages": ASKED, "max_tokens": 14},
    "responses": {"input": ASKED, "max_output_tokens": 16},
}


def answers_behind_an_alias(fleet: Fleet) -> str:
    engine = fleet.engines[0]
    ways = []
    with breaking(fleet, options=("--model-alias", f"{ALIAS}={MODEL}")) as breaker:
        listed = {model["id"]: model for model in client.ask(breaker.router.port, "/v1/models").json()["data"]}
        # SGLang lists a longer context than it takes if its KV cache is smaller.
        expect(0 < listed[ALIAS]["max_model_len"] <= listed[MODEL]["max_model_len"], f"the models are {listed}")
        for api, question in QUESTIONS.items():
            path, body = PATHS[api], question | {"model": ALIAS, "temperature": 0, "stream": True}
            if engine.kind == "vllm":
                status = client.ask(engine.port, path, body).status
                expect(status == 404, f"{api}: vLLM answers the alias itself with {status}")
            own = client.ask(engine.port, path, body | {"model": MODEL})
            whole = streams.read(path, own.body, engine.kind)
            trials = [breaker.ask(api, path, body, breaks) for breaks in ([], [7])]
            breaker.read_log(trials)
            for trial in trials:
                expect(trial.said(whole).error is None, f"{trial.name} is cut for {trial.cut}")
                expect(ALIAS.encode() not in trial.stream, f"{trial.name} names the alias")
            expect(bool(trials[1].ways), f"{api}: no stream moved, so this test says nothing")
            ways.append(f"{api} by {trials[1].ways[-1]}")
    return f"continued {', '.join(ways)}"


GROUPS = [
    Group([Case("vllm_answers_behind_an_alias", answers_behind_an_alias, quick=True)], fleets.one_vllm),
    Group([Case("sglang_answers_behind_an_alias", answers_behind_an_alias, quick=True)], fleets.one_sglang),
]

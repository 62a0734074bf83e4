"""The checks of ../blackbox against a real engine of each kind. `tools/check` runs the same against mockworker."""

from __future__ import annotations

import functools
from collections.abc import Callable

from blackbox.checks import checks_of
from blackbox.subject import ADMIN_KEY, CONTEXT_TOKENS, PAGE_TOKENS, QUEUE, SLOTS, SYSTEM_PROMPT, Subject
from blackbox.turns import TURN_CHECKS
from harness import engines, model
from harness.case import Case, Group, expect
from harness.engines import Engine, Setup
from harness.fleet import Fleet

PATIENCE_S = 30.0
QUIET_S = 2.0


def template(setup: Setup) -> str:
    """The path of a chat template that begins every chat alike, as most models' templates do."""
    path = setup.logs / "system.jinja"
    path.write_text(f"<|im_start|>system\n{SYSTEM_PROMPT}<|im_end|>\n{model.TEMPLATE}", encoding="utf-8")
    return str(path)


def vllm(setup: Setup) -> Engine:
    options = [
        *("--max-num-seqs", SLOTS, "--max-num-queued-reqs", SLOTS + QUEUE, "--max-model-len", CONTEXT_TOKENS),
        *("--block-size", PAGE_TOKENS["vllm"], "--chat-template", template(setup), "--sse-keep-alive-interval", 1),
    ]
    return engines.vllm(setup, "blackbox-vllm", *map(str, options), environment={"VLLM_SERVER_DEV_MODE": "1"})


def sglang(setup: Setup) -> Engine:
    options = [
        *("--max-running-requests", SLOTS, "--max-queued-requests", QUEUE, "--context-length", CONTEXT_TOKENS),
        *("--page-size", PAGE_TOKENS["sglang"], "--chat-template", template(setup)),
        *("--max-total-tokens", 2 * SLOTS * CONTEXT_TOKENS, "--admin-api-key", ADMIN_KEY),
    ]
    return engines.sglang(setup, "blackbox-sglang", *map(str, options))


def llamacpp(setup: Setup) -> Engine:
    options = [
        *("--parallel", SLOTS, "--ctx-size", SLOTS * CONTEXT_TOKENS, "--chat-template-file", template(setup)),
        *("--sleep-idle-seconds", 1, "--threads-http", 4 * (SLOTS + QUEUE)),
    ]
    return engines.llama(setup, "blackbox-llamacpp", *map(str, options))


def ollama(setup: Setup) -> Engine:
    limits = {"NUM_PARALLEL": SLOTS, "MAX_QUEUE": SLOTS + QUEUE, "CONTEXT_LENGTH": CONTEXT_TOKENS}
    engine = engines.ollama(setup, "blackbox-ollama", {f"OLLAMA_{name}": str(n) for name, n in limits.items()})
    with (setup.logs / engine.name / "Modelfile").open("a", encoding="utf-8") as file:
        file.write(f'SYSTEM "{SYSTEM_PROMPT}"\n')
        file.write('TEMPLATE """{{ range .Messages }}<|im_start|>{{ .Role }}\n{{ .Content }}<|im_end|>\n{{ end }}')
        file.write('<|im_start|>assistant\n"""\n')
    return engine


def run(kind: str, check: Callable[[Subject], None], fleet: Fleet) -> str:
    engine = fleet.engines[0]
    subject = Subject(kind, engine.port, engine.terminate, engine.is_running, PATIENCE_S, QUIET_S)
    if kind == "vllm" and subject.call("/version").wait().json()["version"].startswith("0.32."):
        subject.expect_older_vllm()
    differences = subject.run(check)
    (fleet.setup.logs / f"{kind}-{check.__name__}.txt").write_text("\n".join(subject.transcript), encoding="utf-8")
    expect(not differences, "\n".join([f"differs from blackbox/expected/{kind}.txt:", *differences]))
    return f"{len(subject.seen)} rows"


def group(start: Callable[[Setup], Engine]) -> Group:
    kind = start.__name__
    cases = [
        Case(f"{kind}_behaves_as_its_mock_in_{check.__name__}", functools.partial(run, kind, check), quick=True)
        for check in checks_of(kind)
    ]
    return Group(cases, lambda setup: Fleet(setup, f"blackbox-{kind}", [start(setup)], nodes=0))


def reciting_group(kind: str, start: Callable[[Setup, str], Engine]) -> Group:
    cases = [
        Case(f"{kind}_behaves_as_its_mock_in_{check.__name__}", functools.partial(run, kind, check))
        for check in TURN_CHECKS
    ]
    name = f"blackbox-{kind}-reciter"
    return Group(cases, lambda setup: Fleet(setup, name, [start(setup, name)], nodes=0))


GROUPS = [group(start) for start in (vllm, sglang, llamacpp, ollama)]
GROUPS += [reciting_group("vllm", engines.vllm_reciter), reciting_group("sglang", engines.sglang_reciter)]

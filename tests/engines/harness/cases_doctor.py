"""`vinectl doctor` among engines that were started with and without each flag."""

from __future__ import annotations

import json
import signal
import subprocess
import time
from typing import Any

from harness import cases_vllm, fleets
from harness.case import Case, Group, expect
from harness.cases_events import EVENTS
from harness.cases_pairs import wait_for_workers
from harness.engines import (
    IS_NEWEST_VLLM,
    Engine,
    Setup,
    llama,
    llama_reciter,
    sglang,
    sglang_events,
    sglang_reciter,
    vllm,
    vllm_reciter,
)
from harness.fleet import Fleet, as_sglang_pairs, as_workers, mesh
from launcher.cluster import Node
from launcher.loopback import free_port
from launcher.process import wait_for

Report = dict[str, Any]

KEY = "sesame"
KEY_FLAG = "--worker-api-key-file"
NO_EVENTS = ["--kv-events", "off"]
# For the second and the third engine of each fleet; the first lacks nothing.
NAMED = {
    "vllm": (
        {"--enable-prompt-tokens-details", "--kv-events-config", "--disable-log-stats"},
        {"--enable-prefix-caching", *(["--enable-prompt-token-ids"] if IS_NEWEST_VLLM else [])},
    ),
    "sglang": ({"--enable-cache-report", "--kv-events-config"}, {"--disable-radix-cache"}),
    "llama": ({"--metrics"}, {"--no-cache-prompt"}),
}
CONTINUED = {
    "vllm": {"chat", "completions", "responses", "messages"},
    "sglang": {"chat", "completions", "generate"},
    "llama": {"chat", "completions"},
}


def without(flag: str, engine: Engine) -> Engine:
    engine.command = [word for word in engine.command if word != flag]
    return engine


def with_key(engines: list[Engine]) -> list[str]:
    return [*as_workers(engines), "--worker-api-key", KEY]


def three_vllm(setup: Setup) -> Fleet:
    engines = [
        vllm_reciter(setup, "vllm-whole", "--api-key", KEY, "--kv-events-config", json.dumps(EVENTS)),
        without("--enable-prompt-tokens-details", vllm(setup, "vllm-mute", "--disable-log-stats")),
        without("--enable-prompt-token-ids", vllm(setup, "vllm-uncached", "--no-enable-prefix-caching")),
    ]
    return Fleet(setup, "doctor-vllm", engines, with_key, nodes=2)


def three_sglang(setup: Setup) -> Fleet:
    engines = [
        without("--enable-metrics", sglang_reciter(setup, "sglang-whole", "--api-key", KEY, *sglang_events())),
        without("--enable-cache-report", sglang(setup, "sglang-mute")),
        sglang(setup, "sglang-uncached", "--disable-radix-cache"),
    ]
    return Fleet(setup, "doctor-sglang", engines, with_key, nodes=2)


def three_llama(setup: Setup) -> Fleet:
    engines = [
        without("--metrics", llama_reciter(setup, "llama-whole", "--api-key", KEY)),
        without("--metrics", llama(setup, "llama-mute", "--no-slots")),
        llama(setup, "llama-uncached", "--no-cache-prompt", "--no-slots"),
    ]
    return Fleet(setup, "doctor-llama", engines, with_key, nodes=2)


def doctor(fleet: Fleet, router: Node, *words: str) -> Report:
    """What it prints, with its exit code as `code`."""
    command = [str(fleet.setup.programs / "vinectl"), "--endpoint", f"127.0.0.1:{router.port}", "doctor", "-o", "json"]
    ended = subprocess.run([*command, "--timeout", "600", *words], capture_output=True, text=True, check=False)
    expect(ended.stdout.startswith("{"), ended.stderr)
    return {**json.loads(ended.stdout), "code": ended.returncode}


def expect_named(report: Report, wanted: dict[str, set[str]]) -> None:
    """`wanted` has the flags of each URL, or the checks of findings that have no flag."""
    named: dict[str, set[str]] = {}
    for finding in report["findings"] + report["notes"]:
        for place in finding["where"]:
            named.setdefault(place["subject"], set()).add(finding["flag"] or finding["check"])
    expect(named == wanted, f"{named} instead of {wanted}: {report}")
    doubts = [note for note in report["notes"] if note["flag"] != "--kv-events-config"] + report["untried"]
    expect(not doubts, f"more than missing flags: {doubts}")
    expect(report["code"] == (1 if wanted else 0), f"exit code {report['code']}")


def names_each_missing_flag(fleet: Fleet) -> str:
    whole, *lacking = fleet.engines
    for router in fleet.routers:
        wait_for_workers(router)
    wanted = {engine.url: flags for engine, flags in zip(lacking, NAMED[whole.kind], strict=True)}
    for router in fleet.routers:
        began = time.monotonic()
        expect_named(doctor(fleet, router), wanted)
        seconds = time.monotonic() - began
    report = doctor(fleet, fleet.routers[0], whole.url)
    expect_named(report, {})
    continued = {api for api, works in report["engines"][0]["continues"].items() if works}
    expect(continued == CONTINUED[whole.kind], f"it continues {continued}")
    return f"{' '.join(sorted(flag for flags in wanted.values() for flag in flags))}; in {seconds:.1f} s"


def names_the_key(fleet: Fleet) -> str:
    whole = fleet.engines[0]
    for key in ([], ["--worker-api-key", "wrong"]):
        with mesh(fleet.setup, [*as_workers([whole]), *key], wait=False) as (router,):
            wait_for_refusal(router)
            expect_named(doctor(fleet, router), {whole.url: {KEY_FLAG}})
    return "without a key, and with a wrong one"


def wait_for_refusal(router: Node) -> None:
    wait_for("a health check", lambda: "API key" in json.dumps(router.workers()), 120)


def names_no_flag_of_a_hung_engine(fleet: Fleet) -> str:
    engine = fleet.engines[1]
    with mesh(fleet.setup, [*as_workers([engine]), "--health-check-interval-secs", "3600"]) as (router,):
        wait_for_workers(router)
        engine.send(signal.SIGSTOP)
        report = doctor(fleet, router, "--timeout", "2")
        engine.send(signal.SIGCONT)
    expect(report["code"] == 4 and not report["findings"], str(report))
    return str(report["untried"][0]["where"][0]["detail"])


def check_pair(fleet: Fleet, good: list[str], bad: list[str], named: str) -> str:
    """With one engine in each pool, either can be at fault."""
    with mesh(fleet.setup, [*bad, *NO_EVENTS]) as (router,):
        failed = doctor(fleet, router)
    expect_named(failed, {engine.url: {named} for engine in fleet.engines})
    with mesh(fleet.setup, [*good, *NO_EVENTS]) as (router,):
        report = doctor(fleet, router)
    expect_named(report, {})
    expect([engine["checks"].get("handover") for engine in report["engines"]] == [True, True], str(report))
    return str(failed["findings"][0]["where"][0]["detail"])


def names_a_wrong_bootstrap_port(fleet: Fleet) -> str:
    prefill, decode = fleet.engines
    bad = ["--pd-disaggregation", "--prefill", prefill.url, str(free_port()), "--decode", decode.url]
    return check_pair(fleet, as_sglang_pairs(fleet.engines), bad, "handover")


def names_a_wrong_protocol(fleet: Fleet) -> str:
    prefill, decode = fleet.engines
    options = ["--pd-disaggregation", "--prefill", prefill.url, "none", "--decode", decode.url, "--pd-protocol"]
    return check_pair(fleet, [*options, "vllm-store"], [*options, "vllm"], "--pd-protocol")


def finds_no_fault_with_ranks(fleet: Fleet) -> str:
    """The repeated prompt must reach the same rank, or its miss would be reported."""
    for flags in ([], ["--dp-aware"]):
        with mesh(fleet.setup, [*as_workers(fleet.engines), *flags]) as (router,):
            wait_for_workers(router)
            expect_named(doctor(fleet, router), {})
    return "with and without --dp-aware"


def cases(kind: str) -> list[Case]:
    checks = (names_each_missing_flag, names_the_key, names_no_flag_of_a_hung_engine)
    return [Case(f"{kind}_doctor_{check.__name__}", check) for check in checks]


GROUPS = [
    Group(cases("vllm"), three_vllm),
    Group(cases("sglang"), three_sglang),
    Group(cases("llama"), three_llama),
    Group([Case("vllm_ranks_doctor_finds_no_fault", finds_no_fault_with_ranks)], cases_vllm.ranks),
    Group([Case("sglang_pair_doctor_names_a_wrong_bootstrap_port", names_a_wrong_bootstrap_port)], fleets.sglang_pair),
    Group([Case("vllm_pair_doctor_names_a_wrong_protocol", names_a_wrong_protocol)], cases_vllm.pair),
]

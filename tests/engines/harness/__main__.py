"""Start each fleet that a wanted test needs, run its tests, and count."""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from harness import (
    cases_answers,
    cases_continuation,
    cases_doors,
    cases_events,
    cases_faults,
    cases_mock,
    cases_paths,
    cases_routing,
    cases_vllm,
    model,
)
from harness.case import Case, Report
from harness.fleet import Fleet, Setup, llama, vllm
from harness.process import NotReadyError

ROOT = Path(__file__).resolve().parents[3]


@dataclass
class Group:
    """Tests that share a fleet."""

    cases: list[Case]
    fleet: Callable[[Setup], Fleet]


def two_vllm(setup: Setup) -> Fleet:
    lora = ["--enable-lora", "--max-lora-rank", str(model.LORA_RANK), "--max-loras", "1"]
    return Fleet(setup, "vllm", [vllm(setup, f"vllm-{i}", *lora) for i in (1, 2)])


def two_small_caches(setup: Setup) -> Fleet:
    """8,192 tokens each."""
    small = ["--num-gpu-blocks-override", "256", "--max-model-len", "4096"]
    return Fleet(setup, "small", [vllm(setup, f"vllm-small-{i}", *small) for i in (1, 2)])


def two_llama(setup: Setup) -> Fleet:
    return Fleet(setup, "llama", [llama(setup, f"llama-{i}") for i in (1, 2)])


def groups(setup: Setup) -> list[Group]:
    adapter = cases_vllm.adapter_case(setup.cache / "model" / "adapter")
    compared = [cases_events.other_version(setup.before)] if setup.before else []
    return [
        Group(
            [
                *cases_answers.cases("vllm"),
                *cases_routing.cases("vllm"),
                adapter,
                *cases_faults.cases("vllm"),
            ],
            two_vllm,
        ),
        Group(cases_mock.CASES, lambda setup: Fleet(setup, "alone", [vllm(setup, "vllm-alone")])),
        Group(cases_routing.cases("vllm", has_room=False), two_small_caches),
        Group(cases_events.CASES + compared, cases_events.small_cache_with_events),
        Group(cases_vllm.RANKS, cases_vllm.ranks),
        Group(cases_vllm.PAIR + cases_doors.PAIR, cases_vllm.pair),
        Group([*cases_answers.cases("llama"), *cases_faults.cases("llama")], two_llama),
        Group(
            [*cases_paths.cases("vllm"), *cases_doors.cases("vllm"), *cases_continuation.cases("vllm")],
            cases_continuation.two_vllm,
        ),
        Group(
            [*cases_paths.cases("llama"), *cases_doors.cases("llama"), *cases_continuation.cases("llama")],
            cases_continuation.two_llama,
        ),
    ]


def run(group: Group, setup: Setup, report: Report) -> None:
    """Run the wanted tests of a group; when its fleet does not start, they have failed."""
    wanted = [case for case in group.cases if report.is_wanted(case)]
    if not wanted:
        return
    began = time.monotonic()
    try:
        with group.fleet(setup) as fleet:
            print(f"      {fleet.name}: ready after {time.monotonic() - began:.0f} s", flush=True)
            report.run(wanted, fleet)
    except NotReadyError as error:
        print(error)
        for case in wanted:
            report.say(case.name, "its fleet did not start", "", 0)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/engines/run")
    parser.add_argument("--cache", type=Path, required=True, help="folder with the installed engines")
    parser.add_argument("--programs", type=Path, default=ROOT / "build" / "dev" / "bin")
    parser.add_argument("--before", type=Path, help="programs of another version, to compare predictions")
    parser.add_argument("--list", action="store_true", help="print the tests' names and end")
    parser.add_argument(
        "pattern", nargs="?", default="", help="run only tests whose name this regular expression finds"
    )
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the engines end, too
    logs = Path(tempfile.mkdtemp(prefix="grapevine-engines-"))
    setup = Setup(options.cache, options.programs, logs, options.before)
    report = Report(options.pattern)
    if options.list:
        print("\n".join(case.name for group in groups(setup) for case in group.cases if report.is_wanted(case)))
        shutil.rmtree(logs)
        return 0
    model.write_all(setup.cache / "model", ROOT / "docs")
    for group in groups(setup):
        run(group, setup, report)
    if report.failed:
        print(f"logs: {logs}")
    else:
        shutil.rmtree(logs)
    print(f"{report.passed} passed, {len(report.failed)} failed", flush=True)
    return 1 if report.failed or report.passed == 0 else 0


if __name__ == "__main__":
    sys.exit(main())

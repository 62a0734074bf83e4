"""Start each fleet that a wanted test needs, run its tests, and count."""

from __future__ import annotations

import argparse
import contextlib
import importlib
import itertools
import os
import queue
import shlex
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path

from harness import cases_events, engines, model, reciter
from harness.case import Case, Group, Report
from harness.engines import Engine, NotInstalledError, Setup
from harness.fleet import Fleet
from launcher.process import NotReadyError
from launcher.progress import progress

ROOT = Path(__file__).resolve().parents[3]
STARTERS: dict[str, Callable[..., Engine]] = {
    "vllm": engines.vllm,
    "sglang": engines.sglang,
    "sglang-prefill": engines.sglang_prefill,
    "sglang-decode": engines.sglang_decode,
    "sglang-ranks": engines.sglang_ranks,
    "vllm-ranks": engines.vllm_ranks,
    "vllm-trained": engines.vllm_trained,
    "vllm-hybrid": engines.vllm_hybrid,
    "vllm-store": engines.vllm_store,
    "vllm-reciter": engines.vllm_reciter,
    "sglang-reciter": engines.sglang_reciter,
    "llama": engines.llama,
    "llama-reciter": engines.llama_reciter,
    "ollama": engines.ollama,
}

Plan = dict[Callable[[Setup], Fleet], list[list[Case]]]


def plan(before: Path | None, report: Report) -> Plan:
    """The wanted tests of every cases_*.py, by their fleet and then by their group."""
    groups: list[Group] = []
    for path in sorted(Path(__file__).parent.glob("cases_*.py")):
        groups += importlib.import_module(f"harness.{path.stem}").GROUPS
    if before:
        groups.append(Group([cases_events.other_version(before)], cases_events.small_cache_with_events))
    wanted: Plan = {}
    for group in groups:
        if cases := [case for case in group.cases if report.is_wanted(case)]:
            wanted.setdefault(group.fleet, []).append(cases)
    return wanted


def announce(fleet: Fleet, began: float) -> None:
    cpu_s = sum(engine.session_cpu_s() for engine in fleet.all_engines)
    print(f"      {fleet.name}: ready after {time.monotonic() - began:.0f} s ({cpu_s:.0f} s of CPU)", flush=True)


def run(make_fleet: Callable[[Setup], Fleet], groups: list[list[Case]], setup: Setup, report: Report) -> set[str]:
    """Run groups on their fleet, and return the kinds of its engines. If it does not start, the rest have failed."""
    began = time.monotonic()
    kinds: set[str] = set()
    try:
        with make_fleet(setup) as fleet:
            announce(fleet, began)
            kinds = {engine.kind for engine in fleet.engines if engine.kind}
            options = fleet.options
            while groups:
                report.run(groups.pop(0), fleet)
                if groups:
                    fleet.setup, fleet.options = setup, options
                    fleet.start()
    except NotInstalledError as error:
        for case in itertools.chain(*groups):
            report.skip(case.name, str(error))
    except Exception as error:  # the other fleets go on, whatever has stopped this one
        print(error if isinstance(error, NotReadyError) else traceback.format_exc())
        for case in itertools.chain(*groups):
            report.say(case.name, "its fleet did not start", "", 0)
    return kinds


def describe(engine: Engine) -> None:
    """tools/demo reads this line."""
    bootstrap = f" bootstrap_port={engine.bootstrap_port}" if engine.bootstrap_port else ""
    print(f"{engine.name} {engine.url}{bootstrap} pid={engine.pid} log={engine.log}", flush=True)


def keep_up(setup: Setup, commands: list[str]) -> None:
    """Start engines without routers, and keep them until a signal comes. SIGUSR1 starts those that have ended."""
    began = time.monotonic()
    requests: queue.SimpleQueue[int] = queue.SimpleQueue()  # a signal handler may put into this kind of queue
    signal.signal(signal.SIGUSR1, lambda number, _: requests.put(number))
    rows = [shlex.split(command) for command in commands]
    print(f"the engines' logs are in {setup.logs}", file=sys.stderr)
    with contextlib.ExitStack() as running:
        with progress("starting the engines"):
            wanted = [STARTERS[kind](setup, f"{kind}-{n}", *options) for n, (kind, *options) in enumerate(rows, 1)]
            fleet = running.enter_context(Fleet(setup, "engines", wanted, nodes=0))
        announce(fleet, began)
        for engine in fleet.engines:
            describe(engine)
        print(f"up until Ctrl-C or `kill {os.getpid()}`; `kill -USR1 {os.getpid()}` starts ended engines", flush=True)
        while requests.get():
            ended = [engine for engine in fleet.engines if not engine.is_running()]
            with progress("starting the ended engines"):
                fleet.start()
            for engine in ended:
                describe(engine)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/engines/run")
    add = parser.add_argument
    add("--cache", type=Path, required=True, help="folder with the installed engines")
    add("--programs", type=Path, default=ROOT / "build" / "dev" / "bin")
    add("--before", type=Path, help="programs of another version, to compare predictions")
    add("--quick", action="store_true", help="one engine of each kind, and one SGLang pair")
    add("--list", action="store_true", help="print the tests' names and end")
    add("--up", action="append", metavar="'KIND [OPTION...]'", help=f"only start an engine: {', '.join(STARTERS)}")
    add("--linger", type=float, default=0, metavar="SECONDS", help="keep the engines' imports for the next run")
    add("--no-fork", action="store_true", help="start each process of vLLM and SGLang as a new Python")
    add("--keep-logs", action="store_true", help="keep the logs though no test failed")
    add("pattern", nargs="?", default="", help="run only tests whose name this regular expression finds")
    options = parser.parse_args()
    for command in options.up or []:
        kind, _, rest = command.partition(" ")
        if kind not in STARTERS:
            parser.error(f"--up {command!r}: begin with one of {', '.join(STARTERS)}")
        if kind == "ollama" and rest:
            parser.error(f"--up {command!r}: Ollama has no options; set its variables in the environment")
    return options


def main() -> int:
    options = parse_options()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))  # so that the engines end, too
    report = Report(options.pattern, options.quick)
    wanted = plan(options.before, report)
    if options.list:
        print("\n".join(case.name for groups in wanted.values() for cases in groups for case in cases))
        return 0
    logs = Path(tempfile.mkdtemp(prefix="grapevine-engines-"))
    linger_s = None if options.no_fork else options.linger
    setup = Setup(options.cache, options.programs.resolve(), logs, options.before, linger_s)
    try:
        if not options.up or not all(command.startswith("vllm-trained") for command in options.up):
            with progress("preparing the test models"):
                model.write_all(setup.models, ROOT / "docs")
                reciter.write(setup.models / "reciter")
        if options.up:
            try:
                keep_up(setup, options.up)
            except (NotInstalledError, NotReadyError) as error:
                sys.exit(str(error))
        kinds = {kind for fleet, groups in wanted.items() for kind in run(fleet, groups, setup, report)}
        print("engines:", ", ".join(engines.version(setup, kind) for kind in sorted(kinds)) or "none")
    finally:
        if report.failed or options.keep_logs:
            print(f"logs: {logs}")
        else:
            shutil.rmtree(logs)
    skipped = f", {report.skipped} skipped" if report.skipped else ""
    print(f"{report.passed} passed, {len(report.failed)} failed{skipped}", flush=True)
    return 1 if report.failed or report.passed == 0 else 0


if __name__ == "__main__":
    sys.exit(main())

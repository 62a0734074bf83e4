"""python3 -m blackbox MOCKWORKER [KIND]: run the checks against mockworker. Ends with "N passed, N failed"."""

from __future__ import annotations

import argparse
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from blackbox.checks import checks_of, sigterm
from blackbox.subject import (
    ADMIN_KEY,
    CONTEXT_TOKENS,
    KINDS,
    MODEL,
    PAGE_TOKENS,
    QUEUE,
    SLOTS,
    TEMPLATE_TOKENS,
    Subject,
)
from blackbox.turns import TURN_CHECKS, TURN_KINDS

PATIENCE_S = 30.0
QUIET_S = 0.3

# They correspond to the options of the real engines in harness/cases_blackbox.py.
COMMON = [
    *("--port", 0, "--model", MODEL, "--max-running", SLOTS, "--context-tokens", CONTEXT_TOKENS),
    *("--template-tokens", TEMPLATE_TOKENS, "--decode-ms", 15, "--per-running-ms", 0, "--prefill-tps", 0),
]
OLDER_VLLM = "--older-vllm"
OPTIONS: dict[str, list[object]] = {
    "vllm": [
        *("--max-queued", QUEUE, "--keep-alive-ms", 100, "--dev-mode"),
        *("--enable-prompt-token-ids", "--enable-prompt-tokens-details"),
    ],
    "sglang": ["--max-queued", QUEUE, "--admin-api-key", ADMIN_KEY],
    "llamacpp": ["--metrics", "--sleep-idle-ms", 300],
    "ollama": [],
}


@dataclass
class Run:
    """Checks in order against one process."""

    kind: str
    checks: list[Callable[[Subject], None]]
    options: tuple[str, ...] = ()
    outcome: int = 0  # of those that the table has for a race


def differences_in(mockworker: str, run: Run) -> dict[str, list[str]]:
    """By the name of each check."""
    options = [*COMMON, "--kind", run.kind, "--block-tokens", PAGE_TOKENS[run.kind], *OPTIONS[run.kind], *run.options]
    with subprocess.Popen([mockworker, *map(str, options)], stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout is not None
            port = int(process.stdout.readline().rpartition(":")[2])
            subject = Subject(run.kind, port, process.terminate, lambda: process.poll() is None, PATIENCE_S, QUIET_S)
            if OLDER_VLLM in run.options:
                subject.expect_older_vllm()
            subject.demand_outcome(run.outcome)
            name = " ".join([run.kind, "{}", *run.options[:1]])
            found = {name.format(check.__name__): subject.run(check) for check in run.checks}
            if sigterm not in run.checks:
                process.terminate()
                process.wait(PATIENCE_S)
            if process.poll() != 0:  # a sanitizer's report changes it
                list(found.values())[-1].append(f"exit code {process.poll()}")
            return found
        finally:
            process.kill()


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 -m blackbox")
    parser.add_argument("mockworker", help="path of the program")
    parser.add_argument("kind", nargs="?", choices=KINDS)
    given = parser.parse_args()
    runs = [Run(kind, checks_of(kind)) for kind in KINDS]
    runs += [Run(kind, [sigterm], ("--hang-on-sigterm",), 1) for kind in ("vllm", "llamacpp")]
    script = ("--turns", str(Path(__file__).parent / "turns.json"), "--speed", "0")
    runs += [Run(kind, TURN_CHECKS, script) for kind in TURN_KINDS]
    runs += [Run("vllm", checks_of("vllm"), (OLDER_VLLM,)), Run("vllm", TURN_CHECKS, (OLDER_VLLM, *script))]
    runs = [run for run in runs if given.kind in (None, run.kind)]
    with ThreadPoolExecutor(len(runs)) as pool:
        results = list(pool.map(lambda run: differences_in(given.mockworker, run), runs))
    found = {name: differences for result in results for name, differences in result.items()}
    for name, differences in found.items():
        print(f"{'FAILED' if differences else 'pass'}  {name}", *differences, sep="\n")
    failed = sum(map(bool, found.values()))
    print(f"blackbox: {len(found) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

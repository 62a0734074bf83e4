"""Named tests that print pass or fail, and the prompts they send."""

from __future__ import annotations

import random
import re
import threading
import time
import traceback
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from harness.engines import MODEL, Setup
from harness.fleet import Fleet
from launcher.process import NotReadyError

# Each is one token of the tiny model, with the space before it: 4 bytes a token on average, and 6 bytes.
SHORT = "the and for its are all key not ask was run own two new log can any end has it of to by node with from".split()
LONG = (
    "worker node request answer prompt engine router cache block token prefix policy loop mesh record "
    "member limit header stream model state memory time byte queue client address name key file"
).split()


class FailedError(Exception):
    """A test's expectation did not hold."""


def expect(is_true: bool, message: str) -> None:
    if not is_true:
        raise FailedError(message)


@dataclass
class Case:
    """A test: `check` returns what it measured, and raises when it fails."""

    name: str
    check: Callable[[Fleet], str]
    quick: bool = False  # whether --quick runs it


@dataclass
class Group:
    """Tests that run in order on one fleet. Each cases_*.py may list some in `GROUPS`.

    Groups that name the same function share its engines. Each begins with all of them running, and with new routers.
    """

    cases: list[Case]
    fleet: Callable[[Setup], Fleet]


@dataclass
class Report:
    """Runs tests and counts them."""

    pattern: str = ""
    only_quick: bool = False
    passed: int = 0
    skipped: int = 0
    failed: list[str] = field(default_factory=list)

    def is_wanted(self, case: Case) -> bool:
        return re.search(self.pattern, case.name) is not None and (case.quick or not self.only_quick)

    def say(self, name: str, error: str | None, detail: str, seconds: float) -> None:
        if error is None:
            self.passed += 1
        else:
            self.failed.append(name)
        verdict = "pass" if error is None else "FAIL"
        print(f"{verdict}  {name}  ({seconds:.1f} s)  {error or detail}".rstrip(), flush=True)

    def skip(self, name: str, reason: str) -> None:
        self.skipped += 1
        print(f"skip  {name}  {reason}", flush=True)

    def run(self, cases: Iterable[Case], fleet: Fleet) -> None:
        for case in cases:
            if not self.is_wanted(case):
                continue
            began = time.monotonic()
            error, detail = None, ""
            try:
                detail = case.check(fleet)
            except (FailedError, NotReadyError) as failure:
                error = str(failure)
            except Exception:  # a broken test is a failed one, and the others go on
                error = traceback.format_exc()
            self.say(case.name, error, detail, time.monotonic() - began)


def words(count: int, source: random.Random, choices: list[str] = SHORT) -> str:
    """`count` words, each a token."""
    return " ".join(source.choices(choices, k=count))


def chat(messages: list[dict[str, str]], tokens: int, **more: Any) -> dict[str, Any]:
    """A chat request whose answer has exactly `tokens` tokens."""
    return {"model": MODEL, "messages": messages, "max_tokens": tokens, "ignore_eos": True} | more


def at_once(count: int, work: Callable[[int], None]) -> None:
    """Run `work`(0..count-1) in as many threads, and raise the first error that one of them met."""
    errors: list[BaseException] = []

    def guarded(number: int) -> None:
        try:
            work(number)
        except BaseException as error:
            errors.append(error)

    threads = [threading.Thread(target=guarded, args=(number,)) for number in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]

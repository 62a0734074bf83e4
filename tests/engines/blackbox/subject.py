"""The engine under test, and the table that its behaviour is compared with."""

from __future__ import annotations

import random
import re
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from blackbox.apis import PATHS, Form, shape
from blackbox.call import Call, StuckError

# How every engine under test is set up, where it has an option for it.
MODEL = "tiny"
ADMIN_KEY = "operator"
SLOTS = 10  # requests that run at once: one of each form
QUEUE = 10  # requests that may wait
CONTEXT_TOKENS = 4096
TEMPLATE_TOKENS = 40  # at least so many precede the first message of a chat
PAGE_TOKENS = {"vllm": 32, "sglang": 16, "llamacpp": 1, "ollama": 1}
KINDS = list(PAGE_TOKENS)

# With the space before it, each is one token of the tiny model and of mockworker.
WORDS = "the and for its are all key not ask was run own two new log can any end has".split()
SYSTEM_PROMPT = " ".join((WORDS * 3)[:TEMPLATE_TOKENS])


def read_table(kind: str) -> dict[str, list[str]]:
    """Lines are `row = behaviour`. Where a real engine has a race, the row has a line for each outcome."""
    table: dict[str, list[str]] = {}
    for line in (Path(__file__).parent / "expected" / f"{kind}.txt").read_text(encoding="utf-8").splitlines():
        if line and not line.startswith("#"):
            row, _, behaviour = line.partition(" = ")
            table.setdefault(row.strip(), []).append(behaviour)
    return table


@dataclass
class Subject:
    """An engine that is ready, and is set up as above."""

    kind: str
    port: int
    terminate: Callable[[], None]  # sends SIGTERM to its first process only, as Kubernetes does
    is_running: Callable[[], bool]
    patience_s: float  # for what must happen; only a failing check waits so long
    quiet_s: float  # for what must not happen, while no tokens are made that could measure time
    transcript: list[str] = field(default_factory=list)  # the bytes behind each row
    seen: dict[str, str] = field(default_factory=dict)
    calls: list[Call] = field(default_factory=list)
    source: random.Random = field(default_factory=random.Random)

    def __post_init__(self) -> None:
        self.table = read_table(self.kind)
        apis = [api for api in PATHS if api != "generate" or self.kind == "sglang"]
        self.forms = [Form(api, is_stream) for api in apis for is_stream in (True, False)]

    def expect_older_vllm(self) -> None:
        self.table |= read_table("vllm-0.32")

    def demand_outcome(self, number: int) -> None:
        """A mock has no races, so it must show one outcome of each in all rows."""
        self.table = {row: [lines[min(number, len(lines) - 1)]] for row, lines in self.table.items()}

    def words(self, count: int) -> str:
        return "".join(f" {word}" for word in self.source.choices(WORDS, k=count))

    def call(self, path: str, body: dict[str, Any] | None = None, key: str = "") -> Call:
        self.calls.append(Call(self.port, path, body, self.patience_s, key))
        return self.calls[-1]

    def ask(self, form: Form, tokens: int, prompt: str = "", model: str = MODEL) -> Call:
        return self.call(PATHS[form.api], form.body(model, prompt or self.words(8), tokens))

    def leave_all(self) -> None:
        while self.calls:
            self.calls.pop().leave()

    def holds_soon(self, is_true: Callable[[], bool]) -> bool:
        deadline = time.monotonic() + self.patience_s
        while not is_true():
            if time.monotonic() > deadline:
                return False
            time.sleep(0.02)
        return True

    def need(self, what: str, is_true: Callable[[], bool]) -> None:
        if not self.holds_soon(is_true):
            raise StuckError(f"{what}: not within {self.patience_s:.0f} s")

    def note(self, row: str, behaviour: object, call: Call | None = None) -> None:
        self.seen[row] = str(behaviour)
        self.transcript.append(f"==== {row} = {behaviour}\n{call.transcript() if call else ''}\n")

    def note_end(self, row: str, call: Call) -> None:
        call.ended.wait(self.patience_s)
        self.note(row, shape(call), call)

    def is_expected(self, row: str, behaviour: str) -> bool:
        return behaviour in self.table.get(row, [])

    def note_soon(self, row: str, look: Callable[[], object]) -> None:
        """For a state that follows its cause with a delay, such as a gauge."""
        looks: list[str] = []

        def is_reached() -> bool:
            looks.append(str(look()))
            return row not in self.table or self.is_expected(row, looks[-1])

        self.holds_soon(is_reached)
        self.note(row, looks[-1])

    def note_calls(self, situation: str, calls: dict[Form, Call], let_time_pass: Callable[[], None]) -> None:
        """For answers that may stay open: wait for what should come, and then see that no more does."""

        def look(call: Call) -> str:
            return shape(call, with_comments=situation == "queued")

        def is_settled(form: Form) -> bool:
            row = f"{situation} {form}"
            return calls[form].ended.is_set() or row not in self.table or self.is_expected(row, look(calls[form]))

        self.holds_soon(lambda: all(map(is_settled, calls)))
        let_time_pass()
        for form, call in calls.items():
            self.note(f"{situation} {form}", look(call), call)

    def metric(self, name: str, label: str = "") -> int | None:
        """The sum of the series that have the text `label`; None: there is none."""
        lines = re.findall(rf"^{re.escape(name)}(\{{.*\}})? (\S+)$", self.call("/metrics").wait().body, re.M)
        values = [float(value) for labels, value in lines if label in labels]
        return round(sum(values)) if values else None

    def run(self, check: Callable[[Subject], None]) -> list[str]:
        """Run a check, and return how the engine differs from the table. A row begins with its check's name."""
        self.seen = {}
        self.source.seed(check.__name__)  # no check finds the prompts of another in the cache
        differences = []
        try:
            check(self)
        except StuckError as error:
            differences.append(str(error))
        except LookupError, TypeError, ValueError:  # an answer lacks what the check reads
            differences.append(traceback.format_exc())
        finally:
            self.leave_all()
        rows = [row for row in self.table if row.split()[0] == check.__name__]
        for row in dict.fromkeys([*self.seen, *rows]):
            seen = self.seen.get(row, "(not seen)")
            if not self.is_expected(row, seen):
                differences.append(f"{row} = {seen}\n    expected: {' or '.join(self.table.get(row, ['(no row)']))}")
        return differences

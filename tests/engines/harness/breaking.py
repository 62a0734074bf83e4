"""A router whose workers break its streams at chosen events, and the verdict on what its client gets."""

from __future__ import annotations

import contextlib
import http.client
import itertools
import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from harness import client, streams
from harness.apis import Body
from harness.case import FailedError, expect
from harness.engines import Engine
from harness.fleet import Fleet, as_sglang_pairs, mesh
from harness.relay import Plan, Relay
from harness.scripts import SCRIPTS
from harness.streams import Said
from launcher.cluster import Node
from launcher.process import wait_for

MANUAL = Path(__file__).resolve().parents[3] / "docs/features/failover.md"
AT_ONCE = 8
NUMBERS = itertools.count(1)


def documented_reasons() -> set[str]:
    """The first column of the manual's table of reasons."""
    table = MANUAL.read_text(encoding="utf-8").partition("\n| `reason` |")[2].partition("\n\n")[0]
    return {name for row in table.splitlines()[2:] for name in re.findall(r"`(\w+)`", row.split("|")[1])}


@contextlib.contextmanager
def own_router(fleet: Fleet, urls: list[str], *options: str) -> Iterator[Node]:
    """If the fleet has engines for prefill, `urls` are their decode workers."""
    prefills = [engine for engine in fleet.engines if engine.bootstrap_port]
    pool = [*as_sglang_pairs(prefills), "--decode"] if prefills else ["--worker-urls"]

    def healthy() -> int:
        return sum(worker["is_healthy"] for worker in client.ask(router.port, "/workers").json()["workers"])

    with mesh(fleet.setup, ["--drain-settle-secs", "0", *options, *pool, *urls], wait=False) as (router,):
        router.program.wait_until(lambda: healthy() == len(prefills) + len(urls), 60)
        yield router


@dataclass
class Trial:
    """One request with its breaks."""

    name: str
    engine: str  # its kind
    path: str
    plan: Plan
    stream: bytes = b""
    fault: str = ""  # of HTTP
    is_aborted: bool = False
    ways: list[str] = field(default_factory=list)  # from the router's log
    cut: str = ""

    def differs_by_its_parser(self, said: Said, whole: Said) -> bool:
        """Whether only the text next to a call differs, and the client has that as the last worker sent it."""
        has_calls = any(block.kind.startswith("call") for block in whole.blocks)
        if not has_calls or said.without_text() != whole.without_text():
            return False
        sent = streams.read(self.path, self.plan.last, self.engine)
        # A busy engine may have lost the text behind the call in every undisturbed response.
        afterword = SCRIPTS["SAY_AFTERWORD"].afterword
        spoken = whole.text() if afterword in whole.text() else whole.text() + afterword
        return spoken.startswith(said.text().rstrip()) and said.text().endswith(sent.text())

    def said(self, whole: Said, *, parser_varies: bool = False) -> Said:
        """It equals `whole`, or is a beginning of it and an error with a documented reason. Else the test fails."""
        expect(not self.fault, self.fault)
        said = streams.read(self.path, self.stream, self.engine)
        expect(self.is_aborted == (said.error is not None), f"aborted: {self.is_aborted}, with the error {said.error}")
        if said.error is None:
            is_right = said == whole or (parser_varies and self.differs_by_its_parser(said, whole))
            if not is_right and parser_varies:
                sent = streams.read(self.path, self.plan.last, self.engine).text()
                raise FailedError(f"{said} instead of {whole}; the last worker sent the text {sent!r}")
            expect(is_right, f"{said} instead of {whole}")
            expect(not self.cut, f"it is whole, but logged as cut for {self.cut}")
        else:
            holds_calls = (self.engine, self.cut) != ("llama", "format")
            expect(said.begins(whole, holds_calls=holds_calls), f"{said} is no beginning of {whole}")
            expect(self.cut in documented_reasons(), f"{said.error} for the reason {self.cut!r}")
            expect(self.cut in said.error["message"], f"{said.error} does not name the reason {self.cut}")
        return said


@dataclass
class Tally:
    """What became of the streams that broke."""

    parser_varies: bool = False  # the engine's does not always send the same text next to a call
    ways: Counter[str] = field(default_factory=Counter)  # of those that went on
    cuts: Counter[str] = field(default_factory=Counter)
    wrong: list[str] = field(default_factory=list)
    varied: int = 0

    @property
    def share(self) -> float:
        return self.ways.total() / max(1, self.ways.total() + self.cuts.total() + len(self.wrong))

    def add(self, trial: Trial, whole: Said) -> None:
        try:
            said = trial.said(whole, parser_varies=self.parser_varies)
        except (FailedError, LookupError, TypeError, ValueError) as error:  # the others: an event of a wrong shape
            self.wrong.append(f"{trial.name} {trial.ways}: {type(error).__name__}: {error}")
            return
        if trial.cut:
            self.cuts[trial.cut] += 1
        elif trial.plan.broken:
            self.varied += said != whole
            self.ways[trial.ways[-1] if trial.ways else "no move"] += 1

    def verdict(self, least_share: float = 0) -> str:
        def listed(counts: Counter[str]) -> str:
            return ", ".join(f"{name} {count}" for name, count in counts.most_common()) or "none"

        total = self.ways.total() + self.cuts.total() + len(self.wrong)
        said = (
            f"{self.ways.total()} of {total} went on ({self.share:.1%}): {listed(self.ways)}; cut: {listed(self.cuts)}"
        )
        if self.varied:
            said += f"; {self.varied} differ in the text that the engine sent next to a call"
        examples = self.wrong[:: 1 + len(self.wrong) // 6]
        expect(not self.wrong, "\n      ".join([f"{said}; WRONG: {len(self.wrong)}", *examples]))
        expect(total > 0 and self.share >= least_share, f"{said}; {least_share:.0%} must go on")
        return said


@dataclass
class Breaker:
    router: Node
    engine: Engine
    plans: dict[str, Plan]

    def ask(self, label: str, path: str, body: Body, breaks: list[int], recorded: bytes = b"") -> Trial:
        """What the client gets is kept beside the router's log, under the request's id."""
        name = "_".join(map(str, [next(NUMBERS), label, "after", *breaks]))
        trial = Trial(name, self.engine.kind, path, Plan(list(breaks), recorded))
        self.plans[name] = trial.plan
        with contextlib.closing(client.request(self.router.port, path, body, name=name)) as connection:
            response = connection.getresponse()
            try:
                trial.stream = response.read()
            except http.client.IncompleteRead as torn:
                trial.stream, trial.is_aborted = torn.partial, True
        if response.status != 200:
            trial.fault = f"status {response.status}: {trial.stream[:300]!r}"
        self.router.program.log.with_name(f"{name}.sse").write_bytes(trial.stream)
        return trial

    def read_log(self, trials: list[Trial]) -> None:
        """A request's line in the access log is its last."""
        names = {trial.name for trial in trials}

        def logged() -> set[str]:
            return set(re.findall(r" path=.* request_id=(\S+)", self.router.program.text()))

        wait_for("the access log has every request", lambda: names <= logged(), 30)
        log = self.router.program.text()
        for trial in trials:
            trial.ways = re.findall(rf"stream\.continued .*\bway=(\w+).* request_id={trial.name}\b", log)
            trial.cut = "".join(re.findall(rf"stream\.cut .*\breason=(\w+).* request_id={trial.name}\b", log))

    def undisturbed(self, label: str, path: str, body: Body, tries: int) -> bytes:
        """The engine's own answer. Its parser may lose text here too, so of several the one with most text counts."""
        answers = [client.ask(self.engine.port, path, body) for _ in range(tries)]
        for own in answers:
            expect(own.status == 200 and b"<lost>" not in own.body, f"{label} without a router: {own.body[-300:]!r}")
        return max((own.body for own in answers), key=lambda one: len(streams.read(path, one, self.engine.kind).text()))

    def after_each_event(self, tally: Tally, label: str, path: str, body: Body, again: int = 0) -> None:
        """Break the engine's own answer after each event but the last. With `again`, the next worker breaks too."""
        own = self.undisturbed(label, path, body, tries=3 if tally.parser_varies else 1)
        whole = streams.read(path, own, self.engine.kind)

        def ask(count: int) -> Trial:
            return self.ask(label, path, body, [count, 1 + count % again] if again else [count], own)

        with ThreadPoolExecutor(AT_ONCE) as pool:
            trials = list(pool.map(ask, range(1, own.count(b"\n\n"))))
        self.read_log(trials)
        for trial in trials:
            tally.add(trial, whole)


@contextlib.contextmanager
def breaking(fleet: Fleet, engines: tuple[int, ...] = (0, 0, 0), options: tuple[str, ...] = ()) -> Iterator[Breaker]:
    """A router with a relay for each of `engines`. One engine can stand for several workers."""
    plans: dict[str, Plan] = {}
    with contextlib.ExitStack() as stack:
        urls = [stack.enter_context(Relay(fleet.engines[engine].port, plans)).url for engine in engines]
        router = stack.enter_context(own_router(fleet, urls, "--disable-circuit-breaker", *options))
        yield Breaker(router, fleet.engines[engines[0]], plans)

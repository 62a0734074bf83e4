"""What is done to a run, and what must hold afterwards. A case returns its cell of the table."""

import base64
import datetime
import difflib
import functools
import json
import shlex
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from suite import task
from suite.clients import Launcher, make_empty
from suite.cluster import ROUTER_COUNT, Cluster, expect, running_cluster
from suite.history import calls_in, history_of
from suite.nginx import running_nginx
from suite.page import KEY, wildcard_alias
from suite.run import Run, run_task
from suite.sessions import check_sessions

REASON = "(reason: off)"  # in the router's error event
ALIAS = "my-alias"
CLAUDES_OWN_MODEL = "unset ANTHROPIC_MODEL " + " ".join(
    f"ANTHROPIC_DEFAULT_{size}_MODEL" for size in ("OPUS", "SONNET", "HAIKU")
)
CODEXS_OWN_MODEL = """sed -i 's/^model = .*/model = "gpt-oss-120b"/' ~/.codex/config.toml"""


@dataclass
class Subject:
    launcher: Launcher
    cluster: Cluster
    cluster_without_continuation: Cluster

    @functools.cached_property
    def undisturbed(self) -> Run:
        return run_task(self.launcher, self.cluster)


def expect_equal(what: str, expected: object, found: object) -> None:
    lines = (json.dumps(value, indent=1, sort_keys=True).splitlines() for value in (expected, found))
    difference = list(difflib.unified_diff(next(lines), next(lines), "expected", "found", lineterm=""))
    expect(not difference, "\n".join([f"{what}:", *difference[:40]]))


def expect_task_done(run: Run) -> None:
    expect(run.ending.has_succeeded, f"the client failed: {run.ending.output[-600:]}")
    expect(task.LAST_WORDS in run.ending.output, f"the client lacks the last answer: {run.ending.output[-600:]}")
    expect_equal("answers to a wrong conversation", 0, run.engines["wrong"])
    expect_equal("the files", task.FILES, run.files)


def expect_no_retry(run: Run, break_count: int) -> None:
    """The client has asked once for each turn, so what broke was repaired by a router."""
    expect_task_done(run)
    expect_equal("breaks", break_count, run.engines["broken"])
    expect_equal("requests for a turn", task.TURN_COUNT, len(run.turns))
    # While the client has no event of an answer, the router sends the request again, and counts that as a retry.
    expect_equal("repairs by routers", break_count, run.counts["continued"] or run.counts["retried"])
    expect_equal("streams that were cut", 0, run.counts["cut"])


def expect_continued(subject: Subject, run: Run) -> str:
    expect_no_retry(run, 1)
    for expected, found in zip(subject.undisturbed.turns, run.turns, strict=True):
        expect_equal("the history", history_of(expected.json()), history_of(found.json()))
    return "continued"


def expect_in_history(run: Run, history: list[Any], part: str) -> None:
    for turn in run.script[:-1]:
        expect(turn[part] in json.dumps(history, ensure_ascii=False), f"the history lacks '{turn[part]}'")


def undisturbed(subject: Subject) -> str:
    """The other cases compare with this run, so it is compared with the script."""
    run = subject.undisturbed
    expect_no_retry(run, 0)
    expect_equal("routers that were asked", ROUTER_COUNT, len({turn.port for turn in run.turns}))
    expect(not any(turn.json().get("temperature") == 0 for turn in run.turns), "temperature 0 would allow a replay")
    history = history_of(run.turns[-1].json())
    expect_equal("the calls", [call for turn in run.script for call in turn.get("calls", [])], calls_in(history))
    expect_in_history(run, history, "text")
    if subject.launcher.client.keeps_reasoning:
        expect_in_history(run, history, "reasoning")
    return "ends well"


def broken(**break_: Any) -> Callable[[Subject], str]:
    def check(subject: Subject) -> str:
        run = run_task(subject.launcher, subject.cluster, break_)
        cell = expect_continued(subject, run)
        resumed = [answer for answer in run.engines["answers"] if answer["from_token"] > 0]
        expect_equal("answers that an engine began in the middle", int(break_["at"] != "start"), len(resumed))
        return cell

    return check


def behind_nginx(subject: Subject) -> str:
    with running_nginx(subject.launcher.folder / "nginx", subject.cluster.front.port) as port:
        run = run_task(subject.launcher, subject.cluster, {"at": "call", "call": 1}, port=port)
    return expect_continued(subject, run)


def not_continued(subject: Subject) -> str:
    """The stream ends with an error event and an abort. The client asks again, or shows the event's message."""
    run = run_task(subject.launcher, subject.cluster_without_continuation, {"at": "reasoning"})
    expect_equal("breaks, and streams that were continued", (1, 0), (run.engines["broken"], run.counts["continued"]))
    answer = run.turns[task.BROKEN_TURN].answer
    expect(
        REASON.encode() in answer and not answer.endswith(b"\r\n0\r\n\r\n"),
        f"the stream has no error event, or has ended in good order: {answer[-300:]!r}",
    )
    if run.ending.has_succeeded:
        expect_task_done(run)
        return "retries"
    expect(REASON in run.ending.output, f"the client hides the reason: {run.ending.output[-600:]}")
    expect_equal("the files", ["order.txt"], list(run.files))
    return "reports the reason"


def thread_is_refused(subject: Subject) -> str:
    run = subject.undisturbed
    expect_no_retry(run, 0)
    refused = [exchange for exchange in run.exchanges if b"thread_unsupported_request" in exchange.answer]
    expect_equal("refusals", [400], [exchange.status for exchange in refused])
    expect("thread" not in run.turns[-1].json(), "the client still asks for a thread")
    return "one 400, then whole conversations"


def websocket_is_refused(subject: Subject, port: int = 0) -> str:
    setup = "echo 'supports_websockets = true' >>~/.codex/config.toml"
    run = run_task(subject.launcher, subject.cluster, setup=setup, port=port)
    expect_no_retry(run, 0)
    expect_equal("answers to upgrades", [426], [each.status for each in run.exchanges if "upgrade" in each.headers])
    return "one 426, then HTTP"


def websocket_is_refused_behind_nginx(subject: Subject) -> str:
    with running_nginx(subject.launcher.folder / "nginx", subject.cluster.front.port) as port:
        return websocket_is_refused(subject, port)


def expect_compressed(run: Run, encoding: str) -> str:
    expect_no_retry(run, 1)
    expect_equal("encodings", [encoding] * task.TURN_COUNT, [t.headers.get("content-encoding") for t in run.turns])
    return "continued"


def zstd_bodies(subject: Subject) -> str:
    """Codex compresses only for a provider named OpenAI, and if its key has the form of a login."""
    claims = base64.urlsafe_b64encode(b'{"email":"nobody@example.com"}').decode().rstrip("=")
    tokens = {"id_token": f"e30.{claims}.unsigned", "access_token": KEY, "refresh_token": "none", "account_id": "none"}
    login = {"auth_mode": "chatgpt", "tokens": tokens, "last_refresh": datetime.datetime.now(datetime.UTC).isoformat()}
    setup = f"""echo '{json.dumps(login)}' >~/.codex/auth.json
        sed -i 's/^name = .*/name = "OpenAI"/; s/^env_key = .*/requires_openai_auth = true/' ~/.codex/config.toml"""
    return expect_compressed(run_task(subject.launcher, subject.cluster, {"at": "text"}, setup), "zstd")


def reasoning_behind_alias(subject: Subject) -> str:
    """Claude Code compares the names in its history with its own when it takes a conversation up again."""
    command = subject.launcher.client.command
    setup = f"""export ANTHROPIC_MODEL={ALIAS}
        {command} {shlex.quote(task.PROMPT)}
        exec {command} --continue 'Is there more?'"""
    run = run_task(subject.launcher, subject.cluster, setup=setup)
    expect_task_done(run)
    last = [exchange for exchange in run.exchanges if b"Is there more?" in exchange.body][-1].json()
    expect_equal("the model", ALIAS, last["model"])
    expect_in_history(run, history_of(last), "reasoning")
    return "keeps its reasoning"


def other_name_needs_the_alias(setup: str) -> Callable[[Subject], str]:
    """`setup` makes the client ask for a model of its maker. The alias is the one in the manual."""

    def check(subject: Subject) -> str:
        run = run_task(subject.launcher, subject.cluster, setup=setup)
        expect(not run.ending.has_succeeded, "a model that nobody serves has done the task")
        expect_equal("responses of engines", [], run.engines["answers"])
        expect(any(b"--model-alias" in each.answer for each in run.exchanges), "no refusal names the alias")
        flags = ["--model-alias", wildcard_alias()]
        with running_cluster(subject.cluster.programs, subject.launcher.folder / "cluster", flags) as cluster:
            expect_no_retry(run_task(subject.launcher, cluster, setup=setup), 0)
        return "is refused, and served through the alias"

    return check


def refusal_is_shown(subject: Subject) -> str:
    """The SDK takes the message only from an error in the form of the API."""
    with running_cluster(
        subject.cluster.programs, subject.launcher.folder / "cluster", ["--max-payload-size", "1024"]
    ) as cluster:
        ending = run_task(subject.launcher, cluster).ending
    shown = "failed: the body is larger than --max-payload-size"
    expect(shown in ending.output, f"the error lacks the router's message: {ending.output[:900]}")
    return "shows the message"


def long_call(subject: Subject) -> str:
    """The engine writes one call for 135 s, and LangChain waits 120 s for an event."""
    expect_task_done(subject.undisturbed)  # so that the SDK's import does not count against PATIENCE_S
    launcher = subject.launcher
    content = "vine" * 1350
    workspace = make_empty(launcher.workspace)
    turns = [{"calls": [launcher.client.write("long.txt", content)]}, {"text": task.LAST_WORDS}]
    pace = "--decode-ms 100 --per-running-ms 0"
    with running_cluster(subject.cluster.programs, launcher.folder / "cluster", [], pace) as cluster:
        cluster.mock("turns", {"turns": turns})
        began = time.monotonic()
        ending = launcher.run(cluster.front.port, task.PROMPT)
    expect(ending.has_succeeded, f"the client failed: {ending.output[-600:]}")
    expect(time.monotonic() - began > 130, "the call was too short to show anything")
    expect_equal("the file", content, (workspace / "long.txt").read_text(encoding="utf-8"))
    return "ends well"


def sessions(subject: Subject) -> str:
    return check_sessions(subject.launcher, subject.cluster.programs)


@dataclass(frozen=True)
class Case:
    name: str
    check: Callable[[Subject], str]
    only_for: str = ""  # the name of a client
    is_slow: bool = False  # tools/check leaves it out


BREAKS = [
    Case("undisturbed", undisturbed),
    Case("before output", broken(at="start")),
    Case("in reasoning", broken(at="reasoning")),
    Case("in text", broken(at="text")),
    Case("in the first call", broken(at="call", call=0)),
    Case("in the second call", broken(at="call", call=1)),
]
SURROUNDINGS = [
    Case("keep-alives before output", broken(at="start", how="hang")),
    Case("keep-alives in a call", broken(at="call", call=1, how="hang")),
    Case("behind nginx", behind_nginx),
    Case("continuation off", not_continued),
]
PECULIARITIES = [
    Case("WebSocket", websocket_is_refused, "Codex"),
    Case("WebSocket behind nginx", websocket_is_refused_behind_nginx, "Codex"),
    Case("zstd", zstd_bodies, "Codex"),
    Case("thread", thread_is_refused, "Anthropic's tool runner"),
    Case("behind an alias", reasoning_behind_alias, "Claude Code"),
    Case("its own model", other_name_needs_the_alias(CLAUDES_OWN_MODEL), "Claude Code"),
    Case("its own model", other_name_needs_the_alias(CODEXS_OWN_MODEL), "Codex"),
    Case("sessions", sessions, "Claude Code"),
    Case("sessions", sessions, "Codex"),
    Case("a refusal", refusal_is_shown, "Vercel's AI SDK, Messages"),
    Case("a call of 135 s", long_call, "LangChain, chat", is_slow=True),
]

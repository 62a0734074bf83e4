"""One run of the task by one client, and what is known of it afterwards."""

import re
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any

from launcher.process import wait_for
from suite import task
from suite.clients import Ending, Launcher, make_empty
from suite.cluster import Cluster, expect
from suite.front import Exchange

COUNTERS = {"retried": "gv_retries_total", "continued": "gv_stream_continuations_total", "cut": "gv_stream_cuts_total"}
KEEP_ALIVE = re.compile(rb"^(:|event: ping)", re.M)


@dataclass(frozen=True)
class Run:
    ending: Ending
    script: list[dict[str, Any]]
    files: dict[str, str]
    exchanges: list[Exchange]
    turns: list[Exchange]  # those of the task that were answered; not requests for a title, say
    engines: dict[str, Any]  # mockworker's log
    counts: dict[str, int]  # by how much the routers' COUNTERS rose


def is_turn(exchange: Exchange, path: str) -> bool:
    if (exchange.method, exchange.path, exchange.status) != ("POST", path, 200):
        return False
    if "content-encoding" in exchange.headers:
        return True
    # A turn offers tools to read and to write. Qwen Code's request for memories has only one, for its result.
    return len(exchange.json().get("tools") or []) > 1 and task.LAST_WORDS.encode() not in exchange.body


def end_silence(cluster: Cluster, has_ended: Callable[[], bool]) -> None:
    """Let the engine that hangs die, once the client has got a keep-alive in its place."""

    def has_kept_alive() -> bool:
        streams = [exchange for exchange in cluster.front.exchanges if task.ORDER.encode() in exchange.body]
        return any(KEEP_ALIVE.search(bytes(exchange.answer)) for exchange in streams)

    wait_for(
        "the break and a keep-alive", lambda: has_ended() or (has_kept_alive() and cluster.mock("turns")["broken"])
    )
    expect(has_kept_alive(), "it ended before any keep-alive")
    cluster.mock("break", {"release": True})


def run_task(
    launcher: Launcher, cluster: Cluster, break_: dict[str, Any] | None = None, setup: str = "", port: int = 0
) -> Run:
    """`break_` is for mockworker's /_mock/break. The client is given `port`, or else that of the front."""
    workspace = make_empty(launcher.workspace)
    (workspace / "order.txt").write_text(task.FILES["order.txt"], encoding="utf-8")
    script = task.turns_of(launcher.client, workspace)
    cluster.mock("turns", {"turns": script, "task": task.PROMPT, "aside": "Plant labels", "newlines": True})
    if break_:
        cluster.mock("break", {"turn": task.BROKEN_TURN, **break_})
    cluster.front.exchanges.clear()
    before = cluster.counts(COUNTERS)
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(launcher.run, port or cluster.front.port, task.PROMPT, setup)
        if break_ and break_.get("how") == "hang":
            end_silence(cluster, running.done)
        ending = running.result()
    exchanges = list(cluster.front.exchanges)
    for number, exchange in enumerate(exchanges):
        (launcher.folder / "tmp" / f"{number}.request").write_bytes(exchange.body)
        (launcher.folder / "tmp" / f"{number}.answer").write_bytes(exchange.answer)
    return Run(
        ending,
        script[: task.TURN_COUNT],
        {file.name: file.read_text(encoding="utf-8") for file in workspace.iterdir() if file.is_file()},
        exchanges,
        [exchange for exchange in exchanges if is_turn(exchange, launcher.client.path)],
        cluster.mock("turns"),
        {name: count - before[name] for name, count in cluster.counts(COUNTERS).items()},
    )

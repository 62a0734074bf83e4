"""An agent starts a subagent and compacts its history. The nodes must find exactly the agent's own sessions."""

import re
import shlex
from dataclasses import dataclass
from pathlib import Path

from launcher.process import wait_for
from suite import task
from suite.clients import Call, Launcher, make_empty, shell
from suite.cluster import expect, running_cluster
from suite.front import Exchange

ERRAND = "Find out which plant was ordered."
AFTERWARDS = "Is there more?"
PACE = "--speed 4"  # a turn takes longer than gossip


@dataclass(frozen=True)
class Habits:
    delegation: Call
    compaction: str  # shell commands that compact the last conversation, and then send $next
    thread_header: str  # differs between the agent and its subagents
    barrier: Call | None = None  # returns once both have made it, for an agent that would end before its subagent


HABITS = {
    "Claude Code": Habits(
        {"name": "Agent", "arguments": {"description": "Look", "prompt": ERRAND, "subagent_type": "Explore"}},
        '$agent --continue /compact\nexec $agent --continue "$next"',
        "x-claude-code-agent-id",
    ),
    "Codex": Habits(
        {"name": "spawn_agent", "namespace": "multi_agent_v1", "arguments": {"message": ERRAND}},
        """echo short >order.txt
        thread=$(sed -n 's/^session id: //p' ../output.log)
        exec $agent -c model_auto_compact_token_limit=20000 resume "$thread" "$next\"""",
        "thread-id",
        shell("echo >>arrived; until [ $(wc -l <arrived) -ge 2 ]; do sleep 0.1; done"),
    ),
}


def session_of(exchange: Exchange, log: Path) -> str:
    request_id = re.findall(r"(?im)^x-request-id: (\S+)", exchange.answer.decode(errors="replace"))[0]

    def lines() -> list[str]:
        return [line for line in log.read_text(encoding="utf-8").splitlines() if request_id in line]

    wait_for("the access line", lines)
    return str(re.findall(r" session=(\S+)", lines()[0])[0])


def check_sessions(launcher: Launcher, programs: Path) -> str:
    client = launcher.client
    habits = HABITS[client.name]
    order = make_empty(launcher.workspace) / "order.txt"
    order.write_text(task.FILES["order.txt"] * 400, encoding="utf-8")
    log = launcher.folder / "access.log"
    reading = {"text": "I will read the order.", "calls": [client.read(str(order))]}
    third = {"calls": [habits.barrier]} if habits.barrier else reading
    script = [reading, {"calls": [habits.delegation]}, third, reading, *[{"text": task.LAST_WORDS}] * 4]
    setup = f"""agent={shlex.quote(client.command)} next={shlex.quote(AFTERWARDS)}
        $agent {shlex.quote(task.PROMPT)}
        {habits.compaction}"""
    with running_cluster(programs, launcher.folder / "cluster", ["--access-log", str(log)], PACE) as cluster:
        cluster.mock("turns", {"turns": script, "aside": "The order was read."})
        ending = launcher.run(cluster.front.port, task.PROMPT, setup)
        turns = [each for each in cluster.front.exchanges if each.path == client.path and each.status == 200]
        found = [(turn.headers.get(habits.thread_header, ""), session_of(turn, log)) for turn in turns]
    expect(ending.has_succeeded, f"the client failed: {ending.output[-600:]}")
    threads = [thread for thread, _ in found]
    expect(sum(threads.count(thread) > 1 for thread in set(threads)) > 1, "no subagent had several turns")
    resumed = next(turn for turn in turns if AFTERWARDS.encode() in turn.body)
    expect(ERRAND.encode() not in resumed.body, "the history was not compacted")
    expect(
        len(set(found)) == len(set(threads)) == len({session for _, session in found}),
        f"the sessions are not the agent's threads: {found}",
    )
    return f"{len(found)} turns in {len(set(threads))} sessions"

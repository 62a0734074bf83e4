"""docs/start/real-engines.md as a reader follows it: `tools/demo --real`, and the page's commands."""

from __future__ import annotations

import json
import os
import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from harness import client
from harness.case import Case, Group, expect
from harness.engines import START_S, Setup
from harness.fleet import Fleet
from launcher.process import Program

ROOT = Path(__file__).resolve().parents[3]
CHAT = "/v1/chat/completions"
BLOCK = re.compile(r"<!-- not run: real engines -->\n```sh\n(.*?)```\n\n```text\n(.*?)```", re.S)
KILLED = re.compile(r"\n\[killed the engine at (\S+)\]\n")
END_OF_BLOCK = "\f"


@dataclass
class Step:
    """A block of commands, the output that the page shows for it, what it has printed, and how long it took."""

    commands: str
    shown: str
    printed: str
    seconds: int


def follow_the_page(setup: Setup, ports: list[int]) -> list[Step]:
    """Run the blocks in one shell, with the ports of the demo's nodes. The output is kept among the logs."""
    blocks = BLOCK.findall((ROOT / "docs/start/real-engines.md").read_text(encoding="utf-8"))
    script = "".join(
        f"SECONDS=0\n{commands}printf '{END_OF_BLOCK}%d{END_OF_BLOCK}' $SECONDS\n" for commands, _ in blocks
    )
    script = re.sub(r"127\.0\.0\.1:3000(\d)", lambda found: f"127.0.0.1:{ports[int(found[1])]}", script)
    own = {"PATH": f"{setup.programs}:{os.environ['PATH']}", "GRAPEVINE_ENDPOINT": f"127.0.0.1:{ports[0]}"}
    log = setup.logs / "tutorial.log"
    with log.open("wb") as output:
        command = ["bash", "-euo", "pipefail", "-c", script]
        shell = subprocess.run(
            command, cwd=ROOT, env=os.environ | own, stdout=output, stderr=output, timeout=START_S, check=False
        )
    parts = log.read_text(encoding="utf-8").split(END_OF_BLOCK)
    printed, seconds = parts[::2], parts[1::2]
    expect(shell.returncode == 0, f"block {len(printed)} ended with {shell.returncode}: {printed[-1]}")
    return [
        Step(commands, shown, text, int(took))
        for (commands, shown), text, took in zip(blocks, printed[:-1], seconds, strict=True)
    ]


def step_with(steps: list[Step], words: str) -> Step:
    found = [step for step in steps if words in step.commands]
    expect(len(found) == 1, f"{len(found)} blocks of the page have {words!r}")
    return found[0]


def check_shown(shown: str, printed: str) -> None:
    """Each line that the page shows, or each piece between `...`, was printed. Numbers and spacing do not count."""

    def shape(text: str) -> str:
        return re.sub(r"[\s\d.]+", "", text)

    for piece in re.split(r"\n|\.\.\.", shown):
        expect(shape(piece) in shape(printed), f"the page shows {piece!r}, but the output is:\n{printed}")


def check_hit(step: Step) -> str:
    rows = re.findall(r"(\S+) chose (\S+), .* (\d+) of (\d+) tokens cached", step.printed)
    expect(len(rows) == 2, step.printed)
    (first_node, first_worker, cold, _), (second_node, second_worker, warm, whole) = rows
    expect(first_node != second_node and first_worker == second_worker, f"not two nodes and one worker: {rows}")
    expect(int(cold) < 0.1 * int(whole) and int(warm) > 0.9 * int(whole), f"no miss and then a hit: {rows}")
    return f"{warm} of {whole} tokens cached"


def check_continued(step: Step, dashboards: list[int]) -> str:
    """The revived engine, asked directly and left alone, must say the same text."""
    parts = KILLED.split(step.printed)
    expect(len(parts) == 3 and all(parts), f"no engine was killed in the middle of {step.printed!r}")
    before, url, after = parts
    body = json.loads(step.commands.partition("-d '")[2].partition("'")[0])
    whole = client.ask(int(url.rpartition(":")[2]), CHAT, body).text()
    expect((before + after).strip() == whole.strip(), f"{before!r} and {after!r} instead of {whole!r}")
    moves = sum(client.metric(port, "gv_stream_continuations_total") for port in dashboards)
    expect(moves == 1, f"the nodes continued {moves:.0f} streams")
    return f"{len(before)} characters before the kill and {len(after)} after it"


def the_tutorial_holds(fleet: Fleet) -> str:
    setup = fleet.setup
    command = [str(ROOT / "tools/demo"), "--real", "--cache", str(setup.cache)]
    demo = Program("tools/demo", command, setup.logs / "demo.log", os.environ | {"GV_BIN": str(setup.programs)})
    began = time.monotonic()
    demo.start()
    try:
        demo.wait_until(lambda: "Ctrl-C" in demo.text(), START_S)
        start_s = time.monotonic() - began
        nodes = re.findall(r"node \S+ +http://\S+:(\d+) +dashboard http://\S+:(\d+)/", demo.text())
        steps = follow_the_page(setup, [int(port) for port, _ in nodes])
        answer = step_with(steps, "capital of France")
        expect("Paris" in answer.printed, f"the answer is {answer.printed!r}")
        broken = step_with(steps, "--kill")
        hit = check_hit(step_with(steps, "cached_tokens"))
        continued = check_continued(broken, [int(port) for _, port in nodes])
        for step in steps:
            if step not in (answer, broken):  # a model's words may depend on the CPU
                check_shown(step.shown, step.printed)
    finally:
        demo.terminate()
        demo.wait_until_ended()
    for port in re.findall(r"worker +http://\S+:(\d+)", demo.text()):
        expect(not listens(int(port)), f"the engine on port {port} outlives the demo")
    times = f"the start took {start_s:.0f} s, the blocks {[step.seconds for step in steps]} s"
    return f"{answer.printed.strip()!r}; {hit}; {continued}; {times}"


def listens(port: int) -> bool:
    try:
        client.ask(port, "/health")
    except ConnectionError:
        return False
    return True


def no_engines(setup: Setup) -> Fleet:
    """The demo starts its own."""
    return Fleet(setup, "none", [], nodes=0)


GROUPS = [Group([Case("vllm_trained_tutorial_holds", the_tutorial_holds)], no_engines)]

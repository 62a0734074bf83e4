"""`vinectl cache` names the clients that lose their cache at real engines, and no other."""

from __future__ import annotations

import json
import random
import subprocess
import time
from dataclasses import dataclass, field
from typing import Any

from harness import client
from harness.case import LONG, SHORT, Case, Group, expect, words
from harness.engines import MODEL, Setup, sglang, vllm
from harness.fleet import Fleet, as_workers, mesh
from launcher.cluster import Node

TURNS = 7
COMPACTED_AT = 5
CAUSES = {"good": None, "clock": "changed_system", "shuffler": "changed_tools", "compactor": "changed_message"}
OPERATOR = "operator"


@dataclass
class Agent:
    """A session without ids, whose tenant is named after its habit."""

    tenant: str
    messages: list[dict[str, str]] = field(default_factory=list)

    def send(self, router: Node, turn: int) -> str:
        """Send one turn, and return its worker."""
        fixed, fresh = random.Random(self.tenant), random.Random(f"{self.tenant} {turn}")
        system = words(300, fixed)
        tools = [{"name": f"tool{i}", "description": words(15, fixed)} for i in range(4)]
        if self.tenant == "clock":
            system = f"It is 10:0{turn}. {system}"
        if self.tenant == "shuffler":
            fresh.shuffle(tools)
        if self.tenant == "compactor" and turn == COMPACTED_AT:
            self.messages = [{"role": "user", "content": f"Summary: {words(150, fresh)}"}, *self.messages[-3:]]
        # Messages differ in their bytes per token, as code and prose do.
        self.messages.append({"role": "user", "content": words(100, fresh, LONG if turn % 2 else SHORT)})
        body = {
            "model": MODEL,
            "max_tokens": 4,
            "messages": [{"role": "system", "content": system}, *self.messages],
            "tools": [{"type": "function", "function": tool} for tool in tools],
        }
        answer = client.ask(router.port, "/v1/chat/completions", body, key=f"key-{self.tenant}")
        expect(answer.status == 200, f"status {answer.status}: {answer.body[:200]!r}")
        self.messages.append({"role": "assistant", "content": answer.text()})
        return answer.worker


def vinectl(setup: Setup, router: Node, *arguments: str) -> str:
    key = setup.logs / "operator.key"
    key.write_text(OPERATOR)
    command = [str(setup.programs / "vinectl"), f"--endpoint=http://127.0.0.1:{router.port}", f"--api-key-file={key}"]
    return subprocess.run([*command, *arguments], capture_output=True, text=True, check=True).stdout


def senders(setup: Setup, router: Node) -> dict[str, Any]:
    return {one["name"]: one for one in json.loads(vinectl(setup, router, "cache", "-o", "json"))["senders"]}


def causes_are_named(fleet: Fleet) -> str:
    keys = ["--api-key", OPERATOR, "--tenant-api-keys", *(f"{tenant}:key-{tenant}" for tenant in CAUSES)]
    agents = [Agent(tenant) for tenant in CAUSES]
    with mesh(fleet.setup, as_workers(fleet.engines) + keys, nodes=3) as routers:
        began = time.monotonic()
        for turn in range(TURNS):
            workers = [agent.send(routers[turn % 3], turn) for agent in agents]
        before = senders(fleet.setup, routers[0])
        expect({name: one["cause"] for name, one in before.items()} == CAUSES, f"the senders are {before}")
        good = before["good"]
        expect(good["causes"]["new"] == good["computed_tokens"], f"the well-behaved client has {good['causes']}")
        vinectl(fleet.setup, routers[0], "workers", "drain", workers[0])
        agents[0].send(routers[1], TURNS)
        drained = senders(fleet.setup, routers[2])["good"]
        expect(drained["cause"] == "elsewhere_drain", f"after the drain it has {drained['causes']}")
        findings = "; ".join(one["finding"] for one in (*before.values(), drained) if one["cause"])
        return f"{time.monotonic() - began:.0f} s after the first request: {findings}"


def tool_options(setup: Setup, parser: str) -> list[str]:
    return ["--chat-template", str(setup.models / "reciter" / "thoughtless.jinja"), "--tool-call-parser", parser]


def two_vllm_with_tools(setup: Setup) -> Fleet:
    options = [*tool_options(setup, "hermes"), "--enable-auto-tool-choice"]
    return Fleet(setup, "two-vllm-with-tools", [vllm(setup, f"vllm-{i}", *options) for i in (1, 2)], nodes=0)


def two_sglang_with_tools(setup: Setup) -> Fleet:
    options = [*tool_options(setup, "qwen"), "--max-total-tokens", "65536"]
    return Fleet(setup, "two-sglang-with-tools", [sglang(setup, f"sglang-{i}", *options) for i in (1, 2)], nodes=0)


GROUPS = [
    Group([Case("vllm_prefill_causes_are_named", causes_are_named)], two_vllm_with_tools),
    Group([Case("sglang_prefill_causes_are_named", causes_are_named)], two_sglang_with_tools),
]

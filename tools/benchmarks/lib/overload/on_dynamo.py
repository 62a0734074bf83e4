"""Agents and a trace on Dynamo's mockers, behind Grapevine and behind Dynamo's own routers."""

import sys
from dataclasses import replace

from launcher.process import Processes

from .. import tuning
from ..published import RUNS
from .client import Client
from .contenders import ENGINE_COUNT, RELEASE, agents_client, start_smg, told_tokens
from .dynamo import BLOCK_TOKENS, Dynamo
from .figures import Players
from .loads import Agents, Chats, Trace
from .part import Given, Part
from .report import CACHED, LONGEST, MEDIAN, PER_MINUTE, Report, Spread, Summary, details_of, summary_of
from .results import Results

# Smaller than on the mocks, since Dynamo's processes spend much CPU time on each token of prompts and answers.
AGENT_ENGINE_TOKENS = 32768
TRACE_ENGINE_TOKENS = 131072
OUTPUT_TOKENS = 8
EVEN = Agents(0, first_tokens=(3000, 5000), turn_tokens=200, output_tokens=OUTPUT_TOKENS, turns=(8, 16), pause_s=(1, 3))
UNEVEN = replace(EVEN, large_factor=3)
CHATS = Chats(gap_s=4, output_tokens=OUTPUT_TOKENS)
# By the share of the KV memory that they need.
AGENTS = {
    share: replace(agents, users=agents.users_at(float(share), ENGINE_COUNT, AGENT_ENGINE_TOKENS))
    for share, agents in (("0.7", EVEN), ("0.9", UNEVEN), ("2.0", EVEN), ("4.0", EVEN))
}
# The same loads on engines that seem to have four times their KV memory. The other routers read no such size.
WRONG_SIZE, WRONG_FACTOR = "-wrong-size", 4
AGENTS |= {share + WRONG_SIZE: agents for share, agents in AGENTS.items()}


def start(given: Given, load: str, contender: str, group: Processes) -> Players:
    tokens = AGENT_ENGINE_TOKENS if load in AGENTS else TRACE_ENGINE_TOKENS
    assert given.dynamo
    dynamo = Dynamo(given.dynamo.python, group, tokens, fork_server=given.dynamo)
    if contender == "kv":
        ports = dynamo.start_kv_router(1, given.tuning)
    elif contender == "thunderagent":
        ports = dynamo.start_thunderagent(given.tuning)
    elif contender == "smg":
        ports = start_smg(group, dynamo.start_engines(), given.tuning)
    else:
        factor = WRONG_FACTOR if load.endswith(WRONG_SIZE) else 1
        ports = given.grapevine.start(contender, group, dynamo.start_engines(factor))
        if (told := told_tokens(ports[0])) != {factor * tokens}:
            print(f"{contender} at {load} reads sizes of {told} tokens, not {factor * tokens}", file=sys.stderr)
    if load not in AGENTS:
        return {"turns": (Trace(given.trace, BLOCK_TOKENS, OUTPUT_TOKENS), Client(ports))}
    agents = agents_client(ports, contender, given.tuning)
    return {"turns": (AGENTS[load], agents), "chats": (CHATS, Client(ports))}


def same_as(load: str, contender: str) -> str:
    return load.removesuffix(WRONG_SIZE) if contender in ("kv", "thunderagent", "smg") else load


def agents_title(load: str) -> str:
    uneven = "uneven " if AGENTS[load].large_factor > 1 else ""
    return f"{AGENTS[load].users} {uneven}agents{', wrong size' if load.endswith(WRONG_SIZE) else ''}"


def title(load: str) -> str:
    if load not in AGENTS:
        return "conversation trace"
    return f"{load.removesuffix(WRONG_SIZE)}, {agents_title(load)}"


SUMMARY: Summary = {
    "0.9": (PER_MINUTE, LONGEST),
    "2.0": (PER_MINUTE, Spread(PER_MINUTE), CACHED, MEDIAN, LONGEST),
    "2.0" + WRONG_SIZE: (PER_MINUTE,),
    "4.0": (PER_MINUTE, LONGEST),
}


def report_of(results: Results) -> Report:
    return Report(details_of(results, PER_MINUTE, title), summary_of(results, SUMMARY, agents_title))


PART = Part(
    name="dynamo",
    data="dynamo",
    loads=("0.9", "2.0", "2.0" + WRONG_SIZE, "4.0"),
    contenders=("grapevine", "kv", "kv-tuned", "thunderagent", "thunderagent-tuned"),
    at_once=6,
    start=start,
    report=report_of,
    other_contenders=("off", "smg", "smg-tuned", "thunderagent-bounded", RELEASE),
    is_load=lambda load: load in AGENTS or load == "trace",
    same_as=same_as,
    title=agents_title,
    runs=RUNS,
    candidates={"smg": tuning.SMG_OVERLOADED, "kv": tuning.DYNAMO_OVERLOADED, "thunderagent": tuning.THUNDERAGENT},
    tuning_load="2.0",
)

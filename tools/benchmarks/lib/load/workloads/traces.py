"""Finds the two traces, and writes the part of them that one run of aiperf replays."""

import functools
import itertools
import json
import random
import urllib.request
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ...load_tool_setup import HOME
from ...run import BenchmarkError
from ..scale import Scale

Json = dict[str, Any]

SAMPLE = Path("tools/replay/sample/conversation.jsonl")
DOWNLOADS = HOME / "traces"
TOOLAGENT, AGENTS = DOWNLOADS / "toolagent_trace.jsonl", DOWNLOADS / "kv-cache-tester"
TOOLAGENT_URL = (
    "https://raw.githubusercontent.com/kvcache-ai/Mooncake/036835952854e68e74628c9c1e4c268a14007c59"
    "/FAST25-release/traces/toolagent_trace.jsonl"
)
AGENTS_URL = (
    "https://raw.githubusercontent.com/callanjfox/kv-cache-tester/7647c82d65bd5445328e9f8c31d37dbea5914289/traces"
)
AGENT_FILES = 200

MOONCAKE_BLOCK_TOKENS = 512
MOONCAKE_TICK_MS = 3000  # the resolution of its timestamps
COMMON_SHARE = 0.02  # a block in more of the requests belongs to a system prompt, and not to one conversation
AGENT_BLOCK_TOKENS = 64
AGENT_CONTEXT_TOKENS = 262_144  # as in the scenario's "256k" data sets
AGENT_OUTPUT_TOKENS_MAX = 2048  # a longer response would run into the timeout of a request
BLOCK_TOKENS_MIN = 16
IDLE_MAX_S = 300


def download(url: str, file: Path) -> Path:
    if not file.exists():
        try:
            with urllib.request.urlopen(url, timeout=60) as response:
                content = response.read()
        except OSError as error:
            raise BenchmarkError(f"cannot download {url}: {error}. Name a copy with --trace or --agents.") from error
        file.parent.mkdir(parents=True, exist_ok=True)
        file.with_suffix(".part").write_bytes(content)
        file.with_suffix(".part").replace(file)
    return file


def download_agents(url: str = AGENTS_URL, folder: Path = AGENTS) -> Path:
    for number in range(1, AGENT_FILES + 1):
        download(f"{url}/trace_{number:04}.json", folder / f"trace_{number:04}.json")
    return folder


@functools.cache
def read_mooncake(file: Path) -> list[Json]:
    fields = ("timestamp", "input_length", "output_length", "hash_ids")
    try:
        return [{name: row[name] for name in fields} for row in map(json.loads, file.read_text().splitlines())]
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise BenchmarkError(f"{file} is not a trace in Mooncake's format: {error!r}") from error


def mooncake(file: Path, scale: Scale, count: int, seed: int) -> list[Json]:
    """The first `count` requests of a sample of the conversations, with times from 0 to 1.

    A smaller fleet gets fewer conversations, and not a shorter time, so that it sees as many of their later turns.
    """
    rows = read_mooncake(file)
    uses = Counter(block for row in rows for block in row["hash_ids"])
    draw = random.Random(seed)
    is_kept = functools.cache(lambda _: draw.random() < max(scale.size, count / len(rows)))
    block_tokens = scale.prompt(MOONCAKE_BLOCK_TOKENS)
    kept: list[Json] = []
    for number, row in enumerate(rows):
        own = (block for block in row["hash_ids"] if uses[block] <= COMMON_SHARE * len(rows))
        whole, rest = divmod(row["input_length"] - 1, MOONCAKE_BLOCK_TOKENS)
        tokens = whole * block_tokens + rest * block_tokens // MOONCAKE_BLOCK_TOKENS + 1
        output = scale.output(row["output_length"])
        if is_kept(next(own, -1 - number)) and scale.fits(tokens + output) and len(kept) < count:
            at = row["timestamp"] + draw.uniform(0, MOONCAKE_TICK_MS)
            kept.append(row | {"timestamp": at, "input_length": tokens, "output_length": output})
    if len(kept) < 2:
        raise BenchmarkError(f"{file} has too few requests that fit a context of {scale.context_tokens} tokens")
    kept.sort(key=lambda row: row["timestamp"])
    first, last = kept[0]["timestamp"], kept[-1]["timestamp"]
    return [row | {"timestamp": (row["timestamp"] - first) / (last - first)} for row in kept]


def _nested(rows: list[Json]) -> list[Json]:
    """A session of `replay`'s format as kv-cache-tester has it. A subagent starts at its parent's last request."""
    session: list[Json] = []
    for agent, requests in itertools.groupby(rows, lambda row: row["agent"]):
        if agent:
            at = session[-1]["t"] if session else 0
            session.append({"t": at, "type": "subagent", "agent_id": agent, "requests": list(requests)})
        else:
            session += requests
    return session


def _requests(session: list[Json]) -> Iterator[Json]:
    for entry in session:
        yield from entry.get("requests", [entry])


@functools.cache
def read_agents(path: Path) -> list[tuple[int, list[Json]]]:
    """Each session with its largest context. `path` is a folder of kv-cache-tester's files, or a file of `replay`."""
    try:
        if path.is_dir():
            sessions = [json.loads(file.read_text())["requests"] for file in sorted(path.glob("*.json"))]
        else:
            rows = map(json.loads, path.read_text().splitlines())
            sessions = [_nested(list(group)) for _, group in itertools.groupby(rows, lambda row: row["trace"])]
        return [(max(row["in"] + row["out"] for row in _requests(session)), session) for session in sessions]
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise BenchmarkError(f"{path} does not hold agent sessions in a known format: {error!r}") from error


def fitting_sessions(path: Path, scale: Scale) -> list[list[Json]]:
    return [
        session
        for tokens, session in read_agents(path)
        if tokens <= AGENT_CONTEXT_TOKENS and len(session) > 1 and scale.fits(scale.prompt(tokens))
    ]


def _scaled(entries: list[Json], scale: Scale, start_s: float = 0) -> list[Json]:
    stride = _stride(scale)
    scaled: list[Json] = []
    at_s, recorded_s = start_s, entries[0]["t"] if entries else 0
    for entry in entries:
        at_s += min(max(0, entry["t"] - recorded_s), IDLE_MAX_S) / scale.speed
        recorded_s = entry["t"]
        if entry["type"] == "subagent":
            about = {"agent_id": entry["agent_id"], "subagent_type": "", "status": "completed", "models": ["model"]}
            scaled.append({"t": at_s, "type": "subagent", "requests": _scaled(entry["requests"], scale, at_s)} | about)
            continue
        ids = entry.get("hash_ids") or [first + i for first, count in entry.get("h", []) for i in range(count)]
        ids = ids[stride - 1 :: stride]
        tokens = max(scale.prompt(entry["in"]), len(ids) * scale.prompt(AGENT_BLOCK_TOKENS * stride))
        sizes = {"in": tokens, "out": scale.output(min(entry["out"], AGENT_OUTPUT_TOKENS_MAX)), "hash_ids": ids}
        took_s = min(entry.get("api_time") or 0, IDLE_MAX_S) / scale.speed
        scaled.append({"t": at_s, "type": "n", "model": "model", "api_time": took_s} | sizes)
    return scaled


def _stride(scale: Scale) -> int:
    """So many recorded blocks become one. An id stands for the whole prefix, so the last of them names it."""
    return max(1, BLOCK_TOKENS_MIN * scale.shrink // AGENT_BLOCK_TOKENS)


def write_agents(path: Path, scale: Scale, count: int, seed: int, folder: Path) -> None:
    """Up to `count` sessions, in the format of kv-cache-tester."""
    sessions = fitting_sessions(path, scale)
    head = {"models": ["model"], "block_size": scale.prompt(AGENT_BLOCK_TOKENS * _stride(scale))}
    folder.mkdir()
    for number, session in enumerate(random.Random(seed).sample(sessions, min(count, len(sessions)))):
        trace = head | {"id": f"trace_{number:04}", "hash_id_scope": "local", "requests": _scaled(session, scale)}
        (folder / f"{trace['id']}.json").write_text(json.dumps(trace))

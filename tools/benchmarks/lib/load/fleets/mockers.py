"""Dynamo's mockers as fleets: with their own timing for our agents, and as small copies of the published engine."""

import json
import re
import struct
import zipfile
from dataclasses import dataclass
from pathlib import Path

from launcher.loopback import url_of
from launcher.process import Processes

from ... import load_tool_setup
from ..contenders import OF_DYNAMO
from ..point import Point
from ..scale import PUBLISHED_KV_TOKENS, PUBLISHED_PREFILL_TPS, Scale
from ..site import Site
from ..workloads.senders import WORDS
from . import dynamo
from .engines import Engines
from .fleet import Fleet

ENGINES = dynamo.ENGINE_COUNT
SLOWDOWN = 16  # of their own timing
BLOCK_TOKENS = 16
BATCH_TOKENS = 8192
CONTEXT_TOKENS = 131_072
TOKENIZER = "openai-community/gpt2"
VOCABULARY_TOKENS = 4096
OUTPUT_SHRINK = 16  # a streamed token costs far more CPU time than a token of a prompt
IDLE_STEP_MS, FULL_STEP_MS = 11, 33  # a decode step of the published engine, with its KV cache empty and all in use


def _scale(shrink: int, memory: float = 1, speed: float = 1) -> Scale:
    kv_tokens = int(PUBLISHED_KV_TOKENS * memory / shrink) // BLOCK_TOKENS * BLOCK_TOKENS
    return Scale(ENGINES, kv_tokens, PUBLISHED_PREFILL_TPS * speed / shrink, CONTEXT_TOKENS, shrink, OUTPUT_SHRINK)


# Prompts come to between 500 and 4,000 tokens, and a point to about 300 requests in a minute or two.
SCALES = {
    "shared-prefix": _scale(8, memory=0.5),
    "mooncake": _scale(8, speed=2),
    "agentx": _scale(32, memory=2, speed=4),
    "generated-shared-prefix": _scale(4, speed=0.25),
    "multi-round-qa": _scale(16),
}


def _write_small_model(gpt2: Path, folder: Path) -> None:
    """The model of the mockers and the tools. It has GPT-2's first tokens, which load in a twentieth of the time.

    All are ASCII, since an engine holds back a token that ends inside a character, which would add to the TTFT.
    """
    tokenizer = json.loads((gpt2 / "tokenizer.json").read_text())
    model, end = tokenizer["model"], tokenizer["added_tokens"][0]
    tokens = [token for token in model["vocab"] if re.fullmatch("[!-~\u0120\u010a]+", token)][:VOCABULARY_TOKENS]
    vocabulary = {token: number for number, token in enumerate((*tokens, end["content"]))}
    merges = [pair for pair in model["merges"] if {*pair.split(), pair.replace(" ", "")} <= vocabulary.keys()]
    model |= {"vocab": vocabulary, "merges": merges}
    end["id"] = len(tokens)
    dynamo.write_model(folder, tokenizer, end["content"])


def _npy(shape: tuple[int, ...], values: list[float]) -> bytes:
    head = f"{{'descr': '<f8', 'fortran_order': False, 'shape': {shape}}}".ljust(117) + "\n"
    return b"\x93NUMPY\x01\x00" + struct.pack(f"<H{len(head)}s{len(values)}d", len(head), head.encode(), *values)


def _write_timing(scale: Scale, file: Path) -> None:
    """A table as Dynamo's profiler writes it. The mockers' own timing has a fixed cost that would dwarf short prompts.

    An engine with half the memory runs half as many requests, so its steps take half as long at the same throughput.
    """
    stretch = scale.output_shrink * scale.kv_tokens * scale.shrink / PUBLISHED_KV_TOKENS / scale.speed
    idle_ms, full_ms = IDLE_STEP_MS * stretch, FULL_STEP_MS * stretch
    tables = {
        "prefill_isl": _npy((2,), [0, CONTEXT_TOKENS]),
        "prefill_ttft_ms": _npy((2,), [0, 1000 * CONTEXT_TOKENS / scale.prefill_tps]),
        "decode_active_kv_tokens": _npy((3,), [0, scale.kv_tokens, 1000 * scale.kv_tokens]),
        "decode_context_length": _npy((2,), [0, CONTEXT_TOKENS]),
        "decode_itl": _npy((3, 2), [idle_ms, idle_ms, full_ms, full_ms, full_ms, full_ms]),
    }
    with zipfile.ZipFile(file, "w") as archive:
        for name, table in tables.items():
            archive.writestr(f"{name}.npy", table)


def _timing_flags(scale: Scale, folder: Path) -> tuple[object, ...]:
    """Writes the mockers' configuration. It is a file, since the flag for a table of timings would need numpy."""
    _write_timing(scale, folder / "timing.npz")
    engine = {
        "block_size": BLOCK_TOKENS,
        "num_gpu_blocks": scale.kv_tokens // BLOCK_TOKENS,
        "max_num_batched_tokens": scale.prompt(BATCH_TOKENS),
        "timing_model": {"type": "external", "provider": "dynamo_profile", "config": {"path": f"{folder}/timing.npz"}},
    }
    (folder / "mocker.json").write_text(json.dumps({"engine": engine, "dynamo": {"enable_local_indexer": True}}))
    return "--extra-engine-args", folder / "mocker.json"


@dataclass
class Mockers(Fleet):
    """They are smaller than the mocks, since Dynamo's processes spend much CPU time on each token."""

    name: str = "mockers"
    told_factor: int = 1  # They seem to have so many times their KV memory.

    title = f"{ENGINES} simulated engines (Dynamo {dynamo.version()} mockers)"
    block_tokens = 64

    def scale(self, workload: str) -> Scale:
        return Scale(ENGINES, 32_768, 0, CONTEXT_TOKENS)  # Their own timing has no one rate of prefill.

    def _timing(self, scale: Scale, folder: Path) -> tuple[object, ...]:
        return "--speedup-ratio", 1 / SLOWDOWN

    def prepare(self, site: Site, python: Path | None) -> None:
        """Each of our clients' words is a token, so a response comes back as the same tokens."""
        dynamo.install()
        vocabulary = {word: number for number, word in enumerate(("<unk>", "</s>", *WORDS))}
        model = {"type": "WordLevel", "vocab": vocabulary, "unk_token": "<unk>"}
        tokenizer = {"version": "1.0", "added_tokens": [], "pre_tokenizer": {"type": "WhitespaceSplit"}, "model": model}
        dynamo.write_model(site.scratch / self.name, tokenizer, "</s>")

    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        scale, model = self.scale(point.workload), site.scratch / self.name
        server = site.server(dynamo.install(), dynamo.MODULES, dynamo.VARIABLES)
        mockers = dynamo.Dynamo(
            server, group, model, scale.kv_tokens, self.block_tokens, self._timing(scale, group.folder)
        )
        ports = [] if point.contender.name in OF_DYNAMO else mockers.start_engines(self.told_factor)
        return Engines(list(map(url_of, ports)), tokenizer=model, dynamo=mockers)


@dataclass
class ScaledMockers(Mockers):
    """Two cores can drive them to saturation with the public workloads."""

    name: str = "scaled-mockers"

    block_tokens = BLOCK_TOKENS

    def scale(self, workload: str) -> Scale:
        return SCALES[workload]

    def _timing(self, scale: Scale, folder: Path) -> tuple[object, ...]:
        return _timing_flags(scale, folder)

    def prepare(self, site: Site, python: Path | None) -> None:
        assert python
        dynamo.install()
        _write_small_model(load_tool_setup.tokenizer(TOKENIZER, python), site.scratch / self.name)

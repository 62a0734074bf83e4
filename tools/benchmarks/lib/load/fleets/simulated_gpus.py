"""Real engines on simulated H100s, which tools/h100 starts."""

import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from launcher.loopback import free_port, url_of
from launcher.process import PATIENCE_S, Processes, wait_for

from ...run import BenchmarkError
from ...simulated_gpu import validity
from ...simulated_gpu.profiles import PROFILES, Batch
from ..point import Point
from ..scale import Scale
from ..site import Site
from .engines import PROBE_TOKENS, Engines
from .fleet import Fleet

DEFAULT_ENGINE = "vllm"
KV_TOKENS = {"dense": 307_328, "moe": 2_237_040, "ranks": 8 * 369_168, "hybrid": 3_700_000}
CONTEXT_TOKENS = 262_144
REPORTED = "reported"  # Responses have their cached tokens, which takes one of these flags.
REPORTING_FLAGS = {"vllm": "--enable-prompt-tokens-details", "sglang": "--enable-cache-report"}
LATE, LATE_S = "late", 5  # Each prompt reaches its engine up to this much later.
# For rivals, vLLM tells all that it can about its cache, or it admits cached requests first. Its manual advises a
# window that spans the queue, and this one spans all agents.
TELLING, WINDOW = "telling", "window"
HOST_TIER, HOST_TIER_GIB = "host-tier", 160  # That holds 3.5 million tokens of `moe`.
VLLM_FLAGS = {
    HOST_TIER: ("--kv-offloading-size", str(HOST_TIER_GIB)),
    TELLING: (REPORTING_FLAGS["vllm"], "--kv-events-config", '{"enable_kv_cache_events":true,"endpoint":"{socket}"}'),
    WINDOW: ("--cache-aware-admission-window", "64"),
}
START_S = 1800  # tools/h100 has its own limit, and ends when an engine fails
QUIET_S = 2  # longer than any step, so engines that compute no token for this time are idle
# It runs once all engines are ready. The comment mark keeps an error that quotes it from passing for its output.
STAY_UP = 'printf "#%s=%s\\n" tokenizer "$TOKENIZER"; exec sleep infinity'


def _delayed(group: Processes, url: str) -> str:
    port, relay = free_port(), Path(__file__).with_name("late_prompts.py")
    group.start(sys.executable, "-P", relay, port, url.rpartition(":")[2], LATE_S, name="relay").wait_for_output(
        "ready"
    )
    return url_of(port)


@dataclass
class SimulatedGpus(Fleet):
    profiles: tuple[str, ...]  # of each engine
    engine: str = DEFAULT_ENGINE
    variant: str = ""  # REPORTED, LATE, TELLING, WINDOW or HOST_TIER

    is_kept = True

    def __post_init__(self) -> None:
        if len(set(self.profiles)) != 1 or self.profiles[0] not in KV_TOKENS:
            raise BenchmarkError(f"a fleet has one of the profiles {', '.join(KV_TOKENS)}, once for each engine")
        self.name = f"{self.engine}-{len(self.profiles)}-{self.profiles[0]}"
        self.title = f"{len(self.profiles)} x {self.engine} as `{self.profiles[0]}`, on simulated H100s"
        if self.variant:
            self.name += f"-{self.variant}"
            self.title += f" ({self.variant})"

    def _command(self, *flags: str) -> list[str]:
        engine = [] if self.engine == DEFAULT_ENGINE else ["--engine", self.engine]
        own = {**VLLM_FLAGS, REPORTED: (REPORTING_FLAGS[self.engine],)}.get(self.variant)
        return ["tools/h100", *engine, *flags, *self.profiles, *(["--", *own] if own else [])]

    def scale(self, workload: str) -> Scale:
        profile, batch = PROFILES[self.profiles[0]], Batch()
        batch.add(PROBE_TOKENS, 0, PROBE_TOKENS)
        tokens = profile.ranks * PROBE_TOKENS
        prefill_tps = float(f"{tokens / (profile.own_s(batch) + profile.shared_s(tokens)):.2g}")
        return Scale(len(self.profiles), KV_TOKENS[self.profiles[0]], prefill_tps, CONTEXT_TOKENS)

    def prepare(self, site: Site, python: Path | None) -> None:
        subprocess.run(self._command("--install-only"), check=True, stdout=sys.stderr)

    def start(self, site: Site, group: Processes, point: Point) -> Engines:
        program = group.start(*self._command("--run", STAY_UP))
        program.wait_until(lambda: site.stopping.is_set() or "#tokenizer=" in program.text(), START_S)
        if not (tokenizer := re.search("#tokenizer=(.*)", program.text())):
            raise BenchmarkError("the engines were stopped while they started")
        lines = re.findall(r"(?m)^\S+ (http\S+) pid=\d+ model=(\S+) ", program.text())
        urls = [_delayed(group, url) if self.variant == LATE else url for url, _ in lines]
        return self.engines_at(urls, lines[0][1], Path(tokenizer[1]))

    def engines_at(self, urls: list[str], model: str, tokenizer: Path) -> Engines:
        profile, telling = self.profiles[0], urls if self.variant == TELLING else []
        events = [f"ipc://{tokenizer.parent}/{url.rpartition(':')[2]}.socket" for url in telling]
        ranks, kv_tokens = PROFILES[profile].ranks, KV_TOKENS[profile]
        return Engines(urls, model=model, tokenizer=tokenizer, ranks=ranks, kv_tokens=kv_tokens, events=events)

    def settle(self, site: Site, engines: Engines) -> None:
        def is_idle() -> bool:
            before, is_stopping = validity.read(engines.urls), site.stopping.wait(QUIET_S)
            work = validity.Validity.between(before, validity.read(engines.urls))
            return is_stopping or not (work.prompt_tokens_per_s or work.output_tokens_per_s)

        wait_for("the end of the engines' earlier requests", is_idle, PATIENCE_S)

    def read_gpus(self, engines: Engines) -> validity.Reading:
        return validity.read(engines.urls)

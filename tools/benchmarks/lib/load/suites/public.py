"""From the options of `tools/bench public` to its fleet and its plan."""

import argparse
from dataclasses import replace
from pathlib import Path

from ...run import BenchmarkError
from ..contenders import Contender
from ..fleets.engines import Engines, base_url
from ..fleets.fleet import Fleet, Running
from ..fleets.mockers import ScaledMockers
from ..fleets.simulated_gpus import SimulatedGpus
from ..plan import Plan, Setup, Setups
from ..point import Point, Setting
from ..scale import Scale
from ..store import Store
from ..workloads import traces
from ..workloads.public import WORKLOADS, SharedPrefix
from ..workloads.tool import ToolWorkload, haproxy
from . import quick
from .public_options import SHRINKS

LOADS_PER_DOUBLING = 4  # neighbouring loads of a search differ by 19 %
DOUBLINGS_MAX = 6  # above and below its first load


def _running(options: argparse.Namespace, store: Store, binaries: Path | None) -> Running:
    urls = list(dict.fromkeys(map(base_url, options.engines)))
    if len(urls) < 2:
        raise BenchmarkError("--engines takes two or more different URLs, since a router has no choice among fewer")
    try:
        key = options.api_key_file.read_text().strip() if options.api_key_file else ""
    except (OSError, ValueError) as error:
        raise BenchmarkError(f"cannot read --api-key-file: {error}") from error
    if not (key.isascii() and key.isprintable()):
        raise BenchmarkError("--api-key-file must hold one key on one line")
    engines = Engines(urls, key)
    engines.model, source = engines.find_model(options.model)
    for _, url in options.router:
        Engines([base_url(url)], key).find_model(engines.model)
    # A resumed run keeps its loads, though a new probe would give a slightly different speed.
    kept = (each.setting for each in store.records.values() if each.setting.engines == engines.title)
    prefill_tps = options.prefill_tps or next((setting.scale.prefill_tps for setting in kept), 0)
    scale = engines.scale(options.shrink or 1, options.kv_tokens, prefill_tps, binaries)
    return Running(engines, scale, options.tokenizer or source)


def _traces(options: argparse.Namespace, names: list[str]) -> tuple[dict[str, Path], set[str]]:
    """Also returns the workloads whose traces cannot be checked, since a dry run does not download them."""
    given = {"mooncake": options.trace, "agentx": options.agents}
    found, unchecked = {}, set()
    for name in given.keys() & names:
        if given[name]:
            found[name] = given[name]
        elif options.download:
            found[name] = traces.TOOLAGENT if name == "mooncake" else traces.AGENTS
            if options.dry_run:
                unchecked |= set() if found[name].exists() else {name}
            elif name == "mooncake":
                traces.download(traces.TOOLAGENT_URL, found[name])
            else:
                traces.download_agents()
        elif name == "mooncake":
            found[name] = traces.SAMPLE
    if "mooncake" in found.keys() - unchecked:
        traces.read_mooncake(found["mooncake"])
    return found, unchecked


def _why_not(workload: ToolWorkload, scale: Scale) -> str:
    if workload.name == "agentx" and not workload.trace:
        return "it needs sessions: give --download or --agents"
    if not workload.fits(scale):
        tokens = min(scale.context_tokens, scale.kv_tokens)
        fitting = (n for n in SHRINKS if workload.fits(replace(scale, shrink=n, output_shrink=n)))
        advice = f", or give --shrink {shrink}" if (shrink := next(fitting, 0)) else ""
        return f"its prompts do not fit the engines' context of {tokens:,} tokens: raise that{advice}"
    return ""


def _shortened(setting: Setting, kept: Setting | None, options: argparse.Namespace, token_s: float) -> Setting:
    """A resumed run keeps its outputs, though a new probe might give others."""
    short = quick.shorten(setting, options.goal, token_s)
    return replace(short, scale=replace(short.scale, output_shrink=kept.scale.output_shrink)) if kept else short


def setups_of(options: argparse.Namespace, store: Store, binaries: Path | None) -> tuple[Setups, dict[str, str]]:
    """Also returns why workloads are left out. One that was asked for by name is an error instead."""
    names = options.workloads or list(WORKLOADS)
    if max(options.routers) > 1 and not haproxy():
        raise BenchmarkError("several routers need haproxy in front of them. Install it, or give --routers 1.")
    fleet: Fleet = SimulatedGpus(tuple(options.h100)) if options.h100 else ScaledMockers()
    fleet = _running(options, store, binaries) if options.engines else fleet
    files, unchecked = _traces(options, names)
    setups, left_out = {}, {}
    for name in names:
        workload, pair = WORKLOADS[name](files.get(name)), (name, fleet.name)
        # Only agentx needs its trace to tell whether it fits.
        if (name != "agentx" or name not in unchecked) and (why := _why_not(workload, fleet.scale(name))):
            left_out[name] = why
            continue
        trace = "/".join(files[name].resolve().parts[-2:]) if name in files else ""
        setting = Setting(fleet.title, fleet.scale(name), trace, options.length)
        if options.quick and isinstance(fleet, Running) and name == SharedPrefix.name:
            setting = _shortened(setting, store.setting(pair), options, fleet.engines.output_token_s())
        setups[pair] = Setup(workload, fleet, setting)
    if left_out and (options.workloads or not setups):
        raise BenchmarkError("; ".join(f"cannot run {name}, since {why}" for name, why in left_out.items()))
    return setups, left_out


def grid(workload: ToolWorkload, scale: Scale, factor: float) -> list[float]:
    """The loads that a search may take. All routers draw on the same, so that they meet at some."""
    reach = DOUBLINGS_MAX * LOADS_PER_DOUBLING
    steps = (workload.ladder[1] * factor * 2 ** (rung / LOADS_PER_DOUBLING) for rung in range(-reach, reach + 1))
    return sorted({workload.load(scale, step) for step in steps})


def plan_of(options: argparse.Namespace, setups: Setups) -> Plan:
    """A whole run comes before the next. Contenders take turns at going first, so that drift favours none."""
    contenders = [Contender(name, count) for count in options.routers for name in options.contenders]
    contenders += [Contender(name) for name in dict(options.router)]
    points, grids = [], {}
    for seed in range(1, options.runs + 1):
        first = (seed - 1) % len(contenders)
        for (name, fleet), setup in setups.items():
            workload, scale = WORKLOADS[name](), setup.setting.scale
            grids[name] = grid(workload, scale, options.load_factor)
            for step in options.steps:
                load = workload.load(scale, workload.ladder[step - 1] * options.load_factor)
                points += [Point(name, load, fleet, each, seed) for each in contenders[first:] + contenders[:first]]
    return Plan(list(dict.fromkeys(points)), setups, options.jobs, grids if options.search else {}, options.goal)

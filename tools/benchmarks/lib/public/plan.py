"""From the options to the points that a run measures."""

import argparse
import shlex
from dataclasses import replace
from pathlib import Path

from ..overload import dynamo
from ..run import BenchmarkError
from . import mockers, quick, traces
from .bench import Bench
from .contenders import Contender, haproxy
from .fleet import Fleet, base_url
from .loads import Ladder, Search, grid
from .options import SHRINKS
from .results import Point, Setting, Store
from .scale import Scale
from .workloads import WORKLOADS, SharedPrefix


def _fleet(options: argparse.Namespace) -> Fleet:
    urls = list(dict.fromkeys(map(base_url, options.engines)))
    if len(urls) < 2:
        raise BenchmarkError("--engines takes two or more different URLs, since a router has no choice among fewer")
    try:
        key = options.api_key_file.read_text().strip() if options.api_key_file else ""
    except (OSError, ValueError) as error:
        raise BenchmarkError(f"cannot read --api-key-file: {error}") from error
    if not (key.isascii() and key.isprintable()):
        raise BenchmarkError("--api-key-file must hold one key on one line")
    return Fleet(urls, key)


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


def _why_not(name: str, scale: Scale, trace: Path | None) -> str:
    if name == "agentx" and not trace:
        return "it needs sessions: give --download or --agents"
    if not WORKLOADS[name].fits(scale, trace):
        tokens = min(scale.context_tokens, scale.kv_tokens)
        fitting = (n for n in SHRINKS if WORKLOADS[name].fits(replace(scale, shrink=n, output_shrink=n), trace))
        advice = f", or give --shrink {shrink}" if (shrink := next(fitting, 0)) else ""
        return f"its prompts do not fit the engines' context of {tokens:,} tokens: raise that{advice}"
    return ""


def _shortened(setting: Setting, kept: Setting | None, options: argparse.Namespace, token_s: float) -> Setting:
    """A resumed run keeps its outputs, though a new probe might give others."""
    short = quick.shorten(setting, options.goal, token_s)
    return replace(short, scale=replace(short.scale, output_shrink=kept.scale.output_shrink)) if kept else short


def make_bench(options: argparse.Namespace, store: Store, binaries: Path | None) -> tuple[Bench, dict[str, str]]:
    """Also returns why workloads are left out. One that was asked for by name is an error instead."""
    names = options.workloads or list(WORKLOADS)
    if max(options.routers) > 1 and not haproxy():
        raise BenchmarkError("several routers need haproxy in front of them. Install it, or give --routers 1.")
    fleet = _fleet(options) if options.engines else None
    running = {name: base_url(url) for name, url in options.router}
    if fleet:
        model, source = fleet.find_model(options.model)
        for url in running.values():
            Fleet([url], fleet.api_key).find_model(model)
        # A resumed run keeps its loads, though a new probe would give a slightly different speed.
        engines = f"{len(fleet.urls)} engines with {model}"
        kept = (each.setting for each in store.results.values() if each.setting.engines == engines)
        kept_tps = next((setting.scale.prefill_tps for setting in kept), 0)
        scale = fleet.scale(model, options.shrink or 1, options.kv_tokens, options.prefill_tps or kept_tps, binaries)
        scales, tokenizer = dict.fromkeys(names, scale), options.tokenizer or source
    else:
        model, scales, tokenizer = "", mockers.SCALES, mockers.TOKENIZER
        engines = f"{mockers.ENGINES} simulated engines (Dynamo {dynamo.version()} mockers)"
    files, unchecked = _traces(options, names)
    # Only agentx needs its trace to tell whether it fits.
    checked = [name for name in names if name != "agentx" or name not in unchecked]
    left_out = {name: why for name in checked if (why := _why_not(name, scales[name], files.get(name)))}
    if left_out and (options.workloads or len(left_out) == len(names)):
        raise BenchmarkError("; ".join(f"cannot run {name}, since {why}" for name, why in left_out.items()))
    settings = {}
    for name in (name for name in names if name not in left_out):
        trace = "/".join(files[name].resolve().parts[-2:]) if name in files else ""
        settings[name] = Setting(engines, scales[name], trace, options.length)
        if options.quick and fleet and name == SharedPrefix.name:
            settings[name] = _shortened(settings[name], store.setting(name), options, fleet.output_token_s(model))
        if binaries or not fleet:
            store.check(name, settings[name])
    flags, is_searched = shlex.split(options.flags), options.search or options.docs
    return Bench(fleet, model, tokenizer, settings, files, flags, running, binaries, is_searched), left_out


def loads_of(options: argparse.Namespace, settings: dict[str, Setting]) -> Ladder | Search:
    """A whole run comes before the next. Contenders take turns at going first, so that drift favours none."""
    contenders = [Contender(name, count) for count in options.routers for name in options.contenders]
    contenders += [Contender(name) for name in dict(options.router)]
    points = []
    for run in range(1, options.runs + 1):
        first = (run - 1) % len(contenders)
        for name, setting in settings.items():
            for step in options.steps:
                load = WORKLOADS[name].load(setting.scale, WORKLOADS[name].ladder[step - 1] * options.load_factor)
                points += [Point(name, load, each, run) for each in contenders[first:] + contenders[:first]]
    points = list(dict.fromkeys(points))
    if not options.search:
        return Ladder(points)
    grids = {name: grid(name, setting, options.load_factor) for name, setting in settings.items()}
    return Search(points, settings, grids, options.goal, options.jobs)

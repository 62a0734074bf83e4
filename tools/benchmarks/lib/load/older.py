"""Reads the results that releases up to 0.6.0 have left in a folder. A store takes them over with its first write."""

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

from ..run import BenchmarkError
from .contenders import Contender
from .figures import PERCENTILES, Figures, quantile
from .fleets.fleet import Running
from .fleets.mockers import ScaledMockers
from .point import Point, Setting
from .scale import Scale
from .store import Json, Record
from .suites.overload import Part, contender_of
from .workloads.own import Crowd


def _parsed(file: Path, text: bytes, parse: Callable[[Json], Record | None]) -> Record | None:
    try:
        return parse(json.loads(text))
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise BenchmarkError(f"cannot read {file}: {error!r}. Remove it to measure it again.") from error


def public_record(old: Json) -> Record:
    if old.pop("format") != 1:
        raise ValueError("another version wrote it")
    point, figures, setting = old.pop("point"), old.pop("figures"), old.pop("setting")
    fleet = ScaledMockers.name if "mockers" in setting["engines"] else Running.name
    figures |= {f"first_p{p}_s": quantile(figures["ttfts_s"], p / 100, figures["missing"]) for p in PERCENTILES}
    players = {"requests": Figures(**figures, cached_share=old.pop("cached_share"))}
    where = Point(point["workload"], point["load"], fleet, Contender(**point["contender"]), point["run"])
    return Record(where, Setting(**setting | {"scale": Scale(**setting["scale"])}), players, **old)


def of_public(folder: Path) -> Iterator[Record]:
    """`public --results` had a file for each point."""
    yield from filter(None, (_parsed(file, file.read_bytes(), public_record) for file in folder.glob("points/*.json")))


def _overload_record(part: Part, old: Json) -> Record | None:
    """None for a load or a contender that no longer exists."""
    point, conditions = old["point"], old["conditions"]
    if point["router"] in ("idle", "0.2.0") or not (point["load"].isdecimal() or point["load"] in part.suite.loads):
        return None
    load = part.load(point["load"])
    where = load.point(replace(contender_of(point["router"]), tuning=point.get("tuning", "")), point.get("seed", 1))
    assert isinstance(load.workload, Crowd)
    players = {}
    for name, figures in sorted(old["players"].items(), key=lambda player: player[0] in ("chats", "interactive")):
        errors = figures.pop("failures")
        errors = errors if isinstance(errors, dict) else {each: errors.count(each) for each in errors}
        # Every response had the same length.
        sender = load.workload.chats if name in ("chats", "interactive") else load.workload.agents
        assert sender and isinstance(sender.output_tokens, int)
        tokens_per_s = round(figures["per_s"] * sender.output_tokens, 6)
        players[name] = Figures(**figures, output_tokens_per_s=tokens_per_s, failed=sum(errors.values()), errors=errors)
    setting = load.setups(conditions["seconds"], conditions["flags"])[where.pair].setting
    return Record(where, setting, players, conditions["where"], lateness_p99_s=old["lateness_p99_s"])


def of_overload(folder: Path, part: Part) -> Iterator[Record]:
    """`overload --keep` had a file for each point up to 0.5.0, and then a line for each."""
    data = Path(part.suite.file).stem
    found: list[tuple[Path, bytes, Json]] = []
    for file in folder.glob(f"{data}-*.json"):
        load, _, router = file.stem.removeprefix(f"{data}-").rpartition("-")
        found.append((file, file.read_bytes(), {"point": {"load": load, "router": router}}))
    for file in folder.glob(f"overload-{data}.jsonl"):
        found += [(file, line, {}) for line in file.read_bytes().splitlines()]
    for file, text, more in found:
        if record := _parsed(file, text, lambda old: _overload_record(part, old | more)):  # noqa: B023
            yield record

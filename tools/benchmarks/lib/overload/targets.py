"""Grapevine with a TTFT target is a contender of its own."""

import math
import re
from dataclasses import replace
from statistics import median

from launcher.process import Processes

from ..run import BenchmarkError
from .contenders import DEFAULT, OFF
from .figures import Players
from .kept import Point, Records
from .part import Given, Part


def is_target(name: str) -> bool:
    """A target is named by its seconds, as 30s, or as a multiple of the TTFT p99 of `off`, as 2x."""
    return bool(re.fullmatch(r"[0-9]+(\.[0-9]+)?[sx]", name)) and float(name[:-1]) > 0


def is_relative(name: str) -> bool:
    return is_target(name) and name.endswith("x")


def has_off(records: Records) -> bool:
    return any(point.router == OFF for point in records)


def target_of(point: Point, known: Records) -> float | None:
    """In seconds."""
    name = point.router
    if not is_relative(name):
        return float(name[:-1]) if is_target(name) else None
    p99s_s = [
        known[each].players["turns"].first_p99_s for each in known if (each.load, each.router) == (point.load, OFF)
    ]
    if not p99s_s or any(map(math.isnan, p99s_s)):
        raise BenchmarkError(f"the target {name} needs a TTFT p99 of `off`: add off to --routers, or raise --seconds")
    return round(float(name[:-1]) * median(p99s_s), 3)


def start(part: Part, given: Given, known: Records, point: Point, group: Processes) -> Players:
    """Starts any point of a part, with its target if it has one."""
    if (target_s := target_of(point, known)) is None:
        return part.start(replace(given, tuning=point.tuning), point.load, point.router, group)
    grapevine = replace(given.grapevine, flags=f"{given.grapevine.flags} --ttft-target-secs {target_s}")
    players = part.start(replace(given, grapevine=grapevine), point.load, DEFAULT, group)
    return {player: (load, replace(client, target_s=target_s)) for player, (load, client) in players.items()}

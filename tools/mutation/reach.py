"""Which suites run which blocks of a file, so that a mutant meets only the suites that can notice it.

A survey runs each suite once, with a mark at the start of each block. gcov would lose the counts of killed nodes.
"""

import hashlib
import json
import os
import re
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from .builds import ROOT, SKIPPED, Suite, Variant, compile_text
from .mutants import without_comments

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "grapevine" / "reach"
SURVEY_LIMIT_S = 1200
CONTROL = re.compile(r"\s*(\} else\b|(if|for|while) \(|do \{)")


@dataclass(frozen=True)
class Reach:
    """What one suite runs of one file."""

    blocks: frozenset[int]
    seconds: float


def hash_of(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()[:24]


@cache
def blocks_of(source: Path) -> dict[int, int]:
    """For each line in a function, the number of the line that opens its block. It relies on the house's format."""
    enclosing = {}
    opened: list[tuple[int, int]] = []  # the line and the indentation of each open block
    statement = ""  # the first line of the statement that is being read
    for number, line in enumerate(without_comments(source.read_text(encoding="utf-8")).split("\n"), 1):
        line = line.rstrip()
        statement = statement or line
        if opened and line.startswith(" " * opened[-1][1] + "}"):
            opened.pop()
        if opened:
            enclosing[number] = opened[-1][0]
        if line == "{" or (opened and CONTROL.match(statement) and re.search(r"(\)|else|do) \{$", line)):
            opened.append((number, 0 if line == "{" else len(statement) - len(statement.lstrip())))
        if line.endswith((";", "{", "}", ":")) and not (statement.lstrip().startswith("for (") and line[-1] == ";"):
            statement = ""
    return enclosing


def with_marks(source: Path, first_mark: int) -> str:
    lines = without_comments(source.read_text(encoding="utf-8")).split("\n")
    for number in set(blocks_of(source).values()):
        lines[number - 1] += f" gv_reach({first_mark + number});"
    return "\n".join(lines)


def cache_file(suite: Suite) -> Path:
    """A suite is surveyed again when its own file has changed."""
    kind, *_, name = suite.name.split(".")
    folder = ROOT / "tests" / (suite.name.rsplit(".", 1)[0].replace(".", "/"))
    own = next(folder.rglob(f"{'fuzz' if kind == 'fuzz' else 'test'}_{name}.c"))
    return CACHE / f"{suite.name}-{hash_of(own)}.json"


def read_cache(suite: Suite) -> dict[str, Any]:
    path = cache_file(suite)
    return dict(json.loads(path.read_text(encoding="utf-8"))) if path.exists() else {}


def run_survey(sources: Sequence[Path], suites: Sequence[Suite], folder: Path, jobs: int) -> None:
    stride = 1 + max(max(blocks_of(source), default=0) for source in sources)
    objects = {source: folder / f"{index}.o" for index, source in enumerate(sources)}

    def instrument(index: int) -> None:
        source = sources[index]
        flags = [
            "-w",
            "-O1",
            "-U_FORTIFY_SOURCE",
            "-D_GNU_SOURCE",
            "-include",
            str(Path(__file__).with_name("reach.h")),
        ]
        if compile_text("dev", source, with_marks(source, index * stride), objects[source], flags) is None:
            sys.exit(f"tools/mutate: {source} does not compile with marks in its blocks; is it formatted?")

    def visit(suite: Suite) -> None:
        path = folder / suite.name
        path.write_bytes(bytes(len(sources) * stride))
        ending = variant.run(suite, SURVEY_LIMIT_S, {"GV_REACH_FILE": str(path)})
        marks = path.read_bytes()
        known = read_cache(suite) | {"seconds": ending.seconds, "passes": ending.code in (0, SKIPPED)}
        for index, source in enumerate(sources):
            known[hash_of(source)] = [line for line in range(stride) if marks[index * stride + line]]
        fresh = cache_file(suite).with_suffix(f".{os.getpid()}")
        fresh.write_text(json.dumps(known), encoding="utf-8")
        fresh.replace(cache_file(suite))

    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(instrument, range(len(sources))))
    variant = Variant("dev", objects, folder)
    for suite in suites:
        variant.link_for(suite)
    with ThreadPoolExecutor(2 * jobs) as pool:  # most suites wait for other processes
        list(pool.map(visit, suites))


def survey(sources: Sequence[Path], suites: Sequence[Suite], folder: Path, jobs: int) -> dict[Path, dict[str, Reach]]:
    """For each source, the suites that run some of it, by name. `suites` are of the dev build."""
    CACHE.mkdir(parents=True, exist_ok=True)
    hashes = {source: hash_of(source) for source in sources}
    unknown = [suite for suite in suites if not set(hashes.values()) <= read_cache(suite).keys()]
    if unknown:
        print(f"tools/mutate: finding out what {len(unknown)} suites run of these files", file=sys.stderr)
        run_survey(sources, unknown, folder, jobs)
    found: dict[Path, dict[str, Reach]] = {source: {} for source in sources}
    for suite in suites:
        known = read_cache(suite)
        if not known["passes"]:
            print(f"tools/mutate: {suite.name} is left out; it failed without a mutant", file=sys.stderr)
            continue
        for source in sources:
            if known.get(hashes[source]):
                found[source][suite.name] = Reach(frozenset(known[hashes[source]]), known["seconds"])
    return found

"""Each `tools/bench NAME PART --option` that the project mentions exists."""

import importlib
import re
import sys
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path

TOOLS = Path(__file__).resolve().parent.parent
FOLDER = TOOLS / "benchmarks"
# A command ends with its code span or its line. In a code span it may wrap.
COMMAND = re.compile(r"`(?:\w+=\S+\s+)*tools/bench\s+([a-z][^`]*)`|^ *(?:\w+=\S+ )*tools/bench ([a-z][^#\n]*)", re.M)


@cache
def parts_of(name: str) -> dict[str, set[str]]:
    """The flags of each part. A driver with a command line of its own has no parts."""
    if "DRIVER = " not in (FOLDER / f"{name}.py").read_text():
        return {}
    sys.path += [str(TOOLS), str(FOLDER)]
    parts = importlib.import_module(name).DRIVER.parts
    return {part: {"short", "help", *(key.replace("_", "-") for key in parts[part].options())} for part in parts}


def flags() -> set[str]:
    return {flag for file in FOLDER.glob("*.py") for of_part in parts_of(file.stem).values() for flag in of_part}


def commands(text: str) -> list[str]:
    return [span or line for span, line in COMMAND.findall(text)]


def missing_in(command: str) -> Iterator[str]:
    name, *words = re.sub(r"'[^']*'", "", command).split()
    name = name.replace("-", "_")
    if not (FOLDER / f"{name}.py").is_file():
        yield f"benchmark '{name}'"
    elif parts := parts_of(name):
        named = [word for word in " ".join(["", *words]).split(" --")[0].split() if word.islower()]
        yield from (f"part '{part}' of {name}" for part in named if part not in parts)
        known = {flag for part in named or parts for flag in parts.get(part, ())}
        given = (word[2:].partition("=")[0] for word in words if word.startswith("--"))
        yield from (f"option --{flag} of {' '.join((name, *named))}" for flag in given if flag not in known)


def failures(texts: Mapping[str, str]) -> Iterator[str]:
    for file, text in texts.items():
        yield from (f"{file}: there is no {what}" for command in commands(text) for what in missing_in(command))

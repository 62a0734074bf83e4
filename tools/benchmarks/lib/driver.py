"""The command line that all drivers share: tools/bench NAME [PART...] [--short] [OPTION...].

A part is a function. Its docstring is its help, and its parameters are its options:

    DRIVER = Driver(__doc__, "grapevine", "mockworker")  # the targets to build

    @DRIVER.part(rounds=1)  # the defaults under --short
    def large_body(rounds: int = 5, beside: Path | None = None) -> None: ...

    if __name__ == "__main__":
        DRIVER.main()

An option is a bool, a positive int or float, a str, a Path, or a tuple of these, which is written with commas.
"""

import argparse
import inspect
import math
import subprocess
import sys
import textwrap
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from types import UnionType
from typing import Any, get_args, get_origin

from .run import BenchmarkError, build, machine, run

Function = Callable[..., None]
PLACEHOLDERS = {int: "N", float: "X", str: "TEXT", Path: "PATH"}


def _flag(name: str) -> str:
    return "--" + name.replace("_", "-")


def _kind(parameter: inspect.Parameter) -> Any:
    annotation = parameter.annotation
    return get_args(annotation)[0] if isinstance(annotation, UnionType) else annotation


def _parse(name: str, kind: Any, text: str) -> object:
    if get_origin(kind) is tuple:
        return tuple(dict.fromkeys(_parse(name, get_args(kind)[0], word) for word in text.split(",")))
    if kind not in (int, float):
        return kind(text)
    try:
        if 0 < kind(text) < math.inf:
            return kind(text)
    except ValueError:
        pass
    raise BenchmarkError(f"{_flag(name)} takes a positive {'integer' if kind is int else 'number'}, not '{text}'")


def _usage(parameter: inspect.Parameter) -> str:
    flag, kind, default = _flag(parameter.name), _kind(parameter), parameter.default
    if kind is bool:
        return f"[{flag}]"
    if get_origin(kind) is tuple:
        return f"[{flag}={','.join(map(str, default or ())) or 'A,B'}]"
    return f"[{flag}={default or PLACEHOLDERS[kind]}]"


def check_names(option: str, names: tuple[str, ...], known: list[str]) -> None:
    if unknown := [name for name in names if name not in known]:
        raise BenchmarkError(f"{option} takes {', '.join(known)}; not '{unknown[0]}'")


@dataclass(frozen=True)
class Part:
    summary: str
    function: Function
    short: dict[str, object]

    def options(self) -> dict[str, inspect.Parameter]:
        return dict(inspect.signature(self.function).parameters)

    def values(self, given: dict[str, Any]) -> dict[str, object]:
        kinds = {name: _kind(parameter) for name, parameter in self.options().items() if name in given}
        return {name: kind is bool or _parse(name, kind, given[name]) for name, kind in kinds.items()}

    def help(self, name: str) -> str:
        usage = " ".join((name, *map(_usage, self.options().values())))
        head = textwrap.fill(usage, 120, subsequent_indent=" " * (len(name) + 1), break_on_hyphens=False)
        return f"{head}\n{textwrap.indent(self.summary, '    ')}"


class Driver:
    def __init__(self, description: str | None, *targets: str) -> None:
        self._description = (description or "").strip()
        self._targets = targets
        self.parts: dict[str, Part] = {}
        self.is_short = False

    def part(self, **short: object) -> Callable[[Function], Function]:
        def add(function: Function) -> Function:
            self.parts[function.__name__.replace("_", "-")] = Part(inspect.getdoc(function) or "", function, short)
            return function

        return add

    def pause_s(self, seconds: float) -> float:
        """A fixed pause that only the figures need."""
        return min(seconds, 0.2) if self.is_short else seconds

    def _read_command_line(self) -> tuple[list[str], dict[str, Any]]:
        """Returns the chosen parts, and the options that were given."""
        program = f"tools/bench {Path(sys.argv[0]).stem}"
        parser = argparse.ArgumentParser(
            program,
            usage="%(prog)s [PART...] [--short] [OPTION...]",
            description="\n\n".join((self._description, *(part.help(name) for name, part in self.parts.items()))),
            formatter_class=argparse.RawDescriptionHelpFormatter,
            argument_default=argparse.SUPPRESS,
            allow_abbrev=False,
        )
        parser.add_argument("parts", nargs="*", default=[], help=argparse.SUPPRESS)
        parser.add_argument("--short", action="store_true", help="only show that the parts work")
        options = {name: option for part in self.parts.values() for name, option in part.options().items()}
        for name, option in options.items():
            parser.add_argument(
                _flag(name), action="store_true" if _kind(option) is bool else "store", help=argparse.SUPPRESS
            )
        given = vars(parser.parse_intermixed_args())
        self.is_short, names = given.pop("short", False), given.pop("parts") or list(self.parts)
        check_names(program, tuple(names), list(self.parts))
        for name in given:
            if not any(name in self.parts[chosen].options() for chosen in names):
                raise BenchmarkError(f"{_flag(name)} is no option of {' or '.join(names)}; see {program} --help")
        return names, given

    def _run_parts(self) -> None:
        names, given = self._read_command_line()
        values = {name: self.parts[name].values(given) for name in names}
        build(*self._targets)
        if len(names) == 1:
            part = self.parts[names[0]]
            part.function(**(part.short if self.is_short else {}) | values[names[0]])
            print(f"\n{'A short run, whose figures mean nothing; ' if self.is_short else ''}{machine()}")
            return
        # Each part gets a process, since it may enter a network namespace or change its scheduling.
        for name in names:
            print(f"\n## {name}", flush=True)
            flags = [_flag(key) + ("" if given[key] is True else f"={given[key]}") for key in values[name]]
            command = [sys.executable, "-B", sys.argv[0], name, *flags, *(["--short"] if self.is_short else [])]
            with subprocess.Popen(command) as child:
                try:
                    if child.wait() != 0:
                        raise BenchmarkError(f"the part {name} failed")
                finally:
                    child.terminate()  # Unlike SIGKILL, this lets it end its own processes.

    def main(self) -> None:
        run(self._run_parts)

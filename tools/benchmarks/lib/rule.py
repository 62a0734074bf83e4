"""A rule of routing, how to switch it off, and the yardstick that shows its gain."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Lab:
    """`replay lab --json` for each seed. A figure is the mean of a field: geometric, unless a value is 0."""

    name: str
    flags: str  # DIR stands for the folder of the traces
    fields: tuple[str, ...]
    seeds: range = range(5001, 5002)
    program: str = "replay"

    def command(self) -> str:
        seeds = f"seeds {self.seeds[0]} to {self.seeds[-1]}" if len(self.seeds) > 1 else f"seed {self.seeds[0]}"
        return f"`replay lab {self.flags}`, {seeds}"


@dataclass(frozen=True)
class Model:
    """The cases of a test whose names contain `case`. The figure is the number of good runs."""

    name: str
    program: str
    suite: str
    case: str
    seeds: str

    def command(self) -> str:
        seeds = f"GV_QUICK=1 GV_SEEDS={self.seeds}" if self.seeds else ""
        return f"`{f'{seeds} {self.program} {self.suite} {self.case}'.strip()}`"


Yardstick = Lab | Model


@dataclass(frozen=True)
class Rule:
    """It is switched off by `off`: the value of `constant`, or for a rule without one, what replaces `text`."""

    name: str
    file: str
    purpose: str
    yardstick: Yardstick
    off: str
    constant: str = ""
    text: str = ""  # any white space matches any other

    def _find(self, source: str) -> re.Match[str] | None:
        words = r"\s+".join(map(re.escape, self.text.split()))
        pattern = rf"^#define {self.constant} +(.*?) *(?:/\*.*)?$" if self.constant else f"({words})"
        found = list(re.finditer(pattern, source, re.MULTILINE))
        return found[0] if len(found) == 1 else None

    def value(self, source: str) -> str | None:
        """None: the source has the rule not exactly once."""
        found = self._find(source)
        return found[1] if found else None

    def switched_off(self, source: str) -> str:
        found = self._find(source)
        if found is None:
            raise ValueError(f"{self.file} has {self.constant or self.text} not exactly once")
        return source[: found.start(1)] + self.off + source[found.end(1) :]

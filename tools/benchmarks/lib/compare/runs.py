"""Runs a simulator. A result depends only on the program, its flags and their files, so it is kept."""

import hashlib
import json
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import NamedTuple

from ..lab import simulate
from ..run import BenchmarkError

TINY = 1e-3  # stands for 0 in a ratio


class Figures(NamedTuple):
    turns_per_minute: float
    ttft_s_p50: float
    ttft_s_p99: float
    longest_stall_s: float = 0
    longest_start_s: float = 0
    failed_begun_sessions: int = 0
    finish_s: float = 0  # This and the next are only those of a fixed set.
    unserved_turns: int = 0

    @property
    def whole_set_s(self) -> float:
        """The time to finish. Turns that were left unserved count at the run's pace, so failing does not shorten it."""
        return self.finish_s + 60 * self.unserved_turns / max(TINY, self.turns_per_minute)


@cache
def _digest(path: Path) -> str:
    return hashlib.sha256(path.read_bytes()).hexdigest()[:32]


class Simulator:
    def __init__(self, program: Path, results: Path) -> None:
        results.mkdir(parents=True, exist_ok=True)
        self._program = program
        self._file = results / f"{_digest(program)}.jsonl"
        self._file.touch()
        self._kept: dict[str, Figures] = {}
        for line in self._file.read_text().splitlines():
            with suppress(ValueError, TypeError):  # The line was cut off, or has other figures.
                key, figures = json.loads(line)
                self._kept[key] = Figures(**figures)

    def run(self, words: list[str]) -> Figures:
        key = " ".join(_digest(Path(word)) if Path(word).is_file() else word for word in words)
        if key not in self._kept:
            result, *others = simulate(*words, program=self._program)
            if others or result["trouble"]:
                raise BenchmarkError(f"replay lab {' '.join(words)}: {result['trouble'] or 'give one load at a time'}")
            self._kept[key] = Figures(**{name: result[name] for name in Figures._fields if name in result})
            with self._file.open("a") as file:
                file.write(json.dumps([key, self._kept[key]._asdict()]) + "\n")
        return self._kept[key]

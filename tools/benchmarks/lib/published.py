"""The data files from which the manual's tables are written, and the note under such a table."""

import json
from collections import Counter
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

from .run import BenchmarkError

RESULTS = Path("tools/benchmarks/results")
RUNS = 3  # of a comparison with rivals, with the seeds from 1
DIGITS = 5
Json = dict[str, Any]
Parsed = TypeVar("Parsed")


def read_lines(file: Path, parse: Callable[[Json], Parsed]) -> list[Parsed]:
    parsed = []
    for number, line in enumerate(file.read_bytes().splitlines() if file.exists() else [], 1):
        try:
            parsed.append(parse(json.loads(line)))
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise BenchmarkError(
                f"cannot read {file}:{number}: {error!r}. Remove that line to measure it again."
            ) from error
    return parsed


def rounded(line: Json) -> Json:
    """Points are rounded before their first use, so that a table is the same when it is written from the file."""
    return dict(json.loads(json.dumps(line), parse_float=lambda text: float(f"{float(text):.{DIGITS}g}")))


def write_lines(file: Path, lines: Iterable[Json]) -> None:
    """An interrupted run leaves the old file or the new one."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.with_suffix(".part").write_text("".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines))
    file.with_suffix(".part").replace(file)


def listed(words: list[str], last: str = " and ") -> str:
    return last.join(filter(None, (", ".join(words[:-1]), words[-1])))


def failures_note(failed: Counter[str]) -> str:
    """`failed` is by router."""
    whose = [f"{name} ({count:,})" for name, count in failed.most_common() if count]
    return f"Requests failed behind {listed(whose)}." if whose else "No request failed."


def source_note(path: Path) -> str:
    """For a page of docs/performance."""
    return f"The [data](../../{path}) has each run, with its machine and commit."

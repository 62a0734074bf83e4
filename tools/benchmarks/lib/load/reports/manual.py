"""The parts that all generated blocks of the manual have: their place, their notes, and the flags of tuned rivals."""

import re
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

from ...run import BenchmarkError
from ...table import markdown
from ..store import Record
from ..tuning import PUBLIC_LOADS, Tuning
from .text import listed

IMAGES = Path("docs/images")
RUNS = 3  # of a comparison with rivals, with the seeds from 1


def with_block(page: Path, command: str, blocks: Iterable[str], content: str = "") -> str:
    """The page with these blocks between the two marks of a command. `content` stands for what its file has."""
    begin, end, text = f"<!-- tools/bench {command} --docs -->\n", "<!-- end -->\n", "\n\n".join(filter(None, blocks))
    place = re.compile(f"{re.escape(begin)}.*?{re.escape(end)}", re.DOTALL)
    content, count = place.subn(lambda _: f"{begin}\n{text}\n\n{end}", content or page.read_text())
    if count != 1:
        raise BenchmarkError(f"{page} must have the line {begin.strip()} once, and {end.strip()} after it")
    return content


def write(page: Path, files: dict[Path, str]) -> None:
    for path, text in files.items():
        path.write_text(text, encoding="utf-8")
    print(f"Wrote {page}." if files else f"{page} stays as it is, since points are missing.")


def failures_note(records: Iterable[Record]) -> str:
    """A run that stands in several cells counts once."""
    failed = Counter[str]()
    for record in {each.point: each for each in records}.values():
        failed[record.point.contender.kind] += record.failed
    whose = [f"{name} ({count:,})" for name, count in failed.most_common() if count]
    return f"Requests failed behind {listed(whose)}." if whose else "No request failed."


def source_note(path: Path) -> str:
    """For a page of docs/performance."""
    return f"The [data](../../{path}) has each run, with its machine and commit."


def winners(tunings: Iterable[Tuning]) -> str:
    won: dict[tuple[str, str], list[str]] = {}
    for each in tunings:
        trial, flags = each.trial, each.winner()
        title = trial.workload + (f" ({trial.contender.routers} routers)" if trial.contender.routers > 1 else "")
        title = title if trial.workload in PUBLIC_LOADS else f"{trial.load:g} agents"
        won.setdefault((trial.contender.kind, f"`{flags}`" if flags else "its defaults"), []).append(title)
    rows = [(*winner, ", ".join(workloads)) for winner, workloads in sorted(won.items())]
    return markdown(("tuned rival", "best flags", "for"), rows, is_aligned=False) if rows else ""

"""Adds points to those of the manual, and makes its tables and charts from them."""

import math
from pathlib import Path

from .. import tuning
from ..published import RESULTS, source_note
from ..run import BenchmarkError
from . import kept
from .grid import Grid
from .kept import Point, Record, Records
from .part import Part
from .points import SECONDS, check_lateness
from .report import IMAGES, paragraph, with_block


def grid_of(part: Part) -> Grid:
    return Grid(part, part.loads, part.contenders, range(1, part.runs + 1))


def add(part: Part, new: Records) -> dict[Point, Record]:
    """Returns all points of the manual."""
    for point, record in new.items():
        if record.conditions.flags:
            raise BenchmarkError(
                f"--docs takes the defaults, but {point.router} had --flags='{record.conditions.flags}'"
            )
        if record.conditions.seconds != SECONDS:
            raise BenchmarkError(f"these points and those in {RESULTS} differ in --seconds: leave it out")
        if all(math.isnan(each.first_p99_s) for each in record.players.values()):
            raise BenchmarkError(f"{point.router} served no request: measure it again with --logs, and read them")
        check_lateness(record.lateness_p99_s)
    return kept.update(RESULTS, part.data, new)


def files(part: Part) -> dict[Path, str]:
    """The page and the charts as they should be, or nothing while points are missing."""
    grid, records = grid_of(part), kept.read(RESULTS, part.data)
    if grid.missing(records):
        return {}
    results, tunings = grid.results(records), grid.tunings(records).values()
    report = part.report(results)
    notes = [results.note(), source_note(kept.file_of(RESULTS, part.data))]
    if tunings:
        notes.insert(1, "Bold marks a rival that beats Grapevine's defaults by more than the spread.")
    blocks = [report.summary, paragraph(" ".join(notes)), *([tuning.winners(tunings)] if tunings else [])]
    page = with_block(part.page, f"overload {part.name}", "\n\n".join(blocks))
    return {part.page: page} | {IMAGES / name: chart for name, chart in report.files.items()}

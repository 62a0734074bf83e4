"""One mutant against the suites that run its line."""

import enum
import os
import sys
import tempfile
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

from .builds import SKIPPED, Suite, Variant, compile_text
from .mutants import Mutant, without_comments
from .reach import SURVEY_LIMIT_S, Reach, blocks_of

# A suite is taken to hang after this many times what it took in the survey, and some seconds more for sanitizers.
HANG_FACTOR, HANG_MARGIN_S = 8, 20
# Nobody reads the sanitizers' reports, and finding the names in them takes seconds.
ENVIRONMENT = {"ASAN_OPTIONS": f"{os.environ.get('ASAN_OPTIONS', '')}:symbolize=0"}


class Verdict(enum.Enum):
    CAUGHT = "caught"
    HANGS = "caught by a hang"
    SURVIVED = "survived"
    UNREACHED = "never run"
    EQUIVALENT = "compiled to the same code"


@dataclass(frozen=True)
class Outcome:
    mutant: Mutant
    verdict: Verdict
    detail: str = ""


@cache
def original_hash(source: Path) -> str | None:
    with tempfile.TemporaryDirectory() as folder:
        return compile_text("dev", source, without_comments(source.read_text(encoding="utf-8")), Path(folder, "o"))


@cache
def passes_without_mutant(suite: Suite) -> bool:
    """Otherwise the suite would seem to catch every mutant. The survey has tried only the dev build."""
    with tempfile.TemporaryDirectory() as folder:
        variant = Variant(suite.preset, {}, Path(folder))
        passes = variant.run(suite, SURVEY_LIMIT_S, ENVIRONMENT).code == 0
    if not passes:
        print(f"tools/mutate: {suite.name} does not count; it fails without a mutant", file=sys.stderr)
    return passes


@dataclass
class Judge:
    suites: Mapping[str, Suite]  # each in the build in which the gate runs it
    reach: Mapping[Path, Mapping[str, Reach]]
    budget_s: float
    catches: Counter[tuple[Path, str]] = field(default_factory=Counter)

    def suspects(self, mutant: Mutant) -> list[str]:
        """The suites that run the line. The quick ones, and those that know the file, come first."""
        block = blocks_of(mutant.source).get(mutant.line)
        reach = self.reach[mutant.source]

        def promise(name: str) -> float:
            is_namesake = mutant.source.stem in name
            weight = (1 + self.catches[mutant.source, name] + 3 * is_namesake) * len(reach[name].blocks) ** 2
            return weight / (reach[name].seconds + 0.1)

        return sorted((name for name in reach if block is None or block in reach[name].blocks), key=promise)[::-1]

    def judge(self, mutant: Mutant) -> Outcome | None:
        """None: the compiler refuses the mutant, or warns of it."""
        with tempfile.TemporaryDirectory(prefix="grapevine-mutant-") as name:
            folder = Path(name)
            digest = compile_text("dev", mutant.source, mutant.text(), folder / "dev.o")
            if digest is None:
                return None
            if digest == original_hash(mutant.source):
                return Outcome(mutant, Verdict.EQUIVALENT)
            return self.run_suites(mutant, folder)

    def run_suites(self, mutant: Mutant, folder: Path) -> Outcome | None:
        suspects = self.suspects(mutant)
        variants: dict[str, Variant] = {}
        left_s, run_count = self.budget_s, 0
        for name in suspects:
            suite, seconds = self.suites[name], self.reach[mutant.source][name].seconds
            if seconds > left_s:
                continue
            if suite.preset not in variants:
                compiled = folder / f"{suite.preset}.o"
                if not compiled.exists() and not compile_text(suite.preset, mutant.source, mutant.text(), compiled):
                    return None
                (folder / suite.preset).mkdir()
                variants[suite.preset] = Variant(suite.preset, {mutant.source: compiled}, folder / suite.preset)
            variants[suite.preset].link_for(suite)
            ending = variants[suite.preset].run(suite, HANG_FACTOR * seconds + HANG_MARGIN_S, ENVIRONMENT)
            if ending.code not in (0, SKIPPED) and passes_without_mutant(suite):
                self.catches[mutant.source, name] += 1
                return Outcome(mutant, Verdict.HANGS if ending.code is None else Verdict.CAUGHT, name)
            left_s -= ending.seconds
            run_count += 1
        if not suspects:
            return Outcome(mutant, Verdict.UNREACHED)
        return Outcome(mutant, Verdict.SURVIVED, f"{run_count} of the {len(suspects)} suites that run it")

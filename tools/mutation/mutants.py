"""The small bugs that can be planted in a C file. universalmutator's rules for C make them."""

import contextlib
import io
import re
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

from universalmutator.mutator import mutants_regexp

RULES = ["universal.rules", "c_like.rules", "c.rules"]
COMMENT_OR_LITERAL = re.compile(r"""/\*.*?\*/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])+'""", re.S)
# A weaker assertion changes nothing while the code is right, and the others only describe what the code does.
LEFT_ALONE = re.compile(r"^ *(?:GV_ASSERT|static_assert|GV_METRIC|gv_log)\(.*?\);$", re.S | re.M)


@dataclass(frozen=True)
class Mutant:
    source: Path
    line: int  # the first is 1
    before: str
    after: str

    def text(self) -> str:
        lines = without_comments(self.source.read_text(encoding="utf-8")).split("\n")
        lines[self.line - 1] = self.after
        return "\n".join(lines)


def line_ends_of(match: re.Match[str]) -> str:
    return "\n" * match.group().count("\n")


def without_comments(text: str) -> str:
    """Every line keeps its number."""
    return COMMENT_OR_LITERAL.sub(lambda match: line_ends_of(match) if match.group()[0] == "/" else match.group(), text)


def mutants_by_line(source: Path) -> list[list[Mutant]]:
    """One list for each line that has mutants. Many of them do not compile."""
    text = LEFT_ALONE.sub(line_ends_of, without_comments(source.read_text(encoding="utf-8")))
    lines = [f"{line.rstrip()}\n" for line in text.split("\n")]
    with contextlib.redirect_stdout(io.StringIO()):
        found = mutants_regexp(lines, RULES, ignorePatterns=[r"^\s*[{}]*;?\s*$"], ignoreStringOnly=True)
    by_line = defaultdict(list)
    for number, changed, *_ in found:
        # A mutant stays on its line, so that the objects of harmless ones equal the original's.
        after = re.sub(r"\s*\n\s*", " ", changed.strip())
        by_line[number].append(Mutant(source, number, lines[number - 1].strip(), after))
    return list(by_line.values())

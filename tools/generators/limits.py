"""docs/reference/limits.md, from the constants of the sources and from the table of options.

Above a constant that a user can meet, a #define or a constexpr, stands:

    /* Limit of TOPIC, in UNIT: What is limited. Beyond: What happens then. */

A count has no unit. Every other constant with MAX or MOST in its name must be in internal_bounds.txt, so that no limit
is added without a decision whether users need to know it.
"""

import ast
import functools
import operator
import re
from collections.abc import Callable

from generators.c_source import Source, refuse, sentence, sources
from generators.page import Tree, heading, paragraph, table

BOUNDS = "tools/generators/internal_bounds.txt"
TOPICS = "requests responses workers discovery models routing queues tenants clusters administration monitoring".split()
# unit -> the names of its multiples, the largest first
UNITS = {
    "": {"": 1},
    "bytes": {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1},
    "seconds": {"h": 3600, "min": 60, "s": 1},
    "ms": {"h": 3_600_000, "min": 60_000, "s": 1000, "ms": 1},
}
DESCRIPTION = re.compile(rf"({'|'.join(TOPICS)})(?:, in (bytes|seconds|ms)( with NUL)?)?: (.+) Beyond: (.+)")
# The name of a constant, and its value. That of a macro ends with its last line.
CONSTANT = re.compile(
    r"^(?:(?P<macro>#define)|(?:static )?constexpr [\w ]+?) (?P<name>\w+)"
    r"(?(macro)[ \t]| =)(?P<value>(?(macro)(?:.*\\\n)*.*|[^;]*))",
    re.M,
)
OPERATORS: dict[type[ast.operator], Callable[[int, int], int]] = {
    ast.Add: operator.add,
    ast.Sub: operator.sub,
    ast.Mult: operator.mul,
    ast.LShift: operator.lshift,
}
LIMITING_OPTION = re.compile(r"`--[\w-]*\b(max(?!-class)|limit|timeout|min-rate|queue|memory(?!-secs))\b")

INTRODUCTION = """Look up the limits of a node, and what happens beyond them. The first tables have the limits that are
fixed, each with the name of its constant in the sources. The last one has the [limits that options
set](#set-by-options). [errors.md](errors.md), [log-events.md](log-events.md) and [metrics.md](metrics.md) explain the
names in the last column."""
OPTIONS = """Sizes are bytes and times are seconds, unless the name or the value has another unit.
[options.md](options.md) has the ranges, and the names in the configuration file."""


@functools.cache
def constants(file: Source) -> dict[str, re.Match[str]]:
    return {found["name"]: found for found in CONSTANT.finditer(file.text)}


def value_of(tree: Tree, file: Source, name: str) -> int:
    """The value of a constant of `file`, or else of a header. Raises ValueError if it is more than arithmetic."""

    def evaluate(node: ast.expr) -> int:
        if isinstance(node, ast.Constant) and isinstance(node.value, int | float):
            return int(node.value)
        if isinstance(node, ast.Name):
            return value_of(tree, file, node.id)
        if isinstance(node, ast.BinOp) and type(node.op) in OPERATORS:
            return OPERATORS[type(node.op)](evaluate(node.left), evaluate(node.right))
        raise ValueError(name)

    for candidate in [file, *(header for header in sources(tree) if header.name.endswith(".h"))]:
        if found := constants(candidate).get(name):
            code = re.sub(r"\(size_t\)|U?INT\d+_C|(?<=\d)u\b", "", candidate.code[slice(*found.span("value"))])
            return evaluate(ast.parse(f"({code})", mode="eval").body)
    raise ValueError(name)


def shown(value: int, unit: str) -> str:
    name, size = next((name, size) for name, size in UNITS[unit].items() if value % size == 0)
    return f"{value // size:,} {name}".strip()


def internal_bounds(tree: Tree) -> set[tuple[str, str]]:
    lines = [line.split("#")[0].split() for line in tree.read(BOUNDS).splitlines()]
    return {(words[0], name) for words in lines for name in words[1:]}


def read_limits(tree: Tree) -> dict[str, list[list[str]]]:
    rows: dict[str, list[list[str]]] = {topic: [] for topic in TOPICS}
    internal = internal_bounds(tree)
    faults = []
    for file in sources(tree):
        for name, constant in constants(file).items():
            place = file.place(constant.start())
            texts = file.descriptions(constant.start(), "Limit of")
            if found := DESCRIPTION.fullmatch(" ".join(texts)):
                try:
                    value = shown(value_of(tree, file, name) - bool(found[3]), found[2] or "")
                    rows[found[1]].append([sentence(found[4])[:-1], f"`{name}`", value, sentence(found[5])])
                except ValueError, SyntaxError:
                    faults.append(f"{place}: the value of {name} cannot be read: use numbers, constants, + - * <<")
            elif not texts and (file.name, name) in internal:
                internal.remove((file.name, name))
            elif texts or re.search(r"(^|_)(MAX|MOST)(_|$)", name):
                faults.append(
                    f"{place}: limit {name} has no description: write /* Limit of TOPIC[, in UNIT]: WHAT. Beyond: "
                    f"WHAT HAPPENS. */ above it (see tools/generators/limits.py), or add it to {BOUNDS}"
                )
    refuse(
        faults + [f"{BOUNDS}: remove {name} of {file}, which is gone or described" for file, name in sorted(internal)]
    )
    return rows


def option_rows(tree: Tree) -> list[list[str]]:
    lines = [line for line in tree.run("grapevine", "--help-markdown").splitlines() if line.startswith("| ")]
    columns, *rows = [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]
    options = [dict(zip(columns, row, strict=True)) for row in rows if len(row) == len(columns)]
    return [
        [option["Flag"].split("<br>")[0], option["Default"], option["Meaning"]]
        for option in options
        if LIMITING_OPTION.match(option["Flag"])
    ]


def pages(tree: Tree) -> dict[str, str]:
    text = heading("Limits", "the constants with a comment `Limit` in `include` and `src`, and the table of options")
    text += paragraph(INTRODUCTION)
    for topic, rows in read_limits(tree).items():
        text += f"## {topic.capitalize()}\n\n" + table(["Limit", "Name", "Value", "Beyond it"], rows)
    text += "## Set by options\n\n" + paragraph(OPTIONS)
    return {"docs/reference/limits.md": text + table(["Option", "Default", "What it limits"], option_rows(tree))}

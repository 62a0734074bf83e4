"""Reads tables, calls and descriptions out of the C sources, which clang-format keeps regular enough for that.

A description is a comment that begins with a word such as "Event" or "Limit" and stands directly above what it
describes. So it costs the programs nothing, and whoever changes the code sees it.
"""

import functools
import re
from collections.abc import Iterator
from dataclasses import dataclass

from generators.page import SourceError, Tree

STRING = r'"(?:\\.|[^"\\\n])*"'
LITERAL = STRING + r"|'(?:\\.|[^'\\\n])+'"
COMMENT = r"/\*(?s:.*?)\*/|//[^\n]*"


@dataclass(frozen=True)
class Source:
    name: str
    text: str
    code: str  # the text with blanks in place of comments and of the backslashes that continue lines

    def place(self, at: int) -> str:
        return f"{self.name}:{self.text.count(chr(10), 0, at) + 1}"

    def arguments(self, opening: int) -> list[str]:
        """The items between the bracket at `opening` and its partner."""
        items: list[str] = []
        depth, start = 0, opening + 1
        for token in re.compile(LITERAL + r"|[(){},]").finditer(self.code, opening):
            depth += (token[0] in ("(", "{")) - (token[0] in (")", "}"))
            if depth == 0 or (depth == 1 and token[0] == ","):
                items.append(self.code[start : token.start()].strip())
                start = token.end()
            if depth == 0:
                return [item for item in items if item]
        raise SourceError(f"{self.place(opening)}: this bracket is not closed")

    def calls(self, pattern: str) -> Iterator[tuple[re.Match[str], list[str]]]:
        """Each match of `pattern` that a bracket follows, with the arguments."""
        for found in re.finditer(rf"(?:{pattern})\(", self.code):
            yield found, self.arguments(found.end() - 1)

    def statement(self, at: int) -> int:
        """Where the statement begins that has the position `at`."""
        start = max(self.code.rfind(end, 0, at) for end in (";\n", "{\n", "}\n")) + 1
        return at - len(self.code[start:at].lstrip())

    def descriptions(self, at: int, word: str) -> list[str]:
        """What follows `word` in the comments directly above the line of `at`. In a comment it begins a line."""
        end = self.text.rfind("\n", 0, at) + 1
        start = self.text.find("\n", len(self.code[:end].rstrip())) + 1 if self.code[:end].strip() else 0
        above = self.text[start:end].split("\n\n")[-1]
        found = []
        for comment in re.findall(COMMENT, above):
            text = re.sub(r"^\s*(/\*+|\*(?!/)) ?|\s*\*/$", "", comment, flags=re.M)
            found += [" ".join(part.split()) for part in re.split(rf"^{word}(?=[ :])", text, flags=re.M)[1:]]
        return found


def read_source(name: str, text: str) -> Source:
    def blank(found: re.Match[str]) -> str:
        return found[0] if found[0][0] in "\"'" else re.sub(r"[^\n]", " ", found[0])

    return Source(name, text, re.sub(rf"{LITERAL}|{COMMENT}|\\(?=\n)", blank, text))


@functools.cache
def sources(tree: Tree) -> list[Source]:
    paths = [path for folder in ("include", "src") for path in (tree.root / folder).rglob("*")]
    names = sorted(str(path.relative_to(tree.root)) for path in paths if path.suffix in (".c", ".h", ".cc"))
    return [read_source(name, tree.read(name)) for name in names]


def source(tree: Tree, name: str) -> Source:
    for candidate in sources(tree):
        if candidate.name == name:
            return candidate
    raise SourceError(f"there is no {name} any more: tell the generator where its table is now")


def strings(code: str) -> list[str]:
    return [re.sub(r"\\(.)", r"\1", literal[1:-1]) for literal in re.findall(STRING, code)]


def string(code: str) -> str:
    """The value of string literals that follow each other."""
    return "".join(strings(code))


def x_rows(tree: Tree, macro: str) -> list[list[str]]:
    """The rows of `#define macro(X) X(...) X(...)`."""
    for file in sources(tree):
        if body := re.search(rf"#define {macro}\(X\)(?:.*\\\n)*.*", file.text):
            return [row for found, row in file.calls(r"\bX") if body.start() < found.start() < body.end()]
    raise SourceError(f"there is no {macro} any more: tell the generator where that table is now")


def sentence(text: str) -> str:
    """A text of the sources as Markdown: a sentence, with flags and the names of metrics as code."""
    parts = " ".join(text.split()).split("`")
    parts[::2] = [re.sub(r"(?<![\w-])(--[a-z][a-z0-9-]*|gv_\w+)", r"`\1`", part) for part in parts[::2]]
    text = "`".join(parts)
    return text[:1].upper() + text[1:] + ("" if text.endswith((".", "?")) else ".")


def code_list(names: list[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def refuse(faults: list[str]) -> None:
    if faults:
        raise SourceError(*faults)

"""Reads the clients' configuration from the manual, so that the tests run the lines that users copy."""

import re
from dataclasses import dataclass
from pathlib import Path

DOCS = Path(__file__).resolve().parents[3] / "docs"
PAGES = ("serve/coding-agents.md", "deploy/gateways.md")
# The pages' placeholders.
ADDRESS = "grapevine.example:30000"
MODEL = "my-model"
KEY = "my-key"


@dataclass(frozen=True)
class Block:
    language: str
    file: str | None  # below the home folder, if the line before the block ends with "`~/FILE`:"
    text: str


def blocks_of(heading: str, port: int) -> list[Block]:
    """The code blocks of one section, for a cluster at that port of this machine."""
    page = "".join((DOCS / name).read_text(encoding="utf-8") for name in PAGES)
    section = re.search(rf"^##+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", page, re.M | re.S)
    if not section:
        raise LookupError(f"none of {PAGES} has a section '{heading}'")
    found = re.findall(r"(?:`~/(\S+)`:\n\n)?^```(\w+)\n(.*?)^```$", section[1], re.M | re.S)
    address = f"127.0.0.1:{port}"
    return [Block(language, file or None, text.replace(ADDRESS, address)) for file, language, text in found]


def wildcard_alias() -> str:
    """The value of --model-alias that gives all names to one model."""
    found = re.search(r"`--model-alias '(\*=[^']+)'`", (DOCS / PAGES[0]).read_text(encoding="utf-8"))
    if not found:
        raise LookupError(f"{PAGES[0]} has no wildcard alias")
    return found[1]


def code_of(heading: str, language: str, port: int, numbers: tuple[int, ...] = ()) -> str:
    """The blocks of one language: those with these numbers, counted from 0, or else all."""
    texts = [block.text for block in blocks_of(heading, port) if block.language == language]
    return "".join([texts[number] for number in numbers] or texts)

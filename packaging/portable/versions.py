"""The order of Debian's versions, as deb-version(7) defines it."""

from __future__ import annotations

import re
from itertools import zip_longest


def weight(character: str) -> int:
    """A tilde sorts before the end of the text, which weighs 0, and letters before all other characters."""
    if character == "~":
        return -1
    return ord(character) if character.isalpha() else ord(character) + 256


def segments(part: str) -> list[tuple[list[int], int]]:
    return [([*map(weight, text), 0], int(number or 0)) for text, number in re.findall(r"(\D*)(\d*)", part)]


def parts(version: str) -> tuple[str, str, str]:
    epoch, rest = version.split(":", 1) if ":" in version else ("", version)
    upstream, revision = rest.rsplit("-", 1) if "-" in rest else (rest, "")
    return epoch, upstream, revision


def is_newer(version: str, other: str) -> bool:
    for part, other_part in zip(parts(version), parts(other)):
        for segment, other_segment in zip_longest(segments(part), segments(other_part), fillvalue=([0], 0)):
            if segment != other_segment:
                return segment > other_segment
    return False

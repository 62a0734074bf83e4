"""Moves the pins of debian.lock to the newest versions of Debian's stable release. It needs dpkg to compare them."""

from __future__ import annotations

import datetime
import functools
import lzma
import re
import subprocess

from portable import debian

SUITES = ("trixie", "trixie-security")
HEADER = """\
# Files of Debian 13, as of {day}. `tools/build-portable --update` rewrites this list from its first three columns.
# group package architecture version sha256 path
"""


@functools.cache
def index(architecture: str) -> list[str]:
    """The archive's paragraphs, one for each version of each package."""
    name = "source/Sources.xz" if architecture == "source" else f"binary-{architecture}/Packages.xz"
    texts = [lzma.decompress(debian.download(f"dists/{suite}/main/{name}")).decode() for suite in SUITES]
    return [paragraph for text in texts for paragraph in text.split("\n\n")]


def is_newer(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other], check=False).returncode == 0


def newest(package: str, architecture: str) -> dict[str, str]:
    best: dict[str, str] = {}
    for paragraph in index("amd64" if architecture == "all" else architecture):
        if paragraph.startswith(f"Package: {package}\n"):
            fields = dict(re.findall(r"^(\S+): ?(.*(?:\n .*)*)", paragraph, re.MULTILINE))
            if not best or is_newer(fields["Version"], best["Version"]):
                best = fields
    if not best:
        raise SystemExit(f"Debian has no package {package} for {architecture}. Correct {debian.LOCK.name}.")
    return best


def files_of(fields: dict[str, str]) -> list[tuple[str, str]]:
    """The checksum and path of each file that is needed."""
    if "Filename" in fields:
        return [(fields["SHA256"], fields["Filename"])]
    archives = re.findall(r"(\w{64}) \d+ (\S+\.(?:orig|debian)\.tar\.\w+)$", fields["Checksums-Sha256"], re.MULTILINE)
    return [(sha256, f"{fields['Directory']}/{name}") for sha256, name in archives]


def update_lock() -> None:
    text = HEADER.format(day=datetime.date.today())
    for group, package, architecture in dict.fromkeys(tuple(row[:3]) for row in debian.lock_rows()):
        fields = newest(package, architecture)
        for sha256, path in files_of(fields):
            text += " ".join(debian.Pin(group, package, architecture, fields["Version"], sha256, path)) + "\n"
    debian.LOCK.write_text(text)

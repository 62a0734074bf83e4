"""Moves pins to the newest versions of Debian 13: all of them on request, and those that Debian has removed."""

from __future__ import annotations

import datetime
import functools
import lzma
import re
import sys

from portable import debian, signed
from portable.versions import is_newer

SUITES = ("trixie", "trixie-security")
HEADER = """\
# Files of Debian 13, as of {day}. `tools/build-portable --update` rewrites this list from its first three columns.
# group package architecture version sha256 path
"""


@functools.cache
def index(architecture: str) -> list[str]:
    """The archive's paragraphs, one for each version of each package."""
    name = "source/Sources.xz" if architecture == "source" else f"binary-{architecture}/Packages.xz"
    texts = [lzma.decompress(signed.download(suite, f"main/{name}")).decode() for suite in SUITES]
    return [paragraph for text in texts for paragraph in text.split("\n\n")]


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


def newest_pins(group: str, package: str, architecture: str) -> list[debian.Pin]:
    fields = newest(package, architecture)
    return [debian.Pin(group, package, architecture, fields["Version"], *file) for file in files_of(fields)]


def lock_text(pins: list[debian.Pin]) -> str:
    return HEADER.format(day=datetime.date.today()) + "".join(" ".join(pin) + "\n" for pin in pins)


def update_lock() -> None:
    packages = dict.fromkeys(tuple(row[:3]) for row in debian.lock_rows(debian.LOCK))
    debian.LOCK.write_text(lock_text([pin for package in packages for pin in newest_pins(*package)]))


def replace(removed: debian.Pin) -> None:
    """The version may stay the same, because a point release moves security updates into the main archive."""
    successors = newest_pins(*removed[:3])
    version = successors[0].version
    if is_newer(removed.version, version):
        raise SystemExit(f"The mirror's {removed.package} {version} is older than the pin. Set GV_MIRROR to another.")
    for pin in successors:
        debian.fetch(pin)
    print(f"The mirror lacks {removed.path}. Taking version {version} from Debian's signed index.", file=sys.stderr)
    others = [pin for pin in debian.all_pins() if pin[:3] != removed[:3]]
    debian.write_atomically(debian.amended_lock(), lock_text(others + successors).encode())


def fetch_or_replace(pins: list[debian.Pin]) -> None:
    """Call this before reading versions from the pins, so that the notices name what is really built."""
    for pin in pins:
        try:
            if pin in debian.all_pins():  # The files of a package are replaced together.
                debian.fetch(pin)
        except debian.DownloadError:
            replace(pin)

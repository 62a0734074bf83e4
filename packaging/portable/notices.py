"""The list of what is linked into the portable programs, and the licences that must go with them."""

from __future__ import annotations

import re
import shutil
from pathlib import Path

from portable import debian
from portable.libraries import Library, files_of
from portable.toolchain import GCC, GLIBC

SOURCES = """\
Each library is built from the Debian package that its file names, without changes but Debian's own.
Its source code is in Debian's archive, and stays in Debian's snapshots, under that name and version.
Where a file refers to /usr/share/common-licenses, the text is in the file of that name in this folder.
"""


def read_license(package: str, path: str) -> bytes:
    """A text from one of the packages that are pinned only for their licences."""
    pin = next(pin for pin in debian.all_pins() if (pin.group, pin.package) == ("licenses", package))
    with debian.open_deb(pin) as files:
        file = files.extractfile(f"./usr/share/{path}")
        assert file is not None
        return file.read()


def upstream_version(version: str) -> str:
    """1.3.1 for Debian's 1:1.3.dfsg+really1.3.1-1."""
    return re.split(r"[-+~]", re.sub(r"^.*(:|really)", "", version))[0]


def component_list(libraries: list[Library], arch: str) -> str:
    lines = [f"Portable build for {arch}, which needs glibc {GLIBC} or newer. These components are linked in:"]
    for library in libraries:
        version = files_of(library, arch)[0].version
        lines.append(f"{library.name} {upstream_version(version)} ({library.license}; Debian {version})")
    lines.append(f"gcc-runtime {GCC[arch]} (GPL-3.0-or-later WITH GCC-exception-3.1; conda-forge)")
    return "\n  ".join(lines) + "\n"


def write_licenses(prefixes: dict[Library, Path], arch: str, folder: Path) -> None:
    texts = {"README": SOURCES.encode(), "gcc-runtime": read_license("gcc-14-base", "doc/gcc-14-base/copyright")}
    for library, prefix in prefixes.items():
        origin = f"From Debian's {library.package} {files_of(library, arch)[0].version}.\n\n"
        texts[library.name] = origin.encode() + (prefix / "license.txt").read_bytes()
    for name in set(re.findall(rb"/usr/share/common-licenses/([\w.-]*\w)", b"".join(texts.values()))):
        texts[name.decode()] = read_license("base-files", f"common-licenses/{name.decode()}")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    for name, text in texts.items():
        (folder / f"{name}.txt").write_bytes(text)

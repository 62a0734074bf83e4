"""Pack the portable programs, and print the paths of the packages. docs/start/install.md describes the formats."""

from __future__ import annotations

import argparse
import hashlib
import os
import sys
from pathlib import Path

from portable.debian import ARCHITECTURES

from . import deb, image, source, tarball, wheel
from .build import Build, PackageError, build_portable

FORMATS = {"wheel": wheel.write, "tarball": tarball.write, "deb": deb.write, "image": image.write}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/package",
        description=__doc__,
        epilog="Without arguments, it builds a Debian package against the libraries of this system.",
    )
    parser.add_argument("formats", nargs="+", choices=[*FORMATS, "all"], metavar="FORMAT", help="%(choices)s")
    aliases = {alias: arch for arch, alias in ARCHITECTURES.items()}
    programs = parser.add_mutually_exclusive_group()
    programs.add_argument(
        "--arch",
        action="append",
        type=lambda name: aliases.get(name, name),
        choices=[*ARCHITECTURES, "all"],
        help="what to build for (default: this machine)",
    )
    programs.add_argument("--from", dest="build", type=Path, help="pack this folder of tools/build-portable as it is")
    parser.add_argument(
        "--into", type=Path, default=source.ROOT / "build/dist", metavar="FOLDER", help="(default: build/dist)"
    )
    return parser.parse_args()


def check_portable(build: Build) -> None:
    if needs := build.host_dependencies():
        raise PackageError(f"{build.folder} is not portable: it needs {', '.join(needs)}; use tools/build-portable")
    if not (build.folder / "components.txt").exists() or not any(build.folder.glob("licenses/*")):
        raise PackageError(f"{build.folder} lacks components.txt or licenses; use tools/build-portable")


def write_checksums(folder: Path) -> None:
    """List the packages of earlier runs too, so that formats and architectures can be built one by one."""
    packages = sorted(path for path in folder.glob("grapevine[-_]*") if path.is_file())
    lines = (f"{hashlib.sha256(path.read_bytes()).hexdigest()}  {path.name}\n" for path in packages)
    (folder / "SHA256SUMS").write_text("".join(lines))


def main() -> None:
    arguments = parse_arguments()
    arches = arguments.arch or [os.uname().machine]
    if arguments.build:
        builds = [Build(arguments.build)]
    else:
        builds = [build_portable(arch) for arch in (ARCHITECTURES if "all" in arches else arches)]
    into = arguments.into.resolve()
    for build in builds:
        check_portable(build)
        into.mkdir(parents=True, exist_ok=True)
        for name in FORMATS if "all" in arguments.formats else arguments.formats:
            print(FORMATS[name](build, into), flush=True)
            write_checksums(into)


if __name__ == "__main__":
    try:
        main()
    except (PackageError, OSError) as error:
        sys.exit(f"tools/package: {error}")

"""The build backend (PEP 517) behind `pip install .`.

It links against the host's libraries where CMake finds them all, because that is faster and downloads nothing.
Otherwise it makes the portable build.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from portable.toolchain import find_conda

from . import source, wheel
from .archive import Entry, read_file, subtree, to_gzip, to_tar
from .build import Build, PackageError, build_portable

NO_WAY_TO_BUILD = """this system lacks a tool or a library, which the output above names. Do one of these and try again:
  - Install the compiler and the libraries. In a clone, tools/setup does so on any distribution, also without root.
  - Put micromamba, mamba or conda on the PATH. The portable build then fetches all it needs, without root.
    Outside Debian and Ubuntu it also needs GV_MIRROR; see docs/internals/builds.md."""


def build_programs() -> Build:
    if sys.platform != "linux":
        raise PackageError("it runs only on Linux")
    folder = source.ROOT / "build/release"
    if subprocess.run([source.ROOT / "tools/build", "release"]).returncode == 0:
        return Build(folder)
    if (folder / "build.ninja").exists():  # CMake has found everything, so nothing was missing.
        raise PackageError(f"tools/build release failed; if the system has changed, delete {folder}")
    if not find_conda():
        raise PackageError(NO_WAY_TO_BUILD)
    print("This system lacks a tool or a library, so the portable build is made.", flush=True)
    return build_portable(os.uname().machine)


def prepare_metadata_for_build_wheel(metadata_directory: str, config_settings: object = None) -> str:
    """Tell pip the name and the version, for which it would otherwise compile everything."""
    info = Path(metadata_directory, f"grapevine-{source.version()}.dist-info")
    info.mkdir(exist_ok=True)
    (info / "METADATA").write_bytes(wheel.metadata(source.version()))
    return info.name


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    try:
        return wheel.write(build_programs(), Path(wheel_directory)).name
    except PackageError as error:
        sys.exit(f"\nGrapevine cannot be built: {error}")


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    tree = {name: read_file(source.ROOT / name) for name in source.files()}
    tree["PKG-INFO"] = Entry(wheel.metadata(source.version()))
    stem = f"grapevine-{source.version()}"
    path = Path(sdist_directory, f"{stem}.tar.gz")
    path.write_bytes(to_gzip(to_tar(subtree(tree, "", f"{stem}/"))))
    return path.name

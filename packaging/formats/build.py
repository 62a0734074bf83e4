"""A finished CMake build folder: what it installs, and on which systems its programs run."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from portable.programs import PROGRAMS, foreign_needs
from portable.toolchain import find_qemu

from . import source
from .archive import Tree, read_tree

ELF_MACHINES = {62: "x86_64", 183: "aarch64"}
DOC = "share/doc/grapevine/"


class PackageError(Exception):
    """Its text tells the user what happened and what to do."""


def run(*command: str | Path, **variables: str) -> str:
    """Return the output of a command, which runs with more `variables` in its environment."""
    done = subprocess.run(command, env=os.environ | variables, stdout=subprocess.PIPE, text=True, umask=0o022)
    if done.returncode != 0:
        raise PackageError(f"{' '.join(map(str, command))} failed\n{done.stdout}")
    return done.stdout


class Build:
    def __init__(self, folder: Path) -> None:
        self.folder = folder.resolve()
        self.programs = [self.folder / "bin" / name for name in PROGRAMS]
        for path in (self.folder / "CMakeCache.txt", *self.programs, self.folder / "manual/grapevine.yaml"):
            if not path.exists():
                raise PackageError(f"{path} is missing; build the target `all` first")
        text = (self.folder / "CMakeCache.txt").read_text()
        self.cache: dict[str, str] = dict(re.findall(r"^(\w+):\w+=(.*)", text, re.M))
        self.version = self.cache["CMAKE_PROJECT_VERSION"]
        with self.programs[0].open("rb") as program:
            machine = int.from_bytes(program.read(20)[18:], "little")
        self.arch = ELF_MACHINES.get(machine, os.uname().machine)  # There is no cross build for other machines.

    def host_dependencies(self) -> list[str]:
        """Return what keeps the programs from being portable."""
        return sorted(set(foreign_needs(run(self.cache["CMAKE_OBJDUMP"], "-p", *self.programs))))

    def installed(self) -> Tree:
        """Return what `cmake --install` puts below /usr/local."""
        with tempfile.TemporaryDirectory() as root:
            options = ("--prefix", "/usr/local", "--strip")
            run(self.cache["CMAKE_COMMAND"], "--install", self.folder, *options, DESTDIR=root)
            return read_tree(Path(root, "usr/local"))


def build_portable(arch: str) -> Build:
    if arch != os.uname().machine and not find_qemu(arch):
        raise PackageError(f"the manual pages are made by running the programs for {arch}; install qemu-user")
    if subprocess.run([source.ROOT / "tools/build-portable", arch, "all"], stdout=sys.stderr).returncode != 0:
        raise PackageError(f"tools/build-portable {arch} failed; its output above says why")
    return Build(source.ROOT / f"build/portable-{arch}")

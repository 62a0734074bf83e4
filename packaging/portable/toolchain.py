"""The compiler and the build tools, from conda-forge. Its sysroot decides which glibc the programs need."""

from __future__ import annotations

import fcntl
import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from portable.debian import CACHE

CONDA_CREATE = Path(__file__).resolve().parents[1] / "setup/conda-create"
GCC = {"x86_64": "16.2.0", "aarch64": "15.2.0"}  # GCC 16 is untested for arm64.
GLIBC = "2.28"
COMPILERS = {
    "x86_64": "gxx_impl_linux-64={gcc} sysroot_linux-64={glibc} binutils_impl_linux-64=2.46.1",
    "aarch64": "gxx_impl_linux-aarch64={gcc} sysroot_linux-aarch64={glibc} binutils_impl_linux-aarch64=2.45.1",
}
# Tools that put no code into the programs may have any version.
TOOLS = "protobuf-c=1.5.2 cmake=4.4 ninja make perl pkg-config patch autoconf automake libtool"
# These variables would let the headers, libraries or flags of the host into the build.
HOST_SETTINGS = re.compile(
    r"(C|CXX|CPP|LD)FLAGS|CPATH|\w+_INCLUDE_PATH|LIBRARY_PATH|LD_RUN_PATH|(PKG_CONFIG|CMAKE)_\w+"
)


def cached(name: str, inputs: object, make: Callable[[Path], None]) -> Path:
    """The folder that `make` fills, once for the same inputs. What an interrupted run has left is made again."""
    folder = CACHE / f"{name}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:12]}"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with Path(f"{folder}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / ".complete").exists():
            print(f"Preparing {name} ...", file=sys.stderr)
            shutil.rmtree(folder, ignore_errors=True)
            make(folder)
            (folder / ".complete").touch()
    return folder


def find_conda() -> str | None:
    return shutil.which("micromamba") or shutil.which("mamba") or shutil.which("conda")


def find_qemu(arch: str) -> str | None:
    return shutil.which(f"qemu-{arch}-static") or shutil.which(f"qemu-{arch}")


def install(packages: list[str], folder: Path) -> None:
    subprocess.run([CONDA_CREATE, folder, *packages], check=True)
    # This gcc makes every program search the toolchain's folder for libraries, which a shipped one must not do.
    for specs in folder.glob("lib/gcc/*/*/specs"):
        text = specs.read_text().replace(f"-rpath {folder}/lib", "")
        specs.unlink()  # It may be a hard link into conda's cache.
        specs.write_text(text)


class Toolchain:
    def __init__(self, arch: str) -> None:
        packages = f"{COMPILERS[arch]} {TOOLS}".format(gcc=GCC[arch], glibc=GLIBC).split()
        self.arch = arch
        self.triple = f"{arch}-conda-linux-gnu"
        self.is_foreign = arch != platform.machine()
        inputs = (platform.machine(), packages)
        self.folder = cached(f"{arch}/toolchain", inputs, lambda folder: install(packages, folder))
        self.sysroot = self.folder / self.triple / "sysroot"

    def activate(self) -> None:
        """Make this the toolchain of every program that is started from now on."""
        for name in list(filter(HOST_SETTINGS.fullmatch, os.environ)):
            del os.environ[name]
        os.environ["PATH"] = f"{self.folder}/bin:{os.environ['PATH']}"
        os.environ["PKG_CONFIG_LIBDIR"] = str(self.sysroot)
        for name, tool in {"CC": "gcc", "CXX": "g++", "AR": "ar", "RANLIB": "ranlib"}.items():
            os.environ[name] = f"{self.triple}-{tool}"

    def cmake_options(self) -> list[str]:
        options = ["-GNinja", "-DCMAKE_BUILD_TYPE=Release"]
        if self.is_foreign:
            options += ["-DCMAKE_SYSTEM_NAME=Linux", f"-DCMAKE_SYSTEM_PROCESSOR={self.arch}"]
        return options

"""Builds the programs so that they need nothing of the host but glibc 2.28, into build/portable-ARCH.

It needs conda-forge, a Debian mirror (the system's, or GV_MIRROR), and no root. The compiler and the libraries are kept
in ~/.cache/grapevine/portable. With qemu-user, the tests of a foreign architecture run too.
"""

from __future__ import annotations

import argparse
import platform
import re
import shutil
import subprocess
from pathlib import Path

from portable import debian, libraries, notices
from portable.toolchain import GLIBC, Toolchain, find_qemu
from portable.update import fetch_or_replace, update_lock

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = ["grapevine", "vinectl", "mockworker"]
PARTS_OF_GLIBC = re.compile(r"(lib(c|m|dl|rt|pthread)|ld-linux-[\w-]+)\.so\.\d")


def configure(toolchain: Toolchain, prefixes: list[Path], components: str, build: Path) -> None:
    options = [
        *toolchain.cmake_options(),
        "-DGV_PORTABLE=ON",
        "-DGV_LTO=ON",
        f"-DCMAKE_PREFIX_PATH={';'.join(map(str, prefixes))}",
        f"-DPROTOC_C={toolchain.folder}/bin/protoc;--plugin={toolchain.folder}/bin/protoc-gen-c",
    ]
    emulator = find_qemu(toolchain.arch)
    if toolchain.is_foreign and emulator:
        options.append(f"-DCMAKE_CROSSCOMPILING_EMULATOR={emulator};-L;{toolchain.sysroot}")
    if shutil.which("ccache"):
        options += ["-DCMAKE_C_COMPILER_LAUNCHER=ccache", "-DCMAKE_CXX_COMPILER_LAUNCHER=ccache"]
    stamp, wanted = build / "configured.txt", "\n".join([*options, components])
    if stamp.exists() and stamp.read_text() == wanted:
        return
    # CMake remembers where it has found each library, and would go on linking the one of an earlier pin.
    shutil.rmtree(build, ignore_errors=True)
    build.mkdir(parents=True)
    (build / "sysroot").symlink_to(toolchain.sysroot)
    (build / "components.txt").write_text(components)
    subprocess.run(["cmake", "-S", ROOT, "-B", build, "--log-level=WARNING", *options], check=True)
    stamp.write_text(wanted)


def foreign_needs(headers: str) -> list[str]:
    """What a program asks of its host beyond the old glibc, by the output of `objdump -p`."""
    needs = [name for name in re.findall(r"NEEDED +(\S+)", headers) if not PARTS_OF_GLIBC.fullmatch(name)]
    needs += re.findall(r"(?:RPATH|RUNPATH) +(\S+)", headers)
    newest = int(GLIBC.partition(".")[2])
    return needs + [f"glibc 2.{minor}" for minor in re.findall(r"GLIBC_2\.(\d+)", headers) if int(minor) > newest]


def build_programs(arch: str, targets: list[str]) -> None:
    if not re.fullmatch(r"[\w./@+-]+", str(debian.CACHE)):
        raise SystemExit(f"The libraries' build scripts cannot handle the path {debian.CACHE}. Set XDG_CACHE_HOME.")
    build = ROOT / "build" / f"portable-{arch}"
    fetch_or_replace(debian.pins("libraries", arch) + debian.pins("licenses", "x86_64"))
    toolchain = Toolchain(arch)
    toolchain.activate()
    prefixes = {library: libraries.build(library, toolchain) for library in libraries.LIBRARIES}
    shipped = {library: prefix for library, prefix in prefixes.items() if library.license}
    configure(toolchain, list(prefixes.values()), notices.component_list(list(shipped), arch), build)
    notices.write_licenses(shipped, arch, build / "licenses")
    subprocess.run(["cmake", "--build", build, "--", *targets], check=True)
    for program in filter(Path.exists, (build / "bin" / name for name in PROGRAMS)):
        if needs := foreign_needs(subprocess.check_output([f"{toolchain.triple}-objdump", "-p", program], text=True)):
            raise SystemExit(f"{program} is not portable: it needs {', '.join(needs)}.")


def main() -> None:
    parser = argparse.ArgumentParser(prog="tools/build-portable", description=__doc__)
    parser.add_argument("arch", nargs="?", choices=debian.ARCHITECTURES, default=platform.machine())
    parser.add_argument("targets", nargs="*", default=["all", *PROGRAMS], help="CMake's; by default what is shipped")
    parser.add_argument("--update", action="store_true", help="pin Debian's newest versions, and build nothing")
    arguments = parser.parse_args()
    try:
        if arguments.update:
            update_lock()
        else:
            build_programs(arguments.arch, arguments.targets)
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"tools/build-portable: {error.cmd[0]} has failed; its output above says why.") from None


if __name__ == "__main__":
    main()

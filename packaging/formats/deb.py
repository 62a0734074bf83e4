"""The Debian package of cmake/package.cmake, for programs that need no library but glibc."""

import os
import re
import shutil
import tempfile
from pathlib import Path

from portable.debian import ARCHITECTURES
from portable.toolchain import GLIBC

from . import source
from .build import Build, run


def write(build: Build, into: Path) -> Path:
    config = build.folder / "CPackConfig.cmake"
    (depends,) = re.findall(r'^set\(CPACK_DEBIAN_PACKAGE_DEPENDS "(.*)"\)', config.read_text(), re.M)
    settings = {
        "CPACK_DEBIAN_PACKAGE_ARCHITECTURE": ARCHITECTURES[build.arch],
        "CPACK_DEBIAN_PACKAGE_SHLIBDEPS": "OFF",  # It would describe the system that packs.
        "CPACK_DEBIAN_PACKAGE_DEPENDS": f"libc6 (>= {GLIBC}), {depends}",
        "CPACK_PACKAGE_CONTACT": os.environ.get("GV_MAINTAINER") or build.cache["GV_MAINTAINER"],
    }
    options = [word for name, value in settings.items() for word in ("-D", f"{name}={value}")]
    with tempfile.TemporaryDirectory() as work:
        cpack = build.cache["CMAKE_CPACK_COMMAND"]
        run(cpack, "--config", config, "-B", work, *options, SOURCE_DATE_EPOCH=str(source.epoch()))
        (made,) = Path(work).glob("*.deb")
        return shutil.copyfile(made, into / made.name)

"""How each library is built from Debian's sources. Debian's own static libraries would need a newer glibc."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from portable import debian
from portable.toolchain import Toolchain, cached

# With a section for each function, the linker can drop those that nobody calls.
FLAGS = "-O2 -fPIE -fstack-protector-strong -fstack-clash-protection -D_FORTIFY_SOURCE=2"
FLAGS += " -ffunction-sections -fdata-sections"


class Library(NamedTuple):
    name: str
    package: str  # in debian.lock
    license: str | None  # as SPDX names it; None for a library that is not shipped
    recipe: str  # a shell script that runs in the unpacked package, and installs into $PREFIX


def with_cmake(options: str, folder: str = ".") -> str:
    common = "-DCMAKE_INSTALL_PREFIX=$PREFIX -DCMAKE_INSTALL_LIBDIR=lib -DBUILD_SHARED_LIBS=OFF -DBUILD_TESTING=OFF"
    common += " -DCMAKE_POLICY_VERSION_MINIMUM=3.5"  # Without it, CMake refuses the older libraries.
    own = " ".join(f"-D{option}" for option in options.split())
    # Like Debian, this keeps the libraries' assertions and does not take CMake's -O3.
    flags = "-DCMAKE_C_FLAGS_RELEASE= -DCMAKE_CXX_FLAGS_RELEASE="
    return f"cmake -S {folder} -B _build $CMAKE_OPTIONS {common} {flags} {own}; ninja -C _build -j$JOBS install"


def with_autotools(options: str = "", generate: str = "autoreconf --force --install") -> str:
    common = "--host=$TRIPLE --prefix=$PREFIX --libdir=$PREFIX/lib --disable-shared --disable-dependency-tracking"
    return f"{generate}; ./configure {common} {options}; make -j$JOBS install"


# The host's openssl.cnf and modules are made for the host's OpenSSL, so this one loads neither. The protocols and
# algorithms that are left out are those that no node offers.
OPENSSL = """
perl Configure linux-$ARCH --prefix=$PREFIX --libdir=lib --openssldir=/etc/ssl enable-ec_nistp_64_gcc_128 \
    no-shared no-module no-dso no-engine no-autoload-config no-apps no-docs no-tests no-legacy no-quic no-dtls \
    no-cmp no-cms no-comp no-ct no-srp no-ts no-aria no-bf no-camellia no-cast no-ec2m no-idea no-md4 no-mdc2 \
    no-rc2 no-rc4 no-seed no-sm2 no-sm3 no-sm4 no-whirlpool
make -j$JOBS build_libs ENGINESDIR=/nonexistent MODULESDIR=/nonexistent
make install_dev
"""
# Engines publish their events over plain TCP. The other transports would bring a dozen more libraries.
ZEROMQ = """BUILD_SHARED=OFF BUILD_TESTS=OFF WITH_DOCS=OFF WITH_PERF_TOOL=OFF ENABLE_CPACK=OFF ENABLE_DRAFTS=OFF
    ENABLE_WS=OFF ENABLE_CURVE=OFF WITH_LIBSODIUM=OFF WITH_LIBBSD=OFF WITH_TLS=OFF
    ZMQ_HAVE_SOCK_CLOEXEC=1 ZMQ_HAVE_O_CLOEXEC=1 ZMQ_HAVE_EVENTFD_CLOEXEC=1"""
# Its file for pkg-config is right only if the folders are given in full.
MSGPACK = """MSGPACK_BUILD_TESTS=OFF MSGPACK_BUILD_EXAMPLES=OFF
    CMAKE_INSTALL_LIBDIR=$PREFIX/lib CMAKE_INSTALL_INCLUDEDIR=$PREFIX/include"""
ZSTD = "ZSTD_BUILD_SHARED=OFF ZSTD_BUILD_PROGRAMS=OFF ZSTD_LEGACY_SUPPORT=OFF ZSTD_BUILD_DICTBUILDER=OFF"
# Generating llhttp's source takes Node.js. Debian's archive of it calls nothing that an old glibc lacks.
LLHTTP = "mkdir $PREFIX/lib; cp usr/lib/*/libllhttp.a $PREFIX/lib; cp -r usr/include $PREFIX"

LIBRARIES = (
    Library("c-ares", "c-ares", "MIT", with_cmake("CARES_STATIC=ON CARES_SHARED=OFF CARES_BUILD_TOOLS=OFF")),
    Library("cunit", "cunit", None, with_autotools()),
    Library("jansson", "jansson", "MIT", with_autotools()),
    Library("libsodium", "libsodium", "ISC", with_autotools()),
    Library("libuv", "libuv1", "MIT", with_autotools(generate="sh autogen.sh")),
    Library("libyaml", "libyaml", "MIT", with_autotools()),
    Library("libzmq", "zeromq3", "MPL-2.0", with_cmake(ZEROMQ)),
    Library("llhttp", "libllhttp-dev", "MIT", LLHTTP),
    Library("msgpack-c", "msgpack-c", "BSL-1.0", with_cmake(MSGPACK)),
    Library("nghttp2", "nghttp2", "MIT", with_cmake("ENABLE_LIB_ONLY=ON BUILD_STATIC_LIBS=ON ENABLE_DOC=OFF")),
    Library("openssl", "openssl", "Apache-2.0", OPENSSL),
    Library("protobuf-c", "protobuf-c", "BSD-2-Clause", with_autotools("--disable-protoc")),
    Library("simdjson", "simdjson", "Apache-2.0", with_cmake("SIMDJSON_DEVELOPER_MODE=OFF")),
    Library("xxhash", "xxhash", "BSD-2-Clause", with_cmake("XXHASH_BUILD_XXHSUM=OFF", "cmake_unofficial")),
    Library("zlib", "zlib", "Zlib", "./configure --static --prefix=$PREFIX; make -j$JOBS install"),
    Library("zstd", "libzstd", "BSD-3-Clause", with_cmake(ZSTD, "build/cmake")),
)
LICENSE_FILES = ("LICENSE*", "COPYING*", "NOTICE*", "debian/copyright", "usr/share/doc/*/copyright")


def files_of(library: Library, arch: str) -> list[debian.Pin]:
    return [pin for pin in debian.pins("libraries", arch) if pin.package == library.package]


def install(library: Library, toolchain: Toolchain, prefix: Path) -> None:
    source, log = prefix / "source", prefix / "build.log"
    debian.unpack(files_of(library, toolchain.arch), source)
    notices = [file for pattern in LICENSE_FILES for file in sorted(source.glob(pattern))]
    (prefix / "license.txt").write_bytes(b"\n\n".join(file.read_bytes() for file in notices))
    flags = f"{FLAGS} -ffile-prefix-map={source}={library.name}"
    variables = {
        "PREFIX": str(prefix),
        "ARCH": toolchain.arch,
        "TRIPLE": toolchain.triple,
        "CMAKE_OPTIONS": shlex.join(toolchain.cmake_options()),
        "JOBS": str(len(os.sched_getaffinity(0))),
        "CFLAGS": flags,
        "CXXFLAGS": flags,
    }
    with log.open("w") as out:
        command = ["sh", "-ec", library.recipe]
        ended = subprocess.run(command, cwd=source, env=os.environ | variables, stdout=out, stderr=out, check=False)
    if ended.returncode != 0:
        raise SystemExit(f"{log.read_text()[-2000:]}\n{library.name} did not build. The whole output is in {log}.")
    shutil.rmtree(source)


def build(library: Library, toolchain: Toolchain) -> Path:
    """The library's prefix. Each has its own, so that a new pin builds only that library again."""
    inputs = (library.recipe, FLAGS, toolchain.folder, [pin.sha256 for pin in files_of(library, toolchain.arch)])
    return cached(f"{toolchain.arch}/{library.name}", inputs, lambda prefix: install(library, toolchain, prefix))

"""Each format is installed by the tool that users install it with, and its programs run."""

import base64
import csv
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import unittest
import zipfile
from collections.abc import Callable
from pathlib import Path
from unittest import mock

from formats import archive, backend, deb, image, source, tarball, wheel
from formats.__main__ import write_checksums
from formats.build import DOC, Build, run

BUILD = Build(Path(os.environ["GV_BIN"]).parent)
PROGRAMS = ["grapevine", "grapevine-mockworker", "vinectl"]
PIP = (sys.executable, "-m", "pip", "--no-cache-dir", "--disable-pip-version-check")


def write_image(build: Build, into: Path) -> Path:
    """The programs of the dev build need this system's libraries, so those are the base."""
    libraries = set(re.findall(r"/(\S+) \(0x", run("ldd", *build.programs)))
    return image.write_on_base(build, into, {name: archive.read_file(Path("/", name)) for name in libraries})


def attempt(*command: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, env=os.environ | variables, capture_output=True, text=True)


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory(suffix=" with space")))
        self.venv = self.work / "venv"

    def pip_of_new_venv(self) -> tuple[str, ...]:
        run(sys.executable, "-m", "venv", "--without-pip", self.venv)
        return (*PIP, "--python", str(self.venv / "bin/python"))

    def assert_installed(self, prefix: Path) -> None:
        for name in PROGRAMS:
            self.assertNotIn(".symtab", run("readelf", "--sections", prefix / "bin" / name), "native and stripped")
            self.assertIn("--", run(prefix / "bin" / name, "--help"))
        self.assertIn(BUILD.version, run(prefix / "bin/grapevine", "--version"))
        expected = archive.subtree(BUILD.installed(), "share/", "")
        self.assertLessEqual({"doc/grapevine/LICENSE", "man/man8/grapevine.8.gz"}, set(expected))
        found = archive.read_tree(prefix / "share")
        self.assertEqual([name for name in expected if found.get(name) != expected[name]], [])


class Formats(Case):
    def pack(self, write: Callable[[Build, Path], Path]) -> Path:
        """Pack twice, and require the same bytes in spite of another time, time zone and umask."""
        first = write(BUILD, self.work).read_bytes()
        time.sleep(2)  # ZIP counts time in steps of this length.
        umask = os.umask(0o077)
        with mock.patch.dict(os.environ, TZ="XYZ-9"):
            path = write(BUILD, self.work)
        os.umask(umask)
        self.assertTrue(path.read_bytes() == first, f"{path.name} is not reproducible")
        return path

    def test_pip_installs_and_removes_the_wheel(self) -> None:
        path = self.pack(wheel.write)
        with zipfile.ZipFile(path) as packed:
            rows = list(csv.reader(packed.read(f"grapevine-{BUILD.version}.dist-info/RECORD").decode().splitlines()))
            self.assertCountEqual([row[0] for row in rows], packed.namelist())
            for name, digest, size in rows[:-1]:  # pip does not verify them, but other installers do.
                data = packed.read(name)
                recorded = base64.urlsafe_b64decode(digest.removeprefix("sha256=") + "=")
                self.assertEqual((recorded, int(size)), (hashlib.sha256(data).digest(), len(data)))
        pip = self.pip_of_new_venv()
        before = set(archive.read_tree(self.venv))
        run(*pip, "install", "--no-index", path)
        self.assert_installed(self.venv)
        run(*pip, "uninstall", "--yes", "grapevine")
        self.assertEqual(set(archive.read_tree(self.venv)), before)

    def test_tarball_keeps_the_configuration_of_an_earlier_installation(self) -> None:
        config = self.work / "etc/grapevine/grapevine.yaml"
        config.parent.mkdir(parents=True)
        config.write_text("port: 1\n")
        run("tar", "-xf", self.pack(tarball.write), "-C", self.work, "--strip-components=1")
        self.assert_installed(self.work)
        self.assertEqual(config.read_text(), "port: 1\n")
        self.assertIn("worker_urls", config.with_suffix(".yaml.example").read_text())
        unit = (self.work / "lib/systemd/system/grapevine.service").read_text()
        self.assertIn("ExecStart=/usr/local/bin/grapevine --config /usr/local/etc/grapevine/grapevine.yaml", unit)

    def test_deb_has_the_service_and_depends_on_no_library_but_glibc(self) -> None:
        maintainer = "Platform team <platform@example.org>"
        with mock.patch.dict(os.environ, GV_MAINTAINER=maintainer):
            path = self.pack(deb.write)
        self.assertEqual(run("dpkg-deb", "--field", path, "Maintainer").strip(), maintainer)
        self.assertRegex(run("dpkg-deb", "--field", path, "Depends"), r"^libc6 \(>= 2.28\), [^,]*sysusers$")
        root = self.work / "root"
        run("dpkg-deb", "--raw-extract", path, root)
        self.assert_installed(root / "usr")
        for name in ("DEBIAN/postinst", "etc/grapevine/grapevine.yaml", f"usr/{DOC}copyright"):
            self.assertTrue((root / name).is_file(), name)
        self.assertIn("ExecStart=/usr/bin/grapevine ", (root / "usr/lib/systemd/system/grapevine.service").read_text())

    def test_image_is_read_as_oci_and_as_docker_archive(self) -> None:
        path = self.pack(write_image)
        run("skopeo", "copy", f"docker-archive:{path}:grapevine:{BUILD.version}", f"dir:{self.work}/docker")
        run("skopeo", "copy", f"oci-archive:{path}", f"oci:{self.work}/layout:copy")
        run("umoci", "unpack", "--rootless", "--image", f"{self.work}/layout:copy", self.work / "bundle")
        self.assert_installed(self.work / "bundle/rootfs/usr")
        process = json.loads((self.work / "bundle/config.json").read_text())["process"]
        self.assertEqual((process["args"], process["user"]), (["grapevine"], {"uid": 65532, "gid": 65532}))
        self.assertIn("XDG_STATE_HOME=/var/lib", process["env"])
        mounts = json.loads((self.work / "bundle/config.json").read_text())["mounts"]
        self.assertIn("/var/lib/grapevine", [mount["destination"] for mount in mounts])

    def test_image_trusts_only_the_authorities_of_mozilla(self) -> None:
        """Debian's package also has an example that is no certificate, for which OpenSSL refuses the whole bundle."""
        files = {
            "usr/share/ca-certificates/mozilla/a.crt": archive.Entry(b"a"),
            "usr/share/ca-certificates/mozilla/b.crt": archive.Entry(b"b\n"),
            "usr/share/doc/ca-certificates/examples/local.crt": archive.Entry(b"example"),
        }
        packed = self.work / "data.tar"
        packed.write_bytes(archive.to_tar(files))
        with mock.patch("portable.debian.open_deb", lambda _: tarfile.TarFile(packed)):
            self.assertEqual(image.debian_base("x86_64")["etc/ssl/certs/ca-certificates.crt"].data, b"a\nb\n")

    def test_checksums_cover_the_packages_of_every_run(self) -> None:
        for name in ("grapevine-1.whl", "grapevine_1.deb", "notes"):
            (self.work / name).write_text(name)
            write_checksums(self.work)
        checked = run("env", "-C", self.work, "sha256sum", "--check", "SHA256SUMS", LC_ALL="C")
        self.assertEqual(checked, "grapevine-1.whl: OK\ngrapevine_1.deb: OK\n")

    def test_tools_package_says_why_it_refuses(self) -> None:
        for arguments, code, words in (
            (["all", "--from", str(BUILD.folder)], 1, "is not portable: it needs .*libuv"),
            (["all", "--from", str(self.work)], 1, "CMakeCache.txt is missing"),
            (["rpm"], 2, "choose from .*tarball"),
            (["wheel", "--arch", "sparc"], 2, "choose from .*aarch64"),
        ):
            done = attempt(source.ROOT / "tools/package", *arguments, "--into", self.work)
            self.assertEqual((done.returncode, list(self.work.iterdir())), (code, []))
            self.assertRegex(done.stderr, words)


class Backend(Case):
    """In the checkout that pip gets here, both build scripts hand over the dev build instead of compiling."""

    def setUp(self) -> None:
        super().setUp()
        self.checkout = self.work / "checkout"
        shutil.copytree(source.ROOT / "packaging", self.checkout / "packaging")
        for name in ("pyproject.toml", "CMakeLists.txt", "README.md", "CHANGELOG.md"):
            shutil.copy(source.ROOT / name, self.checkout)
        (self.checkout / "build").mkdir()
        self.portable = self.checkout / f"build/portable-{BUILD.arch}"
        self.script("tools/build-portable", f"/bin/ln -s '{BUILD.folder}' build/portable-$1")

    def script(self, name: str, text: str) -> None:
        path = self.checkout / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def install(self, host_build: str, *, has_conda: bool) -> subprocess.CompletedProcess[str]:
        self.script("tools/build", host_build)
        if has_conda:
            self.script("path/conda", "")
        return attempt(*self.pip_of_new_venv(), "install", "--no-index", self.checkout, PATH=f"{self.checkout}/path")

    def test_host_libraries_come_first_and_give_no_manylinux_tag(self) -> None:
        done = self.install(f"/bin/ln -s '{BUILD.folder}' build/release", has_conda=True)
        self.assertIn(f"py3-none-linux_{BUILD.arch}.whl", done.stdout, done.stderr)
        self.assert_installed(self.venv)
        self.assertFalse(self.portable.exists())

    def test_missing_library_leads_to_the_portable_build(self) -> None:
        done = self.install("exit 1", has_conda=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assert_installed(self.venv)

    def test_without_libraries_and_conda_both_ways_are_named(self) -> None:
        done = self.install("exit 1", has_conda=False)
        self.assertRegex(done.stderr, "tools/setup.*\n.*micromamba")
        self.assertNotIn("Traceback", done.stderr)

    def test_compile_error_starts_no_second_build(self) -> None:
        done = self.install("/bin/mkdir build/release; : >build/release/build.ninja; exit 1", has_conda=True)
        self.assertIn("tools/build release failed", done.stderr)
        self.assertFalse(self.portable.exists())

    def test_sdist_has_the_sources_and_no_build_products(self) -> None:
        with tarfile.open(self.work / backend.build_sdist(str(self.work))) as sdist:
            tree = archive.subtree(archive.read_tar(sdist), f"grapevine-{source.version()}/", "")
        self.assertLessEqual({"PKG-INFO", "pyproject.toml", "packaging/formats/backend.py", "src/main"}, set(tree))
        self.assertEqual(tree["tools/build"].mode, 0o755)
        self.assertNotIn("build", tree)

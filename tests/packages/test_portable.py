"""The parts of the portable build that need no compiler, against a mirror in a temporary folder."""

import hashlib
import io
import lzma
import os
import subprocess
import tarfile
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from portable import debian, libraries, notices, programs, toolchain, update


class Mirror(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.mirror = self.folder / "mirror"
        self.enterContext(mock.patch.dict(os.environ, GV_MIRROR=f"{self.folder.as_uri()}/none {self.mirror.as_uri()}/"))
        self.enterContext(mock.patch.multiple(debian, CACHE=self.folder / "cache", LOCK=self.folder / "debian.lock"))
        self.enterContext(mock.patch.object(toolchain, "CACHE", debian.CACHE))

    def publish(self, path: str, content: bytes) -> debian.Pin:
        (self.mirror / path).parent.mkdir(parents=True, exist_ok=True)
        (self.mirror / path).write_bytes(content)
        return debian.Pin("libraries", "a", "source", "1-1", hashlib.sha256(content).hexdigest(), path)

    def publish_archive(self, path: str, files: dict[str, bytes]) -> debian.Pin:
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w:gz") as archive:
            for name, content in files.items():
                entry = tarfile.TarInfo(name)
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
        return self.publish(path, packed.getvalue())

    def test_a_changed_file_is_refused_and_not_kept(self) -> None:
        pin = self.publish("a", b"pinned")
        self.publish("a", b"changed")
        self.assertRaisesRegex(SystemExit, "checksum", debian.fetch, pin)
        self.publish("a", b"pinned")
        self.assertEqual(debian.fetch(pin).read_bytes(), b"pinned")

    def test_a_removed_file_names_the_remedy(self) -> None:
        pin = self.publish("a", b"")._replace(path="gone")
        self.assertRaisesRegex(SystemExit, "--update", debian.fetch, pin)

    def test_sources_get_the_patches_of_debian(self) -> None:
        patches = {
            "debian/patches/series": b"#unused\n\nfix # a comment\n",
            "debian/patches/fix": b"--- a/a.c\n+++ b/a.c\n@@ -1 +1 @@\n-faulty\n+mended\n",
        }
        source = self.publish_archive("a_1.orig.tar.gz", {"a-1/a.c": b"faulty\n"})
        debian.unpack([source, self.publish_archive("a_1-1.debian.tar.gz", patches)], self.folder / "a")
        self.assertEqual((self.folder / "a/a.c").read_text(), "mended\n")

    def test_an_update_takes_the_newest_version_of_either_archive(self) -> None:
        debian.LOCK.write_text("image a all\n")
        for versions in (["1.9-1", "1.10-1"], ["1.10-1", "1.10~rc1-1"]):
            for suite, version in zip(update.SUITES, versions, strict=True):
                text = f"Package: a\nVersion: {version}\nFilename: a_{version}.deb\nSHA256: 00\n"
                self.publish(f"dists/{suite}/main/binary-amd64/Packages.xz", lzma.compress(text.encode()))
            update.index.cache_clear()
            update.update_lock()
            self.assertEqual([pin.path for pin in debian.pins("image", "aarch64")], ["a_1.10-1.deb"])

    def test_a_build_is_repeated_only_after_a_failure_or_a_change(self) -> None:
        def fail(folder: Path) -> None:
            folder.mkdir()
            raise InterruptedError

        self.assertRaises(InterruptedError, toolchain.cached, "a", 1, fail)
        self.assertEqual(toolchain.cached("a", 1, Path.mkdir), toolchain.cached("a", 1, fail))
        self.assertRaises(InterruptedError, toolchain.cached, "a", 2, fail)


class Components(unittest.TestCase):
    def test_every_library_is_pinned_and_listed_for_both_architectures(self) -> None:
        for arch in debian.ARCHITECTURES:
            pinned = {pin.package for pin in debian.pins("libraries", arch)}
            self.assertEqual(pinned, {library.package for library in libraries.LIBRARIES})
            listed = notices.component_list(list(libraries.LIBRARIES), arch)
            for library in libraries.LIBRARIES:
                self.assertRegex(listed, rf"\n  {library.name} \d+(\.\d+)+ \(")

    def test_a_program_that_needs_more_than_the_old_glibc_is_noticed(self) -> None:
        self.assertEqual(programs.foreign_needs("NEEDED libc.so.6\nGLIBC_2.3.4\nGLIBC_2.28"), [])
        self.assertEqual(programs.foreign_needs("RUNPATH /lib\nGLIBC_2.29"), ["/lib", "glibc 2.29"])
        self.assertRegex(
            " ".join(programs.foreign_needs(subprocess.check_output(["objdump", "-p", "/bin/bash"], text=True))),
            "libtinfo",
        )

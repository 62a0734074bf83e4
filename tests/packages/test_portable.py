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

from portable import debian, libraries, notices, programs, signed, toolchain, update, versions


class WithMirror(unittest.TestCase):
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


class Mirror(WithMirror):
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

    def test_a_build_is_repeated_only_after_a_failure_or_a_change(self) -> None:
        def fail(folder: Path) -> None:
            folder.mkdir()
            raise InterruptedError

        self.assertRaises(InterruptedError, toolchain.cached, "a", 1, fail)
        self.assertEqual(toolchain.cached("a", 1, Path.mkdir), toolchain.cached("a", 1, fail))
        self.assertRaises(InterruptedError, toolchain.cached, "a", 2, fail)

    def test_a_mirror_is_found_before_apt_has_lists_and_on_ubuntu(self) -> None:
        del os.environ["GV_MIRROR"]
        sources = {"Origin: Debian": [], "--no-release-info": ["file://a/ubuntu/"]}
        self.enterContext(mock.patch.multiple(debian, apt_archives=sources.get, APT_TEMPLATE=self.folder / "template"))
        self.assertRaisesRegex(SystemExit, "GV_MIRROR", debian.mirrors)
        sources["--no-release-info"].append("file://b/debian/")
        self.assertEqual(debian.mirrors(), ["file://b/debian", "file://b/debian-security"])
        debian.APT_TEMPLATE.write_text("Suite: stable\nBaseURI: file://c/debian/\n")
        self.assertEqual(debian.mirrors(), ["file://c/debian", "file://c/debian-security"])


class Successors(WithMirror):
    def setUp(self) -> None:
        super().setUp()
        self.enterContext(mock.patch.dict(os.environ, GNUPGHOME=str(self.folder)))
        self.enterContext(mock.patch.object(signed, "KEYS", self.folder / "keys.gpg"))
        self.addCleanup(subprocess.run, ["gpgconf", "--kill", "gpg-agent"])
        for name in ("archive", "stranger"):
            self.gpg("--passphrase=", "--quick-generate-key", name, "ed25519")
        signed.KEYS.write_bytes(self.gpg("--export", "archive"))
        debian.LOCK.write_text("image a all 2 00 removed.deb\n")

    def gpg(self, *arguments: str, text: str = "") -> bytes:
        return subprocess.check_output(["gpg", "--batch", *arguments], input=text.encode(), stderr=subprocess.DEVNULL)

    def release(self, *offered: str, signer: str = "archive", head: str = "Codename: {}") -> None:
        update.index.cache_clear()
        for suite, version in zip(update.SUITES, offered, strict=True):
            file = self.publish(f"a_{version}.deb", version.encode())
            text = f"Package: a\nVersion: {version}\nFilename: {file.path}\nSHA256: {file.sha256}\n"
            self.index = self.publish(f"dists/{suite}/main/binary-amd64/Packages.xz", lzma.compress(text.encode()))
            text = f"{head.format(suite)}\nSHA256:\n {self.index.sha256} 1 main/binary-amd64/Packages.xz\n"
            self.publish(f"dists/{suite}/InRelease", self.gpg("--local-user", signer, "--clearsign", text=text))

    def assert_refused(self, reason: str) -> None:
        self.assertRaisesRegex(SystemExit, reason, update.fetch_or_replace, debian.all_pins())
        self.assertEqual(debian.all_pins()[0].path, "removed.deb")

    def test_an_update_takes_the_newest_version_of_either_archive(self) -> None:
        debian.LOCK.write_text("image a all\n")
        for offered in (["1.9-1", "1.10-1"], ["1.10-1", "1.10~rc1-1"]):
            self.release(*offered)
            update.update_lock()
            self.assertEqual([pin.path for pin in debian.pins("image", "aarch64")], ["a_1.10-1.deb"])

    def test_a_removed_file_is_replaced_once_and_outside_the_checkout(self) -> None:
        for newest in ("3", "4"):
            self.release("1", newest)
            update.fetch_or_replace(debian.all_pins())
            self.assertEqual([pin.version for pin in debian.all_pins()], ["3"])
        self.assertIn("removed.deb", debian.LOCK.read_text())

    def test_a_successor_needs_an_unbroken_chain_from_the_keys(self) -> None:
        self.release("1", "1")
        self.assert_refused("older")
        self.release("3", "3", signer="stranger")
        self.assert_refused("signature")
        self.release("3", "3", head="Codename: sid")
        self.assert_refused("another suite")
        self.release("3", "3", head="Codename: {}\nValid-Until: Mon, 01 Jan 2001 00:00:00 UTC")
        self.assert_refused("expired")
        for path in ("dists/trixie/InRelease", self.index.path, "a_3.deb"):
            self.release("3", "3")
            self.publish(path, (self.mirror / path).read_bytes().replace(b" 1 main", b" 2 main") + b"\n")
            self.assert_refused("signature" if "InRelease" in path else "checksum")


class Components(unittest.TestCase):
    def test_every_library_is_pinned_and_listed_for_both_architectures(self) -> None:
        for arch in debian.ARCHITECTURES:
            pinned = {pin.package for pin in debian.pins("libraries", arch)}
            self.assertEqual(pinned, {library.package for library in libraries.LIBRARIES})
            listed = notices.component_list(list(libraries.LIBRARIES), arch)
            for library in libraries.LIBRARIES:
                self.assertRegex(listed, rf"\n  {library.name} \d+(\.\d+)+ \(")

    def test_versions_are_ordered_as_debian_orders_them(self) -> None:
        rising = "1~~ 1~rc1 1 1-1~deb13u1 1-1 1-1+deb13u9 1-1+deb13u10 1a 1+dfsg 1-2-1 1.9 1.10 1:0".split()
        for position, version in enumerate(rising):
            self.assertEqual([other for other in rising if versions.is_newer(version, other)], rising[:position])

    def test_a_program_that_needs_more_than_the_old_glibc_is_noticed(self) -> None:
        self.assertEqual(programs.foreign_needs("NEEDED libc.so.6\nGLIBC_2.3.4\nGLIBC_2.28"), [])
        self.assertEqual(programs.foreign_needs("RUNPATH /lib\nGLIBC_2.29"), ["/lib", "glibc 2.29"])
        self.assertRegex(
            " ".join(programs.foreign_needs(subprocess.check_output(["objdump", "-p", "/bin/bash"], text=True))),
            "libtinfo",
        )

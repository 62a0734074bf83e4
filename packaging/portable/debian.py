"""Pinned files of Debian's archive: fetching and unpacking them needs neither root nor Debian's tools.

debian.lock has a line for each file. GV_MIRROR names the archive; without it, those that the system knows are asked.
"""

from __future__ import annotations

import hashlib
import io
import os
import re
import shutil
import subprocess
import tarfile
import urllib.request
from pathlib import Path
from typing import NamedTuple

LOCK = Path(__file__).with_name("debian.lock")
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "grapevine" / "portable"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
SILENCE_MAX_S = 60
APT_TEMPLATE = Path("/usr/share/python-apt/templates/Debian.info")


class DownloadError(SystemExit):
    """No mirror has delivered a file."""


class Pin(NamedTuple):
    group: str
    package: str
    architecture: str  # "source", "all", or one of Debian's
    version: str
    sha256: str
    path: str


def lock_rows(lock: Path) -> list[list[str]]:
    return [line.split() for line in lock.read_text().splitlines() if line and not line.startswith("#")]


def amended_lock() -> Path:
    """The user's copy of debian.lock, which has the successors of the files that Debian has removed."""
    return CACHE / f"debian-{hashlib.sha256(LOCK.read_bytes()).hexdigest()[:12]}.lock"


def all_pins() -> list[Pin]:
    return [Pin(*row) for row in lock_rows(amended_lock() if amended_lock().exists() else LOCK)]


def pins(group: str, arch: str) -> list[Pin]:
    """The files of a group that a build for x86_64 or aarch64 needs."""
    fitting = ("source", "all", ARCHITECTURES[arch])
    return [pin for pin in all_pins() if pin.group == group and pin.architecture in fitting]


def apt_archives(selection: str) -> list[str]:
    if not shutil.which("apt-get"):
        return []
    command = ["apt-get", "indextargets", "--format", "$(REPO_URI)", selection]
    listed = subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()
    return [url for url in listed if url.startswith(("http:", "https:", "file:"))]


def system_mirrors() -> list[str]:
    """Ubuntu knows Debian's archive from a template. Before its first update, apt knows no archive's origin."""
    urls = apt_archives("Origin: Debian")
    if not urls and APT_TEMPLATE.exists():
        urls = re.findall(r"^BaseURI: (\S+/debian/?)$", APT_TEMPLATE.read_text(), re.MULTILINE)
    return urls or [url for url in apt_archives("--no-release-info") if re.search(r"//[^/]+/debian(-security)?/$", url)]


def mirrors() -> list[str]:
    """Security updates have an archive of their own, which most mirrors keep beside the main one."""
    urls = [url.rstrip("/") for url in os.environ.get("GV_MIRROR", "").split() or system_mirrors()]
    if not urls:
        raise SystemExit(
            "This system knows no Debian archive, which has the sources for portable programs. Set GV_MIRROR to the "
            "URL of a Debian mirror. After tools/setup, a build for this machine alone needs none."
        )
    return list(dict.fromkeys(urls + [f"{url}-security" for url in urls if url.endswith("/debian")]))


def download(path: str) -> bytes:
    """A file from the first mirror that has it."""
    failures = []
    for mirror in mirrors():
        try:
            with urllib.request.urlopen(f"{mirror}/{path}", timeout=SILENCE_MAX_S) as answer:
                return bytes(answer.read())
        except (OSError, ValueError) as error:
            failures.append(f"  {mirror}: {error}\n")
    raise DownloadError(
        f"Cannot download {path}:\n{''.join(failures)}Debian removes a version when it has a newer one. Take that "
        f"with `tools/build-portable --update`, or set GV_MIRROR to a snapshot of the day that {LOCK.name} names."
    )


def write_atomically(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    partial = file.with_name(f"partial-{os.getpid()}")
    partial.write_bytes(content)
    partial.replace(file)


def fetch(pin: Pin) -> Path:
    """The file in the cache, which only takes what has the pinned checksum."""
    file = CACHE / "downloads" / pin.sha256 / Path(pin.path).name
    if not file.exists():
        content = download(pin.path)
        if hashlib.sha256(content).hexdigest() != pin.sha256:
            raise SystemExit(f"{pin.path} does not have the checksum in {LOCK.name}. Set GV_MIRROR to another mirror.")
        write_atomically(file, content)
    return file


def deb_data(file: Path) -> bytes:
    """The compressed tar archive of a binary package's files. A package is an ar archive; see deb(5)."""
    with file.open("rb") as archive:
        archive.seek(len("!<arch>\n"))
        while header := archive.read(60):
            size = int(header[48:58])
            if header.startswith(b"data.tar"):
                return archive.read(size)
            archive.seek(size + size % 2, io.SEEK_CUR)
    raise SystemExit(f"{file} is no Debian package.")


def open_deb(pin: Pin) -> tarfile.TarFile:
    return tarfile.open(fileobj=io.BytesIO(deb_data(fetch(pin))))


def unpack(files: list[Pin], folder: Path) -> None:
    """Unpack one package. A source package gets Debian's patches, which carry its security fixes."""
    folder.mkdir(parents=True)
    tar = ["tar", "--extract", "--no-same-owner", "--directory", str(folder)]
    for pin in files:
        if pin.architecture == "source":
            depth = 1 if ".orig." in pin.path else 0
            subprocess.run([*tar, f"--strip-components={depth}", "--file", fetch(pin)], check=True)
        else:
            subprocess.run([*tar, "--xz"], input=deb_data(fetch(pin)), check=True)
    series = folder / "debian/patches/series"
    for line in series.read_text().splitlines() if series.exists() else []:
        if name := line.partition("#")[0].strip():
            patch = ["patch", "--silent", "--force", "--strip=1", f"--input={series.parent / name}"]
            subprocess.run(patch, cwd=folder, check=True)

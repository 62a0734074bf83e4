"""Downloads the indexes of Debian's archive, and verifies them as apt does, so that no mirror has to be trusted.

debian-keys.gpg is debian-archive-trixie-automatic.gpg followed by debian-archive-trixie-security-automatic.gpg, both
of the package debian-archive-keyring.
"""

from __future__ import annotations

import email
import email.utils
import hashlib
import platform
import re
import shutil
import subprocess
import tempfile
import time
from pathlib import Path

from portable import debian, toolchain

KEYS = Path(__file__).resolve().with_name("debian-keys.gpg")


def find_gpgv() -> Path:
    if found := shutil.which("gpgv"):
        return Path(found)
    return toolchain.cached("gnupg", platform.machine(), lambda into: toolchain.install(["gnupg"], into)) / "bin/gpgv"


def signed_text(path: str) -> str:
    """Debian also signs with keys that are not in KEYS. gpgv then exits with an error, so its status lines decide."""
    with tempfile.TemporaryDirectory() as folder:
        text = Path(folder, "text")
        command = [str(find_gpgv()), f"--homedir={folder}", f"--keyring={KEYS}", "--status-fd=1", f"--output={text}"]
        status = subprocess.run(command, input=debian.download(path), capture_output=True, check=False).stdout
        events = re.findall(rb"^\[GNUPG:\] (\w+)", status, re.MULTILINE)
        if b"GOODSIG" not in events or {b"BADSIG", b"ERROR"} & set(events) or events.count(b"PLAINTEXT") != 1:
            raise SystemExit(f"{path} has no valid signature by a key in {KEYS.name}. Set GV_MIRROR to another mirror.")
        return text.read_text(encoding="utf-8")


def download(suite: str, name: str) -> bytes:
    path = f"dists/{suite}/InRelease"
    release = email.message_from_string(signed_text(path))
    if release["Codename"] != suite:
        raise SystemExit(f"{path} describes another suite. Set GV_MIRROR to another mirror.")
    if "Valid-Until" in release and email.utils.parsedate_to_datetime(release["Valid-Until"]).timestamp() < time.time():
        raise SystemExit(f"{path} has expired. Check the clock, or set GV_MIRROR to another mirror.")
    checksum = {file: sha256 for sha256, file in re.findall(r"(\w{64}) +\d+ (\S+)", release["SHA256"])}[name]
    # Asking by checksum gives the right file also while the mirror is being updated.
    location = f"{Path(name).parent}/by-hash/SHA256/{checksum}" if release["Acquire-By-Hash"] == "yes" else name
    content = debian.download(f"dists/{suite}/{location}")
    if hashlib.sha256(content).hexdigest() != checksum:
        raise SystemExit(f"{name} does not have the checksum in {path}. Set GV_MIRROR to another mirror.")
    return content

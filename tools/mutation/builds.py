"""Programs in which some source files have another text, made beside a finished build without changing it."""

import contextlib
import hashlib
import json
import os
import shlex
import shutil
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The integration suites start these, and they have code of src/ that matters to those suites.
STARTED_PROGRAMS = ("grapevine", "vinectl", "vinesim")
SKIPPED = 77
RESIDENT_BYTES_MAX = 4 << 30  # a mutant may allocate without end
# Linking is most of a mutant's cost, so the fastest linker is used.
LINKER = next(([f"-fuse-ld={name}"] for name in ("mold", "gold") if shutil.which(f"ld.{name}")), [])


@dataclass(frozen=True)
class Suite:
    name: str
    preset: str
    command: tuple[str, ...]
    environment: tuple[str, ...]

    @property
    def program(self) -> str:
        return Path(self.command[0]).name


@dataclass(frozen=True)
class Ending:
    code: int | None  # None: it was killed at its limit of time or memory
    seconds: float


def folder_of(preset: str) -> Path:
    return ROOT / "build" / preset


def suites_of(preset: str, label: str) -> list[Suite]:
    listing = subprocess.check_output(["ctest", "--test-dir", folder_of(preset), "--show-only=json-v1", "-L", label])
    return [
        Suite(
            test["name"],
            preset,
            tuple(test["command"]),
            tuple(entry for one in test["properties"] if one["name"] == "ENVIRONMENT" for entry in one["value"]),
        )
        for test in json.loads(listing)["tests"]
    ]


@cache
def compilations(preset: str) -> dict[Path, list[str]]:
    entries = json.loads((folder_of(preset) / "compile_commands.json").read_text(encoding="utf-8"))
    return {Path(entry["file"]): shlex.split(entry["command"]) for entry in entries}


def object_of(preset: str, source: Path) -> str:
    words = compilations(preset)[source]
    return words[words.index("-o") + 1]


def compile_text(preset: str, source: Path, text: str, output: Path, flags: Sequence[str] = ()) -> str | None:
    """Compiles `text` as the build compiles `source`. Returns the object's hash, or None after an error."""
    words = compilations(preset)[source]
    command = [*words[: words.index("-o")], "-g0", "-iquote", str(source.parent), *flags, "-o", str(output)]
    done = subprocess.run(
        [*command, "-c", "-x", "c", "-"],
        input=f'#line 1 "{source}"\n{text}'.encode(),
        cwd=folder_of(preset),
        capture_output=True,
        check=False,
    )
    return hashlib.sha256(output.read_bytes()).hexdigest() if done.returncode == 0 else None


@cache
def last_step(preset: str, target: str) -> list[str]:
    """The linker's or archiver's words for `target`, which CMake puts between other commands."""
    lines = subprocess.check_output(["ninja", "-C", folder_of(preset), "-t", "commands", target], text=True)
    commands = [shlex.split(command) for command in lines.splitlines()[-1].split(" && ")]
    return max(commands, key=len)


def resident_bytes(pid: int) -> int:
    return int(Path(f"/proc/{pid}/statm").read_text(encoding="ascii").split()[1]) * os.sysconf("SC_PAGESIZE")


class Variant:
    """The programs of a build with other objects for some sources. Each is linked when a suite first needs it."""

    def __init__(self, preset: str, objects: Mapping[Path, Path], folder: Path) -> None:
        self.preset = preset
        self.bin = folder / "bin"
        self.bin.mkdir()
        for program in (folder_of(preset) / "bin").iterdir():
            (self.bin / program.name).symlink_to(program)
        self.replaced = {object_of(preset, source): str(path) for source, path in objects.items()}
        targets = {Path(name).parts[1].removesuffix(".dir") for name in self.replaced}
        for archive in (f"lib{target}.a" for target in targets if target.startswith("gv_")):
            members = [self.replaced.get(word, word) for word in last_step(preset, archive) if word.endswith(".o")]
            paths = [folder_of(preset) / member for member in members]
            subprocess.run(["ar", "qcsT", folder / archive, *paths], check=True)
            self.replaced[archive] = str(folder / archive)

    def link_for(self, suite: Suite) -> None:
        for program in (suite.program, *(STARTED_PROGRAMS if suite.program == "test_integration" else ())):
            path = self.bin / program
            if path.is_symlink():
                path.unlink()
                words = [self.replaced.get(word, word) for word in last_step(self.preset, f"bin/{program}")]
                words[words.index("-o") + 1] = str(path)
                subprocess.run([*words, *LINKER, "-Wl,-S"], cwd=folder_of(self.preset), check=True)

    def run(self, suite: Suite, limit_s: float, environment: Mapping[str, str]) -> Ending:
        own = dict(entry.split("=", 1) for entry in suite.environment)
        began = time.monotonic()
        process = subprocess.Popen(
            # A mutant that loops must not outlive this program, however that ends.
            ["setpriv", "--pdeathsig", "KILL", self.bin / suite.program, *suite.command[1:]],
            cwd=ROOT,
            env={**os.environ, **own, "GV_BIN": str(self.bin), **environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        while time.monotonic() < began + limit_s and resident_bytes(process.pid) < RESIDENT_BYTES_MAX:
            with contextlib.suppress(subprocess.TimeoutExpired):
                return Ending(process.wait(0.2), time.monotonic() - began)
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        return Ending(None, time.monotonic() - began)

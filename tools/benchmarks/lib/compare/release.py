"""Builds a simulator that has the last release's routers, and the working tree's engines, loads and reports."""

import fcntl
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from ..run import BenchmarkError, output_of

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "grapevine/simulators"
WORLD = (
    "tools/replay/**/*.[ch]",
    *(f"tools/mockworker/{name}.[ch]" for name in ("scheduler", "iteration", "profile", "gpus")),
)
# These files call the product's routing, so they stay those of the release.
ROUTERS = ("lab/router*", "lab/grapevine.c", "lab/knowledge.[ch]", "lab/defaults.c", "lab/contenders.c")


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]


def find_release(version: str) -> tuple[str, str]:
    """Its version and commit. An empty `version` means the newest release."""
    commits: dict[str, str] = dict(re.findall(r"\[([\d.]+)\]=(\w+)", Path("tools/build-releases").read_text()))
    version = version or max(commits, key=_numbers)
    if version not in commits:
        raise BenchmarkError(f"--version: '{version}' is none of the releases {', '.join(commits)}")
    return version, commits[version]


def _world_files(root: Path) -> list[Path]:
    paths = (path for pattern in WORLD for path in root.glob(pattern))
    return [path.relative_to(root) for path in paths if not any(map(path.match, ROUTERS))]


def lay_world_over(tree: Path, release: Path) -> None:
    for path in _world_files(release):
        (release / path).unlink()
    for path in _world_files(tree):
        (release / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(tree / path, release / path)


def mirror(source: Path, target: Path) -> None:
    """Files that are equal keep their times, so that they are not compiled again."""
    for path in _world_files(target):
        if not (source / path).exists():
            (target / path).unlink()
    for path in filter(Path.is_file, source.rglob("*")):
        copy = target / path.relative_to(source)
        if not copy.exists() or copy.read_bytes() != path.read_bytes():
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, copy)


def _write_sources(version: str, commit: str, folder: Path) -> None:
    with tempfile.TemporaryDirectory() as scratch, tempfile.NamedTemporaryFile() as archive:
        try:
            output_of("git", "archive", "--output", archive.name, commit)
        except BenchmarkError as error:
            raise BenchmarkError(f"the history lacks {version}; git fetch --unshallow brings it\n{error}") from error
        output_of("tar", "-xf", archive.name, "-C", scratch)
        lay_world_over(Path(), Path(scratch))
        if (patch := Path(__file__).resolve().with_name(f"{version}.patch")).exists():
            # Inside another repository, git would skip the patch without a word.
            output_of("env", f"GIT_CEILING_DIRECTORIES={Path(scratch).parent}", "git", "-C", scratch, "apply", patch)
        mirror(Path(scratch), folder)


def build_simulator(program: Path, version: str) -> str:
    """Write it to `program`, and return the release's version."""
    version, commit = find_release(version)
    folder = CACHE / commit
    folder.mkdir(parents=True, exist_ok=True)
    print(f"building the simulator of {version} in {folder}", file=sys.stderr)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Another clone may be building it.
        _write_sources(version, commit, folder)
        command = ["bash", "-c", '. tools/environment.sh && GV_WERROR= "$0/tools/build" dev replay', str(folder)]
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        if done.returncode != 0:
            raise BenchmarkError(
                f"{done.stdout[-4000:]}\nthe simulator does not build with the routers of {version}. "
                "Move calls of newer routing code into tools/replay/lab/router_*.c; see tools/replay/compare.md"
            )
        shutil.copy(folder / "build/dev/bin/replay", program)
    return version

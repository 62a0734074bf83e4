#!/usr/bin/env python3
"""tools/lint/wire.py: `buf breaking` finds no change that breaks the wire format of the mesh.

The files of the working tree are compared with each release of tools/build-releases from 0.7.0 on, and with each state
that was committed since the last of them. So a break is found even if other commits follow it. If an unreleased state
is broken on purpose, that commit's message has a line "Wire-Break: REASON", and the states before it no longer count.

What the history lacks is skipped, with a line that says so. buf is installed into build/ once, from its makers' npm
package. Ends with "wire: N passed, N failed".
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
BUF_VERSION = "1.75.0"
BUF_FOLDER = ROOT / "build" / f"buf-{BUF_VERSION}"
BUF = BUF_FOLDER / "node_modules/.bin/buf"
OLDEST_PEER = (0, 7, 0)  # as GV_OLDEST_PEER: a node refuses earlier releases

# WIRE alone is too weak here. It allows a wider type, which older nodes would truncate. It does not see two fields or
# kinds swap their numbers, which only their names show. And no field refers to the message of a kind, so that one could
# be replaced unnoticed. No rule is about files, so a message may move between them.
RULES = """WIRE FIELD_SAME_TYPE FIELD_SAME_CARDINALITY FIELD_SAME_NAME ENUM_VALUE_SAME_NAME
    PACKAGE_NO_DELETE PACKAGE_MESSAGE_NO_DELETE PACKAGE_ENUM_NO_DELETE""".split()

Sources = Mapping[str, str]  # the text of each .proto file, by its name without the folder
Image = dict[str, Any]  # what `buf build` makes of them: a FileDescriptorSet in JSON


class CheckError(Exception):
    """The comparison could not be made."""


def install_buf() -> None:
    if not BUF.exists():
        flags = ["--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"]
        subprocess.run(["npm", "install", "--prefix", BUF_FOLDER, *flags, f"@bufbuild/buf@{BUF_VERSION}"], check=True)


def buf(files: Mapping[str, str], *words: str) -> subprocess.CompletedProcess[str]:
    """Run buf in a folder that has only these files."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in files.items():
            Path(folder, name).write_text(text, encoding="utf-8")
        environment = {**os.environ, "BUF_CACHE_DIR": str(BUF_FOLDER / "cache")}
        return subprocess.run([BUF, *words], cwd=folder, env=environment, capture_output=True, encoding="utf-8")


def build(sources: Sources) -> Image:
    result = buf(sources, "build", "--exclude-source-info", "--output", "-#format=json")
    if result.returncode != 0:
        raise CheckError(f"buf cannot compile the files: {result.stdout}{result.stderr}")
    image: Image = json.loads(result.stdout)
    return image


def numbers_in(scope: str, items: list[Any]) -> Iterator[tuple[str, int]]:
    for item in items:
        name = f"{scope}.{item['name']}"
        for member in item.get("field", []) + item.get("value", []):
            yield f"{name}.{member['name']}", member["number"]
        yield from numbers_in(name, item.get("nestedType", []) + item.get("enumType", []))


def numbers_of(image: Image) -> dict[str, int]:
    """The number of each field and enum value, by its full name."""
    return {
        name: number
        for file in image["file"]
        for name, number in numbers_in(file["package"], file.get("messageType", []) + file.get("enumType", []))
    }


def breaks(new: Image, old: Image) -> list[str]:
    """What a node with the format `old` would misread."""
    config = json.dumps({"version": "v2", "breaking": {"use": RULES}})
    files = {"new.json": json.dumps(new), "old.json": json.dumps(old)}
    result = buf(files, "breaking", "new.json", "--against", "old.json", "--config", config, "--error-format", "json")
    if result.returncode != 0 and not result.stdout:
        raise CheckError(f"buf cannot compare the formats: {result.stderr}")
    found = [f"{line['type']}: {line['message']}" for line in map(json.loads, result.stdout.splitlines())]
    # If the former number is reserved, buf sees only a deletion and an addition.
    before = numbers_of(old)
    moved = [(name, number) for name, number in numbers_of(new).items() if before.get(name, number) != number]
    return found + [f"SAME_NUMBER: {name} changed its number from {before[name]} to {now}." for name, now in moved]


def git(root: Path, *words: str) -> str | None:
    """None: it has failed. An archive that was unpacked inside another repository does not use that one's history."""
    if not (root / ".git").exists():
        return None
    result = subprocess.run(["git", "-C", root, *words], capture_output=True, encoding="utf-8")
    return result.stdout if result.returncode == 0 else None


def working_sources(root: Path) -> Sources:
    return {path.name: path.read_text("utf-8") for path in (root / "proto").glob("*.proto")}


def committed_sources(root: Path, commit: str) -> Sources:
    """Empty: the history lacks the commit."""
    paths = (git(root, "ls-tree", "-r", "--name-only", commit, "--", "proto") or "").split()
    return {Path(path).name: git(root, "show", f"{commit}:{path}") or "" for path in paths if path.endswith(".proto")}


def releases(root: Path) -> dict[str, str]:
    """The commit of each version, the oldest first."""
    found = dict(re.findall(r"\[(\d+\.\d+\.\d+)\]=(\w+)", (root / "tools/build-releases").read_text("utf-8")))
    if not found:
        raise CheckError("tools/build-releases names no release in the form [VERSION]=COMMIT")
    return found


def unreleased_commits(root: Path, last_release: str) -> list[str]:
    """Those that have changed the format, the newest first. In a shallow clone, the oldest commit is one of them."""
    since = [f"^{last_release}"] if git(root, "cat-file", "-e", last_release) is not None else []
    log = git(root, "log", "-z", "--format=%h %B", "HEAD", *since, "--", "proto/*.proto")
    commits = []
    for entry in filter(None, (log or "").split("\0")):
        commits.append(entry.split()[0])
        if re.search(r"^Wire-Break: \S", entry, re.M):
            break
    return commits


def baselines(root: Path) -> Iterator[tuple[str, Sources]]:
    released = releases(root)
    for version, commit in released.items():
        if tuple(map(int, version.split("."))) >= OLDEST_PEER:
            yield f"release {version}", committed_sources(root, commit)
    if git(root, "rev-parse", "HEAD") is None:
        yield "the last commit", {}
    for commit in unreleased_commits(root, list(released.values())[-1]):
        yield f"commit {commit}", committed_sources(root, commit)


def check(root: Path) -> int:
    """Print the result of each comparison, and return the exit code."""
    new = build(working_sources(root))
    print("ok 1 - the files compile")
    passed, failed = 1, 0
    for number, (name, sources) in enumerate(baselines(root), 2):
        if not sources:
            print(f"ok {number} - the format of {name} # SKIP the history lacks it; this needs a full clone")
        elif found := breaks(new, build(sources)):
            print(f"not ok {number} - the format of {name} is broken", *found, sep="\n    ")
            failed += 1
        else:
            print(f"ok {number} - the format of {name}")
            passed += 1
    if failed:
        print("Keep numbers, types and names. Add a new field instead, and reserve the number of one that you delete.")
    print(f"wire: {passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        install_buf()
        sys.exit(check(ROOT))
    except (CheckError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"tools/lint/wire.py: {error}")

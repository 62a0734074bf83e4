"""tools/lint/new [--changed | FILE...]: clang-tidy and shellcheck on the code that was written after version 0.2.0.

Without arguments it reads every file that was added since then; a file that was only moved is not new. With --changed
it reads those that have changed since the commit of tests/last_full_check.txt, and the changed lines of older files.
A header is read through a C file that includes it. clang-tidy's findings are kept for each input, in grapevine/tidy in
$XDG_CACHE_HOME or ~/.cache. Needs the dev build. Ends with "new: N passed, N failed".
"""

import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path

from .changes import UnknownChangesError, changes_of, git

SINCE = "8ad19cb"
# Up to this commit, a file that was moved and then largely rewritten counted as new. Such files stay checked.
MOVES_SINCE = "3b19bd4c"
SOURCES = (".c", ".cc")
FINDING = re.compile(r"^(?=\S+:\d+:\d+: (?:error|warning|style|info):)", re.M)
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "grapevine" / "tidy"
# The analyzer walks a large graph on the heap, which is faster in huge pages.
TUNED = {**os.environ, "GLIBC_TUNABLES": "glibc.malloc.hugetlb=1:glibc.malloc.top_pad=67108864"}

# For each file whose findings count, the lines in which they do. None stands for all lines.
Scope = Mapping[str, set[int] | None]


def old_files(root: Path) -> set[str]:
    """Follows moves commit by commit, because later edits can leave too little of a file for git to recognise."""
    moves = ["--name-status", "--find-renames=25%", "-l0", "--diff-filter=RD"]
    added = git(root, "diff", "--name-only", "--find-renames", "-l0", "--diff-filter=A", SINCE, MOVES_SINCE)
    old = set(git(root, "ls-tree", "-r", "--name-only", MOVES_SINCE).splitlines()) - set(added.splitlines())
    history = git(root, "log", "--reverse", "--topo-order", "--format=", *moves, f"{MOVES_SINCE}..")
    for line in (history + git(root, "diff", *moves, "HEAD")).splitlines():
        _, *paths = line.split("\t")
        if paths and paths[0] in old:
            old.remove(paths[0])
            old.update(paths[1:])
    return old


def is_script(file: Path) -> bool:
    with file.open("rb") as stream:
        return file.suffix == ".sh" or re.match(rb"#!.*[/ ](ba)?sh$", stream.readline(200)) is not None


def is_code(file: Path) -> bool:
    return file.is_file() and (file.suffix in (*SOURCES, ".h") or is_script(file))


def with_includers(root: Path, chosen: Sequence[str], code: Sequence[str]) -> list[str]:
    """Replaces each header by a C file that includes it, unless one of the chosen files does."""
    included_by: dict[str, list[str]] = {}
    for path in code:
        for name in re.findall(r'^#include "(.+)"', (root / path).read_text(encoding="utf-8"), re.M):
            places = (Path(path).parent, "include", "src", "tests", "tools", Path(*Path(path).parts[:2]))
            header = next((found for place in places if (root / (found := Path(place, name))).is_file()), name)
            included_by.setdefault(os.path.normpath(header), []).append(path)
    files = {path for path in chosen if not path.endswith(".h")}
    for header in (path for path in chosen if path.endswith(".h")):
        reached = [header]
        for path in reached:
            reached += [other for other in included_by.get(path, []) if other not in reached]
        sources = [path for path in reached if path.endswith(SOURCES)]
        if sources and files.isdisjoint(sources):
            files.add(min(sources, key=lambda path: Path(path).stem != Path(header).stem))
    return sorted(files)


def choose(root: Path, old: set[str], only_changed: bool) -> dict[str, Scope]:
    """The files to give to the linters, each with the lines whose findings count."""
    listed = git(root, "ls-files", "--cached", "--others", "--exclude-standard").splitlines()
    code = [path for path in listed if is_code(root / path)]
    scope: dict[str, set[int] | None] = {path: None for path in code if path not in old}
    if not only_changed:
        return {path: scope for path in scope if not path.endswith(".h")}
    try:
        changes = changes_of(root)
    except UnknownChangesError as error:
        print(f"new: all new files are read, because {error}")
        return choose(root, old, False)
    changed = [path for path in code if path in changes.paths]
    scope |= {path: changes.written_lines(path) for path in changed if path in old}
    files = with_includers(root, [path for path in changed if scope[path] != set()], code)
    # An old file may bring out findings in a header, which then are no newer than that file.
    of_changed = {path: scope[path] for path in changed}
    return {path: of_changed if path in old else scope for path in files}


@cache
def compilations(root: Path) -> dict[str, list[str]]:
    entries = json.loads((root / "build/dev/compile_commands.json").read_text(encoding="utf-8"))
    return {entry["file"]: shlex.split(entry["command"]) for entry in entries}


@cache
def hash_of(path: str) -> str:
    return hashlib.sha256(Path(path).read_bytes()).hexdigest()


@cache
def tidy_version() -> str:
    return "".join(re.findall(r"version .*", subprocess.check_output(["clang-tidy-22", "--version"], text=True)))


def cache_file(root: Path, path: str) -> Path | None:
    """Its name has all on which clang-tidy's findings depend, spelled alike in every clone."""
    words = compilations(root).get(str(root / path))
    if words is None:
        return None
    flags = words[: words.index("-o")]
    listing = subprocess.run([*flags, "-w", "-M", root / path], capture_output=True, text=True, check=False)
    if listing.returncode != 0:
        return None
    inputs = [str(root / ".clang-tidy"), *re.findall(r"(?<!\S)/(?:\\ |\S)+", listing.stdout)]
    key = " ".join([tidy_version(), *flags, *(f"{name} {hash_of(name.replace(chr(92), ''))}" for name in inputs)])
    return CACHE / f"{hashlib.sha256(key.replace(str(root), '').encode()).hexdigest()}.txt"


def tidy(root: Path, path: str) -> str:
    kept = cache_file(root, path)
    if kept is not None and kept.exists():
        return kept.read_text(encoding="utf-8")
    command = ["clang-tidy-22", "--quiet", "-p", "build/dev", "--header-filter", ".*", path]
    done = subprocess.run(command, cwd=root, env=TUNED, capture_output=True, text=True, errors="replace", check=False)
    if done.returncode not in (0, 1) or (done.returncode == 1 and not FINDING.search(done.stdout)):
        raise subprocess.CalledProcessError(done.returncode, command, done.stdout, done.stderr)
    findings = done.stdout.replace(f"{root}/", "")
    if kept is not None:
        CACHE.mkdir(parents=True, exist_ok=True)
        kept.with_suffix(f".{os.getpid()}").write_text(findings, encoding="utf-8")
        kept.with_suffix(f".{os.getpid()}").replace(kept)
    return findings


def shellcheck(root: Path, path: str) -> str:
    """Returns the findings in the form of clang-tidy's."""
    command = ["shellcheck", "--external-sources", "--format=json", path]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False)
    if done.returncode > 1:
        raise subprocess.CalledProcessError(done.returncode, command, done.stdout, done.stderr)
    form = "{file}:{line}:{column}: {level}: {message} [SC{code}]\n"
    return "".join(form.format(**finding) for finding in json.loads(done.stdout))


def counts(finding: str, main_file: str, scope: Scope) -> bool:
    """The analyzer reports where a path ends, and that may be in an old header although a new file has led there."""
    name, line, _ = finding.split(":", 2)
    lines = scope.get(os.path.normpath(name), set())
    is_led_there = (
        scope.get(main_file, set()) is None and "[clang-analyzer-" in finding and f"\n{main_file}:" in finding
    )
    return lines is None or int(line) in lines or is_led_there or "[clang-diagnostic-error" in finding


def lint(root: Path, path: str, scope: Scope) -> str:
    """Returns what is wrong, or nothing."""
    try:
        output = tidy(root, path) if path.endswith(SOURCES) else shellcheck(root, path)
    except subprocess.CalledProcessError as error:
        return f"{error}\n{error.stdout}{error.stderr}"
    return "".join(finding for finding in FINDING.split(output)[1:] if counts(finding, path, scope))


def main(arguments: Sequence[str]) -> int:
    root = Path.cwd()
    if arguments[:1] in (["-h"], ["--help"]):
        print(__doc__, end="")
        return 0
    try:
        files = choose(root, old_files(root), arguments == ["--changed"])
    except OSError, subprocess.CalledProcessError:
        print("ok 1 - clang-tidy and shellcheck # SKIP without the history, no file is known to be new")
        files = {}
    if arguments and arguments != ["--changed"]:
        named = {**next(iter(files.values()), {}), **dict.fromkeys(arguments)}
        files = {path: named for path in arguments if not path.endswith(".h")}
    files = files or {"tools/lint/new": {"tools/lint/new": None}}  # a step that counts nothing has failed
    failed = 0
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        for path, findings in zip(files, pool.map(lambda path: lint(root, path, files[path]), files), strict=True):
            failed += bool(findings)
            print(f"{findings}FAILED {path}\n" if findings else "", end="", flush=True)
    print(f"new: {len(files) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

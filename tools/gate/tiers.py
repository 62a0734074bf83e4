"""Prints the steps that a change adds to the gate, and tells on standard error what runs, what does not, and why."""

import re
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .changes import Changes, UnknownChangesError, changes_of

Test = Callable[[Changes, str], bool]


def under(*prefixes: str) -> Test:
    return lambda _, path: path.startswith(prefixes)


def saying(pattern: str, *prefixes: str) -> Test:
    """The former text counts too, because a change may have deleted just these words."""
    wanted = re.compile(pattern)
    return lambda changes, path: (
        path.startswith(prefixes)
        and any(wanted.search(text_of(path)) for text_of in (changes.text_now, changes.text_before))
    )


def adds_global(changes: Changes, path: str) -> bool:
    """All threads share a variable outside the stack, also in a file that has never known of threads."""
    variable = re.compile(
        r"^(?:\s*static |(?=[a-z]))(?!const |static |typedef |extern )[\w *]+ \**\w+(?:\[.*\])?(?:;| =)", re.M
    )
    return path.startswith(PRODUCT) and bool(
        set(variable.findall(changes.text_now(path))) - set(variable.findall(changes.text_before(path)))
    )


@dataclass(frozen=True)
class Tier:
    step: str  # of tools/check
    subject: str  # completes "no change concerns"
    tests: tuple[Test, ...]


PRODUCT = ("src/", "include/")
THREADS = r"_Atomic|atomic_|thread_local|pthread_|gv_(mutex|rwlock|thread|inbox|work|epochs|latest|published)_"
EVERY_TIER = under(
    "CMakeLists.txt", "CMakePresets.json", "cmake/", ".ci/", "tools/check", "tools/build", "tools/gate/", "tools/setup"
)


def layers(*names: str) -> Test:
    return under(*(f"{top}/{name}" for name in names for top in ("src", "include/grapevine")))


TIERS = (
    Tier(
        "tsan",
        "threads",
        (layers("net/"), saying(THREADS, *PRODUCT), adds_global, under("tests/tsan.supp", "tests/sanitizers.sh")),
    ),
    Tier("statistics", "routing", (layers("routing/"), under("tools/replay/", "tests/sim/lab_", "tests/sim/test_lab"))),
    Tier(
        "browser",
        "the dashboard",
        (layers("admin/dashboard", "diagnosis/"), under("tests/e2e/browser.js"), saying(r"browser\.js", "tests/e2e/")),
    ),
    Tier(
        "manual",
        "the manual",
        (
            under(
                "README.md", "docs/", "mkdocs.yml", "tools/site", "tools/mkdocs/", "tests/e2e/manual", "tests/e2e/site"
            ),
        ),
    ),
    Tier(
        "openapi",
        "the routes or their description",
        (
            layers("admin/", "api/formats/", "http/problem", "proxy/client/"),
            under("docs/reference/openapi.json", "tools/generators/"),
            under("tests/e2e/test_openapi.py", "tests/e2e/openapi_hooks.py", "tests/e2e/schemathesis.toml"),
        ),
    ),
    Tier(
        "container",
        "the limits of memory and cores",
        (
            layers("base/mem"),
            saying(r"gv_mem_limit|max_buffer_bytes|buffer_budget|cgroup", *PRODUCT),
            under("tests/e2e/container"),
        ),
    ),
    Tier("packages", "the packages", (under("packaging/", "pyproject.toml", "tools/package", "tests/packages/"),)),
    Tier(
        "bench",
        "the benchmarks",
        (under("tools/bench", "tools/loadgen/", "tools/replay/", "tools/launcher/", "tools/common/", "tests/bench/"),),
    ),
    Tier("agents", "the tests of agents", (under("tests/agents/", "tools/launcher/", "tests/e2e/requirements.txt"),)),
    Tier("mock", "the mock engine", (under("tools/mockworker/", "tests/engines/blackbox/", "tests/recordings/"),)),
    Tier("tools", "the tools of the gate", (under("tools/lint/", "tools/muta", "tests/gate/"),)),
    Tier("tidy", "the rules of clang-tidy", (under(".clang-tidy"),)),
)


def cause_of(tier: Tier, changes: Changes) -> str | None:
    """The first changed file that concerns the tier. How everything is built or run says nothing about clang-tidy."""
    tests = tier.tests if tier.step == "tidy" else (*tier.tests, EVERY_TIER)
    return next((path for test in tests for path in changes.paths if test(changes, path)), None)


def plan(root: Path) -> tuple[list[str], list[str]]:
    """The steps to add, and the lines that explain them."""
    try:
        changes = changes_of(root)
    except UnknownChangesError as error:
        return [tier.step for tier in TIERS], [f"gate: every tier runs, because {error}"]
    causes = {tier: cause_of(tier, changes) for tier in TIERS}
    lines = [f"gate: {len(changes.paths)} files have changed since {changes.base[:8]}, where --all last passed"]
    lines += [f"  added     {tier.step:11}for {cause}" for tier, cause in causes.items() if cause]
    lines += [f"  left out  {tier.step:11}no change concerns {tier.subject}" for tier in TIERS if not causes[tier]]
    return [tier.step for tier, cause in causes.items() if cause], lines


if __name__ == "__main__":
    steps, explanation = plan(Path.cwd())
    print(*explanation, sep="\n", file=sys.stderr)
    print(*steps)

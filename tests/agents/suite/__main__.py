"""Runs each case for each client, and prints the tables of tests/agents/README.md."""

import argparse
import contextlib
import importlib.metadata
import json
import re
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from launcher.process import NotReadyError
from suite.cases import ALIAS, BREAKS, PECULIARITIES, SURROUNDINGS, Case, Subject
from suite.clients import CLIENTS, HOSTS, Client, Launcher
from suite.cluster import FailedError, running_cluster
from suite.page import MODEL

FAILED, SKIPPED = "FAILED", "skipped"
Cells = dict[tuple[str, str], str]  # by the names of client and case


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/agents/run")
    parser.add_argument("pattern", nargs="?", default="", help="a regular expression for 'CLIENT: CASE'")
    parser.add_argument("--sdks", action="store_true", help="run only the SDKs for Python, and nothing slow")
    parser.add_argument("--keep-logs", action="store_true", help="keep the logs though no test failed")
    parser.add_argument("--no-namespace", action="store_true", help=argparse.SUPPRESS)
    for folder in ("--programs", "--python-packages", "--node-packages"):
        parser.add_argument(folder, type=Path, required=True, help=argparse.SUPPRESS)
    return parser.parse_args()


def version_of(client: Client, options: argparse.Namespace) -> str:
    if client.language == "go":
        return (HOSTS / "go.mod").read_text().partition(f"{client.package} v")[2].split()[0]
    if not client.is_python_sdk:
        return str(json.loads((Path(__file__).parents[1] / "package.json").read_text())["dependencies"][client.package])
    return next(
        iter(importlib.metadata.distributions(name=client.package, path=[str(options.python_packages)]))
    ).version


def try_case(case: Case, subject: Subject, number: int, obstacle: str) -> str:
    """Prints a line as TAP has it, and returns the cell."""
    launcher = subject.launcher
    name = f"{number} - {launcher.client.name}: {case.name}"
    if obstacle:
        print(f"ok {name} # SKIP {obstacle}")
        return SKIPPED
    began = time.monotonic()
    try:
        cell = case.check(subject)
    except (FailedError, NotReadyError) as error:
        print(f"not ok {name}\n" + re.sub("^", "    ", str(error), flags=re.M))
        shutil.copytree(launcher.folder, f"{launcher.folder}-{number}", symlinks=True, ignore=lambda *_: ["home"])
        return FAILED
    print(f"ok {name}: {cell} ({time.monotonic() - began:.1f} s)")
    return cell


def obstacle_of(client: Client, options: argparse.Namespace) -> str:
    """Why the client cannot run here; empty if it can."""
    if options.no_namespace and not client.is_python_sdk:
        return "the program may call its maker, and no network namespace can be made"
    return "Go is not installed" if client.language == "go" and not shutil.which("go") else ""


def run_cases(clients: list[Client], options: argparse.Namespace, logs: Path) -> Cells:
    cells: Cells = {}
    cases = [case for case in BREAKS + SURROUNDINGS + PECULIARITIES if not (options.sdks and case.is_slow)]
    flags = ["--sse-keepalive-secs", "1", "--model-alias", f"{ALIAS}={MODEL}"]
    with (
        running_cluster(options.programs, logs / "cluster", flags) as cluster,
        running_cluster(options.programs, logs / "cluster-off", ["--stream-continuation", "off"]) as cluster_off,
    ):
        for client in clients:
            folder = logs / re.sub(r"\W+", "-", client.name.lower())
            with contextlib.closing(
                Launcher(client, folder, options.python_packages, options.node_packages)
            ) as launcher:
                subject = Subject(launcher, cluster, cluster_off)
                obstacle = obstacle_of(client, options)
                for case in cases:
                    if case.only_for in ("", client.name) and re.search(options.pattern, f"{client.name}: {case.name}"):
                        cells[client.name, case.name] = try_case(case, subject, len(cells) + 1, obstacle)
    return cells


def print_table(labels: dict[str, str], cases: list[Case], cells: Cells) -> None:
    print("\n| client | " + " | ".join(case.name for case in cases) + " |\n" + "|---" * (len(cases) + 1) + "|")
    for client, label in labels.items():
        if any((client, case.name) in cells for case in cases):
            print(f"| {label} | " + " | ".join(cells.get((client, case.name), "") for case in cases) + " |")


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the routers are stopped
    if options.no_namespace:
        print("agents: no network namespace can be made. The SDKs run without tracing, and may reach only 127.0.0.1")
    clients = [client for client in CLIENTS if not options.sdks or (client.is_python_sdk and not client.is_slow)]
    logs = Path(tempfile.mkdtemp(prefix="grapevine-agents-"))
    cells = run_cases(clients, options, logs)
    print_table({client.name: f"{client.name} {version_of(client, options)}" for client in clients}, BREAKS, cells)
    print_table({client.name: client.name for client in clients}, SURROUNDINGS, cells)
    failed, skipped = (list(cells.values()).count(cell) for cell in (FAILED, SKIPPED))
    if failed or options.keep_logs:
        print(f"\nagents: requests, answers and logs are in {logs}")
    else:
        shutil.rmtree(logs)
    passed = len(cells) - failed - skipped
    print(f"\nagents: {passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main())

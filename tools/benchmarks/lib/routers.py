"""The routers that grapevine is compared with: their versions, installation and isolation."""

import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

CACHE = Path.home() / ".cache/grapevine/routers"


@dataclass(frozen=True)
class Router:
    package: str
    version: str
    command: tuple[str, ...]


ROUTERS = (
    Router("smg", "1.13.0", ("smg", "launch")),
    Router("sglang-router", "0.3.2", ("sglang-router", "launch")),
    Router("vllm-router", "0.1.17", ("vllm-router",)),
)


def install(router: Router, cache: Path = CACHE) -> list[str]:
    """Install a router unless it is there. Returns its command."""
    home = cache / f"{router.package}-{router.version}"
    if not (home / "bin" / router.command[0]).exists():
        print(f"installing {router.package} {router.version} into {home}", file=sys.stderr)
        subprocess.run([sys.executable, "-m", "venv", home], check=True)
        wanted = f"{router.package}=={router.version}"
        subprocess.run([home / "bin/pip", "install", "--quiet", wanted], check=True)
    return [str(home / "bin" / router.command[0]), *router.command[1:]]


def isolate() -> None:
    """Start this program again in a new network namespace, and return there with loopback up.

    Some of the routers call a model hub when they start. Install them first.
    """
    if os.environ.get("GV_ISOLATED_PID") != str(os.getpid()):
        os.environ["GV_ISOLATED_PID"] = str(os.getpid())
        sys.stdout.flush()
        as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
        os.execvp("unshare", ["unshare", *as_root, "--net", sys.executable, "-B", *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

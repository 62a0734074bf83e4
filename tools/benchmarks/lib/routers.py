"""The routers that grapevine is compared with: their versions, installation and isolation."""

import os
import subprocess
import sys
from dataclasses import dataclass

from . import load_tool_setup
from .load_tool_setup import Package


@dataclass(frozen=True)
class Router:
    package: Package
    command: tuple[str, ...]


SMG = Router(Package("smg", "1.13.0", "0.2 GB"), ("smg", "launch"))
SGLANG_ROUTER = Router(Package("sglang-router", "0.3.2", "0.2 GB"), ("sglang-router", "launch"))
VLLM_ROUTER = Router(Package("vllm-router", "0.1.17", "0.1 GB"), ("vllm-router",))
ROUTERS = (SMG, SGLANG_ROUTER, VLLM_ROUTER)


def install(router: Router) -> list[str]:
    """Install a router unless it is there. Returns its command."""
    python = load_tool_setup.install(router.package)
    return [str(python.with_name(router.command[0])), *router.command[1:]]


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

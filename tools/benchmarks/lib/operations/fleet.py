"""The nodes and mock engines of one run, and what an operator or a fault can do to them."""

import ctypes
import json
import os
import shlex
import struct
from collections.abc import Sequence
from pathlib import Path

from launcher.cluster import MESH_FLAGS, Node, start_node, worker_flags
from launcher.loopback import fetch, free_port, url_of
from launcher.process import Processes

from ..load.fleets.fleet import start_mocks
from ..run import BIN, BenchmarkError, output_of

CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000
CLOCK_LIBRARY = (BIN / "../libgv_test_clock.so").resolve()


def isolate_network() -> None:
    """Give this process its own loopback device, so that its ports and firewall rules affect nothing else."""
    user = os.getuid()
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET | (CLONE_NEWUSER if user != 0 else 0)) != 0:
        raise BenchmarkError(f"no network namespace ({os.strerror(ctypes.get_errno())}); try it as root")
    if user != 0:
        Path("/proc/self/uid_map").write_text(f"0 {user} 1")
    os.environ["PATH"] += ":/usr/sbin"
    output_of("ip", "link", "set", "lo", "up")


def _port_of(address: str) -> str:
    return address.rpartition(":")[2]


class Fleet:
    """It moves its process into a new network namespace, so a process can have only one."""

    def __init__(self, group: Processes, node_count: int, is_pd: bool, flags: Sequence[str]) -> None:
        isolate_network()
        self._clock = group.folder / "clock"
        self._clock.write_bytes(bytes(16))
        workers = self._start_engines(group, is_pd)
        mesh_ports = [free_port() for _ in range(node_count)]
        seeds = ["--seeds", *(f"127.0.0.1:{port}" for port in mesh_ports)]
        self.nodes: list[Node] = []
        for number, mesh_port in enumerate(mesh_ports):
            name = f"node-{number}"
            own = ["--node-name", name, "--state-dir", group.folder / name, "--threads", 1]
            ports = ["--port", free_port(), "--prometheus-port", free_port(), "--mesh-port", mesh_port]
            binary = self._with_own_clock(group.folder) if number == 0 else None
            self.nodes.append(
                start_node(group, *MESH_FLAGS, *own, *ports, *seeds, *workers, *flags, name=name, binary=binary)
            )
        for node in self.nodes:
            node.wait_until_knows(node_count, len(self.engines))
        self.serving = list(self.nodes)

    def _start_engines(self, group: Processes, is_pd: bool) -> list[str]:
        """Returns the flags that give them to a node."""
        if not is_pd:
            self.engines = start_mocks(group)
            return worker_flags(self.engines)
        self.engines, flags = [], ["--pd-disaggregation", "--pd-protocol", "vllm"]
        for role in ("prefill", "decode"):
            for port in start_mocks(group, "--role", role, "--pd-protocol", "vllm", "--bootstrap-port", 0):
                self.engines.append(port)
                flags += [f"--{role}", url_of(port)]
        return flags

    def _with_own_clock(self, folder: Path) -> Path:
        """A script that runs a node with the library of tests/integration/clock.c, which expects these descriptors."""
        if not CLOCK_LIBRARY.exists():
            raise BenchmarkError(f"{CLOCK_LIBRARY} is missing; build the target gv_test_clock")
        variables = ["GV_TEST_SHARED_CLOCK=1", "GV_TEST_WRONG_CLOCK=1", f"LD_PRELOAD={CLOCK_LIBRARY}"]
        command = shlex.join(["env", *variables, str(BIN / "grapevine")])
        script = folder / "with-own-clock"
        script.write_text(f'#!/bin/bash\nexec {command} "$@" 200<>{shlex.quote(str(self._clock))} 201</dev/null\n')
        script.chmod(0o755)
        return script

    def ports(self) -> list[int]:
        """Where a load balancer sends requests. It fails open when no node is ready."""
        return [node.port for node in list(self.serving) or self.nodes]

    def set_clock_error(self, seconds: int) -> None:
        with self._clock.open("r+b") as offsets:
            offsets.write(struct.pack("qq", 0, 1000 * seconds))

    def set_speed(self, percent: int) -> None:
        fetch(self.engines[0], "/_mock/speed", {"percent": percent})

    def change_worker(self, *words: str) -> None:
        output_of(BIN / "vinectl", "--endpoint", url_of(self.nodes[0].port), "workers", *words, url_of(self.engines[0]))

    def partition(self) -> None:
        """Drop the mesh's packets between the smaller and the larger half of the nodes."""
        side = {node.program.name: number < len(self.nodes) // 2 for number, node in enumerate(self.nodes)}

        def drop(*match: str) -> None:
            output_of("iptables", "-w", "-A", "INPUT", *match, "-j", "DROP")

        # All nodes have one address, so a new connection does not show its side. Those within a side exist already.
        for node in self.nodes:
            port, own = _port_of(node.mesh), side[node.program.name]
            drop("-p", "tcp", "--syn", "--dport", port)
            for other in self.nodes:
                if side[other.program.name] != own:
                    drop("-p", "udp", "--sport", _port_of(other.mesh), "--dport", port)
            for session in json.loads(fetch(node.admin_port, "/grapevine/v1/status"))["sessions"]:
                if not session["outgoing"] and side[session["peer"]] != own:
                    drop("-p", "tcp", "--sport", _port_of(session["address"]), "--dport", port)
                    drop("-p", "tcp", "--sport", port, "--dport", _port_of(session["address"]))

    def heal(self) -> None:
        output_of("iptables", "-w", "-F", "INPUT")

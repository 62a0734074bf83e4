"""A cluster of grapevine or serf whose nodes have hosts of their own: network namespaces behind a bridge.

What a node believes of the others is read from its log, as it is written. Both kinds encrypt their traffic.
"""

import ctypes
import itertools
import json
import re
import time
from collections.abc import Sequence

from launcher.process import Processes, Program

from .routers import isolate
from .run import BIN, BenchmarkError, output_of

CLONE_NEWNS = 0x20000
NETWORKS = {"grapevine": "10.81.0", "serf": "10.82.0"}
EVENT = re.compile(r"member\.(alive|suspect|dead|left)\b.*?member=n(\d+)|serf: EventMember(\w+): n(\d+)")
SERF_STATES = {"Join": "alive", "Update": "alive", "Failed": "dead"}


def shell(command: str) -> None:
    output_of("sh", "-ec", command)


def isolate_hosts() -> None:
    """With namespaces of its own for network and mounts, the hosts vanish when this process ends, however it ends."""
    isolate()
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        raise BenchmarkError("no mount namespace could be made")
    shell("mount --make-rprivate /; mkdir -p /run/netns; mount -t tmpfs none /run/netns")


def connect_hosts(tag: str, addresses: Sequence[str], knows_neighbors: bool = False) -> None:
    """Make a host, named by `tag` and its number, for each address, behind the bridge TAGlan.

    All namespaces share the kernel's 1,024 places for learned neighbors, so over 30 hosts need `knows_neighbors`."""
    macs = [f"02:00:00:00:00:{number:02x}" for number in range(len(addresses))]
    shell(f"ip link add {tag}lan type bridge forward_delay 0; ip link set {tag}lan up")
    for number, address in enumerate(addresses):
        host = f"{tag}{number}"
        neighbors = "".join(
            f"neigh add {other} lladdr {mac} dev eth0 nud permanent\n"
            for other, mac in zip(addresses, macs, strict=True)
            if knows_neighbors
        )
        shell(
            f"ip netns add {host}; ip link add h{host} type veth peer name eth0 address {macs[number]} netns {host}; "
            f"ip link set h{host} master {tag}lan up; ip -n {host} link set lo up; "
            f"ip -n {host} addr add {address}/24 dev eth0; ip -n {host} link set eth0 up; "
            f"printf '{neighbors}' | ip -n {host} -batch -"
        )


class Cluster:
    def __init__(self, group: Processes, kind: str, count: int) -> None:
        self.kind, self._group, self._tag = kind, group, kind[0]
        self.nodes: dict[int, Program] = {}
        self.apart: Sequence[int] = ()  # the nodes that a fault separates from the others
        self.false_deaths = 0
        self._addresses = [f"{NETWORKS[kind]}.{number + 1}" for number in range(count)]
        self._beliefs: dict[int, dict[int, tuple[str, float]]] = {}  # a state and its start, by observer and subject
        self._read_lines: dict[int, int] = {}
        self._key = str(group.folder / "mesh.keys") if kind == "grapevine" else output_of("serf", "keygen").strip()
        if kind == "grapevine":
            output_of(BIN / "vinectl", "keys", "generate", self._key)
        shell(f"ip link add {self._tag}off type bridge forward_delay 0; ip link set {self._tag}off up")
        connect_hosts(self._tag, self._addresses)

    def set_cable(self, number: int, state: str) -> None:
        """`state` is "up" or "down"."""
        shell(f"ip link set h{self._tag}{number} {state}")

    def move(self, numbers: Sequence[int], bridge: str) -> None:
        """`bridge` is "lan" or "off"."""
        shell("; ".join(f"ip link set h{self._tag}{number} master {self._tag}{bridge}" for number in numbers))

    def sent_bytes(self) -> int:
        """What the hosts have sent is what their ports of the bridge have received."""
        links = json.loads(output_of("ip", "-j", "-s", "link"))
        return sum(link["stats64"]["rx"]["bytes"] for link in links if link["ifname"].startswith(f"h{self._tag}"))

    def start(self, number: int) -> None:
        address, name = self._addresses[number], f"{self.kind}-{number}"
        others = [other for other in self._addresses if other != address]
        if self.kind == "serf":
            flags = f"-node=n{number} -bind={address}:7946 -profile=lan -log-level=info -retry-interval=1s"
            command = [
                "serf",
                "agent",
                *flags.split(),
                f"-encrypt={self._key}",
                *(f"-retry-join={to}" for to in others),
            ]
        else:
            flags = (
                f"--host 127.0.0.1 --prometheus-host 127.0.0.1 --mesh-host {address} --node-name n{number} --threads 1"
            )
            files = ("--mesh-keyring", self._key, "--state-dir", str(self._group.folder / name))
            command = [str(BIN / "grapevine"), *flags.split(), *files, "--seeds", *others]
        self.nodes[number] = self._group.start("ip", "netns", "exec", f"{self._tag}{number}", *command, name=name)
        self._beliefs[number], self._read_lines[number] = {}, 0

    def read_logs(self) -> None:
        for observer, node in self.nodes.items():
            lines = node.text().split("\n")[self._read_lines[observer] : -1]
            self._read_lines[observer] += len(lines)
            for event in filter(None, map(EVENT.search, lines)):
                state, subject = event[1] or SERF_STATES.get(event[3], "left"), int(event[2] or event[4])
                if self._beliefs[observer].get(subject, ("", 0))[0] != state:
                    self._beliefs[observer][subject] = (state, time.monotonic())
                    self.false_deaths += state == "dead" and (observer in self.apart) == (subject in self.apart)

    def believed_since(self, state: str, observers: Sequence[int], subjects: Sequence[int]) -> float | None:
        """Since when all observers hold all subjects to be in `state`, or None if they do not."""
        pairs = [pair for pair in itertools.product(observers, subjects) if pair[0] != pair[1]]
        beliefs = [self._beliefs[observer].get(subject, ("", 0)) for observer, subject in pairs]
        return max(since for _, since in beliefs) if all(held == state for held, _ in beliefs) else None

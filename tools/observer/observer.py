#!/usr/bin/env python3
"""Print the members, records and trie operations of a cluster, as lines of JSON, until a signal ends that.

This is an example of docs/internals/protocol.md, and shares no code with the nodes.
It needs the Python packages protobuf and
PyNaCl, and protoc or protoc-c. The event "digest" says whether its copy has the same hashes as the node.
"""

import argparse
import asyncio
import ipaddress
import secrets
import signal
import sys
from pathlib import Path
from typing import Any

from channel import Channel, ProtocolError, read_key_ring
from google.protobuf.message import DecodeError
from nacl.exceptions import CryptoError
from nacl.signing import SigningKey
from replica import WRAP, Replica, show, signed_text, wall_ms
from schema import mesh

SILENCE_S = 30
FAILURES = (OSError, EOFError, ProtocolError, CryptoError, DecodeError)
REASONS = {
    EOFError: "the node has closed the connection; its log may say why",
    TimeoutError: f"no answer for {SILENCE_S} s; is this the --mesh-port of a running node?",
}


class Observer:
    """Our own member, and what its sessions share."""

    def __init__(self, options: argparse.Namespace) -> None:
        self.ring = read_key_ring(options.mesh_keyring) if options.mesh_keyring else {}
        self.identity = SigningKey.generate()
        self.cluster_id = ""
        self.replica = Replica()
        self.sessions: set[Session] = set()
        self.dialed: dict[str, asyncio.Task[Exception]] = {}
        self.member = mesh.Member(
            node=options.name,
            boot_id=1 + secrets.randbelow(WRAP - 1),
            incarnation=wall_ms(),
            status=mesh.ALIVE if options.write_node else mesh.LEFT,
            version="observer",
            identity=bytes(self.identity.verify_key),
        )
        self.shared_records = [
            mesh.SharedRecord(**record, version_ms=wall_ms(), origin=options.name) for record in options.write_shared
        ]
        no_workers = {"kind": mesh.WORKER_LIST, "value": mesh.WorkerList(version=1).SerializeToString()}
        self.node_state = mesh.NodeState(sequence=1, whole=True, records=[no_workers, *options.write_node])

    def sign(self) -> None:
        self.member.signature = self.identity.sign(signed_text(self.member, self.cluster_id)).signature

    def raise_incarnation(self, status: int) -> None:
        self.member.incarnation += 1
        self.member.status = status
        self.sign()
        for session in self.sessions:
            session.send(member=self.member)

    def refute(self, status: int, incarnation: int) -> None:
        if status != mesh.ALIVE and self.member.status == mesh.ALIVE and incarnation == self.member.incarnation:
            self.raise_incarnation(mesh.ALIVE)

    def connect_to_members(self) -> None:
        """Every node probes an active member, and without an address it can do so only over a session."""
        if self.member.status != mesh.ALIVE or not any(isinstance(session, Subscription) for session in self.sessions):
            return
        reached = {session.peer.node for session in self.sessions}
        reached |= {name for name, task in self.dialed.items() if not task.done()}
        for member in self.replica.active():
            if member.gossip.ip and member.node not in reached:
                host = str(ipaddress.ip_address(member.gossip.ip))
                self.dialed[member.node] = asyncio.create_task(Session(self).run(host, member.gossip.port))


class Session:
    """It does what a member must do. The method on_NAME takes the body NAME of a Message."""

    def __init__(self, observer: Observer) -> None:
        self.observer, self.replica = observer, observer.replica
        self.peer = mesh.Hello()
        self.is_open = False

    def answer_hello(self, packed: bytes) -> bytes:
        self.peer = mesh.Hello.FromString(packed)
        if not self.peer.features & mesh.TYPED_RECORDS:
            raise ProtocolError(f"the node has version {self.peer.version!r} without typed records; ask a newer one")
        self.observer.cluster_id = self.peer.cluster_id
        self.observer.sign()
        member = self.observer.member
        hello = mesh.Hello(
            **{name: getattr(member, name) for name in "node boot_id incarnation version identity signature".split()},
            left=member.status == mesh.LEFT,
            cluster_id=self.peer.cluster_id,
            block_bytes=self.peer.block_bytes,
            protocol_min=1,
            protocol_max=1,
            features=mesh.TYPED_RECORDS,
        )
        return bytes(hello.SerializeToString())

    def send(self, **body: Any) -> None:
        self.channel.send(mesh.Message(**body).SerializeToString())

    async def run(self, host: str, port: int) -> Exception:
        """Returns what has ended the session."""
        try:
            reader, writer = await asyncio.wait_for(asyncio.open_connection(host, port), SILENCE_S)
        except OSError as error:
            return error
        self.channel = Channel(reader, writer, self.observer.ring)
        try:
            await asyncio.wait_for(self.channel.shake_hands(self.observer.identity, self.answer_hello), SILENCE_S)
            self.is_open = True
            self.observer.sessions.add(self)
            self.begin()
            while True:
                async with asyncio.timeout(SILENCE_S):
                    message = mesh.Message.FromString(await self.channel.receive())
                body = message.WhichOneof("body")
                if handler := getattr(self, f"on_{body}", None):
                    handler(getattr(message, body))
        except FAILURES as error:
            return error
        finally:
            self.observer.sessions.discard(self)
            writer.close()

    def begin(self) -> None:
        self.send(state={"synced": False})
        self.on_state_request(mesh.StateRequest(boot_id=self.observer.member.boot_id))

    def tick(self) -> None:
        self.send(roster={"sums": self.replica.roster(), "answer": True})

    def on_state_request(self, request: Any) -> None:
        if request.boot_id == self.observer.member.boot_id and self.observer.member.status == mesh.ALIVE:
            self.send(node_state=self.observer.node_state)

    def on_member(self, member: Any) -> None:
        if member.boot_id == self.observer.member.boot_id:
            self.observer.refute(member.status, member.incarnation)
        self.replica.merge_member(member, self.observer.cluster_id)

    def on_members(self, message: Any) -> None:
        for member in message.members:
            self.on_member(member)

    def on_state(self, state: Any) -> None:
        self.on_members(state)
        self.observer.connect_to_members()

    def on_packet(self, packet: Any) -> None:
        self.observer.refute(packet.opinion, packet.opinion_incarnation)
        if packet.kind == mesh.PING:
            member = self.observer.member
            self.send(packet={"kind": mesh.ACK, "number": packet.number, "target": member.node, "self": member})


class Subscription(Session):
    """The one session from which records and operations are taken."""

    def begin(self) -> None:
        super().begin()
        self.is_relaying = False
        self.agreement: dict[str, bool] = {}
        self.announced: dict[int, int] = {}  # the sequences of node records, by boot id
        self.request_snapshot()
        if self.observer.shared_records:
            self.send(shared_records={"records": self.observer.shared_records})
        for record in self.observer.shared_records:
            self.replica.merge_shared(record)

    def request_snapshot(self) -> None:
        self.awaits_positions = True
        self.send(snapshot_request={"id": 1})

    def tick(self) -> None:
        super().tick()
        for member in self.replica.active():
            is_behind = self.replica.complete[member.boot_id] < self.announced.get(member.boot_id, 1)
            if member.boot_id != self.peer.boot_id and (is_behind or not self.is_relaying):
                self.send(state_request={"boot_id": member.boot_id})

    def on_shared_records(self, message: Any) -> None:
        for record in message.records:
            self.replica.merge_shared(record)

    def on_node_state(self, state: Any) -> None:
        self.replica.merge_node_state(state, self.peer)

    def on_announce(self, announce: Any) -> None:
        self.announced.update(zip(announce.sayers, announce.said, strict=True))

    def on_snapshot_chunk(self, chunk: Any) -> None:
        if chunk.number == 0:
            self.awaits_positions = False
            self.replica.positions.update({(at.node, at.boot_id): at.applied for at in chunk.positions})
        self.replica.show_operations("snapshot", chunk, chunk.operations)

    def request_range(self, node: str, boot_id: int, last: int) -> None:
        first = self.replica.positions[node, boot_id] + 1
        if first <= last and not self.awaits_positions:
            self.send(range_request={"boot_id": boot_id, "first": first, "last": last})

    def on_batch(self, batch: Any) -> None:
        # The snapshot that is about to begin covers whatever comes before it.
        if not self.awaits_positions and not self.replica.apply_batch(batch):
            self.request_range(batch.origin, batch.boot_id, batch.first + len(batch.operations) - 1)

    def on_range_gone(self, _: Any) -> None:
        if not self.awaits_positions:
            self.request_snapshot()

    def on_vector(self, vector: Any) -> None:
        for forgotten in self.replica.positions.keys() - {(at.node, at.boot_id) for at in vector.positions}:
            del self.replica.positions[forgotten]
        for at in vector.positions:
            self.request_range(at.node, at.boot_id, at.applied)

    def on_digest(self, digest: Any) -> None:
        self.is_relaying = digest.members != 0
        agreement = {
            "positions": self.replica.position_hashes() == (digest.positions_lo, digest.positions_hi),
            "shared": self.replica.shared_sum() == digest.shared_sum,
        }
        if self.is_relaying:
            agreement["members"] = sum(self.replica.roster()) % WRAP == digest.members
        if agreement != self.agreement:
            self.agreement = agreement
            show("digest", **agreement)
        if not agreement["positions"]:
            self.send(vector={})


async def subscribe(observer: Observer, host: str, port: int) -> str:
    """Returns why no session can be opened."""
    while True:
        session = Subscription(observer)
        error = await session.run(host, port)
        reason = next((text for sort, text in REASONS.items() if isinstance(error, sort)), str(error))
        if not session.is_open:
            return reason
        show("closed", reason=reason)
        await asyncio.sleep(1)


async def observe(observer: Observer, host: str, port: int) -> str | None:
    """Returns what has failed, or None after a signal."""
    is_stopped = asyncio.Event()
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, is_stopped.set)
    subscription = asyncio.create_task(subscribe(observer, host, port))
    while not subscription.done() and not is_stopped.is_set():
        for session in observer.sessions:
            session.tick()
        observer.connect_to_members()
        await asyncio.wait([subscription], timeout=1)
    if observer.member.status == mesh.ALIVE:
        observer.raise_incarnation(mesh.LEFT)
        await asyncio.sleep(0.5)  # Closing with unread data resets a connection, which can discard the last message.
    return subscription.result() if subscription.done() else None


def record(text: str) -> dict[str, Any]:
    kind, rest = text.split(":", 1)
    key, value = rest.rsplit(":", 1)
    return {"kind": int(kind), "key": key, "value": bytes.fromhex(value)}


def address(text: str) -> tuple[str, int]:
    host, port = text.rsplit(":", 1)
    return host.strip("[]"), int(port)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("node", type=address, metavar="HOST:PORT", help="the mesh address of a node")
    parser.add_argument("--mesh-keyring", type=Path, metavar="FILE", help="the key ring of the cluster")
    parser.add_argument("--name", default=f"observer-{secrets.token_hex(3)}", help="its name among the members")
    writes: dict[str, Any] = {"type": record, "action": "append", "default": [], "metavar": "KIND:KEY:HEX"}
    parser.add_argument("--write-shared", **writes, help="write a shared record; the kind is a number")
    parser.add_argument("--write-node", **writes, help="write a node record, which makes this an active member")
    options = parser.parse_args()
    try:
        failure = asyncio.run(observe(Observer(options), *options.node))
    except (OSError, ValueError) as error:
        failure = str(error)
    sys.exit(failure and f"observer: {failure}")


if __name__ == "__main__":
    main()

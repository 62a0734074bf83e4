"""A copy of the cluster's state by the merge rules of docs/internals/protocol.md. It prints changes as JSON lines."""

import json
import struct
import time
from collections import defaultdict
from collections.abc import Iterable
from typing import Any

from nacl.bindings import crypto_shorthash_siphash24
from nacl.signing import VerifyKey
from schema import fields_of, fields_of_record, mesh

WRAP = 2**64
DAY_MS = 86_400_000
TOMBSTONES_MAX = 4096


def show(event: str, **fields: Any) -> None:
    print(json.dumps({"event": event, **fields}), flush=True)


def wall_ms() -> int:
    return time.time_ns() // 1_000_000


def sip(a: int, b: int, data: bytes) -> int:
    return int.from_bytes(crypto_shorthash_siphash24(data, struct.pack("<QQ", a, b)), "little")


def mix(x: int) -> int:
    x %= WRAP
    x = (x ^ x >> 31) * 0x7FB5D329728EA185 % WRAP
    x = (x ^ x >> 27) * 0x81DADEF4BC2DD44D % WRAP
    return x ^ x >> 33


def signed_text(member: Any, cluster_id: str) -> bytes:
    def text(string: str) -> bytes:
        return bytes([len(string.encode())]) + string.encode()

    ip = member.gossip.ip
    address = bytes([4 if len(ip) == 4 else 6]) + ip + struct.pack("<H", member.gossip.port) if ip else b"\0"
    numbers = struct.pack("<QQ??", member.boot_id, member.incarnation, member.status == mesh.LEFT, member.ready)
    parts = [member.identity, text(cluster_id), text(member.node), numbers, address]
    return b"".join([b"grapevine member 1\0", *parts, text(member.http_url), text(member.version)])


class Replica:
    def __init__(self) -> None:
        self.members: dict[str, Any] = {}
        self.shared: dict[int, dict[str, Any]] = defaultdict(dict)  # by kind and key
        # By boot id: the sequence and value of each (kind, key), and the sequence up to which none is missing.
        self.node_records: dict[int, dict[tuple[int, str], tuple[int, Any]]] = defaultdict(dict)
        self.complete: dict[int, int] = defaultdict(int)
        self.positions: dict[tuple[str, int], int] = defaultdict(int)  # by node and boot id

    def active(self) -> list[Any]:
        return [member for member in self.members.values() if member.status <= mesh.SUSPECT]

    def merge_member(self, member: Any, cluster_id: str) -> None:
        def rank(record: Any) -> tuple[int, int, int, bool]:
            return record.incarnation, record.status, record.boot_id, record.forgotten

        known = self.members.get(member.node)
        if known is not None and rank(member) <= rank(known):
            return
        VerifyKey(member.identity).verify(signed_text(member, cluster_id), member.signature)
        self.members[member.node] = member
        show("member", **{name: value for name, value in fields_of(member).items() if name != "signature"})
        if known is not None and (member.status > mesh.SUSPECT or member.boot_id != known.boot_id):
            self.node_records.pop(known.boot_id, None)
            self.complete.pop(known.boot_id, None)

    def roster(self) -> list[int]:
        sums = [0] * 32
        for member in self.active():
            name_hash = sip(0x72696E67, 0x73, member.node.encode())
            sums[name_hash % 32] += mix(name_hash + mix(member.boot_id + mix(member.incarnation)))
        return [total % WRAP for total in sums]

    def merge_shared(self, record: Any) -> None:
        known = self.shared[record.kind].get(record.key)
        if known is None or (record.version_ms, record.origin) > (known.version_ms, known.origin):
            self.shared[record.kind][record.key] = record
            show("shared_record", **fields_of_record(record))

    def shared_sum(self) -> int:
        total = 0
        for kind, table in self.shared.items():
            tombstones = sorted((r.version_ms, r.key) for r in table.values() if r.deleted)
            for age_rank, (version_ms, key) in enumerate(reversed(tombstones)):
                if age_rank >= TOMBSTONES_MAX or (kind != mesh.MODEL_RULE and version_ms < wall_ms() - DAY_MS):
                    del table[key]
            shares = [
                sip(r.version_ms, sip(r.version_ms, 0, r.key.encode()), r.origin.encode()) for r in table.values()
            ]
            total += sum(shares) * (2 * kind + 1)
        return total % WRAP

    def merge_node_state(self, state: Any, sender: Any) -> None:
        """`sender` is the Hello of the session. The end of a lifetime is not printed."""
        name, boot_id = (state.node, state.boot_id) if state.node else (sender.node, sender.boot_id)
        member = self.members.get(name)
        if member is None or member.boot_id != boot_id or member.status > mesh.SUSPECT:
            return
        table = self.node_records[boot_id]
        for record in state.records:
            sequence, known = table.get((record.kind, record.key), (0, mesh.NodeRecord()))
            if state.sequence > sequence:
                table[record.kind, record.key] = state.sequence, record
                if record.value != known.value:
                    show("node_record", node=name, **fields_of_record(record))
        if state.whole or state.sequence == self.complete[boot_id] + 1:
            self.complete[boot_id] = max(self.complete[boot_id], state.sequence)
        for (kind, key), (sequence, known) in list(table.items()) if state.whole and name == sender.node else []:
            if sequence < state.sequence and not known.lifetime_ms:
                del table[kind, key]
                if known.value:
                    show("node_record", node=name, **fields_of_record(mesh.NodeRecord(kind=kind, key=key)))

    def show_operations(self, event: str, message: Any, operations: Iterable[Any], **more: Any) -> None:
        """`message` has the lists of keys and workers."""
        for operation in operations:
            names = {"key": message.keys[operation.key], "worker": message.workers[operation.worker]}
            show(event, **more, **{**fields_of(operation), **names})

    def apply_batch(self, batch: Any) -> bool:
        """False: operations before it are missing."""
        log = batch.origin, batch.boot_id
        known_count = self.positions[log] + 1 - batch.first
        if known_count >= 0:
            self.show_operations("operation", batch, batch.operations[known_count:], origin=batch.origin)
            self.positions[log] = max(self.positions[log], batch.first + len(batch.operations) - 1)
        return bool(known_count >= 0)

    def position_hashes(self) -> tuple[int, int]:
        logs = [struct.pack("<64sQQ", name.encode(), boot, at) for (name, boot), at in self.positions.items() if at]
        return (
            sum(sip(0x67726170, 0x6576696E, log) for log in logs) % WRAP,
            sum(sip(0x6D657368, 0x76656374, log) for log in logs) % WRAP,
        )

"""The connecting side of a mesh session: frames, the handshake, and encryption (docs/internals/protocol.md)."""

import asyncio
import base64
import hashlib
import os
import struct
from collections.abc import Callable
from pathlib import Path

from nacl import bindings
from nacl.signing import SigningKey, VerifyKey

OPENING, REFUSAL, CONFIRM, MESSAGE = 1, 2, 3, 4
OURS, THEIRS = b"\0", b"\1"  # the roles
MAGIC = b"gvine\r\n\0" + struct.pack(">H", 1)
STREAM_OVERHEAD_BYTES = 17
FRAME_BYTES_MAX = 1 + 256 * 1024 + STREAM_OVERHEAD_BYTES

KeyRing = dict[bytes, bytes]  # the secrets by their ids, the active one first


class ProtocolError(Exception):
    """The node has refused the session, or does not speak this protocol."""


def read_key_ring(path: Path) -> KeyRing:
    lines = [line.partition("#")[0].split() for line in path.read_text().splitlines()]
    keys = [words for words in lines if words[:1] == ["key"]]
    if not keys:
        raise ValueError(f"{path} has no key")
    keys.sort(key=lambda words: "active" not in words)
    secrets = [base64.b64decode(words[2]) for words in keys]
    return {blake(b"grapevine key id\0", secret)[:8]: secret for secret in secrets}


def blake(data: bytes, key: bytes = b"") -> bytes:
    return hashlib.blake2b(data, key=key, digest_size=32).digest()


class Channel:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, ring: KeyRing) -> None:
        self.reader, self.writer, self.ring = reader, writer, ring
        self.push = bindings.crypto_secretstream_xchacha20poly1305_state()
        self.pull = bindings.crypto_secretstream_xchacha20poly1305_state()

    def write_frame(self, frame_type: int, body: bytes) -> None:
        self.writer.write(struct.pack(">IB", 1 + len(body), frame_type) + body)

    async def read_frame(self, wanted_type: int) -> bytes:
        length, frame_type = struct.unpack(">IB", await self.reader.readexactly(5))
        if not 1 <= length <= FRAME_BYTES_MAX or frame_type not in (wanted_type, REFUSAL):
            raise ProtocolError("the answer is no frame of the mesh; is this the node's --mesh-port?")
        body = await self.reader.readexactly(length - 1)
        if frame_type == REFUSAL:
            raise ProtocolError(f"the node has refused the session: {body[4:].decode(errors='replace')!r}")
        return body

    async def shake_hands(self, identity: SigningKey, answer_hello: Callable[[bytes], bytes]) -> None:
        """`answer_hello` makes our Hello from that of the node."""
        theirs = await self.read_frame(OPENING)
        if not theirs.startswith(MAGIC + THEIRS):
            raise ProtocolError("the node has another version of the handshake")
        at = 12 + 8 * theirs[11]
        their_ids = [theirs[i : i + 8] for i in range(12, at, 8)]
        their_ephemeral, their_identity = theirs[at : at + 32], theirs[at + 32 : at + 64]
        hello = answer_hello(theirs[at + 66 :])

        ephemeral = os.urandom(32)
        ours = MAGIC + OURS + bytes([len(self.ring)]) + b"".join(self.ring) + bindings.crypto_scalarmult_base(ephemeral)
        ours += bytes(identity.verify_key) + struct.pack(">H", len(hello)) + hello
        self.write_frame(OPENING, ours)
        their_confirm = await self.read_frame(CONFIRM)

        openings = b"".join(struct.pack(">Q", len(opening)) + opening for opening in (ours, theirs))
        transcript = blake(b"grapevine session transcript 1\0" + openings)
        label = b"grapevine session confirm 1\0"
        confirm = identity.sign(label + OURS + transcript).signature
        if self.ring:
            session_key = blake(b"grapevine session 1\0", self.choose_secret(their_ids))
            master = blake(bindings.crypto_scalarmult(ephemeral, their_ephemeral) + transcript, session_key)
            confirm, their_confirm = self.start_streams(master, transcript, confirm, their_confirm)
        VerifyKey(their_identity).verify(label + THEIRS + transcript, their_confirm)
        self.write_frame(CONFIRM, confirm)

    def choose_secret(self, their_ids: list[bytes]) -> bytes:
        for key_id in [next(iter(self.ring)), *their_ids[:1], *sorted(their_ids)]:
            if key_id in self.ring and key_id in their_ids:
                return self.ring[key_id]
        raise ProtocolError("the node has no key of this key ring")

    def start_streams(self, master: bytes, transcript: bytes, proof: bytes, confirm: bytes) -> tuple[bytes, bytes]:
        """Turn our proof into a confirm, and their confirm into a proof."""

        def key(word: bytes, role: bytes) -> bytes:
            return blake(word.ljust(15, b"\0") + role, master)

        nonce = bytes(24)
        header = bindings.crypto_secretstream_xchacha20poly1305_init_push(self.push, key(b"stream", OURS))
        sealed = bindings.crypto_aead_xchacha20poly1305_ietf_encrypt(
            proof + header, transcript, nonce, key(b"confirm", OURS)
        )
        plain = bindings.crypto_aead_xchacha20poly1305_ietf_decrypt(confirm, transcript, nonce, key(b"confirm", THEIRS))
        bindings.crypto_secretstream_xchacha20poly1305_init_pull(self.pull, plain[64:], key(b"stream", THEIRS))
        return sealed, plain[:64]

    def send(self, message: bytes) -> None:
        if self.ring:
            head = struct.pack(">IB", 1 + len(message) + STREAM_OVERHEAD_BYTES, MESSAGE)
            message = bindings.crypto_secretstream_xchacha20poly1305_push(self.push, message, head)
        self.write_frame(MESSAGE, message)

    async def receive(self) -> bytes:
        body = await self.read_frame(MESSAGE)
        if self.ring:
            head = struct.pack(">IB", 1 + len(body), MESSAGE)
            body, _ = bindings.crypto_secretstream_xchacha20poly1305_pull(self.pull, body, head)
        return body

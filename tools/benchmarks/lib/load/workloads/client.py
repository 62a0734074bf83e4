"""Streamed chat requests at little cost: an answer is searched for its first token, and read only at its end."""

import asyncio
import json
import random
import re
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from ..figures import Figures, Request, Turn

MODEL = "mock-model"
DYNAMO_SESSION, SMG_SESSION, VLLM_ROUTER_SESSION = "x-dynamo-session-id", "x-smg-routing-key", "x-session-id"
TRIES_MAX = 5  # of a client whose patience is limited
RETRY_S = (0.5, 1.5)  # between two tries
CONTENT = re.compile(rb'"content": ?"((?:[^"\\]|\\.)+)"')


def message(role: str, content: bytes) -> bytes:
    """`content` is escaped for JSON already."""
    return b'{"role":"%b","content":"%b"}' % (role.encode(), content)


class _Receiver(asyncio.Protocol):
    def __init__(self, request: Request) -> None:
        self.request = request
        self.received = bytearray()
        self.closed = asyncio.Event()
        self.has_token = asyncio.Event()  # or it will get none

    def data_received(self, data: bytes) -> None:
        self.received += data
        if self.request.first_at is None and CONTENT.search(self.received):
            self.request.first_at = time.monotonic()
            self.has_token.set()

    def connection_lost(self, _: Exception | None) -> None:
        self.closed.set()
        self.has_token.set()


def _without_chunks(body: bytes) -> bytes:
    pieces, at = [], 0
    while (end := body.find(b"\r\n", at)) > at:
        size = int(body[at:end], 16)
        pieces.append(body[end + 2 : end + 2 + size])
        at = end + size + 4
    return b"".join(pieces)


def _read_answer(request: Request, received: bytes) -> bytes:
    """Note the usage or the failure. Returns the text, still escaped."""
    head, _, body = received.partition(b"\r\n\r\n")
    if b"chunked" in head.lower():
        body = _without_chunks(body)
    counted = [line for line in body.splitlines() if line.startswith(b"data:") and b'"prompt_tokens"' in line]
    if not head.startswith(b"HTTP/1.1 200") or not counted or b"[DONE]" not in body or request.first_at is None:
        request.failure = f"{head[9:12].decode() or 'no answer'}: {body[-300:]!r}"
        return b""
    usage = json.loads(counted[-1].removeprefix(b"data:"))["usage"]
    request.prompt_tokens, request.output_tokens = usage["prompt_tokens"], usage["completion_tokens"]
    request.cached_tokens = (usage.get("prompt_tokens_details") or {}).get("cached_tokens") or 0
    return b"".join(CONTENT.findall(body))


@dataclass
class Client:
    """Sends each request to one of `ports` at random, over a new connection, and keeps a record of it."""

    ports: Sequence[int]
    headers: tuple[str, ...] = ()
    model: str = MODEL
    session_header: str = ""  # names the session of each turn
    ends_sessions: bool = False
    program: dict[str, object] | None = None  # With these hints, each turn tells vllm-router its program.
    # With these, a session stays with one port. If that refuses it, it stays with one of these, as behind DNS.
    spare_ports: Sequence[int] = ()
    forbids_early_end: bool = False  # for a trained model, which would stop before the limit
    target_s: float | None = None  # the TTFT that its requests are judged by; it is not sent
    patience_s: float | None = None  # for the first token of a try; keep-alives do not renew it, and it is not sent
    requests: list[Request] = field(default_factory=list, init=False)  # with moments of time.monotonic()
    turns: list[Turn] = field(default_factory=list, init=False)

    def figures(self, counted_from: float, end: float) -> Figures:
        if self.turns:
            return Figures.of_turns(self.turns, counted_from, end, self.target_s)
        return Figures.of(self.requests, counted_from, end, self.target_s)

    async def turn(
        self, messages: Sequence[bytes], output_tokens: int, session: str, is_first: bool, is_last: bool
    ) -> bytes | None:
        """As chat(), but it tries again. A client with `patience_s` gives up in the end, and then returns None.

        A user whose start has failed begins anew, so a router that refuses starts is not rid of their work.
        """
        self.turns.append(turn := Turn(session, is_first))
        while True:
            # An eager task has recorded its request at once, so the turn has it while it still waits.
            number, chat = len(self.requests), self.chat(messages, output_tokens, session, is_last)
            task = asyncio.Task(chat, loop=asyncio.get_running_loop(), eager_start=True)
            turn.tries += self.requests[number:]
            if (answer := await task) is not None:
                return answer
            if self.patience_s and not is_first and len(turn.tries) == TRIES_MAX:
                turn.is_given_up = True
                return None
            await asyncio.sleep(random.uniform(*RETRY_S))

    async def chat(
        self, messages: Sequence[bytes], output_tokens: int, session: str = "", is_last: bool = False
    ) -> bytes | None:
        """Returns the text of the answer, escaped for JSON; None after a failure."""
        request = Request(time.monotonic())
        self.requests.append(request)
        headers = [f"{self.session_header}: {session}"] if session and self.session_header else []
        more = b""
        if session and self.program is not None:
            context = {"program_id": session, "expected_resume": not is_last, "expected_output_length": output_tokens}
            # vLLM refuses an object there, so it goes as a string.
            more = b',"vllm_xargs":%b' % json.dumps({"agentic_context": json.dumps(context | self.program)}).encode()
        try:
            text = _read_answer(request, await self._post(request, messages, output_tokens, session, headers, more))
        except (OSError, ValueError) as error:
            text, request.failure = b"", repr(error)
        request.ended_at = time.monotonic()
        return None if request.failure else text

    async def end_session(self, session: str) -> None:
        """ThunderAgent keeps a session's place until this request, which reaches no engine."""
        if self.ends_sessions:
            headers = [f"{DYNAMO_SESSION}: {session}", "x-dynamo-session-final: true"]
            await self._post(Request(time.monotonic()), [message("user", b"end")], 1, session, headers)

    async def _connect(self, request: Request, session: str) -> tuple[asyncio.Transport, _Receiver]:
        connect = partial(asyncio.get_running_loop().create_connection, lambda: _Receiver(request), "127.0.0.1")
        if not self.spare_ports:
            return await connect(random.choice(self.ports))
        draw = random.Random(session)
        try:
            return await connect(draw.choice(self.ports))
        except ConnectionError:
            return await connect(draw.choice(self.spare_ports))

    async def _post(
        self,
        request: Request,
        messages: Sequence[bytes],
        tokens: int,
        session: str,
        headers: list[str],
        more: bytes = b"",
    ) -> bytes:
        options = b'"max_tokens":%d,"stream":true,"stream_options":{"include_usage":true}%b' % (tokens, more)
        options += b',"min_tokens":%d' % tokens if self.forbids_early_end else b""
        body = b'{"model":"%b",%b,"messages":[%b]}' % (self.model.encode(), options, b",".join(messages))
        lines = ["POST /v1/chat/completions HTTP/1.1", "host: 127.0.0.1", "connection: close"]
        lines += ["content-type: application/json", f"content-length: {len(body)}", *self.headers, *headers]
        transport, receiver = await self._connect(request, session)
        try:
            transport.write("\r\n".join([*lines, "", ""]).encode() + body)
            try:
                await asyncio.wait_for(receiver.has_token.wait(), self.patience_s)
            except TimeoutError:
                raise TimeoutError(f"no token within {self.patience_s:g} s") from None
            await receiver.closed.wait()
        finally:
            transport.abort()
        return bytes(receiver.received)

"""HTTP as a client of an engine or a router sees it, on 127.0.0.1."""

from __future__ import annotations

import http.client
import json
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from types import TracebackType
from typing import Any

TIMEOUT_S = 300.0
RANK_HEADER = "x-data-parallel-rank"


@dataclass
class Answer:
    """A whole answer. `token_at_s` are the moments, since the request began, at which events of a stream came."""

    status: int
    headers: dict[str, str]
    body: bytes
    token_at_s: list[float] = field(default_factory=list)

    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def worker(self) -> str:
        """The engine that a router with --decision-headers chose."""
        return self.headers.get("x-grapevine-worker", "")

    def events(self) -> list[Any]:
        """The JSON of each event of a stream; `[DONE]` stays a text."""
        lines = [line[6:] for line in self.body.decode().splitlines() if line.startswith("data: ")]
        return [line if line == "[DONE]" else json.loads(line) for line in lines]

    def text(self) -> str:
        """What the model said, of a whole answer or of a stream."""
        is_stream = self.headers.get("content-type", "").startswith("text/event-stream")
        parts = [e for e in self.events() if e != "[DONE]"] if is_stream else [self.json()]
        said = ""
        for part in parts:
            for choice in part.get("choices", []):
                message = choice.get("message") or choice.get("delta") or {}
                said += message.get("content") or choice.get("text") or ""
        return said


def request(
    port: int,
    path: str,
    body: Any = None,
    timeout_s: float = TIMEOUT_S,
    key: str = "",
    *,
    name: str = "",
    rank: int | str | None = None,
) -> http.client.HTTPConnection:
    """Send a request with the id `name`, and leave the answer unread. The caller closes the connection."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout_s)
    headers = {"authorization": f"Bearer {key}"} if key else {}
    if name:
        headers["x-request-id"] = name
    if rank is not None:
        headers[RANK_HEADER] = str(rank)
    if body is None:
        connection.request("GET", path, headers=headers)
    else:
        data = body if isinstance(body, bytes) else json.dumps(body).encode()
        connection.request("POST", path, data, headers | {"content-type": "application/json"})
    return connection


def lines_of(response: http.client.HTTPResponse) -> Iterator[bytes]:
    """A router aborts a stream behind its error event. Any other abort raises IncompleteRead."""
    has_error = False
    try:
        for line in response:
            has_error = has_error or b'"error"' in line
            yield line
    except http.client.IncompleteRead:
        if not has_error:
            raise


def ask(
    port: int, path: str, body: Any = None, timeout_s: float = TIMEOUT_S, key: str = "", *, rank: int | None = None
) -> Answer:
    """Send a request and read the whole answer. Raises TimeoutError after `timeout_s` of silence."""
    began = time.monotonic()
    connection = request(port, path, body, timeout_s, key, rank=rank)
    try:
        response = connection.getresponse()
        headers = {name.lower(): value for name, value in response.getheaders()}
        content, times = b"", []
        for line in lines_of(response):
            content += line
            if line.startswith(b"data: {"):
                times.append(time.monotonic() - began)
        return Answer(response.status, headers, content, times)
    finally:
        connection.close()


class Stream:
    """A streamed answer that its client may leave: `with Stream(port, path, body) as stream: stream.read_events(3)`."""

    def __init__(self, port: int, path: str, body: dict[str, Any]) -> None:
        self.connection = request(port, path, body | {"stream": True})
        self.response = self.connection.getresponse()
        self.lines: Iterator[bytes] = lines_of(self.response)

    def __enter__(self) -> Stream:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.response.close()
        self.connection.close()

    def read_events(self, count: int) -> None:
        while count > 0:
            count -= next(self.lines).startswith(b"data: ")


def metric(port: int, name: str, **labels: str) -> float:
    """The sum of a metric's series that carry `labels`; 0 when there is none."""
    return metric_in(ask(port, "/metrics"), name, **labels)


def metric_in(page: Answer, name: str, **labels: str) -> float:
    total = 0.0
    for line in page.body.decode().splitlines():
        found = re.fullmatch(rf"{re.escape(name)}(\{{.*\}})? (\S+)", line)
        if found and all(f'{key}="{value}"' in (found[1] or "") for key, value in labels.items()):
            total += float(found[2])
    return total

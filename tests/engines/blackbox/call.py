"""A request to an engine on 127.0.0.1, whose answer can be looked at while it arrives."""

from __future__ import annotations

import contextlib
import http.client
import json
import socket
import threading
from typing import Any

SHOWN_EVENTS = 7  # at each end of a stream in a transcript


class StuckError(Exception):
    """The engine did not reach the state that a check needs."""


class Call:
    """Sends the request at once. A thread reads the answer into the attributes."""

    def __init__(self, port: int, path: str, body: dict[str, Any] | None, patience_s: float, key: str) -> None:
        self.patience_s = patience_s
        self.path = path
        self.status: int | None = None
        self.headers: dict[str, str] = {}
        self.events: list[str] = []  # of a stream, without their blank lines
        self.body = ""  # of an answer that is not a stream
        self.is_cut = False  # the connection ended before the answer did
        self.ended = threading.Event()
        self.connection = http.client.HTTPConnection("127.0.0.1", port)
        try:
            headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {key}"} if key else {})
            data = None if body is None else json.dumps(body).encode()
            self.connection.request("POST" if data else "GET", path, data, headers)
        except OSError:
            self.is_cut = True
            self.ended.set()
            return
        self.socket: socket.socket = self.connection.sock
        threading.Thread(target=self.read, daemon=True).start()

    @property
    def is_stream(self) -> bool:
        return self.headers.get("content-type", "").startswith("text/event-stream")

    @property
    def data_count(self) -> int:
        """The events so far, without comments."""
        return sum(not event.startswith(":") for event in self.events[:])

    def read(self) -> None:
        try:
            response = self.connection.getresponse()
            self.headers = {name.lower(): value for name, value in response.getheaders()}
            self.status = response.status
            if self.is_stream:
                self.read_events(response)
            else:
                self.body = response.read().decode(errors="replace")
        except OSError, http.client.HTTPException:
            self.is_cut = True
        finally:
            self.connection.close()
            self.ended.set()

    def read_events(self, response: http.client.HTTPResponse) -> None:
        rest = b""
        while part := response.read1():
            *whole, rest = (rest + part).split(b"\n\n")
            self.events.extend(event.decode(errors="replace") for event in whole)
        if rest.strip():
            self.events.append(rest.decode(errors="replace"))

    def wait(self) -> Call:
        if not self.ended.wait(self.patience_s):
            raise StuckError(f"{self.path}: no whole answer within {self.patience_s:.0f} s")
        return self

    def leave(self) -> None:
        """Disconnect, as a client that has lost interest."""
        if not self.ended.is_set():
            with contextlib.suppress(OSError):
                self.socket.shutdown(socket.SHUT_RDWR)
            self.wait()

    def json(self) -> Any:
        return json.loads(self.wait().body)

    def transcript(self) -> str:
        """The bytes so far, without the middle of a long stream."""
        events = self.events[:]
        if len(events) > 2 * SHOWN_EVENTS + 1:
            events[SHOWN_EVENTS:-SHOWN_EVENTS] = [f"({len(events) - 2 * SHOWN_EVENTS} events)"]
        state = "cut" if self.is_cut else "ended" if self.ended.is_set() else "open"
        return "\n".join([f"{self.path}: {self.status} {self.headers}", *events, self.body, f"({state})"])

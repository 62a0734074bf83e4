"""An engine in Python, for what mockworker cannot do: take bodies of any size, and change its addresses."""

import json
import selectors
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import IPv4Address
from typing import ClassVar

FIRST_ADDRESS = IPv4Address("127.64.0.1")


class BareEngine(BaseHTTPRequestHandler):
    """Serves `pages`, and responds to every POST without keeping its body."""

    pages: ClassVar[dict[str, object]] = {"/health": {}}

    def respond(self, status: int, document: object) -> None:
        body = json.dumps(document)
        head = f"content-type: application/json\r\ncontent-length: {len(body)}"
        with suppress(ConnectionError):  # The health check of a removed worker is cancelled.
            self.wfile.write(f"{self.protocol_version} {status} -\r\n{head}\r\n\r\n{body}".encode())

    def do_GET(self) -> None:
        self.respond(200 if self.path in self.pages else 404, self.pages.get(self.path, {}))

    def do_POST(self) -> None:
        left = int(self.headers["content-length"])
        while left > 0 and (piece := self.rfile.read(min(left, 65536))):
            left -= len(piece)
        self.respond(200, {"choices": [], "usage": {"prompt_tokens": 300, "completion_tokens": 1}})


@contextmanager
def bare_engines(numbers: range) -> Iterator[list[str]]:
    """Listen on one loopback address for each number, and yield the URLs."""
    sockets = {}
    stop = threading.Event()
    with selectors.DefaultSelector() as selector, ThreadingHTTPServer(("127.0.0.1", 0), BareEngine, False) as server:
        for number in numbers:
            listener = socket.create_server((str(FIRST_ADDRESS + number), 0))
            sockets[selector.register(listener, selectors.EVENT_READ).fd] = listener

        def serve() -> None:
            while not stop.is_set():
                for key, _ in selector.select(0.05):
                    server.process_request(*sockets[key.fd].accept())

        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield ["http://{}:{}".format(*listener.getsockname()) for listener in sockets.values()]
        finally:
            stop.set()
            thread.join()
            for listener in sockets.values():
                listener.close()

"""A worker in front of an engine that breaks a stream at a chosen event, which no signal could hit."""

from __future__ import annotations

import contextlib
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from harness import client


class Relay(ThreadingHTTPServer):
    """Each stream takes the first number from `breaks`, if there is one, and breaks after that many events."""

    def __init__(self, engine_port: int, breaks: list[int]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.engine_port = engine_port
        self.breaks = breaks
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Relay

    def do_GET(self) -> None:
        self.forward(None)

    def do_POST(self) -> None:
        self.forward(self.rfile.read(int(self.headers["content-length"])))

    def forward(self, body: bytes | None) -> None:
        self.close_connection = True
        port = self.server.engine_port
        with contextlib.suppress(OSError), contextlib.closing(client.request(port, self.path, body)) as connection:
            response = connection.getresponse()
            kind = response.getheader("content-type", "text/plain")
            self.send_response_only(response.status)
            for header in (("content-type", kind), ("transfer-encoding", "chunked"), ("connection", "close")):
                self.send_header(*header)
            self.end_headers()
            left = self.server.breaks.pop(0) if "event-stream" in kind and self.server.breaks else -1
            for line in response:
                self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
                left -= line == b"\n"
                if left == 0:
                    return
            self.wfile.write(b"0\r\n\r\n")

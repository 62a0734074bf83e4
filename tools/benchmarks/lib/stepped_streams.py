"""Streams of which this process is both engine and client, so that it can pass them through a router token by token.

Each stream gets one event, and the next step waits until the router has read them all. So every event is one read, as
with a real engine.
"""

import http.client
import queue
import re
import socket
import threading
from http.server import ThreadingHTTPServer
from typing import ClassVar

from . import responses
from .bare_engine import BareEngine
from .proxies import Proxy
from .run import BenchmarkError

ROWS = {f"{api}, text": (api, False) for api in responses.PATHS}
ROWS |= {f"{api}, tool call": (api, True) for api in responses.PATHS if api != "completions"}
WAIT_S = 60


class Engine(ThreadingHTTPServer):
    """Responds to probes as vLLM does, and leaves the connection of each stream in `asked`."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.asked: queue.Queue[socket.socket] = queue.Queue()
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BareEngine):
    server: Engine
    protocol_version = "HTTP/1.1"
    pages: ClassVar = BareEngine.pages | {
        "/version": {"version": "0.32.0"},
        "/v1/models": {"object": "list", "data": [{"id": "bench", "owned_by": "vllm", "max_model_len": 1_000_000}]},
    }

    def do_POST(self) -> None:  # noqa: N802  # http.server names it so
        if b'"stream"' in self.rfile.read(int(self.headers["content-length"])):
            self.close_connection = True
            self.server.asked.put(socket.socket(fileno=self.connection.detach()))
        else:
            self.do_GET()


class Stream:
    """Both ends of a stream through a router."""

    def __init__(self, engine: Engine, proxy: Proxy, api: str, number: int) -> None:
        self.client = http.client.HTTPConnection("127.0.0.1", proxy.port, timeout=WAIT_S)
        headers = {"content-type": "application/json"}
        self.client.request("POST", responses.PATHS[api], responses.request(api, number), headers)
        self.engine = engine.asked.get(timeout=WAIT_S)
        self.engine.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        head = "content-type: text/event-stream\r\ntransfer-encoding: chunked\r\nconnection: close"
        self.engine.sendall(f"HTTP/1.1 200 OK\r\n{head}\r\n\r\n".encode())

    def send(self, events: bytes) -> None:
        if events:
            self.engine.sendall(b"%x\r\n%s\r\n" % (len(events), events))

    def end(self, response: responses.Response) -> None:
        self.send(response.closing)
        self.engine.sendall(b"0\r\n\r\n")
        came = re.sub(rb"(?m)^(:.*|event: ping\n.*)\n\n", b"", self.client.getresponse().read())
        if came != response.whole():
            raise BenchmarkError(f"a stream was changed; it ends with {came[-300:]!r}")
        self.close()

    def close(self) -> None:
        self.client.close()
        self.engine.close()


class Batch:
    """Streams with the same response, played up to their closing events.

    One more stream, of a completion, tells when the router has read a step.
    """

    def __init__(self, engine: Engine, proxy: Proxy, row: str, count: int, tokens: int) -> None:
        api, is_call = ROWS[row]
        self.response = responses.response(api, tokens, is_call)
        self.streams = [Stream(engine, proxy, api, number) for number in range(count)]
        for stream in self.streams:
            stream.send(self.response.opening)
        self.last = Stream(engine, proxy, "completions", 0)
        self.signal = responses.response("completions", 1).tokens[0]
        self.last.send(self.signal)
        self.signals = self.last.client.getresponse()
        self.signals.read(len(self.signal))
        for token in range(len(self.response.tokens)):
            self.step(token)

    def step(self, token: int) -> None:
        for stream in self.streams:
            stream.send(self.response.tokens[token])
        self.last.send(self.signal)
        self.signals.read(len(self.signal))

    def end(self) -> None:
        for stream in self.streams:
            stream.end(self.response)
        self.signals.close()
        self.last.close()

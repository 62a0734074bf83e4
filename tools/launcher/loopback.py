"""Ports of 127.0.0.1, and requests to them."""

import contextlib
import json
import socket
import urllib.request

from launcher.process import PATIENCE_S, NotReadyError

GIVEN_PORTS: set[int] = set()
WITHOUT_PROXY = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def bound_port(port: int) -> int:
    """Bind to `port`, or to any for 0, and release it. Returns the port, or 0 if it is taken."""
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("127.0.0.1", port))
        return int(probe.getsockname()[1])
    return 0


def free_port(count: int = 1) -> int:
    """The first of `count` free ports in a row. None is given out twice: its program may not be listening yet."""
    for _ in range(1000):
        first = bound_port(0)
        ports = range(first, first + count)
        if first and GIVEN_PORTS.isdisjoint(ports) and all(map(bound_port, ports)):
            GIVEN_PORTS.update(ports)
            return first
    raise NotReadyError(f"no {count} free ports in a row")


def url_of(port: int) -> str:
    return f"http://127.0.0.1:{port}"


def fetch(port: int, path: str, body: object = None, key: str = "", timeout_s: float = PATIENCE_S) -> str:
    """GET a path, or POST `body` to it as JSON. An error status raises HTTPError."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {key}"} if key else {})
    with WITHOUT_PROXY.open(urllib.request.Request(url_of(port) + path, data, headers), timeout=timeout_s) as response:
        return str(response.read().decode())


def responds(port: int, path: str) -> bool:
    try:
        fetch(port, path, timeout_s=30)
    except OSError:
        return False
    return True

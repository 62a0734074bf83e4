"""Requests and traces that several drivers send. For plain load, see `Proxy.load()`."""

import http.client
import json
import random
from typing import Any

from launcher.loopback import url_of

from .proxies import Proxy
from .run import BIN, BenchmarkError, output_of

CHAT_PATH = "/v1/chat/completions"


class Connection:
    """A keep-alive connection, on which every request must succeed."""

    def __init__(self, port: int) -> None:
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)

    def call(self, method: str, path: str, body: object = None, **headers: str) -> bytes:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        data = None if body is None else json.dumps(body).encode()
        self._connection.request(method, path, data, {"content-type": "application/json"} | named)
        response = self._connection.getresponse()
        if response.status not in (200, 202):
            raise BenchmarkError(f"{method} {path}: {response.status} {response.read()[:500]!r}")
        return response.read()


def chat(*contents: str, **members: object) -> dict[str, object]:
    return {"messages": [{"role": "user", "content": content} for content in contents], **members}


def random_text(source: random.Random, tokens: int) -> str:
    return source.randbytes(2 * tokens).hex()


def token_counts(node: Proxy, prompt: str) -> tuple[int, int]:
    """Stream a chat completion. Returns its cached tokens and all its prompt tokens."""
    body = chat(prompt, model="mock-model", max_tokens=1, stream=True, stream_options={"include_usage": True})
    usage = json.loads(Connection(node.port).call("POST", CHAT_PATH, body).split(b"data: ")[-2])["usage"]
    return (usage.get("prompt_tokens_details") or {}).get("cached_tokens", 0), usage["prompt_tokens"]


def replay(nodes: list[Proxy], *flags: object) -> Any:
    """Send a trace through real routers, and return the report."""
    urls = ",".join(url_of(node.port) for node in nodes)
    return json.loads(output_of(BIN / "replay", *flags, "--routers", urls, "-o", "json"))

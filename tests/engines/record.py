"""tests/engines/record.py URL FILE: record requests of each API, and what the engine at URL responds to them.

Start the engine with `tests/engines/run --up KIND`. tests/recordings/README.md describes the file.
"""

import json
import re
import sys
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.scripts import TOOLS

# SGLang names its source files in errors. Where they are installed does not belong in a recording.
INSTALLATION = re.compile(rb"/[\w./-]*/site-packages/")
QUESTION = 'SAY_ODD: is "größe" <a/word> \N{GRAPES}?\n'
MARKER = {"type": "ephemeral"}
WRITE = TOOLS["write"]


def requests() -> Iterator[tuple[str, dict[str, Any]]]:
    parts = [{"type": "text", "text": QUESTION}]
    asked = [{"role": "user", "content": parts}]
    chat = {"messages": asked, "tools": [{"type": "function", "function": {"name": "write", "parameters": WRITE}}]}
    messages = {
        "system": [{"type": "text", "text": "Be brief.", "cache_control": MARKER}],
        "messages": asked,
        "tools": [{"name": "write", "input_schema": WRITE, "cache_control": MARKER}],
    }
    tools = [{"type": "function", "name": "write", "parameters": WRITE}]
    responses = {"instructions": "Be brief.", "input": QUESTION, "tools": tools, "metadata": {"id": "x", "model": "y"}}
    for stream in (False, True):
        common = {"stream": stream, "temperature": 0}
        counted = {**common, "stream_options": {"include_usage": True}} if stream else common
        yield "/v1/chat/completions", {**chat, **counted, "max_tokens": 100}
        yield "/v1/chat/completions", {"messages": asked, **common, "max_tokens": 3, "n": 2}
        yield "/v1/messages", {**messages, **common, "max_tokens": 100}
        yield "/v1/responses", {**responses, **common, "max_output_tokens": 100}
        yield "/v1/completions", {"prompt": QUESTION, **counted, "max_tokens": 4, "logprobs": 1}
        yield "/v1/completions", {"prompt": [[5, 6, 7], [8, 9]], **counted, "max_tokens": 2}
        yield "/generate", {"text": [QUESTION, "b"], "stream": stream, "sampling_params": {"max_new_tokens": 3}}
        yield "/completion", {"prompt": QUESTION, **common, "n_predict": 3}
        yield (
            "/api/chat",
            {"messages": [{"role": "user", "content": QUESTION}], **common, "options": {"num_predict": 3}},
        )
    yield "/v1/chat/completions", {"messages": 7}
    yield "/v1/messages", {"messages": asked, "max_tokens": "many"}
    yield "/v1/responses", {"input": "a", "max_output_tokens": 3, "previous_response_id": "resp_none"}


def main() -> None:
    url, file = sys.argv[1:]
    with urllib.request.urlopen(f"{url}/v1/models") as listing:
        model = json.load(listing)["data"][0]["id"]
    with Path(file).open("wb") as out:
        for path, members in requests():
            body = json.dumps({"model": model, **members}).encode()
            request = urllib.request.Request(url + path, body, {"content-type": "application/json"})
            try:
                response = urllib.request.urlopen(request, timeout=300)
            except urllib.error.HTTPError as error:
                response = error
            with response:
                answer = INSTALLATION.sub(b"", response.read())
            if response.status != 404 or "previous_response_id" in members:  # otherwise the engine lacks the path
                kind = response.headers.get_content_type()
                head = f"{path} {response.status} {kind} {len(body)} {len(answer)}\n"
                out.write(head.encode() + body + b"\n" + answer + b"\n")


if __name__ == "__main__":
    main()

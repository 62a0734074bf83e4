"""What users of the Python libraries openai and litellm see behind three routers."""

import os
import socket
import time
import unittest
import urllib.request
from collections.abc import Callable
from typing import Any

# litellm looks for newer tables on the internet; the tests need none of them.
os.environ["LITELLM_LOCAL_MODEL_COST_MAP"] = "True"
os.environ["LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS"] = "True"


def only_here(function: Callable[..., Any], address_of: Callable[[Any], Any]) -> Callable[..., Any]:
    """`function`, but an error for every address that is not on this machine."""

    def checked(*args: Any, **options: Any) -> Any:
        address = address_of(args)
        if address not in ("127.0.0.1", "localhost", None):
            raise OSError(f"a test may not reach {address}")
        return function(*args, **options)

    return checked


socket.getaddrinfo = only_here(socket.getaddrinfo, lambda args: args[0])
socket.socket.connect = only_here(socket.socket.connect, lambda args: args[1][0])  # type: ignore[method-assign]

import litellm  # noqa: E402  (after the settings and the guard)
import openai  # noqa: E402

litellm.suppress_debug_info = True

ROUTERS = os.environ["ROUTERS"].split()
WORKERS = os.environ["WORKERS"].split()
MODEL = "mock-model"
MESSAGES = [{"role": "user", "content": "Tell me a story about a vine. " * 40}]


def client(n: int = 0, **options: Any) -> openai.OpenAI:
    return openai.OpenAI(base_url=f"{ROUTERS[n]}/v1", api_key="unused", max_retries=0, **options)


def fault(worker: str, body: str) -> None:
    urllib.request.urlopen(f"{worker}/_mock/fault", data=body.encode()).close()


def in_flight() -> int:
    total = 0
    for router in ROUTERS:
        with urllib.request.urlopen(f"{router}/grapevine/v1/status") as answer:
            total += int(answer.read().split(b'"in_flight":')[1].split(b",")[0].strip(b" }"))
    return total


class OpenAI(unittest.TestCase):
    def test_a_chat_comes_back_whole_and_streamed(self) -> None:
        whole = client().chat.completions.create(model=MODEL, messages=MESSAGES, max_tokens=5)
        self.assertEqual(whole.usage.completion_tokens, 5)
        stream = client(1).chat.completions.create(model=MODEL, messages=MESSAGES, max_tokens=5, stream=True)
        text = "".join(chunk.choices[0].delta.content or "" for chunk in stream if chunk.choices)
        self.assertEqual(text, whole.choices[0].message.content)

    def test_a_response_comes_back_whole_and_streamed(self) -> None:
        # At a token limit SGLang ends with `response.incomplete`, which get_final_response() takes for an error.
        options = {"model": MODEL, "input": "Tell me a story."}
        whole = client(2).responses.create(**options)
        with client().responses.stream(**options) as stream:
            for _ in stream:
                pass
            self.assertEqual(stream.get_final_response().output_text, whole.output_text)

    def test_embeddings_speech_and_models_come_back(self) -> None:
        self.assertTrue(client(1).embeddings.create(model=MODEL, input="a vine").data[0].embedding)
        sound = ("vine.wav", b"\7" * 100000)
        self.assertTrue(client(2).audio.transcriptions.create(model=MODEL, file=sound).text)
        self.assertEqual(client().models.retrieve(MODEL).id, MODEL)

    def test_an_abandoned_stream_ends_at_the_engine(self) -> None:
        with client(1).chat.completions.create(model=MODEL, messages=MESSAGES, max_tokens=4000, stream=True) as stream:
            next(iter(stream))
        deadline = time.monotonic() + 30
        while in_flight() > 0:
            self.assertLess(time.monotonic(), deadline, "a request is still in flight")

    def test_errors_have_their_classes(self) -> None:
        with self.assertRaises(openai.NotFoundError):
            client().models.retrieve("no-such-model")
        with self.assertRaises(openai.BadRequestError):
            client().chat.completions.create(model=MODEL, messages=MESSAGES, stream="perhaps", extra_body={"model": 5})
        fault(WORKERS[0], '{"kind":"slow","ms":2000,"count":1}')
        fault(WORKERS[1], '{"kind":"slow","ms":2000,"count":1}')
        with self.assertRaises(openai.APITimeoutError):
            client(timeout=0.3).chat.completions.create(model=MODEL, messages=MESSAGES)


class LiteLLM(unittest.TestCase):
    def ask(self, provider: str, n: int, **options: Any) -> Any:
        base = ROUTERS[n] + ("/v1" if provider == "openai" else "")
        return litellm.completion(
            model=f"{provider}/{MODEL}", api_base=base, api_key="unused", messages=MESSAGES, num_retries=0, **options
        )

    def test_a_chat_comes_back_in_both_dialects(self) -> None:
        for n, provider in enumerate(("openai", "anthropic")):
            answer = self.ask(provider, n, max_tokens=5)
            self.assertEqual(answer.usage.completion_tokens, 5)
            parts = [part.choices[0].delta.content or "" for part in self.ask(provider, n, max_tokens=5, stream=True)]
            self.assertEqual("".join(parts), answer.choices[0].message.content)

    def test_an_engine_that_fails_once_is_covered_by_the_other(self) -> None:
        fault(WORKERS[0], '{"kind":"error","status":500,"count":1}')
        for n in range(3):
            self.assertEqual(len(self.ask("openai", n, max_tokens=1).choices), 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)

"""Two tenants who send equal ids and equal prompts share no media and no cached tokens, and what that costs."""

from __future__ import annotations

import base64
import io
import random
import shutil
from typing import Any

import numpy as np
from PIL import Image
from safetensors.numpy import load_file, save_file

from harness import client, fleets
from harness.case import Case, Group, chat, expect, words
from harness.engines import MODEL, SGLANG_PACKAGES, Setup, add_modules, vllm_reciter
from harness.fleet import Fleet, mesh

Body = dict[str, Any]
CHAT = "/v1/chat/completions"
TENANTS = [f"team-{number}" for number in range(8)]
KEYS = ["--tenant-api-keys", *(f"{tenant}:key-of-{tenant}" for tenant in TENANTS)]
A, B = (f"key-of-{tenant}" for tenant in TENANTS[:2])


def telling_images_apart(setup: Setup) -> Fleet:
    """The LLaVA of the reciting model with random weights, so that each image gives other probabilities."""
    folder = setup.logs / "telling-images-apart"
    shutil.copytree(setup.models / "reciter/seeing", folder)
    weights = load_file(folder / "model.safetensors")
    source = np.random.default_rng(1)
    for name, tensor in weights.items():
        is_scale = "norm" in name and name.endswith(".weight")
        weights[name] = source.normal(float(is_scale), tensor.shape[-1] ** -0.5, tensor.shape).astype(np.float32)
    save_file(weights, folder / "model.safetensors", metadata={"format": "pt"})
    engine = vllm_reciter(setup, "vllm-images", "--model", str(folder), "--enable-scale-out")
    add_modules(engine, setup.cache.glob(f"{SGLANG_PACKAGES}/torchvision*"))
    return Fleet(setup, "vllm-images", [engine], nodes=0)


def image_url(source: random.Random) -> str:
    file = io.BytesIO()
    Image.frombytes("RGB", (16, 16), source.randbytes(16 * 16 * 3)).save(file, "PNG")
    return f"data:image/png;base64,{base64.b64encode(file.getvalue()).decode()}"


def looking_at(url: str | None, **more: str) -> Body:
    parts = [{"type": "image_url", "image_url": url and {"url": url}} | more, {"type": "text", "text": "Look."}]
    question: Body = {"model": MODEL, "messages": [{"role": "user", "content": parts}]}
    return question | {"max_tokens": 1, "temperature": 0, "logprobs": True, "top_logprobs": 5}


def seen(port: int, body: Body, key: str = "", path: str = CHAT) -> np.ndarray:
    """The probabilities of the first token, which stand for the image that the model has got."""
    answer = client.ask(port, path, body, key=key)
    expect(answer.status == 200, f"{path}: status {answer.status}: {answer.body[:200]!r}")
    return np.array([one["logprob"] for one in answer.json()["choices"][0]["logprobs"]["content"][0]["top_logprobs"]])


def is_same(one: np.ndarray, other: np.ndarray) -> bool:
    return bool(np.allclose(one, other, atol=1e-3))


def equal_ids_share_no_media(fleet: Fleet) -> str:
    source, engine, count = random.Random(1), fleet.engines[0].port, 12
    wrong = 0
    with mesh(fleet.setup, fleet.options(fleet.engines) + KEYS) as (router,):
        for number in range(count):
            urls, uuid = {A: image_url(source), B: image_url(source)}, f"page-{number}"
            wanted = {key: seen(engine, looking_at(url)) for key, url in urls.items()}
            expect(not is_same(wanted[A], wanted[B]), "the model does not tell two images apart")
            expect(is_same(seen(router.port, looking_at(urls[A], uuid=uuid), A), wanted[A]), "a's own image")
            wrong += not is_same(seen(router.port, looking_at(urls[B], uuid=uuid), B), wanted[B])
            expect(is_same(seen(router.port, looking_at(None, uuid=uuid), A), wanted[A]), "a's image by its id alone")
        expect(wrong == 0, f"{wrong} of b's {count} responses were about another image")
        seen(router.port, looking_at(image_url(source), uuid="only-a"), A)
        status = client.ask(router.port, CHAT, looking_at(None, uuid="only-a"), key=B).status
        expect(status != 200, "b got a's image by its id alone")
    return f"{count} of {count} responses of each tenant were about its own image"


def equal_hashes_share_no_media(fleet: Fleet) -> str:
    """A client may render a chat first, and then send tokens and processed media under hashes that it names."""
    source, path = random.Random(2), "/inference/v1/generate"
    wanted = {}
    with mesh(fleet.setup, fleet.options(fleet.engines) + KEYS) as (router,):
        for key in (A, B):
            question = looking_at(image_url(source))
            rendered = client.ask(router.port, f"{CHAT}/render", question, key=key)
            expect(rendered.status == 200, f"render: status {rendered.status}: {rendered.body[:200]!r}")
            body = rendered.json()
            wanted[key] = seen(fleet.engines[0].port, body, path=path)
            body["features"]["mm_hashes"] = {"image": ["one-hash"]}
            expect(is_same(seen(router.port, body, key, path), wanted[key]), f"{key} got another image")
    expect(not is_same(wanted[A], wanted[B]), "the model does not tell two images apart")
    return "each tenant got its own image"


def cached_of(port: int, messages: list[dict[str, str]], key: str) -> tuple[int, int]:
    """The cached tokens and all tokens of the prompt."""
    answer = client.ask(port, CHAT, chat(messages, 1), key=key)
    expect(answer.status == 200, f"status {answer.status}: {answer.body[:200]!r}")
    usage = answer.json()["usage"]
    return (usage.get("prompt_tokens_details") or {}).get("cached_tokens", 0), usage["prompt_tokens"]


def equal_prompts_share_no_tokens(fleet: Fleet) -> str:
    source = random.Random(3)
    prompts = [[{"role": "user", "content": words(200, source)}] for _ in range(10)]
    with mesh(fleet.setup, fleet.options(fleet.engines) + KEYS) as (router,):
        hits = [sum(cached_of(router.port, prompt, key)[0] > 0 for prompt in prompts) for key in (A, A, B)]
    expect(hits == [0, 10, 0], f"of 10 prompts, a, a again and b had cached tokens for {hits}")
    return "a repeats 10 of 10 from the cache, and b none"


def hit_rate(fleet: Fleet, turns: int, seed: int, *options: str) -> float:
    """Each tenant has three conversations, and all begin with one system prompt."""
    source = random.Random(seed)
    system = {"role": "system", "content": words(500, source)}
    cached = total = 0
    with mesh(fleet.setup, [*fleet.options(fleet.engines), *KEYS, *options]) as (router,):
        for tenant in TENANTS * 3:
            messages = [system]
            for _ in range(turns):
                messages.append({"role": "user", "content": words(50, source)})
                hit, tokens = cached_of(router.port, messages, f"key-of-{tenant}")
                cached, total = cached + hit, total + tokens
                messages.append({"role": "assistant", "content": words(50, source)})
    return cached / total


def the_salt_costs_one_system_prompt_for_each_tenant(fleet: Fleet) -> str:
    results = []
    for turns in (1, 6):
        salted = hit_rate(fleet, turns, turns)
        shared = hit_rate(fleet, turns, 100 + turns, "--tenant-cache-group", "*=all")
        # Seven more of the 24 conversations compute the system prompt, which is less than each of their prompts.
        expect(0 < shared - salted < 7 / 24 / turns, f"{turns} turns: {salted:.1%} against {shared:.1%}")
        results.append(f"{turns} turns: {salted:.1%} of tokens cached, and {shared:.1%} in one group")
    return "; ".join(results)


MEDIA = [
    Case("vllm_tenants_share_no_media_by_id", equal_ids_share_no_media),
    Case("vllm_tenants_share_no_media_by_hash", equal_hashes_share_no_media),
]
PROMPTS = [
    Case("vllm_tenants_share_no_tokens", equal_prompts_share_no_tokens, quick=True),
    Case("vllm_tenants_salt_cost", the_salt_costs_one_system_prompt_for_each_tenant),
]
GROUPS = [Group(MEDIA, telling_images_apart), Group(PROMPTS, fleets.one_vllm)]

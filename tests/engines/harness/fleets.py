"""Fleets that several files of tests use. A test leaves their engines' settings as it found them."""

from __future__ import annotations

from harness.engines import DECODE_CACHE, Setup, llama, ollama, sglang, sglang_decode, sglang_prefill, vllm
from harness.fleet import Fleet, as_sglang_pairs
from harness.model import LORA_RANK


def one_vllm(setup: Setup) -> Fleet:
    return Fleet(setup, "one-vllm", [vllm(setup, "vllm")], nodes=2)


def one_sglang(setup: Setup) -> Fleet:
    return Fleet(setup, "one-sglang", [sglang(setup, "sglang")], nodes=2)


def one_llama(setup: Setup) -> Fleet:
    return Fleet(setup, "one-llama", [llama(setup, "llama")], nodes=2)


def one_ollama(setup: Setup) -> Fleet:
    return Fleet(setup, "one-ollama", [ollama(setup, "ollama")], nodes=2)


def sglang_pair(setup: Setup) -> Fleet:
    """One engine for prefill, and one for decode that has a prefix cache."""
    engines = [sglang_prefill(setup, "sglang-prefill"), sglang_decode(setup, "sglang-decode", DECODE_CACHE)]
    return Fleet(setup, "sglang-pair", engines, as_sglang_pairs, nodes=2, reference=sglang(setup, "sglang-reference"))


def two_vllm(setup: Setup) -> Fleet:
    lora = ["--enable-lora", "--max-lora-rank", str(LORA_RANK), "--max-loras", "1"]
    return Fleet(setup, "two-vllm", [vllm(setup, f"vllm-{i}", *lora) for i in (1, 2)])


def two_sglang(setup: Setup) -> Fleet:
    """Their caches have room for all that a test sends."""
    return Fleet(setup, "two-sglang", [sglang(setup, f"sglang-{i}", "--max-total-tokens", "65536") for i in (1, 2)])


def two_llama(setup: Setup) -> Fleet:
    return Fleet(setup, "two-llama", [llama(setup, f"llama-{i}") for i in (1, 2)])

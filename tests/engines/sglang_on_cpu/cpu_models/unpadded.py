"""Attention for new tokens only, for a causal model without a sliding window.

SGLang's `torch_native` pads the queries to the whole prompt, so a cache hit takes half as long as a prefill. Its GPU
kernels do not.
"""

from __future__ import annotations

from typing import Any

import torch


def extend(_: Any, *tensors: Any, scaling: float, enable_gqa: bool, **__: Any) -> Any:
    query, output, keys, values, slots, requests, lengths, cached_lengths = tensors[:8]
    end = 0
    for request, length, cached in zip(requests.tolist(), lengths.tolist(), cached_lengths.tolist(), strict=True):
        begin, end = end, end + length - cached
        own = slots[request, :length]
        output[begin:end] = torch.nn.functional.scaled_dot_product_attention(
            *(part.transpose(0, 1)[None] for part in (query[begin:end], keys[own], values[own])),
            attn_mask=torch.ones(end - begin, length, dtype=torch.bool).tril(cached) if cached else None,
            is_causal=not cached,
            scale=scaling,
            enable_gqa=enable_gqa,
        )[0].transpose(0, 1)
    return output

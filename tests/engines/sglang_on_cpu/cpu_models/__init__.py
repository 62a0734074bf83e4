"""The models that SGLang may load. With such a package it does not import its own hundreds of models.

SGLang imports it in each scheduler, so it is also the place to replace the three CUDA calls of HiCache.
"""

from __future__ import annotations

from typing import Any

import torch
from sglang.srt.mem_cache.pool_host import common, mha


def copy_pages(src_layers: Any, dst_layers: Any, src_indices: Any, dst_indices: Any, page_size: int) -> None:
    """Both tiers are in the same memory here."""
    for source, target in zip(src_layers, dst_layers, strict=True):
        target[dst_indices] = source[src_indices]


def do_nothing(*_: Any) -> None:
    pass


mha.transfer_kv_direct = copy_pages
common._cuda_host_register = do_nothing
torch.cpu.Stream.synchronize = do_nothing

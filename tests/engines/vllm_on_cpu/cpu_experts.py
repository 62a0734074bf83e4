"""The two collectives with which data-parallel ranks share their experts, which vLLM lacks on a CPU.

Ranks have different numbers of tokens, `sizes`, and Gloo reduces only tensors of one shape.
"""

from __future__ import annotations

from typing import Any

import torch


def all_gatherv(self: Any, input_: Any, dim: int = 0, sizes: list[int] | None = None) -> Any:
    if isinstance(input_, list):
        return [all_gatherv(self, one, dim, sizes) for one in input_]
    parts = [
        input_
        if rank == self.rank_in_group
        else input_.new_zeros((*input_.shape[:dim], size, *input_.shape[dim + 1 :]))
        for rank, size in enumerate(sizes or [input_.shape[dim]] * self.world_size)
    ]
    return self.all_reduce(torch.cat(parts, dim))


def reduce_scatterv(self: Any, input_: Any, dim: int = -1, sizes: list[int] | None = None) -> Any:
    parts = self.all_reduce(input_.clone()).split(sizes or input_.shape[dim] // self.world_size, dim)
    return parts[self.rank_in_group].contiguous()

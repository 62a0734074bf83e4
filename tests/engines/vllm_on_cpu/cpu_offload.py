"""vLLM's offloading connector, with memmove() in place of the copies between a GPU and host memory."""

from __future__ import annotations

import ctypes
from typing import Any

import numpy as np
from vllm.distributed.kv_transfer.kv_connector.v1.offloading_connector import OffloadingConnector
from vllm.platforms import PlatformEnum
from vllm.v1.kv_offload.cpu.engines.base import CopyBatch
from vllm.v1.kv_offload.cpu.platforms.base import RuntimeCapabilities
from vllm.v1.kv_offload.cpu.platforms.factory import DeviceRuntimeFactory

__all__ = ["OffloadingConnector"]


class Runtime:
    """It is its own copy engine and stream, because a copy has no state."""

    capabilities = RuntimeCapabilities(cpu_offload=True, shared_region=True)

    def __init__(self, *, device_to_cpu: bool = False) -> None:
        self.device_to_cpu = device_to_cpu

    def create_copy_engine(self, *, device_to_cpu: bool, **_: Any) -> Runtime:
        return Runtime(device_to_cpu=device_to_cpu)

    def new_stream(self) -> Runtime:
        return self

    def new_batch(self, count: int) -> Any:
        return CopyBatch(np.empty(count, np.uint64), np.empty(count, np.uint64), np.empty(count, np.int64))

    def submit(self, batch: Any, count: int) -> None:
        for i in range(count):
            ctypes.memmove(int(batch.dst_ptrs[i]), int(batch.src_ptrs[i]), int(batch.sizes[i]))

    def done(self) -> bool:
        return True

    def synchronize(self, *_: Any) -> None:
        """A copy has ended when submit() returns."""

    wait_for = wait_for_compute = make_compute_wait = elapsed_seconds = abort = close = synchronize


DeviceRuntimeFactory.register(PlatformEnum.CPU, __name__, "Runtime")

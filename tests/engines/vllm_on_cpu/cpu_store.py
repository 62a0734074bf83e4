"""vLLM's connector for Mooncake's store, without its one CUDA call.

The connector waits for a CUDA event before it reads the KV cache. On a CPU the step has ended by then.
"""

import torch
from vllm.distributed.kv_transfer.kv_connector.v1.mooncake.store.connector import MooncakeStoreConnector

__all__ = ["MooncakeStoreConnector"]

torch.cuda.Event = torch.cpu.Event

"""Makes a running vLLM a worker of Dynamo: it relays tokens and KV events, and decides nothing.

Dynamo's own worker embeds another release of vLLM, so its routers could not be compared on the same engines.
It runs in Dynamo's Python: dynamo_worker.py URL EVENTS MODEL FOLDER KV_TOKENS
"""

import asyncio
import importlib
import json
import os
import sys
from collections.abc import AsyncIterator
from typing import Any

BLOCK_TOKENS, BATCH_REQUESTS, BATCH_TOKENS = 16, 1024, 8192  # as tools/h100 starts vLLM
LINE_BYTES_MAX = 2**22  # The first event of a response repeats the prompt.


async def _serve(url: str, events: str, model: str, folder: str, kv_tokens: str) -> None:
    # Only Dynamo's Python has these modules, so the checker of types cannot follow an import statement.
    aiohttp, llm, runtimes = map(importlib.import_module, ("aiohttp", "dynamo.llm", "dynamo.runtime"))
    runtime = runtimes.DistributedRuntime(asyncio.get_running_loop(), "file", "tcp")
    endpoint = runtime.endpoint(f"{os.environ['DYN_NAMESPACE']}.backend.generate")
    connector = aiohttp.TCPConnector(limit=0, force_close=True)
    http = aiohttp.ClientSession(connector=connector, timeout=aiohttp.ClientTimeout(), read_bufsize=LINE_BYTES_MAX)

    async def generate(request: dict[str, Any], context: Any) -> AsyncIterator[dict[str, Any]]:
        body = {"model": model, "prompt": request["token_ids"], "stream": True, "return_token_ids": True}
        body["max_tokens"] = request["stop_conditions"]["max_tokens"]
        # A request whose client has left must also leave the engine's queue.
        async with http.post(f"{url}/v1/completions", json=body, raise_for_status=True) as response:
            left = asyncio.ensure_future(context.async_killed_or_stopped())
            left.add_done_callback(lambda _: response.close())
            try:
                async for line in response.content:
                    if line.startswith(b"data: {"):
                        choice = json.loads(line.removeprefix(b"data: "))["choices"][0]
                        yield {"token_ids": choice["token_ids"], "finish_reason": choice["finish_reason"]}
            finally:
                left.cancel()

    config = llm.ModelRuntimeConfig()
    config.total_kv_blocks = int(kv_tokens) // BLOCK_TOKENS
    config.max_num_seqs, config.max_num_batched_tokens = BATCH_REQUESTS, BATCH_TOKENS
    config.enable_local_indexer = config.kv_event_publishing_enabled = True
    publisher = llm.KvEventPublisher(
        endpoint, kv_block_size=BLOCK_TOKENS, zmq_endpoint=events, zmq_topic="", enable_local_indexer=True
    )
    await llm.register_model(
        *(llm.ModelInput.Tokens, llm.ModelType.Chat, endpoint, folder, model),
        worker_type=llm.WorkerType.Aggregated,
        kv_cache_block_size=BLOCK_TOKENS,
        runtime_config=config,
    )
    await endpoint.serve_endpoint(generate)
    publisher.shutdown()


if __name__ == "__main__":
    asyncio.run(_serve(*sys.argv[1:]))

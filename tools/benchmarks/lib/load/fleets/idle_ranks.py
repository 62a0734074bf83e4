"""Announces ranks that compute nothing, so that a frontend of Dynamo seems to have more KV memory than it has.

It runs in Dynamo's Python: idle_ranks.py COUNT NAMESPACE...
"""

import asyncio
import importlib
import sys
from collections.abc import AsyncIterator


async def _answer_nothing(_: object) -> AsyncIterator[None]:
    yield None


async def _announce(count: int, namespaces: list[str]) -> None:
    # Only Dynamo's Python has the module, so the checker of types cannot follow an import statement.
    runtime = importlib.import_module("dynamo.runtime").DistributedRuntime(asyncio.get_running_loop(), "file", "tcp")
    paths = [f"{name}.idle.worker_kv_query_source_{rank}" for name in namespaces for rank in range(count)]
    await asyncio.gather(*(runtime.endpoint(path).serve_endpoint(_answer_nothing) for path in paths))


if __name__ == "__main__":
    asyncio.run(_announce(int(sys.argv[1]), sys.argv[2:]))

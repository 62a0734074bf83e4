"""rattler_create.py PREFIX PACKAGE...: what `conda create` does, for a user who has no conda."""

from __future__ import annotations

import asyncio
import os
import sys

import rattler


async def create(prefix: str, packages: list[str]) -> None:
    records = await rattler.solve(["conda-forge"], packages, virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, prefix, show_progress=False)


if __name__ == "__main__":
    asyncio.run(create(sys.argv[1], sys.argv[2:]))
    os._exit(0)  # The library's threads must not call into an interpreter that is shutting down.

"""Passes connections on to an engine, and holds back each POST: late_prompts.py PORT ENGINE_PORT LONGEST_S

Each waits for a random time, as at an engine whose tokenizer or network is busy. Polls and responses pass at once.
"""

import asyncio
import contextlib
import random
import sys


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, longest_s: float) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(1 << 20):
            if longest_s and data.startswith(b"POST /"):
                await asyncio.sleep(random.uniform(0, longest_s))
            writer.write(data)
            await writer.drain()


async def _serve(port: int, engine_port: int, longest_s: float) -> None:
    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection("127.0.0.1", engine_port)
            await asyncio.gather(_copy(reader, far_writer, longest_s), _copy(far_reader, writer, 0))

    server = await asyncio.start_server(connect, "127.0.0.1", port)
    print("ready", flush=True)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(_serve(int(sys.argv[1]), int(sys.argv[2]), float(sys.argv[3])))

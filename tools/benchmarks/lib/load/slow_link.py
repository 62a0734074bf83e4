"""Passes TCP connections on with a delay: slow_link.py FROM_HOST TO_HOST DELAY_S PORT...

The routers of SMG 1.13's mesh reply to each other's messages without end, at the pace of the round trip. On loopback
three idle ones take a whole core that way. They share their state once a second, so a short delay costs them nothing.
"""

import asyncio
import contextlib
import functools
import sys


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, delay_s: float) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(1 << 20):
            await asyncio.sleep(delay_s)
            writer.write(data)
            await writer.drain()


async def _serve(from_host: str, to_host: str, delay_s: float, ports: list[int]) -> None:
    async def connect(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError), contextlib.closing(writer):
            far_reader, far_writer = await asyncio.open_connection(to_host, port)
            await asyncio.gather(_copy(reader, far_writer, delay_s), _copy(far_reader, writer, delay_s))

    servers = [await asyncio.start_server(functools.partial(connect, port), from_host, port) for port in ports]
    print("ready", flush=True)
    await asyncio.gather(*(server.serve_forever() for server in servers))


if __name__ == "__main__":
    asyncio.run(_serve(sys.argv[1], sys.argv[2], float(sys.argv[3]), list(map(int, sys.argv[4:]))))

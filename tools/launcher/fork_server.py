"""Imports an engine's Python modules once, and starts engines by forking.

    python fork_server.py LISTENING_FD LINGER_S MODULE...

Each of an engine's three or more processes would spend most of its start on the same imports. This file runs in the
engine's own Python and needs only the standard library; forked.py is its client.

    server -- monitor -- engine -+- spare        one monitor for each connection
                                 +- scheduler -- spare

An engine leads a session of its own and has the process tree of a normal start, so signals act as they do there. What
it starts with multiprocessing's "spawn" must not inherit its threads and state. So each process first forks a spare,
which stays as the imports left it. The spare forks twice for each new process, and the kernel hands that orphan to
the process that asked for it, which is a subreaper.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import gc
import importlib
import json
import multiprocessing.util
import os
import runpy
import select
import signal
import socket
import sys
import threading
import time
from collections.abc import Sequence
from typing import Any

MESSAGE_BYTES = 1 << 17
MAX_FDS = 250
PR_SET_CHILD_SUBREAPER = 36

Request = dict[str, Any]


def send(channel: socket.socket, message: Any, fds: Sequence[int] = ()) -> None:
    socket.send_fds(channel, [json.dumps(message).encode()], fds)


def receive(channel: socket.socket) -> tuple[Any, list[int]]:
    """The next message and its file descriptors. The message is None when the other side has gone."""
    try:
        data, fds, _, _ = socket.recv_fds(channel, MESSAGE_BYTES, MAX_FDS)
    except ConnectionError:
        return None, []
    return json.loads(data) if data else None, fds


def serve(listener: socket.socket, linger_s: float) -> socket.socket:
    """Returns a connection, in a new monitor. The server exits when it has had none for `linger_s`."""
    monitors: set[int] = set()
    used_at = time.monotonic()
    while True:
        if select.select([listener], [], [], 1)[0]:
            connection, _ = listener.accept()
            if (pid := os.fork()) == 0:
                listener.close()
                return connection
            connection.close()
            monitors.add(pid)
        monitors = {pid for pid in monitors if os.waitpid(pid, os.WNOHANG)[0] == 0}
        if monitors:
            used_at = time.monotonic()
        elif time.monotonic() - used_at > linger_s:
            os._exit(0)


def monitor(connection: socket.socket) -> tuple[Request, list[int]]:
    """Returns the request, in a new engine. The monitor tells its pid and exit code, and ends it with the client."""
    request, fds = receive(connection)
    if request is None:
        os._exit(0)
    if (pid := os.fork()) == 0:
        os.setsid()
        send(connection, os.getpid())
        connection.close()
        return request, fds
    while (ended := os.waitpid(pid, os.WNOHANG))[0] == 0:
        if select.select([connection], [], [], 0.1)[0]:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)
    with contextlib.suppress(OSError):
        send(connection, os.waitstatus_to_exitcode(ended[1]))
    os._exit(0)


def spare(channel: socket.socket) -> tuple[Request, list[int]]:
    """Returns a request, in a new child of the spare's parent. The spare exits with that parent."""
    parent = os.getppid()
    while True:
        request, fds = receive(channel)
        if request is None:
            os._exit(0)
        if (between := os.fork()) == 0:
            between = os.getpid()
            if os.fork() != 0:
                os._exit(0)
            while os.getppid() == between:
                time.sleep(0.001)
            if os.getppid() != parent:
                os._exit(1)
            send(channel, os.getpid())
            channel.close()
            return request, fds
        os.waitpid(between, 0)
        for fd in fds:
            os.close(fd)


def above_others(fd: int) -> int:
    """Move a file descriptor out of the range in which requests name theirs."""
    moved: int = fcntl.fcntl(fd, fcntl.F_DUPFD_CLOEXEC, 512)
    os.close(fd)
    return moved


def spawn_through(channel: socket.socket) -> None:
    """Make multiprocessing ask the spare at `channel` where it would start a new Python."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    start_python = multiprocessing.util.spawnv_passfds
    lock, owner = threading.Lock(), os.getpid()

    def spawn(path: Any, args: Any, passfds: Any) -> int:
        if args[-1] != "--multiprocessing-fork" or os.getpid() != owner:
            return start_python(path, args, passfds)
        fds = sorted({1, 2, *passfds})
        with lock:
            send(channel, {"arguments": args[-3:], "environment": dict(os.environ), "fds": fds}, fds)
            return int(receive(channel)[0])

    multiprocessing.util.spawnv_passfds = spawn


def become(request: Request, fds: list[int]) -> tuple[Request, list[int]] | None:
    """Prepare this process for `request`. Returns None here, and another request in each process that it spawns."""
    fds = [above_others(fd) for fd in fds]
    ours, theirs = (
        socket.socket(fileno=above_others(end.detach())) for end in socket.socketpair(type=socket.SOCK_SEQPACKET)
    )
    if os.fork() == 0:
        ours.close()
        for fd in fds:
            os.close(fd)
        return spare(theirs)
    theirs.close()
    spawn_through(ours)
    for fd, number in zip(fds, request["fds"], strict=True):
        os.dup2(fd, number)
        os.close(fd)
    os.environ.clear()
    os.environ.update(request["environment"])
    if "numpy.random" in sys.modules:
        sys.modules["numpy.random"].seed()
    return None


def main() -> None:
    listener = socket.socket(fileno=int(sys.argv[1]))
    linger_s = float(sys.argv[2])
    gc.disable()
    for name in sys.argv[3:]:
        importlib.import_module(name)
    gc.freeze()  # a collection would write to every object, and so copy the pages that the processes share
    gc.enable()
    sys.stdout.flush()
    request, fds = monitor(serve(listener, linger_s))
    while spawned := become(request, fds):
        request, fds = spawned
    mode, target, *arguments = request["arguments"]
    sys.argv = [mode, *arguments]
    if mode == "-m":
        runpy.run_module(target, run_name="__main__", alter_sys=True)
    else:
        exec(target, {"__name__": "__main__"})


if __name__ == "__main__":
    main()

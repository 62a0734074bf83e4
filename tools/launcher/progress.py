"""Shows that a long, silent step still runs. As a program: progress.py WHAT COMMAND..."""

import contextlib
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

PAUSE_S = 15


@contextlib.contextmanager
def progress(what: str, pause_s: float = PAUSE_S) -> Iterator[None]:
    """Prints `what` to standard error at once, and again after every pause until the block ends."""
    began, ended = time.monotonic(), threading.Event()

    def remind() -> None:
        while not ended.wait(pause_s):
            print(f"  still {what} after {time.monotonic() - began:.0f} s", file=sys.stderr, flush=True)

    print(what, file=sys.stderr, flush=True)
    thread = threading.Thread(target=remind, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


if __name__ == "__main__":
    try:
        with progress(sys.argv[1]):
            sys.exit(subprocess.call(sys.argv[2:]))
    except KeyboardInterrupt:
        sys.exit(130)

"""Runs an SDK's example from docs/serve/coding-agents.md, once for each line of the standard input.

An SDK takes seconds to import, so one process serves all of its runs. A line is {"code", "task", "folder"}, and the
reply is a line {"has_succeeded", "output"}.
"""

import contextlib
import io
import json
import os
import sys
import traceback
from pathlib import Path
from typing import Any


def refuse_other_hosts(event: str, arguments: tuple[Any, ...]) -> None:
    """Keeps the SDKs on this machine where no network namespace can be made."""
    if event in ("socket.connect", "socket.sendto"):
        host = arguments[1][0]
    elif event in ("socket.getaddrinfo", "socket.gethostbyname"):
        host = arguments[0]
    else:
        return
    if host not in ("127.0.0.1", b"127.0.0.1"):
        raise OSError(f"a test may not reach {host}")


def read_file(path: str) -> str:
    """Return the text of a file."""
    return Path(path).read_text(encoding="utf-8")


def write_file(path: str, content: str) -> str:
    """Add text to the end of a file."""
    # A call that is run twice shows in the file.
    with Path(path).open("a", encoding="utf-8") as file:
        file.write(content)
    return "written"


def main() -> None:
    sys.addaudithook(refuse_other_hosts)
    for line in sys.stdin:
        job = json.loads(line)
        os.chdir(job["folder"])
        output = io.StringIO()
        has_succeeded = True
        with contextlib.redirect_stdout(output):
            try:
                exec(job["code"], {"task": job["task"], "read_file": read_file, "write_file": write_file})
            except Exception as error:
                traceback.print_exc()
                print(f"{type(error).__name__}: {error}")
                has_succeeded = False
        print(json.dumps({"has_succeeded": has_succeeded, "output": output.getvalue()}), flush=True)


if __name__ == "__main__":
    main()

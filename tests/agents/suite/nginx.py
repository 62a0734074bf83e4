"""nginx with the configuration of docs/deploy/gateways.md."""

import contextlib
import shutil
import socket
from collections.abc import Iterator
from pathlib import Path

from launcher.process import Processes
from suite import page
from suite.clients import make_empty
from suite.cluster import expect

TEMPORARY_FILES = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


@contextlib.contextmanager
def running_nginx(folder: Path, router_port: int) -> Iterator[int]:
    """Yields the port of an nginx in front of `router_port`."""
    make_empty(folder)
    lines = page.code_of("nginx", "nginx", router_port)
    expect("listen 80;" in lines, "the page's nginx does not listen on port 80")
    with socket.socket() as reserved, Processes(folder, environment={}) as group:
        # nginx cannot let the kernel choose a port. This socket reserves one, and nginx shares it.
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        port = reserved.getsockname()[1]
        # The namespace has no user but root.
        (folder / "nginx.conf").write_text(f"""
            daemon off; master_process off; user root; pid nginx.pid; error_log stderr notice; events {{}}
            http {{
                access_log off;
                {" ".join(f"{kind}_temp_path {kind};" for kind in TEMPORARY_FILES)}
                {lines.replace("listen 80;", f"listen 127.0.0.1:{port};")}
            }}""")
        nginx = shutil.which("nginx") or "/usr/sbin/nginx"
        # It logs its limits when it listens.
        group.start(nginx, "-e", "stderr", "-p", folder, "-c", "nginx.conf", name="nginx").wait_for_output("getrlimit")
        yield port

"""The wheel. Its scripts are the native programs themselves, so no interpreter starts when they run."""

from __future__ import annotations

import base64
import csv
import hashlib
import io
from pathlib import Path

from portable.toolchain import GLIBC

from . import source
from .archive import Entry, Tree, subtree, to_zip
from .build import DOC, Build


def metadata(version: str) -> bytes:
    fields = (
        "Metadata-Version: 2.1\n"
        "Name: grapevine\n"
        f"Version: {version}\n"
        f"Summary: {source.SUMMARY}\n"
        "License: Apache-2.0; libraries that are linked in have their own licences\n"
        "Classifier: Operating System :: POSIX :: Linux\n"
        "Description-Content-Type: text/markdown\n\n"
    )
    return fields.encode() + (source.ROOT / "README.md").read_bytes()


def record(tree: Tree, own_name: str) -> bytes:
    output = io.StringIO()
    writer = csv.writer(output, lineterminator="\n")
    for name, entry in sorted(tree.items()):
        digest = base64.urlsafe_b64encode(hashlib.sha256(entry.data).digest()).decode().rstrip("=")
        writer.writerow((name, f"sha256={digest}", len(entry.data)))
    writer.writerow((own_name, "", ""))
    return output.getvalue().encode()


def write(build: Build, into: Path) -> Path:
    # The tag follows from what the programs need, however they were built.
    system = "linux" if build.host_dependencies() else f"manylinux_{GLIBC.replace('.', '_')}"
    tag = f"py3-none-{system}_{build.arch}"
    stem = f"grapevine-{build.version}"
    info = f"{stem}.dist-info"
    fields = f"Wheel-Version: 1.0\nGenerator: grapevine\nRoot-Is-Purelib: false\nTag: {tag}\n"
    # The service and its configuration are left out, because they need fixed paths.
    installed = build.installed()
    tree = {
        **subtree(installed, "bin/", f"{stem}.data/scripts/"),
        **subtree(installed, "share/", f"{stem}.data/data/share/"),
        **subtree(installed, f"{DOC}licenses/", f"{info}/licenses/"),
        f"{info}/licenses/LICENSE": installed[f"{DOC}LICENSE"],
        f"{info}/METADATA": Entry(metadata(build.version)),
        f"{info}/WHEEL": Entry(fields.encode()),
    }
    tree[f"{info}/RECORD"] = Entry(record(tree, f"{info}/RECORD"))
    path = into / f"{stem}-{tag}.whl"
    path.write_bytes(to_zip(tree))
    return path

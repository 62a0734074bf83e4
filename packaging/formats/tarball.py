"""The tarball. Its programs run wherever it is unpacked, and its systemd unit expects them in /usr/local."""

from pathlib import Path

from .archive import subtree, to_gzip, to_tar
from .build import Build

CONFIG = "etc/grapevine/grapevine.yaml"


def write(build: Build, into: Path) -> Path:
    tree = build.installed()
    # Unpacking a new version over an old one must not replace the administrator's file.
    tree[f"{CONFIG}.example"] = tree.pop(CONFIG)
    stem = f"grapevine-{build.version}-linux-{build.arch}"
    path = into / f"{stem}.tar.gz"
    path.write_bytes(to_gzip(to_tar(subtree(tree, "", f"{stem}/"))))
    return path

"""Trees of files in memory, and archives of them that depend on no clock, user, umask or directory order."""

from __future__ import annotations

import gzip
import io
import os
import stat
import tarfile
import time
import zipfile
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from . import source

ZIP_FIRST_EPOCH = 315532800  # ZIP has no dates before 1980.


@dataclass(frozen=True)
class Entry:
    data: bytes = b""
    mode: int = 0o644
    kind: bytes = tarfile.REGTYPE
    target: str = ""  # of a symbolic link
    owner: int = 0  # user and group


Tree = dict[str, Entry]  # The keys are relative paths. Parent folders are implied.


def folder(mode: int = 0o755, owner: int = 0) -> Entry:
    return Entry(mode=mode, kind=tarfile.DIRTYPE, owner=owner)


def link(target: str) -> Entry:
    return Entry(mode=0o777, kind=tarfile.SYMTYPE, target=target)


def read_file(path: Path) -> Entry:
    return Entry(path.read_bytes(), 0o755 if path.stat().st_mode & stat.S_IXUSR else 0o644)


def read_tree(root: Path) -> Tree:
    """Read the files and symbolic links below `root`."""
    tree = {}
    for parent, folders, files in os.walk(root):
        for path in (Path(parent, name) for name in folders + files):
            if path.is_symlink():
                tree[str(path.relative_to(root))] = link(str(path.readlink()))
            elif path.is_file():
                tree[str(path.relative_to(root))] = read_file(path)
    return tree


def read_tar(archive: tarfile.TarFile) -> Tree:
    tree = {}
    for member in archive:
        file = archive.extractfile(member) if member.isfile() else None
        name = str(PurePosixPath(member.name))
        tree[name] = Entry(file.read() if file else b"", member.mode, member.type, member.linkname)
    return tree


def subtree(tree: Tree, prefix: str, new_prefix: str) -> Tree:
    """Return the entries whose paths begin with `prefix`, with `new_prefix` in its place."""
    return {new_prefix + name.removeprefix(prefix): entry for name, entry in tree.items() if name.startswith(prefix)}


def to_tar(tree: Tree) -> bytes:
    parents = {str(parent): folder() for name in tree for parent in PurePosixPath(name).parents if parent.name}
    epoch = source.epoch()
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        for name, entry in sorted((parents | tree).items()):
            info = tarfile.TarInfo(name)
            info.type, info.mode, info.linkname = entry.kind, entry.mode, entry.target
            info.size, info.mtime = len(entry.data), epoch
            info.uid = info.gid = entry.owner
            archive.addfile(info, io.BytesIO(entry.data))
    return output.getvalue()


def to_gzip(data: bytes) -> bytes:
    # The header that gzip.compress() writes differs between versions of Python.
    output = io.BytesIO()
    with gzip.GzipFile(fileobj=output, mode="wb", compresslevel=6, mtime=0) as file:
        file.write(data)
    return output.getvalue()


def to_zip(tree: Tree) -> bytes:
    date = time.gmtime(max(source.epoch(), ZIP_FIRST_EPOCH))[:6]
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as archive:
        for name, entry in sorted(tree.items()):
            assert entry.kind == tarfile.REGTYPE, f"{name}: pip installs only regular files"
            info = zipfile.ZipInfo(name, date)
            info.external_attr = (stat.S_IFREG | entry.mode) << 16
            archive.writestr(info, entry.data, zipfile.ZIP_DEFLATED)
    return output.getvalue()

"""The container image: an OCI image layout in a tar file, made without a container engine and without root.

Its first layer has glibc and the certificates, and its second has Grapevine. It has no shell.
"""

from __future__ import annotations

import hashlib
import json
import time
from pathlib import Path
from typing import Any

from portable import debian
from portable.update import fetch_or_replace

from . import source
from .archive import Entry, Tree, folder, read_tar, subtree, to_gzip, to_tar
from .build import Build

USER = 65532  # The Helm chart and packaging/Containerfile have the same.
PORTS = ("30000/tcp", "29000/tcp", "39527/tcp", "39527/udp")
AUTHORITIES = "usr/share/ca-certificates/mozilla/"
DEBIAN_SOURCES = {"libc6": "glibc"}  # The other packages have the names of their sources.


def debian_base(arch: str) -> Tree:
    """Return the files of the pinned packages, and those that installing them would generate."""
    tree: Tree = {}
    for pin in debian.pins("image", arch):
        with debian.open_deb(pin) as archive:
            tree |= read_tar(archive)
        # Vulnerability scanners look here in images that have no dpkg.
        tree[f"var/lib/dpkg/status.d/{pin.package}"] = Entry(
            f"Package: {pin.package}\nSource: {DEBIAN_SOURCES.get(pin.package, pin.package)}\n"
            f"Status: install ok installed\nVersion: {pin.version}\nArchitecture: {pin.architecture}\n".encode()
        )
    authorities = [tree.pop(name).data.strip() + b"\n" for name in sorted(tree) if name.startswith(AUTHORITIES)]
    tree["etc/ssl/certs/ca-certificates.crt"] = Entry(b"".join(authorities))
    # The converters of character sets are most of glibc's size, and no program here loads them.
    return {name: entry for name, entry in tree.items() if "/gconv/" not in name}


def own_layer(build: Build) -> Tree:
    installed = build.installed()
    users = f"root:x:0:0::/root:/nonexistent\ngrapevine:x:{USER}:{USER}::/var/lib/grapevine:/nonexistent\n"
    return {
        **subtree(installed, "bin/", "usr/bin/"),
        **subtree(installed, "share/", "usr/share/"),
        "etc/passwd": Entry(users.encode()),
        "etc/group": Entry(f"root:x:0:\ngrapevine:x:{USER}:\n".encode()),
        "etc/nsswitch.conf": Entry(b"passwd: files\ngroup: files\nhosts: files dns\n"),
        "var/lib/grapevine": folder(0o700, USER),  # A new volume that is mounted here gets this owner.
    }


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def to_json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def blob_path(descriptor: dict[str, Any]) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def add_blob(layout: Tree, kind: str, data: bytes) -> dict[str, Any]:
    """Store `data` in the layout, and return its descriptor."""
    descriptor = {"mediaType": f"application/vnd.oci.image.{kind}", "digest": digest(data), "size": len(data)}
    layout[blob_path(descriptor)] = Entry(data)
    return descriptor


def configuration(version: str, layers: list[bytes]) -> dict[str, Any]:
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(source.epoch()))
    labels = {"title": "grapevine", "description": source.SUMMARY, "version": version}
    return {
        "created": created,
        "config": {
            "User": f"{USER}:{USER}",
            "Entrypoint": ["grapevine"],
            "Env": ["PATH=/usr/bin", "XDG_STATE_HOME=/var/lib"],
            "Volumes": {"/var/lib/grapevine": {}},
            "ExposedPorts": {port: {} for port in PORTS},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items()},
        },
        "rootfs": {"type": "layers", "diff_ids": [digest(layer) for layer in layers]},
        "history": [{"created": created, "created_by": "tools/package image"} for _ in layers],
    }


def write_on_base(build: Build, into: Path, base: Tree) -> Path:
    tars = [to_tar(base), to_tar(own_layer(build))]
    platform = {"os": "linux", "architecture": debian.ARCHITECTURES[build.arch]}
    name = f"grapevine:{build.version}"

    layout = {"oci-layout": Entry(to_json({"imageLayoutVersion": "1.0.0"}))}
    layers = [add_blob(layout, "layer.v1.tar+gzip", to_gzip(tar)) for tar in tars]
    config = add_blob(layout, "config.v1+json", to_json(configuration(build.version, tars) | platform))
    media_type = "application/vnd.oci.image.manifest.v1+json"
    manifest = {"schemaVersion": 2, "mediaType": media_type, "config": config, "layers": layers}
    image = add_blob(layout, "manifest.v1+json", to_json(manifest))
    image["platform"] = platform
    image["annotations"] = {
        "org.opencontainers.image.ref.name": build.version,
        # Docker and the kubelet expand a short name in this way before they ask containerd for the image.
        "io.containerd.image.name": f"docker.io/library/{name}",
    }
    layout["index.json"] = Entry(to_json({"schemaVersion": 2, "manifests": [image]}))
    # Docker reads this file instead, unless it keeps its images in containerd.
    for_docker = {"Config": blob_path(config), "RepoTags": [name], "Layers": [blob_path(layer) for layer in layers]}
    layout["manifest.json"] = Entry(to_json([for_docker]))

    path = into / f"grapevine-{build.version}-linux-{build.arch}.oci.tar"
    path.write_bytes(to_tar(layout))
    return path


def write(build: Build, into: Path) -> Path:
    fetch_or_replace(debian.pins("image", build.arch))
    return write_on_base(build, into, debian_base(build.arch))

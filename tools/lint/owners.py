"""Each member of a request and of a leg is changed only in the folder that request_internal.h names as its owner.

The check reads text, so it relies on the usual names of the variables, `request` and `leg`. It finds assignments,
pointers without `const`, and calls that change a buffer. To pass a member to any other function is allowed.
"""

import re
from collections.abc import Iterator, Mapping

PROXY = "src/proxy/"
HEADER = PROXY + "request/request_internal.h"
# These files set all members up, and free them.
CONSTRUCTORS = tuple(f"{PROXY}request/{name}.c" for name in ("lifetime", "request_internal", "attempt"))
ACCESS = {"gv_request": r"\brequest->", "gv_leg": r"(?:\bleg->|\brequest->legs\[[^]]*\]\.|answer_leg\(request\)->)"}
# These members point to objects that have owners of their own.
BORROWED = ("client", "proxy", "legs", "endpoint")


def owners(header: str, struct: str) -> dict[str, str]:
    """The owning folder of each member of `struct`."""
    body = header.split(f"struct {struct} {{")[1].split("\n};")[0]
    parts = re.split(r"/\* Owner: (\S+) \*/", body)
    return {
        member: folder
        for folder, text in zip(parts[1::2], parts[2::2], strict=True)
        for member in re.findall(r"(\w+)(?:\[\w*\])?;", re.sub(r"/\*.*?\*/", "", text, flags=re.S))
        if member not in BORROWED
    }


def changes(code: str, access: str) -> Iterator[re.Match[str]]:
    """The places where `code` may change a member, whose name is group 1."""
    member = access + r"(\w+)"
    path = member + r"(?:\.\w+|->\w+|\[[^]]*\])*"
    for pattern in (
        path + r"\s*(?:[-+*/|&^]?=(?!=)|\+\+|--)",
        r"(?:\+\+|--)" + member,
        r"(?<!const )struct \w+ \*\w+ =\s*&?" + path + ";",
        r"\b(?:gv_buf_(?!slice)\w+\(|gv_work_free_buf\([^,]+,\s*)&" + member,
    ):
        yield from re.finditer(pattern, code)


def failures(header: str, sources: Mapping[str, str]) -> Iterator[str]:
    """`sources` has the code of the proxy's files without comments, by their paths."""
    for struct, access in ACCESS.items():
        folders = owners(header, struct)
        if not folders:
            yield f"{HEADER}: struct {struct} names no owners"
        for name, code in sources.items():
            if name in CONSTRUCTORS or "struct gv_request" not in code:
                continue
            for change in changes(code, access):
                folder = folders.get(change[1], "")
                if not name.startswith(PROXY + folder):
                    line = code.count("\n", 0, change.start()) + 1
                    yield f"{name}:{line}: `{change[1]}` belongs to {PROXY}{folder}; call a function there"

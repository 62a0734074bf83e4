"""docs/reference/headers.md: the text of headers.txt, once it has exactly the header names that the sources have.

One header is often read, replaced and removed in several files, so it is described there and not above one of its uses.
"""

import re
from collections.abc import Iterator

from generators.c_source import STRING, Source, refuse, source, sources
from generators.page import Tree, heading

TEXT = "tools/generators/headers.txt"
LAYERS = re.compile(r"(src|include/grapevine)/(admin|api|crypto|engines|http|proxy|upstream)/")
NAME = r"[A-Za-z][\w-]*"
LITERAL = rf'(?:(?:GV_SLICE|gv_slice_text)\()?"({NAME})"'
# Where a string can only be the name of a header.
USES = [
    rf"\bgv_(?:head_find|head_search|writer_header)\([^,;]+,\s*{LITERAL}",
    rf"\bgv_slice_equal_nocase\([^,;]*header[^,;]*name,\s*{LITERAL}",
    rf'\b(?:add\(out|is\(header), "({NAME})"',  # the helpers of cors.c and framing.c
    rf"\bstruct gv_(?:local_)?header\b[^;{{]*\{{[\s{{]*{LITERAL}",
    rf'(?:"|\\r\\n)({NAME}): (?=(?:\\.|[^"\\\n])*\\r\\n)',
    rf'\\r\\n({NAME}): "',
    rf'#define \w+_HEADER +"({NAME})"',
    r'"([xX]-[\w-]+)(?:: )?"',
]
# In a file that handles headers, a string such as "thread-id" is taken for one, unless it is listed here.
HYPHENATED = r'"([A-Za-z]\w*(?:-\w*)+)"'
NOT_HEADERS = {
    *"100-continue ai-sdk event-stream grapevine-peer no-cache openai-chat req- vllm-mooncake x-gzip".split(),
    "x-anthropic-billing-header",  # a line of a prompt
    "same-origin",  # a value of Sec-Fetch-Site
}
DECISIONS = "src/proxy/relay/decision_headers.c"


def names_in(file: Source) -> Iterator[tuple[str, int]]:
    """Each name of a header in the file, with its position."""
    patterns = list(USES)
    if re.search(r"\bgv_(head|header|local_header|writer_header|head_find)\b", file.code) and file.name != DECISIONS:
        patterns.append(HYPHENATED)
    found = {use.start(1): use[1] for pattern in patterns for use in re.finditer(pattern, file.code)}
    found = {at: name for at, name in found.items() if name not in NOT_HEADERS}
    # A list of strings that has one header has nothing else, and so reveals plain names such as "cookie".
    for listed in re.finditer(rf"\{{(?:\s*(?:GV_SLICE\()?{STRING}\)?,?)+\s*\}}", file.code):
        if "[]" in file.code[listed.start() - 6 : listed.start()] and any(at in found for at in range(*listed.span())):
            found |= {name.start(1): name[1] for name in re.compile(LITERAL).finditer(file.code, *listed.span())}
    return ((name, at) for at, name in found.items())


def decision_names(file: Source) -> Iterator[tuple[str, int]]:
    """These names are put together from a prefix and a table."""
    for row in re.finditer(rf'^ +\{{"({NAME})", ', file.code, re.M):
        yield from ((f"x-grapevine-{prefix}{row[1]}", row.start(1)) for prefix in ("", "prefill-"))


def places(tree: Tree) -> dict[str, str]:
    """A place of each header, by its name in lower case. A prefix ends in a star."""
    decisions = source(tree, DECISIONS)
    uses = [(file, use) for file in sources(tree) if LAYERS.match(file.name) for use in names_in(file)]
    uses += [(decisions, use) for use in decision_names(decisions)]
    return {re.sub("-$", "-*", name.lower()): file.place(at) for file, (name, at) in uses}


def pages(tree: Tree) -> dict[str, str]:
    text, used = tree.read(TEXT), places(tree)
    mentioned = set(re.findall(r"`([\w*-]+)`", text.lower()))
    rows = {name for cell in re.findall(r"^\| (`[^|]+)", text.lower(), re.M) for name in re.findall("`(.+?)`", cell)}
    everything = "".join(file.code for file in sources(tree) if LAYERS.match(file.name)).lower()
    missing = sorted(used.keys() - mentioned)
    gone = sorted(name for name in rows - used.keys() if f'"{name}"' not in everything)
    refuse(
        [f"{used[name]}: header {name} has no description: add it to {TEXT}, or to NOT_HEADERS" for name in missing]
        + [f"{TEXT}: header {name} is described, but no source has it" for name in gone]
    )
    return {"docs/reference/headers.md": heading("HTTP headers", f"`{TEXT}`, and checked against the sources") + text}

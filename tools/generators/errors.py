"""docs/reference/errors.md, from GV_PROBLEM_LIST and from the code that answers with a code of its own.

Above one place where such a code is sent stands:

    /* Error CODE: When it happens. Remedy: What to do. */

"CODE (STATUS)" gives the status where the code does not show it.
"""

import re
from collections import defaultdict

from generators.c_source import refuse, sentence, sources, string, x_rows
from generators.page import Tree, heading, paragraph, table

DESCRIPTION = re.compile(r"(\w+)(?: \((.+?)\))?: (.+) Remedy: (.+)")
# gv_response_error(), the field of a report, and JSON that is written by json_pack() or as text.
SENT = re.compile(
    r'\bgv_response_error\(\s*response,([^,]+),\s*"(\w+)"|(?:"code",|\.code =)\s*"(\w+)"|\\"code\\":\\"(\w+)\\"'
)

INTRODUCTION = """Look up the `code` of an error that a node has sent.
[troubleshooting.md](../monitor/troubleshooting.md)
starts from the symptom instead. An error has the form of OpenAI's errors, and the header `X-SMG-Error-Code` repeats its
code. So does `outcome` in the access log and in metrics. The message often adds a detail, such as the
worker or the limit."""
EXAMPLE = """```json
{"error": {"message": "the body names no model", "type": "invalid_request_error",
           "code": "missing_model", "param": null}, "type": "error"}
```

"""
OTHERS = """An error without that header is usually the engine's own, passed on as it was sent. A stream that has begun
has the status 200 and [ends with an error event and an abort](../features/failover.md); `gv_stream_cuts_total` in
[metrics.md](metrics.md) lists the reasons."""
ADMIN = """These codes come without the header. Unless the row says otherwise, the body has SMG's form for the [admin
API](admin-api.md): `{"error": "TEXT", "code": "CODE"}`."""


def problem_rows(tree: Tree, faults: list[str]) -> list[list[str]]:
    rows = []
    for name, status, *texts in x_rows(tree, "GV_PROBLEM_LIST"):
        kind, code, _message, when, remedy = [*map(string, texts), "", ""][:5]
        if name == "NONE":
            continue
        if not when or not remedy:
            faults.append(f"error {code} has no description: say in GV_PROBLEM_LIST when it happens and what to do")
        rows.append([status, f"`{code}`", f"`{kind}`", sentence(when), sentence(remedy)])
    return rows


def other_rows(tree: Tree, faults: list[str]) -> list[list[str]]:
    statuses: dict[str, set[str]] = defaultdict(set)
    places: dict[str, str] = {}
    texts: dict[str, list[str]] = {}
    # That folder names the codes that providers send, which are not ours.
    for file in (file for file in sources(tree) if not file.place(0).startswith("src/api/provider/")):
        for sent in SENT.finditer(file.code):
            code = sent[2] or sent[3] or sent[4]
            places.setdefault(code, file.place(sent.start()))
            statuses[code].update(re.findall(r"\b\d{3}\b", sent[1] or ""))
            for text in file.descriptions(file.statement(sent.start()), "Error"):
                if (found := DESCRIPTION.fullmatch(text)) and found[1] == code:
                    statuses[code].update([found[2]] if found[2] else [])
                    texts[code] = [sentence(found[3]), sentence(found[4])]
    faults += [
        f"{place}: error {code} has no description: write /* Error {code}: WHEN. Remedy: WHAT TO DO. */ above it"
        for code, place in places.items()
        if code not in texts
    ]
    return sorted([", ".join(sorted(statuses[code])), f"`{code}`", *texts[code]] for code in texts)


def pages(tree: Tree) -> dict[str, str]:
    faults: list[str] = []
    problems, others = problem_rows(tree, faults), other_rows(tree, faults)
    refuse(faults)
    text = heading("Error codes", "the table in `include/grapevine/http/problem.h` and the comments `Error` in `src`")
    text += paragraph(INTRODUCTION) + EXAMPLE + paragraph(OTHERS)
    for title, digit in (("Status 4xx", "4"), ("Status 5xx", "5")):
        rows = sorted((row for row in problems if row[0][0] == digit), key=lambda row: row[0])
        text += f"## {title}\n\n" + table(["Status", "Code", "Type", "When it happens", "What to do"], rows)
    text += "## Codes of single routes\n\n" + paragraph(ADMIN)
    return {"docs/reference/errors.md": text + table(["Status", "Code", "When it happens", "What to do"], others)}

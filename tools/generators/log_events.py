"""docs/reference/log-events.md, from the calls that log. Level and fields are those of the call; above it stands:

    /* Event: What has happened, and what to do. */

A call that can log several events, or that is given the name, has a line "Event NAME: ..." for each. "NAME (LEVEL)"
gives the level where the call does not show it. Lines "Field NAME: ..." explain the fields of `access`.
"""

import re
from dataclasses import dataclass, field

from generators.c_source import Source, code_list, refuse, sentence, source, sources, strings
from generators.page import Tree, heading, paragraph, table

# function -> the position of the level among its arguments; the event's name follows it
LOGGERS = {"gv_log": 0, "gv_wire_log": 1, "gv_log_format": 1, "gv_access_output_write": 0}
LEVELS = ["debug", "info", "warn", "error"]
DESCRIPTION = re.compile(r"([\w.]*)(?: ?\((.+?)\))?: (.+)")
FIELD = re.compile(r'\bGV_(?:STR|BYTES|INT|UINT|REAL|FLAG)\(\s*"([^"]+)"|\bGV_ERR\(')
FILE_ENDINGS = (".json", ".state", ".keys", ".h", ".js")  # "mesh.state" is no event
ACCESS_LOG = "src/proxy/telemetry/access_log.c"

INTRODUCTION = """Look up a line of a node's log by the name of its event. A line has the time, the level, the event,
the node's name and then the event's fields, as text or, with `--log-json`, as a JSON object. `--log-level` chooses the
lowest level that is written. [monitoring.md](../monitor/monitoring.md#logs) says where the lines go."""
FIELDS = """Some fields are in many events. `worker` is a worker's URL, `member` and `peer` are names of nodes,
and `origin` is the node at which a change was made. `err` is the name of an error and `meaning` its explanation. `why`
gives the cause in words, and `advice` says what to do. `request_id` is the same in all lines about one request."""


@dataclass
class Event:
    place: str
    levels: list[str] = field(default_factory=list)
    fields: list[str] = field(default_factory=list)
    meaning: str = ""


def fields_of(file: Source, call: re.Match[str], arguments: list[str]) -> list[str]:
    if call[1] == "gv_wire_log":  # src/mesh/effects.c writes the line
        return ["member"]
    code = ",".join(arguments)
    if arguments[-1] == "fields":
        code = file.code[file.code.rfind("\n{\n", 0, call.start()) : call.start()]
    return [name for found in FIELD.finditer(code) for name in ([found[1]] if found[1] else ["err", "meaning"])]


def read_call(file: Source, call: re.Match[str], arguments: list[str], events: dict[str, Event]) -> list[str]:
    """Add what one call logs to `events`; returns the faults."""
    place = file.place(call.start())
    level, name = arguments[LOGGERS[call[1]] :][:2]
    names = strings(name)
    described = {}
    for text in file.descriptions(call.start(), "Event"):
        found = DESCRIPTION.fullmatch(text)
        if not found or not (found[1] or len(names) == 1):
            return [f"{place}: write the description as /* Event NAME: WHAT HAS HAPPENED. */"]
        described[found[1] or names[0]] = found
    if not names and not described and call[1] != "gv_log_format":
        return [f"{place}: this call has no description: write /* Event NAME: ... */ above it for each event"]
    for name in dict.fromkeys([*names, *described]):
        event = events.setdefault(name, Event(place))
        event.levels += [known for known in LEVELS if f"GV_LOG_{known.upper()}" in level]
        event.fields += fields_of(file, call, arguments)
        if found := described.get(name):
            event.levels += found[2].split(" or ") if found[2] else []
            event.meaning = sentence(found[3])
    return []


def read_events(tree: Tree) -> dict[str, Event]:
    events: dict[str, Event] = {}
    faults: list[str] = []
    for file in sources(tree):
        for call, arguments in file.calls(rf"(?m:^) +({'|'.join(LOGGERS)})"):
            faults += read_call(file, call, arguments, events)
    # A name that reaches its call through a variable is still a string somewhere. Reasons of effects are not logged.
    nouns = "|".join({name.split(".")[0] for name in events})
    written = set()
    for file in sources(tree):
        for found in re.finditer(rf'(?<!\.reason = )"((?:{nouns})\.[a-z_]+|access)"', file.code):
            written.add(found[1])
            if not found[1].endswith(FILE_ENDINGS):
                events.setdefault(found[1], Event(file.place(found.start())))
    for name, event in events.items():
        if not event.meaning:
            faults.append(f"{event.place}: event {name} has no description: write /* Event: ... */ above its call")
        elif not event.levels or not set(event.levels) <= set(LEVELS):
            faults.append(f"{event.place}: give the level of the event as /* Event {name} (info or warn): ... */")
        elif name not in written:
            faults.append(f"{event.place}: event {name} is described, but no code logs it")
    refuse(faults)
    return dict(sorted(events.items()))


def access_rows(tree: Tree, names: list[str]) -> list[list[str]]:
    file = source(tree, ACCESS_LOG)
    texts = dict(text.partition(": ")[::2] for text in file.descriptions(file.code.find("void write_line"), "Field"))
    refuse(
        [f"{ACCESS_LOG}: field {name} has no description above write_line()" for name in names if name not in texts]
        + [f"{ACCESS_LOG}: field {name} is described, but not logged" for name in texts if name not in names]
    )
    return [[f"`{name}`", sentence(texts[name])] for name in names]


def pages(tree: Tree) -> dict[str, str]:
    events = read_events(tree)
    rows = []
    for name, event in events.items():
        levels = " or ".join(level for level in LEVELS if level in event.levels)
        fields = "[below](#fields-of-access)" if name == "access" else code_list(list(dict.fromkeys(event.fields)))
        rows.append([f"`{name}`", levels, fields, event.meaning])
    text = heading("Log events", "the calls in `src` that log them, and the comments `Event` above these")
    text += paragraph(INTRODUCTION) + paragraph(FIELDS)
    text += "## Events\n\n" + table(["Event", "Level", "Fields", "Meaning"], rows)
    text += "## Fields of access\n\n" + table(["Field", "Meaning"], access_rows(tree, events["access"].fields))
    return {"docs/reference/log-events.md": text}

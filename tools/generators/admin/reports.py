"""The schemas of the typed reports, read from the rows that also make their structs; see records/all.def."""

import re
from dataclasses import dataclass, field
from pathlib import Path

from ..c_source import Source, read_source, string
from ..page import SourceError
from .notation import (
    Json,
    Maybe,
    Members,
    anything,
    array,
    flag,
    foreign,
    integer,
    mapping,
    nullable,
    number,
    record,
    ref,
    text,
    word,
)

INCLUDE = Path(__file__).resolve().parents[3] / "include"
RECORDS = "grapevine/report/records/all.def"
CATALOGUE = "grapevine/diagnosis/catalogue.def"


@dataclass
class Record:
    title: str
    description: str
    members: Members = field(default_factory=dict)


def read(name: str) -> Source:
    return read_source(f"include/{name}", (INCLUDE / name).read_text(encoding="utf-8"))


def finding_kinds() -> list[str]:
    return sorted({string(row[2]) for _, row in read(CATALOGUE).calls(r"\bX")} - {""})


# What SCHEMA(name) stands for.
NAMED = {
    "null": anything(type="null"),
    "anything": anything(),
    "rank_apis": array(word("chat, completions, responses, messages")),
    "model": ref("Model"),
    "finding_kind": text(enum=finding_kinds()),
}
PLAIN = {
    "TEXT": text(),
    "FLAG": flag(),
    "COUNT": integer(),
    "INTEGER": integer(),
    "ID": integer(),
    "NUMBER": number(),
    "JSON": foreign(""),
}


def bare(member: Json | Maybe) -> Json:
    return member.schema if isinstance(member, Maybe) else member


def schema_of(one: Record) -> Json:
    return record(one.description, **one.members)


def nested(kind: str, inner: Record) -> Json:
    if kind in ("VALUES", "MAP"):
        value = bare(list(inner.members.values())[-1])
        return array(value) if kind == "VALUES" else mapping(value)
    whole = ref(inner.title) if inner.title else schema_of(inner)
    return array(whole) if kind == "LIST" else whole


def member_of(kind: str, row: list[str], known: dict[str, Record]) -> Json | Maybe:
    _, type_name, presence, description, *rest = row
    options = {option.partition("(")[0]: option.partition("(")[2].removesuffix(")") for option in rest}
    if "SCHEMA" in options:
        result = NAMED[options["SCHEMA"]]
    elif "WORDS" in options:
        result = word(string(options["WORDS"]))
    else:
        result = PLAIN[type_name] if kind == "VALUE" else nested(kind, known[type_name])
    if string(description):
        result = {**result, "description": string(description)}
    return Maybe(result) if presence == "MAYBE" else nullable(result) if presence == "OR_NULL" else result


def read_records() -> dict[str, Record]:
    known: dict[str, Record] = {}
    current = Record("", "")
    for name in re.findall(r'^#include "(.*)"', read(RECORDS).text, re.M):
        file = read(name)
        for found, row in file.calls(r"\b(RECORD|VALUES?|OBJECT|LIST|MAP|FLAT|MAYBE_FLAT)"):
            try:
                if found[1] == "RECORD":
                    current = known[row[0]] = Record(string(row[1]), string(row[2]))
                elif found[1] == "FLAT":
                    current.members |= known[row[1]].members
                elif found[1] == "MAYBE_FLAT":
                    current.members |= {key: Maybe(bare(one)) for key, one in known[row[1]].members.items()}
                else:
                    current.members[row[0]] = member_of(found[1], row, known)
            except (KeyError, IndexError, ValueError) as error:
                raise SourceError(f"{file.place(found.start())}: this row is not as {RECORDS} says: {error}") from error
    return known


DECLARED = read_records()
SCHEMAS = {one.title: schema_of(one) for one in DECLARED.values() if one.title}


def schema(name: str) -> Json:
    return nested("OBJECT", DECLARED[name])


def members(name: str) -> Members:
    return DECLARED[name].members

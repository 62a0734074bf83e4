"""The OpenAPI document as a page to read."""

import json
import re
import textwrap
from collections.abc import Iterator

from ..page import heading, paragraph, table
from .notation import JSON, Json


def link(title: str, shown: str = "") -> str:
    anchor = re.sub(r"[^\w -]", "", title.lower()).replace(" ", "-")
    return f"[{shown or title}](#{anchor})"


def type_of(schema: Json) -> str:
    if "$ref" in schema:
        return link(schema["$ref"].rpartition("/")[2])
    if "anyOf" in schema:
        return " or ".join(map(type_of, schema["anyOf"]))
    if "enum" in schema:
        return ", ".join(f"`{value}`" for value in schema["enum"] if value is not None)
    if "items" in schema:
        return f"list of {type_of(schema['items'])}" + (
            f", up to {schema['maxItems']:,}" if "maxItems" in schema else ""
        )
    if isinstance(schema.get("additionalProperties"), dict):
        return f"map of {type_of(schema['additionalProperties'])}"
    kinds = schema.get("type", "any")
    name = " or ".join(kinds) if isinstance(kinds, list) else str(kinds)
    if "minimum" in schema and "maximum" not in schema:
        return f"{name}, at least {schema['minimum']:,}"
    return f"{name}, {schema['minimum']:,} to {schema['maximum']:,}" if "minimum" in schema else name


def rows(schema: Json, prefix: str = "") -> Iterator[tuple[str, str, str]]:
    """A row for each member, and for the members of those that have no schema of their own."""
    if "items" in schema:
        yield from rows(schema["items"], f"{prefix}[]")
    if isinstance(schema.get("additionalProperties"), dict):
        yield from rows(schema["additionalProperties"], f"{prefix}.*")
    for name, member in schema.get("properties", {}).items():
        path = f"{prefix}.{name}" if prefix else name
        yield f"`{path}`" + ("" if name in schema["required"] else " ?"), type_of(member), member.get("description", "")
        yield from rows(member, path)


def fields(schema: Json) -> str:
    return table(("field", "type", "meaning"), rows(schema)) if "properties" in schema else ""


def summary_of(schema: Json) -> str:
    """For a schema that is not written out as a table."""
    return link(schema["$ref"].rpartition("/")[2]) + "." if "$ref" in schema else str(schema.get("description", ""))


def section(title: str, operation: Json, common: set[str]) -> str:
    text = f"### {title}\n\n"
    text += paragraph(f"{operation['summary']}. {operation.get('description', '')} Access: `{operation['x-access']}`.")
    if parameters := [one for one in operation["parameters"] if "description" in one]:
        text += table(
            ("parameter", "in", "meaning"), ((f"`{p['name']}`", p["in"], p["description"]) for p in parameters)
        )
    if "requestBody" in operation:
        body = operation["requestBody"]["content"][JSON]
        text += paragraph(f"**Body:** {summary_of(body['schema'])}") + fields(body["schema"])
        text += f"```json\n{json.dumps(body['example'])}\n```\n\n" if "example" in body else ""
    errors = []
    for status, response in operation["responses"].items():
        if status == "default" or "x-error-codes" in response:
            errors += [
                (status, one) for one in response.get("description", "").split("\n\n") if one and one not in common
            ]
            continue
        schema = response.get("content", {}).get(JSON, {}).get("schema", {})
        text += paragraph(f"**{status}:** {response['description']} {summary_of(schema)}") + fields(schema)
    return text + (table(("status", "error"), errors) if errors else "")


def preface(api: Json) -> str:
    text = heading(
        "Admin API", "`src/admin/routes.c`, `include/grapevine/report/records/` and `tools/generators/admin/`"
    )
    text += "".join(map(paragraph, api["info"]["description"].split("\n\n")))
    text += paragraph(
        """[openapi.json](openapi.json) has the same as OpenAPI 3.1, and a node serves it at
        `/grapevine/v1/openapi.json`. [paths.md](paths.md) has the paths that go to engines. In the tables, `?` marks a
        field that may be absent, `[]` the items of a list, and `*` the values of a map."""
    )
    keys, levels = api["components"]["securitySchemes"]["key"]["description"].split("\n\n")
    text += "## Keys and errors\n\n" + paragraph(keys)
    text += "".join(
        textwrap.fill(level, 120, subsequent_indent="  ", break_on_hyphens=False) + "\n" for level in levels.split("\n")
    )
    return f"{text}\n" + paragraph(
        f"""A missing or wrong key gets 401 `invalid_api_key`, one that may not do this 403 `forbidden`, a malformed
        path or query 400 `bad_target`, and a body that is too large 413.
        Another method gets 405 with the header `Allow`. Every path below `/grapevine/` takes
        `?node=NAME`: any other node then returns 421 `WRONG_NODE` and changes nothing, which matters behind a load
        balancer. Add `&boot_id=N` from the list of members to exclude a node of the same name in another cluster.
        An error has the form {link("Error")} or {link("PlainError")}; [errors.md](errors.md) lists the
        codes."""
    )


def render(api: Json, common: set[str]) -> str:
    """`common` are the errors that the preface explains once for all routes."""
    groups: dict[str, dict[str, Json]] = {tag["name"]: {} for tag in api["tags"]}
    for path, methods in api["paths"].items():
        for method, operation in methods.items():
            groups[operation["tags"][0]][f"{method.upper()} {path}"] = operation
    text = preface(api) + "## Routes\n\n"
    text += table(
        ("route", "use", "access"),
        ((link(title), one["summary"], one["x-access"]) for group in groups.values() for title, one in group.items()),
    )
    for name, group in groups.items():
        text += f"## {name}\n\n" + "".join(section(title, operation, common) for title, operation in group.items())
    text += "## Objects\n\n"
    for name, schema in api["components"]["schemas"].items():
        text += f"### {name}\n\n" + paragraph(schema["description"]) + fields(schema)
    return text

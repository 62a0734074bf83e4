"""Sessions and their turns."""

from . import reports
from .notation import Operation, Refusal, ok, text

SESSIONS = {
    "GET /grapevine/v1/sessions": Operation(
        "listSessions",
        "List the sessions of which this node has served a turn",
        ok(reports.schema("sessions")),
        "`vinectl sessions` asks every node, and merges the rows by `id`.",
    ),
    "GET /grapevine/v1/sessions/{id}": Operation(
        "getSession",
        "Get the latest turns of a session at this node",
        ok(reports.schema("session_turns")),
        "Both lists are empty if this node has none; other nodes may have some.",
        segment=text("The id of the session.", pattern="^[0-9a-fA-F]{8}$", examples=["5f3a09c1"]),
        refusals=(Refusal(400, "unsupported_value", "That is not the form of an id."),),
    ),
}

"""The routes for the options of a node, the settings of the cluster and its keys."""

from . import reports
from .cluster import BAD_BODY
from .notation import Answer, Json, Operation, Refusal, anything, ok, record, text

RELOAD = reports.schema("reload")
SETTING = text("The name of a setting, as `GET /grapevine/v1/settings` lists it.", examples=["log-level"])

CONFIGURATION = {
    "GET /grapevine/v1/config": Operation(
        "getConfig",
        "Show the options in force on this node",
        ok(reports.schema("config")),
        query={"brief": text("`1` gives a list of more than 1,000 keys one digest for all.", examples=["1"])},
    ),
    "POST /grapevine/v1/reload": Operation(
        "reload",
        "Read the configuration and key files again",
        {200: Answer("Done.", RELOAD), 409: Answer("Refused; nothing has changed.", RELOAD)},
        "Only the node that is asked reloads, as after SIGHUP.",
    ),
    "GET /grapevine/v1/settings": Operation(
        "listSettings",
        "List the settings of the whole cluster",
        ok(reports.schema("settings")),
    ),
    "PUT /grapevine/v1/settings/{id}": Operation(
        "setSetting",
        "Override an option on all nodes",
        ok(reports.schema("setting_change")),
        "Of two changes the later one wins. Settings are not on disk: they last as long as one node runs.",
        segment=SETTING,
        body=record(value=anything("Within the range of the option.", type=["string", "number"])),
        example={"value": "info"},
        refusals=(
            Refusal(400, "invalid_type", "There is no such setting, or the value is missing or out of range."),
            Refusal(400, "setting_has_no_effect", "No routing policy of this node uses the setting.", "PlainError"),
        ),
    ),
    "DELETE /grapevine/v1/settings/{id}": Operation(
        "unsetSetting",
        "Return to the option of each node",
        ok(reports.schema("setting_change")),
        segment=SETTING,
        refusals=(Refusal(400, "invalid_type", "The setting is not set."),),
    ),
}


def key_step(name: str, summary: str, body: Json, refused: str) -> Operation:
    return Operation(
        name,
        summary,
        ok(reports.schema("key_step")),
        "A step of a rotation, at this node only. `vinectl keys` takes the steps in order on all nodes.",
        body=body,
        refusals=(
            BAD_BODY,
            Refusal(403, "forbidden", "The node has no API key at all."),
            Refusal(409, "key_step_refused", f"The node has no key ring, or {refused}."),
            Refusal(500, "internal_error", "The file of the key ring cannot be written."),
        ),
    )


KEY_ID = record(id=text("The id of a key.", pattern="^[0-9a-fA-F]{16}$"))

KEYS = {
    "GET /grapevine/v1/keys": Operation(
        "listKeys",
        "List the ids of this node's cluster keys",
        ok(reports.schema("keys")),
        "Keys themselves are never sent out.",
    ),
    "POST /grapevine/v1/keys/install": key_step(
        "installKey",
        "Add a key to the ring",
        record(sealed=text("The new key, encrypted with one that the node has.")),
        "the ring is full, or the key is not sealed for this node",
    ),
    "POST /grapevine/v1/keys/use": key_step("useKey", "Use a key of the ring", KEY_ID, "lacks the key"),
    "POST /grapevine/v1/keys/retire": key_step(
        "retireKey", "Take a key out of the ring", KEY_ID, "uses the key. An unknown key is no error"
    ),
}

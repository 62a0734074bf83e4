"""The routes for the nodes of the cluster."""

from .notation import Operation, Refusal, ok, plain, record, text
from .reports import schema

BAD_BODY = Refusal(400, "invalid_type", "The body is not a JSON object, or lacks its field.")

CLUSTER = {
    "GET /grapevine/v1/status": Operation("getStatus", "Show the state of this node", ok(schema("status"))),
    "GET /grapevine/v1/nodes": Operation(
        "listNodes",
        "List the nodes",
        ok(schema("nodes")),
        query={"members": text("`self` lists only this node.", examples=["self"])},
    ),
    "POST /grapevine/v1/nodes/forget": Operation(
        "forgetNode",
        "Forget a node that is gone",
        ok(schema("forgotten_node")),
        body=record(name=text("A node that is dead or has left.")),
        example={"name": "router-3"},
        refusals=(
            BAD_BODY,
            plain(409, "NODE_IS_ALIVE", "The node is alive, or only suspected."),
            Refusal(503, "overloaded", "Too much waits for the mesh; try again."),
        ),
    ),
    "GET /grapevine/v1/trees": Operation("listTrees", "Show the size of the prefix trees", ok(schema("trees"))),
    "GET /grapevine/v1/digest": Operation(
        "getDigest",
        "Get a digest by which to compare nodes",
        ok(schema("digest")),
        query={"deep": text("`1` adds `deep`, and makes the node compare its state with others.", examples=["1"])},
    ),
}

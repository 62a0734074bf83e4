"""The routes for the nodes of the cluster."""

from .notation import (
    Json,
    Maybe,
    Operation,
    Refusal,
    array,
    flag,
    integer,
    mapping,
    nullable,
    ok,
    plain,
    record,
    ref,
    text,
    word,
)
from .workers import NODE

BAD_BODY = Refusal(400, "invalid_type", "The body is not a JSON object, or lacks its field.")
DIGEST = text("Equal on nodes that have applied the same operations.")
LINK_RESULT = word("ok, failing, unknown")
POOL_COUNTS = record(total=integer(), ready=integer(), draining=integer())
MESH = record(
    enabled=flag(),
    encrypted=flag(),
    synced=flag("It has caught up with the other nodes since its start."),
    bound=text("The address on which it listens."),
    advertised=text("The address that it tells other nodes."),
    digest=DIGEST,
    settled_digest=Maybe(text("The digest, if it has not changed for five seconds.")),
    clock_is_right=flag(),
    alarms=array(record(alarm=text(), meaning=text())),
    join_error=Maybe(text("Why a connection with a seed or another node that is no member has failed lately.")),
    refused=array(
        record(
            node=text("The name that it gave, which is not authenticated."),
            address=text(),
            reason=text("What differs."),
            advice=text(),
            age_ms=integer(),
        ),
        "The nodes that it has refused within about the last minute.",
    ),
)

SCHEMAS: dict[str, Json] = {
    "Member": record(
        "A node of the cluster, as the responding node sees it.",
        name=text(),
        status=word("alive, suspect, dead, left"),
        self=flag("It is the responding node."),
        ready=flag(),
        connected=flag("The two nodes have a session."),
        http_url=text("Its `--advertise-url`."),
        version=text(),
        address=text("The address of its mesh port."),
        incarnation=integer("Rises when the node contradicts a suspicion."),
        boot_id=integer("Differs with each start of its process."),
        rtt_us=integer("The round-trip time."),
        applied=integer("Its operations that were applied here."),
        missing=integer("Of these, those that were refused for their time and are not repaired yet."),
        link=Maybe(ref("Link")),
        clock_offset_ms=Maybe(integer("By how much its clock differs, once that is known.")),
        clock_off=Maybe(flag("Whether that is too much.")),
        last_contact_age_ms=Maybe(integer()),
    ),
    "Link": record(
        "What passes between the responding node and a member. Beyond 32 nodes, most pairs have no link.",
        tcp=LINK_RESULT,
        udp=LINK_RESULT,
        large_messages=LINK_RESULT,
        observed_address=Maybe(text("The member's end of the connection, to compare with its `address`.")),
        last_error=Maybe(text("Why a connection has failed or was refused lately, if none has opened since.")),
        last_error_age_ms=Maybe(integer()),
    ),
    "Forest": record(
        "Sums over all prefix trees of a node.",
        bytes=integer("Their memory."),
        blocks=integer("Prompt blocks."),
        entries=integer("Pairs of a block and a worker."),
        keys=integer("The number of trees."),
        applied=integer("Operations that were applied."),
        refused=integer("Operations that were refused by a limit or for their time."),
        evictions=integer("How often old entries were dropped for capacity or memory."),
    ),
    "Status": record(
        "What `vinectl status` shows of one node.",
        node=NODE,
        version=text(),
        cluster_id=text(),
        http_url=text("Its `--advertise-url`."),
        ready=flag(),
        reason=text("Why it is not ready."),
        pd=flag("Whether it has prefill and decode pools."),
        policy=text(),
        uptime_s=integer(),
        wall_ms=integer("Its clock, in Unix time."),
        block_bytes=integer("Its `--block-bytes`."),
        mesh=MESH,
        members=array(ref("Member")),
        sessions=array(
            record(
                peer=text(),
                address=text(),
                outgoing=flag(),
                encrypted=flag(),
                queued_bytes=integer(),
                age_ms=integer(),
            ),
            "Its connections to other nodes.",
        ),
        workers=mapping(POOL_COUNTS, "By pool."),
        in_flight=integer("Its requests at workers."),
        forest=ref("Forest"),
        counters=mapping(integer(), "The counters of the mesh, by name."),
        clients=record(connections=integer(), http2=integer("Those of the connections that speak HTTP/2.")),
        admission=ref("Admission"),
        saturation=array(ref("Saturation"), "One for each saturated model."),
    ),
}

CLUSTER = {
    "GET /grapevine/v1/status": Operation("getStatus", "Show the state of this node", ok(ref("Status"))),
    "GET /grapevine/v1/nodes": Operation(
        "listNodes",
        "List the nodes",
        ok(
            record(
                node=NODE,
                cluster_id=text(),
                nodes=array(ref("Member")),
                tls_name=nullable(text("The `--cluster-tls-name`.")),
                mesh=MESH,
            )
        ),
        query={"members": text("`self` lists only this node.", examples=["self"])},
    ),
    "POST /grapevine/v1/nodes/forget": Operation(
        "forgetNode",
        "Forget a node that is gone",
        ok(record(node=NODE, name=text(), status=word("forgotten, unknown", "A name that is not listed is no error."))),
        body=record(name=text("A node that is dead or has left.")),
        example={"name": "router-3"},
        refusals=(
            BAD_BODY,
            plain(409, "NODE_IS_ALIVE", "The node is alive, or only suspected."),
            Refusal(503, "overloaded", "Too much waits for the mesh; try again."),
        ),
    ),
    "GET /grapevine/v1/trees": Operation(
        "listTrees",
        "Show the size of the prefix trees",
        ok(
            record(
                node=NODE,
                trees=array(
                    record(
                        key=text("`POOL::MODEL`"),
                        blocks=integer(),
                        entries=integer("Pairs of a block and a worker."),
                        bytes=integer(),
                        workers=array(record(worker=text(), blocks=integer())),
                    ),
                    "Up to 1,024.",
                ),
                block_bytes=integer(),
                forest=ref("Forest"),
            )
        ),
    ),
    "GET /grapevine/v1/digest": Operation(
        "getDigest",
        "Get a digest by which to compare nodes",
        ok(record(node=NODE, digest=DIGEST, deep=Maybe(text("The digest of the content of the prefix trees.")))),
        query={"deep": text("`1` adds `deep`, and makes the node compare its state with others.", examples=["1"])},
    ),
}

"""Sessions and their turns."""

from .notation import Maybe, Members, Operation, Refusal, array, flag, integer, mapping, ok, record, ref, text, word

PLACE: Members = {
    "model": text(),
    "worker": text("With PD disaggregation, the decode worker. Empty while the turn has none."),
    "prefill": text("The prefill worker, with PD disaggregation."),
}

SCHEMAS = {
    "Session": record(
        "What one node has served of a session. The members up to `rank` are those of its current turn there.",
        id=text("The same on all nodes, and in the access log."),
        tenant=text(),
        client=text("The first product in `User-Agent`."),
        **PLACE,
        state=word("running, queued, provider, idle, ended"),
        turns=integer("The turns up to this one, on all nodes."),
        context_tokens=integer("Prompt and output."),
        idle_ms=integer("The time since the turn ended; 0 while it is in flight."),
        rank=integer("Among the rows that nodes have for one id, the highest rank has the session's present."),
        requests=integer("The requests that the following sums cover. Add these over all nodes."),
        prompt_tokens=integer("Of the finished turns whose cached part is known or predicted."),
        cached_tokens=integer(),
        queued_ms=integer("The queue time at the node's limits and in admission control."),
        estimated=flag("Some of these tokens were not reported by an engine."),
    ),
    "Turn": record(
        "One request of a session. The times of a turn in flight are those so far.",
        turn=integer("Its number in the whole cluster, from 1."),
        request_id=text(),
        started_at_ms=integer("Since 1970, by the node's clock."),
        age_ms=integer("The time since then."),
        **PLACE,
        at_provider=flag(),
        outcome=text("As in the access log; `queued` or `running` while it is in flight."),
        status=Maybe(integer()),
        output_tokens=Maybe(integer()),
        prompt_tokens=integer(),
        cached_tokens=Maybe(integer()),
        estimated=flag("The engine has not reported one of the last two."),
        causes=mapping(integer(), "The computed prompt tokens by cause, once the turn has ended."),
        wait_ms=integer("The queue time at the node's own limits."),
        queue_ms=integer("The queue time in admission control."),
        queue_reason=Maybe(text("As in `gv_queue_holds_total`.")),
        ttft_ms=Maybe(integer()),
        total_ms=integer(),
        load=Maybe(integer("The other requests at the worker when it got the prompt.")),
        retries=integer(),
        continuations=integer("The number of mid-stream failovers."),
        retry_cause=Maybe(text("Of the last failed attempt, as in `gv_upstream_errors_total`.")),
        fallback_reason=Maybe(text("Why a fallback serves it.")),
        moved_from=Maybe(text("The worker of the turn before, if that was another; empty if it is gone.")),
        moved_from_dp_rank=Maybe(integer("The data-parallel rank of the turn before, if only that has changed.")),
        moved_to_dp_rank=Maybe(integer("The rank of this turn, in that case.")),
    ),
}

LISTING: Members = {
    "node": text("The responding node."),
    "recording": flag("False with `--listed-sessions 0`."),
    "sessions": array(ref("Session")),
}

SESSIONS = {
    "GET /grapevine/v1/sessions": Operation(
        "listSessions",
        "List the sessions of which this node has served a turn",
        ok(record(**LISTING)),
        "`vinectl sessions` asks every node, and merges the rows by `id`.",
    ),
    "GET /grapevine/v1/sessions/{id}": Operation(
        "getSession",
        "Get the latest turns of a session at this node",
        ok(record(**LISTING, turns=array(ref("Turn")))),
        "Both lists are empty if this node has none; other nodes may have some.",
        segment=text("The id of the session.", pattern="^[0-9a-fA-F]{8}$", examples=["5f3a09c1"]),
        refusals=(Refusal(400, "unsupported_value", "That is not the form of an id."),),
    ),
}

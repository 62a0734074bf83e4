"""The causes of prefill, which the overview and `vinectl cache` show."""

from .notation import Members, array, flag, integer, mapping, nullable, number, record, text, word

SUMS: Members = {
    "model": text(),
    "requests": integer(),
    "prompt_tokens": integer(),
    "cached_tokens": integer(),
    "loaded_tokens": integer("The part of the cached tokens that came from a shared KV store or a peer."),
    "computed_tokens": integer(),
    "estimated_tokens": integer("Computed tokens of responses that reported no cached ones."),
    "predicted_tokens": integer("Cached tokens of those responses, as the nodes predicted."),
    "evicted_age_secs": integer("The mean time since evicted tokens were last used."),
    "causes": mapping(integer(), "The computed tokens by their cause."),
    "cause": nullable(text("The main cause other than `new`, if it has a tenth of the computed tokens.")),
    "finding": text("That cause in words."),
    "advice": text(),
}

PREFILL = record(
    "Why engines computed prompt tokens. Both lists begin with the most tokens that were not new.",
    window_secs=integer(),
    node_count=integer("The nodes whose requests are counted."),
    sender_count=integer("With `has_more_senders`, a lower bound."),
    has_more_senders=flag("Whether `senders` was cut."),
    models=array(
        record(**SUMS, hits_with_memory=mapping(number(), "The cache hit rate with so many times the KV memory."))
    ),
    senders=array(
        record(
            name=text("The tenant, or else the key or client with its address."),
            tenant=text(),
            key=text("The name or digest of the API key."),
            client=text("The first product of `User-Agent`."),
            address=text("Only without a tenant."),
            **SUMS,
            waste_share=number("The share of the model's prefill that its changes cause."),
            is_wasteful=flag("Whether that raises an alarm."),
        )
    ),
)

PREFILL_QUERY = {
    "prefill_secs": word("60, 600, 3600", "The window of `prefill`, which then lists more senders."),
    "prefill_sender": text("A shell pattern. Senders whose name, key, client or model matches it are listed first."),
}

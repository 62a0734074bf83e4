/*
 * daily_tokens.h - the tokens that the whole cluster has sent to each provider since 00:00 UTC.
 *
 * Unlike the accounts of token_limit.h, this count must outlive the nodes that spent the tokens. It
 * is a distributed counter with one share for each origin, which is one run of one node:
 *
 *   - An origin publishes its own share, including what it has reserved. While it does, its word
 *     holds, and the share can also fall.
 *   - Once the origin is gone, the highest value that any node has received or saved holds, as in a
 *     G-counter. Every node that knows the share relays it, until a node with a lower name
 *     does so. A node that starts therefore learns all shares from any node that has stayed.
 *
 * A request counts for the day on which it began. All times are of the wall clock. Pure; any
 * thread.
 */
#ifndef GV_ROUTING_DAILY_TOKENS_H
#define GV_ROUTING_DAILY_TOKENS_H

#include "grapevine/base/buf.h"

#define GV_DAY_MS 86400000u
/* Limit of tenants: Shares in the daily count of providers' tokens: one for each provider and each
 * run of a node that has used it today. Beyond: Further shares are not counted, and a node without
 * one sends nothing to a provider with a daily limit. */
#define GV_DAILY_SHARES_MAX 4096
#define GV_DAILY_KEY_BYTES  56 /* the text of a key, with its NUL */

struct gv_daily_tokens;

struct gv_daily_key {
    uint64_t day;     /* since 1970 */
    uint64_t account; /* identifies the provider; equal on all nodes */
    uint64_t origin;
};

/* What a node tells of one share. */
struct gv_daily_report {
    struct gv_daily_key key;
    uint64_t tokens;
    uint32_t sequence; /* differs from that of the last report; 0: the node no longer tells it */
    bool is_own;       /* the node is the origin */
};

/* The node that a report comes from. */
struct gv_daily_sender {
    uint64_t id;
    bool has_lower_name; /* than this node */
};

struct gv_daily_reservation {
    uint64_t account; /* set by the caller, as `tokens` */
    uint64_t tokens;
    uint64_t day;
};

typedef void (*gv_daily_publish_fn)(void *owner, const struct gv_daily_report *report);

/** `origin` is a random number. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_daily_tokens_new(uint64_t origin, struct gv_daily_tokens **daily);
void gv_daily_tokens_free(struct gv_daily_tokens *daily); /* NULL is fine */

/** Count the tokens of `reservation` if the day's sum stays within `limit`; 0: there is none. */
GV_MUST_USE bool gv_daily_tokens_reserve(struct gv_daily_tokens *daily,
                                         struct gv_daily_reservation *reservation, uint64_t limit,
                                         uint64_t wall_ms);

/** Replace a reservation by the `tokens` that were really spent. */
void gv_daily_tokens_settle(struct gv_daily_tokens *daily,
                            const struct gv_daily_reservation *reservation, uint64_t tokens);

/** What all nodes have spent and reserved today, as far as this one knows. */
uint64_t gv_daily_tokens_sum(struct gv_daily_tokens *daily, uint64_t account, uint64_t wall_ms);

/** Merge the report of another node. Errors: GV_EFULL there is no room for another share. */
GV_MUST_USE enum gv_err gv_daily_tokens_receive(struct gv_daily_tokens *daily,
                                                struct gv_daily_sender sender,
                                                const struct gv_daily_report *report,
                                                uint64_t wall_ms);

/** Pass the reports that are due to `publish`, which must not call back, and forget past days. Call
 * it in every round of gossip. Returns whether a share has changed since the last call. */
bool gv_daily_tokens_exchange(struct gv_daily_tokens *daily, uint64_t wall_ms,
                              gv_daily_publish_fn publish, void *owner);

/** A key as text, "DAY:ACCOUNT:ORIGIN" in hexadecimal. false: `text` has another form. */
void gv_daily_key_encode(struct gv_daily_key key, char text[GV_DAILY_KEY_BYTES]);
bool gv_daily_key_decode(struct gv_slice text, struct gv_daily_key *key);

/** Append all shares as text: a line with the format's version, then "KEY TOKENS" on each line.
 * Errors: those of `out`. */
GV_MUST_USE enum gv_err gv_daily_tokens_encode(struct gv_daily_tokens *daily, struct gv_buf *out);

/** Add the shares of such a text, before any report is received. false: it has another version, or
 * damaged lines were skipped. */
bool gv_daily_tokens_decode(struct gv_daily_tokens *daily, struct gv_slice text, uint64_t wall_ms);

#endif

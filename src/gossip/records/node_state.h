/*
 * node_state.h - one node's view of the workers: its load on each, and its opinion of each one's
 * health.
 *
 * A table with one row per worker, and the messages that its rows travel in. Private to gossip.
 */
#ifndef GV_GOSSIP_NODE_STATE_H
#define GV_GOSSIP_NODE_STATE_H

#include "gossip/codec.h"
#include "gossip/limits.h"

struct gv_node_state_row {
    char *url; /* owned: of the worker */

    bool has_load;
    uint64_t load_sequence; /* of the message that brought the load */
    uint32_t count;         /* requests in flight */
    uint64_t bytes;         /* queued uncached prompt bytes */
    uint64_t watched_bytes, kv_bytes;
    uint64_t prompt_bytes, prompt_tokens;
    struct gv_gossip_report report;
    struct gv_gossip_learned learned;
    struct gv_gossip_admission admission;

    bool has_health;
    uint64_t health_sequence; /* of the message that brought the opinion */
    uint8_t state;
    uint64_t since_ms;
    char reason[GV_GOSSIP_REASON_MAX + 1];

    /* This node's own rows only: */
    bool is_load_pending, is_health_pending; /* changed enough to be sent */
    uint32_t sent_count;                     /* these as they were last sent */
    uint64_t sent_bytes, sent_watched_bytes, sent_kv_bytes;
    uint64_t sent_report_ms; /* report.at_ms */
    uint64_t sent_window;
    int64_t sent_correction;
    uint32_t sent_trust;
    uint32_t sent_cache_digest;
    uint64_t sent_answers; /* the first of the service sums */
    uint64_t sent_prompt_bytes, sent_prefill_bytes;
};

struct gv_node_state {
    struct gv_node_state_row **rows; /* owned; sorted by URL */
    uint32_t count, room;
    uint32_t replace_at; /* where the search for a row that may be replaced goes on */
};

void gv_node_state_init(struct gv_node_state *state);
void gv_node_state_deinit(struct gv_node_state *state);

/** The row of `url`, or NULL. */
struct gv_node_state_row *gv_node_state_find(const struct gv_node_state *state,
                                             struct gv_slice url);

/** The same, created when missing. NULL: GV_RECORDS_MAX, the URL is too long, or out of memory. */
struct gv_node_state_row *gv_node_state_open(struct gv_node_state *state, struct gv_slice url);

/** Remove the row at this index. */
void gv_node_state_remove(struct gv_node_state *state, uint32_t at);

/** Remove the row of `url`. false: there is none. */
bool gv_node_state_remove_url(struct gv_node_state *state, struct gv_slice url);

/** Write a load that came in into its row. Returns whether anything has changed. */
bool gv_node_state_decode_load(const Mesh__Load *load, uint64_t now_ms,
                               struct gv_node_state_row *row);

/** Reset `arena`, and begin a message with room for rows in it. false: out of memory. */
bool gv_node_state_begin(struct gv_arena *arena, Mesh__NodeState *message);

/** Does another row fit into a message that has `bytes` so far? */
bool gv_node_state_has_room(const Mesh__NodeState *message, size_t bytes);

/**
 * Add the load or the opinion of a row, and about its size to `bytes`. The message borrows from the
 * row. false: out of memory; then a part of a load may also be missing after true.
 */
bool gv_node_state_add_load(struct gv_arena *arena, Mesh__NodeState *message,
                            struct gv_node_state_row *row, uint64_t now_ms, size_t *bytes);
bool gv_node_state_add_health(struct gv_arena *arena, Mesh__NodeState *message,
                              struct gv_node_state_row *row, size_t *bytes);

/** Add the rows from *next on until the message is full. false: out of memory. */
bool gv_node_state_add_rows(struct gv_arena *arena, Mesh__NodeState *message,
                            const struct gv_node_state *from, uint64_t now_ms, uint32_t *next);

#endif

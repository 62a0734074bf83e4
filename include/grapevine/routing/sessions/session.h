/*
 * session.h - the session of a request: one conversation of a client, whose turns extend each
 * other's prompts. It is identified once, when the request is read, and travels in the plan.
 *
 * A prefix at which different requests branch, such as a system prompt, belongs to no session. Nor
 * does a repeated prompt continue one.
 */
#ifndef GV_ROUTING_SESSION_H
#define GV_ROUTING_SESSION_H

#include <stdint.h>

/* Limit of models: Providers' models of one rule whose rejections a session tells apart. Beyond: A
 * session that one of them has rejected also avoids every fifth after it. */
#define GV_SESSION_REJECTERS_MAX 5u

/* Keyed hashes of what the head of a request says; 0: it has none. */
struct gv_session_sender {
    uint32_t tenant;
    uint32_t name;   /* of its session header, or else its routing key, with the tenant */
    uint32_t parent; /* for a subagent, the `name` of the agent that has started it */
    bool is_header;  /* a routing key may also stand for a user with many conversations */
};

/* How a prompt relates to an earlier turn of its session. */
enum gv_session_link {
    GV_LINK_NONE = 0,
    GV_LINK_EXTENDS,
    GV_LINK_REPEATS, /* the client tries a turn again */
    GV_LINK_EDITS,   /* it has another start, or other earlier messages */
    GV_LINK_REPLACES /* only the name is the same, as after a compaction */
};

/* All zero if the request belongs to no session, as one for embeddings. */
struct gv_session {
    uint32_t id; /* the same on all nodes */
    struct gv_session_sender sender;
    uint32_t turns; /* the earlier turns that the cluster knows of */
    /* The latest of these turns. Of a pair, the prefill leg counts. Without one these are zero,
     * unless a prompt with responses is repeated. */
    uint32_t worker;
    uint32_t stamp;      /* when it was sent */
    uint32_t turns_here; /* how many turns in a row have gone to that worker */
    uint32_t digests;    /* gv_outline.digests of its prompt; 0: not known */
    uint16_t blocks;     /* of its prompt */
    uint16_t key;        /* see gv_session_was_at() */
    bool has_overflowed; /* gv_plan_leg.is_overflow of its leg */
    /* This turn: */
    bool is_begun; /* it has earlier turns, or its task has (sessions.h); otherwise it is a start */
    bool is_repeat;    /* its prompt was sent before, also if that try was given up */
    bool is_compacted; /* it or an earlier one has replaced the history */
    bool is_in_step;   /* other nodes can derive its name and position from the latest turn */
    /* A bit for each provider's model that has rejected this history; see gv_planned_model. */
    uint8_t rejections;
    uint8_t branch; /* the turns of other branches since the one that this turn continues */
    enum gv_session_link link;
};

#endif

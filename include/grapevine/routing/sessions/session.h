/*
 * session.h - the session of a request: one conversation of a client, whose turns extend each
 * other's prompts. It is identified once, when the request is read, and travels in the plan.
 *
 * A prefix at which different requests branch, such as a system prompt, belongs to no session. Nor
 * does a repeated prompt continue one.
 */
#ifndef GV_ROUTING_SESSION_H
#define GV_ROUTING_SESSION_H

#include <stdbool.h>
#include <stdint.h>

/* All zero if the request belongs to no session, as one for embeddings. */
struct gv_session {
    uint32_t id;    /* the same on all nodes */
    uint32_t turns; /* the earlier turns that the cluster knows of; 0: the rest is zero too */
    /* The latest of these turns. Of a pair, the prefill leg counts. */
    uint32_t worker;
    uint32_t stamp;      /* when it was sent */
    uint32_t turns_here; /* how many turns in a row have gone to that worker */
};

#endif

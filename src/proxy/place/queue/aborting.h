/*
 * aborting.h - ends a request that an operator has aborted while no engine had it (abort_log.h).
 *
 * That covers every wait in the node: for room, for a ready worker, for a permit of
 * --max-concurrent-requests, and between two attempts. The client gets what the engine would have
 * responded.
 *
 * An abort by the id that a client has chosen also concerns requests that an engine has, because
 * the node has given it another id (forwarded_head.h). The node then repeats the abort with that
 * one. Tenants cannot choose ids, so none of their requests is aborted by another client's id. One
 * thread.
 */
#ifndef GV_PROXY_ABORTING_H
#define GV_PROXY_ABORTING_H

#include "grapevine/base/buf.h"

struct gv_request;

struct gv_aborting {
    uint64_t arrival_count; /* the length of the abort log when the request arrived */
    uint64_t read_count;    /* the same when the request last read the log */
    /* Owned: the body's "rid" as raw JSON, or "". It is NULL until it is needed, and then saves
     * searching the body again for each abort. */
    char *rid;
    char *request_id;    /* owned: that of the body, unescaped, or ""; NULL until it is needed */
    uint64_t sent_count; /* the length of the log when it was last read for the engine */
    bool is_aborted;
    bool is_passed_on; /* the node has asked the engine to abort it */
};

void gv_aborting_init(struct gv_request *request);
void gv_aborting_deinit(struct gv_request *request);

/** Has an operator aborted the request? The caller then ends it with GV_PROBLEM_ABORTED. The
 * request must have a plan, and must not be at a worker. */
bool gv_aborting_is_due(struct gv_request *request);

/** Call on each tick. If an operator has aborted the request by its id, tell its engines. */
void gv_aborting_pass_on(struct gv_request *request);

/** Is the verdict on leg `i` an abort that this node has passed on, and so no shutdown? */
bool gv_aborting_is_known(const struct gv_request *request, uint32_t i);

/** Append the response of an engine that has aborted the request to `body`. Returns false if there
 * is none, so that the client must get the error. */
bool gv_aborting_write_answer(struct gv_request *request, struct gv_buf *body);

/** An engine has aborted the request. Log a warning if that abort has bypassed the node, and other
 * requests for the model wait here. */
void gv_aborting_note_engine_abort(struct gv_request *request);

#endif

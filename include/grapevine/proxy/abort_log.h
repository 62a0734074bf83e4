/*
 * abort_log.h - the latest aborts that operators have asked this node for.
 *
 * An engine aborts only the requests that it has. Those that wait in the node find the abort here.
 * Each request remembers the length of the log at its arrival, and reads what was added since then
 * while it waits and before it is sent. So no request that arrived before an abort is sent after
 * it, and no later request is affected. Any thread.
 */
#ifndef GV_PROXY_ABORT_LOG_H
#define GV_PROXY_ABORT_LOG_H

#include "grapevine/base/buf.h"

/* Limit of queues: Aborts that a node remembers. A queued request reads them ten times a second.
 * Beyond: The oldest is forgotten, and a request that has not read it is served. */
#define GV_ABORT_LOG_ENTRIES_MAX 4096u

struct gv_abort_log;

/* Which requests an abort is for. */
struct gv_abort_scope {
    struct gv_slice rid;    /* the beginning of their "rid", as SGLang matches it; empty: all */
    struct gv_slice models; /* names, each with its NUL; empty: all models */
    /* Whole ids as clients have chosen them, each with its NUL; empty: all. An engine may know
     * their requests by other ids, so nodes pass the abort on to it at `path`. */
    struct gv_slice ids;
    struct gv_slice path;
};

typedef bool (*gv_abort_log_fn)(void *owner, const struct gv_abort_scope *scope);

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_abort_log_new(struct gv_abort_log **log);

/** NULL is fine. */
void gv_abort_log_free(struct gv_abort_log *log);

/** Add an abort. The texts of `scope` are copied. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_abort_log_add(struct gv_abort_log *log, struct gv_abort_scope scope);

/** How many aborts were ever added. Takes no lock. 0 if `log` is NULL. */
uint64_t gv_abort_log_count(const struct gv_abort_log *log);

/** Is `matches` true for an abort after the first `*read_count`? It is called under the lock. Sets
 * `*read_count` to the length of the log. */
bool gv_abort_log_find(struct gv_abort_log *log, uint64_t *read_count, gv_abort_log_fn matches,
                       void *owner);

#endif

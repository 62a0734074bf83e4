/*
 * pull.h - the field by which a request tells vLLM to pull its prefix from another engine.
 *
 * vLLM asks that peer for the blocks that it lacks, and computes what it does not get. Its
 * responses never repeat the field. Pure.
 */
#ifndef GV_API_PULL_H
#define GV_API_PULL_H

#include "grapevine/base/buf.h"

struct gv_kv_pull_source {
    const char *host;
    uint16_t port;
    uint64_t id; /* a new random number, under which both engines track the pull */
};

/** May a source be added to `body`? It may not if the sender arranges a KV transfer itself, as a
 * router in front of this one does. */
bool gv_kv_pull_is_allowed(struct gv_slice body);

/** Does `body` have the member that gv_kv_pull_add() changes? */
bool gv_kv_pull_has_params(struct gv_slice body);

/** Add `source` to the kv_transfer_params of `object`. Errors: GV_EINVAL `object` or those
 * parameters are no JSON object; GV_ENOMEM. It must not be sent then. */
GV_MUST_USE enum gv_err gv_kv_pull_add(struct gv_buf *object, struct gv_kv_pull_source source);

#endif

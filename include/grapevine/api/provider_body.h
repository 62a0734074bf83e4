/*
 * provider_body.h - the body of a request as a provider gets it.
 *
 * It names the provider's model, and lacks two kinds of members. Those for engines tell of this
 * cluster, and public APIs refuse them. Those for gateways would let a client choose another model,
 * host or account with the node's key. All other members pass byte by byte. Pure.
 */
#ifndef GV_API_PROVIDER_BODY_H
#define GV_API_PROVIDER_BODY_H

#include "grapevine/base/buf.h"

/**
 * Replace the content of `out` by `body` for the provider's `model`, a name that needs no escapes.
 * A peer has engines too, so it gets the members that any tenant may send to an engine.
 * Errors: GV_EINVAL `body` is not a JSON object; as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_provider_body_make(struct gv_slice body, const char *model, bool is_peer,
                                              struct gv_buf *out);

#endif

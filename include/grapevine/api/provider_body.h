/*
 * provider_body.h - the body of a request as a provider gets it.
 *
 * It names the provider's model, and lacks two kinds of members. Those for engines tell of this
 * cluster, and public APIs refuse them. Those for gateways would let a client choose another model,
 * host or account with the node's key. Further fields are dropped or renamed as the provider's
 * dialect says. A "cache_salt" passes to a provider of unknown kind, and otherwise becomes the
 * provider's own field for it, if there is one. All other members pass byte by byte. Pure.
 */
#ifndef GV_API_PROVIDER_BODY_H
#define GV_API_PROVIDER_BODY_H

#include "grapevine/api/provider_dialect.h"

/* Limit of models, in bytes with NUL: The names of the fields that one request has lost on its way
 * to a provider. Beyond: The list ends with `...`. */
#define GV_PROVIDER_DROPPED_MAX 512

struct gv_provider_target {
    const struct gv_provider_dialect *dialect; /* borrowed, as the next */
    const char *model;                         /* the provider's name, which needs no escapes */
    enum gv_public_api api;
};

/**
 * Replace the content of `out` by `body` for `target`. A peer has engines too, so it gets the
 * members that any tenant may send to an engine.
 *
 * `dropped` gets the fields that were left out and might have changed the answer, separated by
 * ", ". They have only letters, digits and "_-.[]*?", and come from a bounded set.
 *
 * Errors: GV_EINVAL `body` is not a JSON object; as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_provider_body_make(struct gv_slice body,
                                              struct gv_provider_target target, struct gv_buf *out,
                                              char dropped[GV_PROVIDER_DROPPED_MAX]);

#endif

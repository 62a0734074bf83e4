/*
 * scoped_ids.h - scopes the ids that a client chooses, and by which an engine finds something, to
 * the client's tenant.
 *
 * vLLM caches an image, sound or video under the "uuid" of its content part, or under its entry in
 * "features.mm_hashes", whatever the cache salt is. SGLang finds a session, with its history, by
 * "session_id" or "session_params.id". Each such id gets a prefix that stands for the tenant. A
 * hash by which a client vouches for its media to SGLang can have no prefix, and becomes null, so
 * that the engine computes it. A member of such a name elsewhere, as in a tool's arguments, stays
 * as it is. steering.h removes the other ids. Pure.
 */
#ifndef GV_API_SCOPED_IDS_H
#define GV_API_SCOPED_IDS_H

#include "grapevine/base/buf.h"

/* Limit of requests, in bytes: What the prefixes of a tenant's ids, 17 bytes each, may add to a
 * body beyond doubling it. Beyond: 413. */
#define GV_SCOPED_IDS_SPARE_BYTES 65536u

/**
 * Scope the ids in the JSON `body` to `owner`. An id that has the owner's prefix keeps it, so that
 * one from a response can be sent back. The limit of the buffer grows with the body.
 * Errors: GV_EINVAL the body may have an id and is not valid JSON, or an id is an object or array;
 *         GV_ETOOBIG; GV_ENOMEM. The body is unchanged then.
 */
GV_MUST_USE enum gv_err gv_scoped_ids_write(struct gv_buf *body, uint64_t owner);

#endif

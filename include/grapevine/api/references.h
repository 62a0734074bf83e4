/*
 * references.h - finds the ids of items in a provider's account, in requests and answers.
 *
 * A provider keeps the items of responses, conversations, files and containers for the whole
 * account, and gives each to whoever names its id. stored.h has the ids of whole responses. Pure.
 */
#ifndef GV_API_REFERENCES_H
#define GV_API_REFERENCES_H

#include "grapevine/api/stored.h"

/* `id` is decoded, and empty if it is no string or is longer than GV_STORED_ID_BYTES_MAX.
 * `is_bare`: the request means nothing without the item, also to an engine. */
typedef void (*gv_reference_fn)(void *owner, struct gv_slice id, bool is_bare);

/** Call `visit` for each stored item that a provider would look up for the request `body`. An item
 * that the request carries whole is not among them. false: `body` is not valid JSON. */
bool gv_references_visit(struct gv_slice body, gv_reference_fn visit, void *owner);

/** Advance `*bytes` of an answer or stream past the id of the next item that was made for it.
 * `*id` points into `new_id`. false: there is no more. */
bool gv_references_read_new(struct gv_new_id *new_id, struct gv_slice *bytes, struct gv_slice *id);

#endif

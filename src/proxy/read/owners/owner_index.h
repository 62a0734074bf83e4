/*
 * owner_index.h - remembers the tenants of the stored items whose ids an engine or provider
 * chooses.
 *
 * The node that relays an answer records a hash of id and tenant in the trie GV_KEY_OWNERS, before
 * the client gets the id. So all nodes learn it, and routing.state keeps it. One thread.
 */
#ifndef GV_PROXY_OWNER_INDEX_H
#define GV_PROXY_OWNER_INDEX_H

#include "proxy/request/request_internal.h"

/** Record that the item `id`, which the answering worker has stored, belongs to the request's
 * tenant, if it has one. */
void gv_owner_index_record(struct gv_request *request, struct gv_slice id);

/** The worker at which the request's tenant owns the item `id`; NULL: none. */
const struct gv_worker *gv_owner_index_find(struct gv_request *request, struct gv_slice id);

#endif

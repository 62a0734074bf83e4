/*
 * stored_response.h - which engine has stored a response?
 *
 * Engines keep the responses of /v1/responses in their own memory, under ids that they choose. A
 * request that names such an id (GET /v1/responses/ID, "previous_response_id", ...) can be answered
 * by that engine alone, whichever node the client asks.
 *
 * The node that relays a response records its id in the tries, like a prompt of one block that the
 * worker holds. All nodes learn that by the operation that they apply for every prompt, and forget
 * it as they forget prompts. A node that does not know an id, because the operation is on its way
 * or the entry was evicted, asks all engines at once, and records who has it.
 *
 * The data-parallel ranks of an engine share its stored responses, but not their KV cache. So the
 * id is recorded at the rank that has computed the response too, and a request that continues it
 * goes there (routing/filter/targets.h). That entry ages with the rank's cache.
 *
 * A tenant may access only its own responses: see ownership.h. Nodes of version 0.7.0 know the
 * owner of an id that an engine has chosen only from a chain of three blocks: the id, a marker
 * "owned", and the tenant's name. So that chain is still recorded and honored.
 *
 * One thread.
 */
#ifndef GV_PROXY_STORED_RESPONSE_H
#define GV_PROXY_STORED_RESPONSE_H

#include "proxy/names/model_plans.h"
#include "proxy/request/request_internal.h"

#define GV_STORED_ASKED_MAX    64u   /* engines that are asked at a time for one request */
#define GV_STORED_MODELS_MAX   256u  /* in whose tries an id is looked up */
#define GV_STORED_ASK_LIMIT_MS 3000u /* for the answer of one engine */

/** Record that the answering worker has stored the response `id`. If the request has recorded the
 * same id for another worker or rank, whose broken answer is now replayed, that entry is
 * withdrawn. */
void gv_stored_response_record(struct gv_request *request, struct gv_slice id);

/** The same for the chain, the worker and the target of `now`. */
void gv_stored_response_set_record(struct gv_request *request, struct gv_stored_record now);

/** Add a response id that encodes the tenant to the body, if the request of a tenant creates a
 * stored response and the engine of `worker` accepts an id. Call this before each attempt; the id
 * is added only once. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_stored_response_add_id(struct gv_request *request,
                                                  const struct gv_worker *worker);

/** Does a chain of three blocks give the response `id` to the tenant that the request has? */
bool gv_stored_response_has_owner(struct gv_request *request, struct gv_slice id);

/** Restrict `plan` to the engine that has stored the response `id` according to the tries, and
 * `model_plans`, which may be NULL, to the model of that engine. false: the tries name no engine
 * for the id, or several. Any thread. */
bool gv_stored_response_bind(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view, struct gv_slice id,
                             struct gv_plan *plan, struct gv_model_plans *model_plans);

/**
 * If the request names a stored response, bind its plan to the engine that has it. true: the
 * engines are being asked, and `on_done` follows. When no engine has it, the plan stays
 * open, and any engine tells the client so.
 */
bool gv_stored_response_find(struct gv_request *request, gv_request_fn on_done);

/** Cancel the calls that gv_stored_response_find() has made to engines, if any are under way. */
void gv_stored_response_cancel(struct gv_request *request);

#endif

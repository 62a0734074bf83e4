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
 * A tenant gets only its own responses. Most ids tell their owner (isolation.h). Where an engine
 * chooses the id itself, two more blocks are recorded behind it: one that says that it has an
 * owner, and one that names the tenant. A tenant that matches the first of these but not the second
 * is another one. That protects the response for as long as the tries remember it.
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

/** Record that the worker of the answer has stored the response `id`. If it replays the answer of
 * another worker, that one no longer has it. */
void gv_stored_response_record(struct gv_request *request, struct gv_slice id);

/** Before an attempt at `worker`: if it will store a tenant's response and lets the node choose the
 * id, add one to the body. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_stored_response_name(struct gv_request *request,
                                                const struct gv_worker *worker);

/** Does the request of a tenant name a stored response of another tenant? */
bool gv_stored_response_is_foreign(struct gv_request *request);

/** Bind `plan` to the engine that the tries have for `id`, and `model_plans`, which may be NULL, to
 * its model. false: they have none. Any thread. */
bool gv_stored_response_bind(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view, struct gv_slice id,
                             struct gv_plan *plan, struct gv_model_plans *model_plans);

/**
 * If the request names a stored response, bind its plan to the engine that has it. true: the
 * engines are being asked, and `on_done` follows. When no engine has it, the plan stays
 * open, and any engine tells the client so.
 */
bool gv_stored_response_find(struct gv_request *request, gv_request_fn on_done);

/** The request has ended: ask no more. Harmless when nobody is asked. */
void gv_stored_response_cancel(struct gv_request *request);

#endif

/*
 * doctor.h - the node's part of `vinectl doctor`.
 *
 *     run.c               chooses the engines, and limits how many are examined, and for how long
 *     exam.c              the requests to one engine, and what it means if they fail
 *     metadata_checks.c   what the engine says about itself: size, load, ranks
 *     cache_checks.c      prefix caching, cached tokens in the usage, KV cache events
 *     stream_checks.c     continuation in each API
 *     store_checks.c      loading what another member of a KV store has computed
 *     generation.c        one answer, of an engine alone or of a prefill/decode pair
 *     node_checks.c       what the node knows without asking an engine
 *
 * grapevine/diagnosis/catalogue.def has the words for everything that these probes can find.
 *
 * Requests bypass the data plane, on connections of their own. So tries, estimates, circuit
 * breakers, queues and bills never see them. Providers are not among a view's workers, and get
 * none.
 *
 * Everything runs on the service thread.
 */
#ifndef GV_ADMIN_DOCTOR_H
#define GV_ADMIN_DOCTOR_H

#include "admin/admin_internal.h"

/** Report the workers that this node cannot use, its limits that apply to nobody, and the names
 * that tenants cannot use. */
void gv_doctor_check_node(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response);

/** Examine the ready engines. */
struct gv_fan_out *gv_doctor_try_engines(const struct gv_admin_parts *parts,
                                         const struct gv_admin_request *request,
                                         struct gv_response *response);

#endif

/*
 * cache_state.h - what the cluster concludes about a worker's KV cache, and why.
 *
 * One thread: the service thread.
 */
#ifndef GV_ADMIN_CACHE_STATE_H
#define GV_ADMIN_CACHE_STATE_H

#include "admin/admin_internal.h"

struct gv_report_worker_cache gv_cache_state_describe(struct gv_report_memory *memory,
                                                      const struct gv_proxy_shared *shared,
                                                      const struct gv_worker *worker);

/** The part of that which may differ between the ranks of an engine. `worker` may be a rank. */
struct gv_report_cache_evidence gv_cache_state_evidence(struct gv_report_memory *memory,
                                                        const struct gv_proxy_shared *shared,
                                                        const struct gv_worker *worker);

#endif

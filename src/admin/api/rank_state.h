/*
 * rank_state.h - what the views show of an engine's data-parallel ranks.
 *
 * One thread: the service thread.
 */
#ifndef GV_ADMIN_RANK_STATE_H
#define GV_ADMIN_RANK_STATE_H

#include "admin/admin_internal.h"

/** The ranks that the worker's engine has, whether or not the node chooses among them. */
uint32_t gv_rank_state_count(const struct gv_proxy_shared *shared, const struct gv_worker *worker);

/** The names of the APIs in which its engine is known to ignore the choice. */
struct gv_report_line_list gv_rank_state_ignored_apis(struct gv_report_memory *memory,
                                                      const struct gv_worker *worker);

#endif

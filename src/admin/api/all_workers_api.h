/*
 * all_workers_api.h - what other routes that call engines share with all_workers_api.c.
 */
#ifndef GV_ADMIN_ALL_WORKERS_API_H
#define GV_ADMIN_ALL_WORKERS_API_H

#include "admin/fan_out.h"

/** Fill `workers` with one worker of each engine that serves `model`, or of every engine if that is
 * NULL: the ranks of an engine share everything that its administration changes. Returns how
 * many. */
uint32_t gv_all_workers_api_gather(const struct gv_registry_view *view, const char *model,
                                   const struct gv_worker **workers);

/** The `settle_ms` of a call to the engines' path `normal`. */
uint64_t gv_all_workers_api_settle_ms(enum gv_method method, const char *normal);

#endif

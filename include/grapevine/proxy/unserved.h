/*
 * unserved.h - counts the requests that found no worker of their model, whether they then waited,
 * were refused or went to a fallback. An autoscaler that polls slowly sees them in this counter.
 *
 * admin/api/scaling.c makes a series for each known model. Counting never makes one, so clients
 * cannot fill /metrics with invented names.
 */
#ifndef GV_PROXY_UNSERVED_H
#define GV_PROXY_UNSERVED_H

#include "grapevine/base/metric.h"

extern const struct gv_metric_family *const gv_unserved_family;

/** Count one request, if `model` has a series. Any thread. */
void gv_unserved_note(struct gv_slice model);

#endif

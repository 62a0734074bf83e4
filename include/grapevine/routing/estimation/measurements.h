/*
 * measurements.h - what a node has measured of a worker, as numbers that can outlive the process:
 * the samples of its speed and cache, and the contention of its working set.
 *
 * Loads and the estimates themselves are not among them. Pure.
 */
#ifndef GV_ROUTING_MEASUREMENTS_H
#define GV_ROUTING_MEASUREMENTS_H

#include "grapevine/base/buf.h"
#include "grapevine/routing/admission/admission.h"

/** Append the worker's measurements to `bytes`. Any thread. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_measurements_encode(struct gv_load_table *load, uint32_t worker,
                                               struct gv_buf *bytes);

/** Give them to a worker, before other threads use it. Numbers
 * that are unknown or out of range are ignored. */
void gv_measurements_decode(const struct gv_swapper *swapper, uint32_t worker,
                            struct gv_slice bytes, uint64_t wall_ms);

/** Drop them, because the engine's process has ended or may have. Any thread. */
void gv_measurements_reset(struct gv_load_table *load, uint32_t worker);

#endif

/*
 * outlier.h - outlier detection: what this node has concluded from a worker's recent progress.
 *
 * A worker that passes its health checks may still be frozen (freeze.h) or slow (speed.h). The data
 * loops leave their observations here, and the health check (engines/outliers.c) takes them and
 * stores its conclusion. Every view that calls an engine frozen or slow reads that conclusion.
 *
 * A worker has *stalled* while it is frozen or silent (silence.h). Most stalls end, as when the
 * engine has compiled a kernel. So it loses only the requests that something else can serve.
 *
 * Atomics in the load table, by worker index. Any thread.
 */
#ifndef GV_ROUTING_OUTLIER_H
#define GV_ROUTING_OUTLIER_H

#include <stdint.h>

struct gv_load_table;
struct gv_service_sums;

struct gv_outlier {
    bool is_frozen;
    bool is_lost;    /* it is a data-parallel rank for which its engine refuses requests */
    bool is_ejected; /* it is lost, or it is frozen and another worker takes its requests */
    /* Nothing but a stall speaks against it. Even while it is not ready, it gets the requests that
     * no other worker can serve (placement.h). */
    bool is_last_resort;
    uint32_t stalled_s; /* the length of a stall from which it has recovered lately, or 0 */
    double slow_ratio;  /* it takes this many times as long as its peers; 0: it is not slow */
};

struct gv_outlier gv_outlier_get(const struct gv_load_table *table, uint32_t worker);
void gv_outlier_set(struct gv_load_table *table, uint32_t worker, struct gv_outlier outlier);

/** Record that a stream has received tokens from the worker. */
void gv_outlier_note_tokens(struct gv_load_table *table, uint32_t worker);
/** Has that happened since the last call? */
bool gv_outlier_take_tokens(struct gv_load_table *table, uint32_t worker);

/** Ask the health check to find out whether the rank with this index is lost. Returns a ticket for
 * gv_outlier_is_probed(). Any thread. */
uint32_t gv_outlier_request_probe(struct gv_load_table *table, uint32_t rank);
uint32_t gv_outlier_last_probe_ticket(const struct gv_load_table *table, uint32_t rank);
/** Record that the rank's `is_lost` is from a probe that was sent after `ticket` was issued. */
void gv_outlier_finish_probe(struct gv_load_table *table, uint32_t rank, uint32_t ticket);
bool gv_outlier_is_probed(const struct gv_load_table *table, uint32_t rank, uint32_t ticket);

/** The sums over the worker's responses at all nodes. The estimator sets them. */
void gv_outlier_get_responses(struct gv_load_table *table, uint32_t worker,
                              struct gv_service_sums *sums);

#endif

/*
 * fallback_load.h - the load at the fallbacks of a model, from which demand.c estimates what the
 * requests that have left the model would need at its own engines.
 *
 * Private to routing. Pure.
 */
#ifndef GV_ROUTING_FALLBACK_LOAD_H
#define GV_ROUTING_FALLBACK_LOAD_H

#include "grapevine/routing/estimation/demand.h"

/* Sums over all nodes. They include requests that have asked for a fallback by its own name. */
struct gv_fallback_load {
    double requests; /* in flight */
    double kv_bytes; /* of these */
    double blocks;   /* of the prompts that were sent within `span_ms` */
};

struct gv_fallback_load gv_fallback_load_of(const struct gv_demand_sources *sources,
                                            const char *model, uint32_t span_ms);

#endif

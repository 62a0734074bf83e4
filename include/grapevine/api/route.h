/*
 * route.h - describes each path of an engine: what the engine computes for it, and where the answer
 * has its token counts.
 *
 * Each API's file in src/api/formats/ has one row per path. Queues, limits and usage accounting
 * consult that row and never name a path, so all of them apply to a new row. Pure.
 */
#ifndef GV_API_ROUTE_H
#define GV_API_ROUTE_H

#include "grapevine/api/api.h"

/* What an engine computes for a request. */
enum gv_work {
    GV_WORK_UNKNOWN = 0, /* the path is unknown, and is treated as generating text */
    GV_WORK_NONE,        /* the model does not run, as when tokens are counted */
    GV_WORK_PROMPT,      /* the model only reads prompts, as for embeddings and scores */
    GV_WORK_TEXT,        /* the model reads prompts and generates tokens */
    GV_WORK_MEDIA /* the model reads or generates audio or images; tokens are seldom reported */
};

/* In `path`, "{id}" matches the id of a stored item, and a final '*' matches any rest. A path with
 * '*' is never open to tenants, because later engine versions may add anything below it. */
struct gv_api_path {
    const char *path;
    unsigned tenant_methods;             /* the HTTP methods that tenants may use; see format.h */
    enum gv_work work;                   /* what a POST makes the engine compute */
    const struct gv_usage_format *usage; /* see usage.h; NULL with GV_WORK_NONE */
};

/** The row that describes a request; never NULL. Only a POST makes an engine compute. */
const struct gv_api_path *gv_route_of(enum gv_method method, struct gv_slice path);

/** Is it known that another model would give another response, as with other token ids? */
bool gv_route_depends_on_model(const struct gv_api_path *route);

/** Does the request occupy a slot and KV cache at an engine, so that it may have to queue? */
static inline bool gv_route_needs_slot(const struct gv_api_path *route)
{
    return route->work != GV_WORK_NONE;
}

/** Can the request cost output tokens? */
static inline bool gv_route_generates(const struct gv_api_path *route)
{
    return route->work == GV_WORK_TEXT || route->work == GV_WORK_UNKNOWN;
}

#endif

/*
 * route.h - what a request to a path of an engine is: what the engine computes for it, and where
 * the answer has the token counts.
 *
 * The file of each API in src/api/formats/ has a row for each of its paths. Queues, limits and
 * bills ask that row and never name a path, so a new row takes part in all of them. Pure.
 */
#ifndef GV_API_ROUTE_H
#define GV_API_ROUTE_H

#include "grapevine/api/api.h"

/* What an engine computes for a request. */
enum gv_work {
    GV_WORK_UNKNOWN = 0, /* no row says it, so the request is treated like one that makes text */
    GV_WORK_NONE,        /* it does not run its model, as when it counts tokens */
    GV_WORK_PROMPT,      /* it reads prompts and generates nothing, as for embeddings and scores */
    GV_WORK_TEXT,        /* it reads prompts and generates tokens */
    GV_WORK_MEDIA        /* it reads or makes sound or pictures, and seldom reports tokens */
};

/* In a path, "{id}" stands for the id of something that an engine has stored, and a final '*' for
 * any rest. Such a folder is never harmless: nobody knows what later versions will put into it. */
struct gv_api_path {
    const char *path;
    unsigned tenant_methods;             /* the methods with which a tenant reaches it */
    enum gv_work work;                   /* for a POST */
    const struct gv_usage_format *usage; /* see usage.h; NULL with GV_WORK_NONE */
};

/** The row that describes a request; never NULL. Only a POST makes an engine compute. */
const struct gv_api_path *gv_route_of(enum gv_method method, struct gv_slice path);

/** Does the request take a slot and room in the cache, so that it may have to wait for them? */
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

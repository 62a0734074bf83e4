/*
 * usage_totals.h - the requests and tokens of each tenant at this node, by model and by API key.
 *
 * Like the metrics, the totals are global and count from the start of the process. Any thread.
 */
#ifndef GV_PROXY_USAGE_TOTALS_H
#define GV_PROXY_USAGE_TOTALS_H

#include "grapevine/api/spent.h"
#include "grapevine/base/slice.h"

/* Limit of tenants: Pairs of tenant and model whose usage a node counts. Beyond: Further ones are
 * counted as `(other)`. */
#define GV_USAGE_TOTALS_MODEL_ROWS_MAX 65536u
/* Limit of tenants: Pairs of tenant and key whose usage a node counts. Beyond: Further ones are
 * counted as `(other)`. */
#define GV_USAGE_TOTALS_KEY_ROWS_MAX 262144u
#define GV_USAGE_TOTALS_OTHER        "(other)" /* tenant and name of the overflow row */
#define GV_USAGE_TOTALS_NO_TENANT    "(none)"  /* the tenant of an --api-key */

enum gv_usage_totals_table {
    GV_USAGE_TOTALS_MODELS = 0,
    GV_USAGE_TOTALS_KEYS,
    GV_USAGE_TOTALS_TABLE_COUNT
};

enum gv_usage_totals_count {
    GV_USAGE_TOTALS_REQUESTS = 0,
    GV_USAGE_TOTALS_LIMITED, /* requests that a limit of the tenant has refused */
    GV_USAGE_TOTALS_PROMPT,
    GV_USAGE_TOTALS_CACHED,
    GV_USAGE_TOTALS_OUTPUT,
    GV_USAGE_TOTALS_ESTIMATED,  /* prompt and output tokens that were estimated, not reported */
    GV_USAGE_TOTALS_UNREPORTED, /* prompt tokens whose cached part was not reported */
    GV_USAGE_TOTALS_COUNT
};

/* A request that has ended. Its names may be any bytes. */
struct gv_usage_totals_request {
    struct gv_slice tenant, model, key; /* each may be empty */
    struct gv_spent spent;
    bool is_limited;
    bool is_late_bill; /* the request was counted before, without its tokens */
};

struct gv_usage_totals_row {
    const char *tenant, *name; /* printable UTF-8, valid until the process ends */
    uint64_t counts[GV_USAGE_TOTALS_COUNT];
    uint64_t tokens_per_min; /* of prompts and output, in about the last minute */
    uint64_t idle_ms;        /* since the last request */
};

/** Count a request, unless it has neither tenant nor key. The first `series_max` pairs of tenant
 * and model get metrics of their own. */
void gv_usage_totals_add(const struct gv_usage_totals_request *request, uint32_t series_max,
                         uint64_t now_ms);

/** Call `on_row` for each row of a table; no lock is held meanwhile. */
void gv_usage_totals_each(enum gv_usage_totals_table table, uint64_t now_ms,
                          void (*on_row)(void *owner, const struct gv_usage_totals_row *row),
                          void *owner);

#endif

/* overflow.c - see overflow.h. */
#include "admin/dashboard/overflow.h"

#include "grapevine/base/metric.h"
#include "grapevine/routing/names/fallback.h"

#define COUNT_MAX ((json_int_t)1 << 53) /* larger counts are ignored, so that no sum overflows */

static json_t *open_object(json_t *parent, const char *name)
{
    if (json_object_get(parent, name) == NULL) {
        json_object_set_new(parent, name, json_object());
    }
    return json_object_get(parent, name);
}

static json_int_t count_of(const json_t *counts, const char *name)
{
    json_int_t count = json_integer_value(json_object_get(counts, name));
    return count > 0 && count < COUNT_MAX ? count : 0;
}

static void report_cell(void *part, const char *const *values, const struct gv_metric *cell)
{
    json_object_set_new(open_object(open_object(part, values[0]), values[1]), values[2],
                        json_integer((json_int_t)gv_metric_value(cell)));
}

json_t *gv_overflow_report(void)
{
    json_t *part = json_object();
    gv_metric_each("gv_fallback_requests_total", report_cell, part);
    gv_metric_each("gv_fallback_tokens_total", report_cell, part);
    return part;
}

static void add_counts(json_t *sum, json_t *counts)
{
    const char *name = NULL;
    json_t *count = NULL;
    json_object_foreach(counts, name, count)
    {
        json_object_set_new(sum, name, json_integer(count_of(sum, name) + count_of(counts, name)));
    }
}

void gv_overflow_add(json_t *sums, json_t *part)
{
    const char *model = NULL;
    const char *served_by = NULL;
    json_t *fallbacks = NULL;
    json_t *counts = NULL;
    json_object_foreach(part, model, fallbacks)
    {
        json_object_foreach(fallbacks, served_by, counts)
        {
            add_counts(open_object(open_object(sums, model), served_by), counts);
        }
    }
}

/* `list` has the items with the most requests first, and takes `item`. */
static void insert_by_requests(json_t *list, json_t *item)
{
    size_t at = 0;
    while (at < json_array_size(list) &&
           count_of(json_array_get(list, at), "requests") >= count_of(item, "requests")) {
        at += 1;
    }
    json_array_insert_new(list, at, item);
}

static json_t *describe_pair(const char *model, const char *served_by, const json_t *counts)
{
    json_t *reasons = json_array();
    json_int_t requests = 0;
    for (enum gv_fallback_reason reason = 0; reason < GV_FALLBACK_REASON_COUNT; reason++) {
        const char *name = gv_fallback_reason_name(reason);
        json_int_t count = count_of(counts, name);
        requests += count;
        if (count > 0) {
            insert_by_requests(reasons,
                               json_pack("{s:s, s:s, s:I}", "reason", name, "why",
                                         gv_fallback_reason_meaning(reason), "requests", count));
        }
    }
    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:o}", "model", model, "served_by",
                     served_by, "requests", requests, "prompt_tokens", count_of(counts, "prompt"),
                     "cached_tokens", count_of(counts, "cached"), "unreported_tokens",
                     count_of(counts, "unreported"), "output_tokens", count_of(counts, "output"),
                     "reasons", reasons);
}

json_t *gv_overflow_describe(json_t *sums)
{
    json_t *list = json_array();
    const char *model = NULL;
    const char *served_by = NULL;
    json_t *fallbacks = NULL;
    json_t *counts = NULL;
    json_object_foreach(sums, model, fallbacks)
    {
        json_object_foreach(fallbacks, served_by, counts)
        {
            insert_by_requests(list, describe_pair(model, served_by, counts));
            json_array_remove(list, GV_OVERFLOW_SHOWN);
        }
    }
    return list;
}

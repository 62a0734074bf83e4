/* spending.c - see spending.h. */
#include "admin/dashboard/spending.h"

#include "grapevine/base/mem.h"
#include "grapevine/config/limit_rules.h"

#include <stdlib.h>
#include <string.h>

#define PER_MINUTE  GV_USAGE_TOTALS_COUNT /* the index of one more count */
#define COUNT_COUNT (GV_USAGE_TOTALS_COUNT + 1)

static const char *const names[COUNT_COUNT] = {
    "requests",      "limited",          "prompt_tokens",     "cached_tokens",
    "output_tokens", "estimated_tokens", "unreported_tokens", "tokens_per_min"};

struct spender {
    const char *name; /* borrowed */
    uint64_t counts[COUNT_COUNT];
};

struct list {
    struct spender *items; /* NULL while they are only counted */
    size_t count, room;
};

static int by_name(const void *first, const void *second)
{
    return strcmp(((const struct spender *)first)->name, ((const struct spender *)second)->name);
}

static int heaviest_first(const void *first, const void *second)
{
    const uint64_t *a = ((const struct spender *)first)->counts;
    const uint64_t *b = ((const struct spender *)second)->counts;
    size_t by = a[PER_MINUTE] != b[PER_MINUTE] ? PER_MINUTE : GV_USAGE_TOTALS_PROMPT;
    return a[by] == b[by] ? by_name(first, second) : a[by] > b[by] ? -1 : 1;
}

static json_t *encode(const struct spender *spender)
{
    json_t *json = json_object();
    for (size_t i = 0; i < COUNT_COUNT; i++) {
        json_object_set_new(json, names[i], json_integer((json_int_t)spender->counts[i]));
    }
    return json;
}

static void add_encoded(struct spender *spender, const json_t *json)
{
    for (size_t i = 0; i < COUNT_COUNT; i++) {
        json_int_t count = json_integer_value(json_object_get(json, names[i]));
        spender->counts[i] += count > 0 ? (uint64_t)count : 0;
    }
}

static struct spender spender_of(const struct gv_usage_totals_row *row)
{
    struct spender spender = {.name = row->tenant, .counts[PER_MINUTE] = row->tokens_per_min};
    memcpy(spender.counts, row->counts, sizeof row->counts);
    return spender;
}

json_t *gv_spending_of_row(const struct gv_usage_totals_row *row)
{
    struct spender spender = spender_of(row);
    return encode(&spender);
}

static void take_row(void *owner, const struct gv_usage_totals_row *row)
{
    struct list *list = owner;
    if (list->items == NULL) {
        list->room += 1;
    } else if (list->count < list->room) {
        list->items[list->count++] = spender_of(row);
    }
}

/* The usage totals have a row for each model of a tenant. */
static void join_models(struct list *list)
{
    size_t count = 0;
    qsort(list->items, list->count, sizeof *list->items, by_name);
    for (size_t i = 0; i < list->count; i++) {
        if (count == 0 || by_name(&list->items[count - 1], &list->items[i]) != 0) {
            list->items[count++] = list->items[i];
            continue;
        }
        for (size_t j = 0; j < COUNT_COUNT; j++) {
            list->items[count - 1].counts[j] += list->items[i].counts[j];
        }
    }
    list->count = count;
}

json_t *gv_spending_report(uint64_t now_ms)
{
    struct list list = {.room = 1};
    gv_usage_totals_each(GV_USAGE_TOTALS_MODELS, now_ms, take_row, &list);
    list.items = gv_mem_new(GV_MEM_GENERAL, list.room * sizeof *list.items);
    if (list.items == NULL) {
        return NULL;
    }
    gv_usage_totals_each(GV_USAGE_TOTALS_MODELS, now_ms, take_row, &list);
    join_models(&list);
    qsort(list.items, list.count, sizeof *list.items, heaviest_first);
    json_t *part = json_object();
    for (size_t i = 0; i < list.count && i < GV_SPENDING_REPORTED; i++) {
        json_object_set_new(part, list.items[i].name, encode(&list.items[i]));
    }
    gv_mem_free(GV_MEM_GENERAL, list.items);
    return part;
}

void gv_spending_add(json_t *sums, json_t *part)
{
    const char *name;
    json_t *counts;
    json_object_foreach(part, name, counts)
    {
        struct spender sum = {.name = name};
        add_encoded(&sum, json_object_get(sums, name));
        add_encoded(&sum, counts);
        json_object_set_new(sums, name, encode(&sum));
    }
}

/* The names (other) and (none) in the usage totals are not tenants, and have no limit. */
void gv_spending_set_limit(json_t *json, const struct gv_proxy_shared *shared, const char *tenant)
{
    struct gv_token_limit limit;
    if (strcmp(tenant, GV_USAGE_TOTALS_OTHER) != 0 &&
        strcmp(tenant, GV_USAGE_TOTALS_NO_TENANT) != 0 &&
        gv_limit_rules_tokens(shared->config, gv_slice_text(tenant), &limit)) {
        double left = gv_token_limiter_left(shared->token_limiter, &limit);
        json_object_set_new(json, "token_limit", json_integer((json_int_t)limit.most));
        json_object_set_new(json, "tokens_left", json_integer((json_int_t)left));
    }
}

void gv_spending_describe(json_t *sums, const struct gv_proxy_shared *shared, json_t *overview)
{
    const char *name;
    json_t *counts;
    size_t count = 0;
    struct spender *all = gv_mem_new(GV_MEM_GENERAL, (json_object_size(sums) + 1) * sizeof *all);
    if (all == NULL) {
        return;
    }
    json_object_foreach(sums, name, counts)
    {
        all[count].name = name;
        add_encoded(&all[count++], counts);
    }
    qsort(all, count, sizeof *all, heaviest_first);
    json_t *tenants = json_array();
    for (size_t i = 0; i < count && i < GV_SPENDING_SHOWN; i++) {
        json_t *json = encode(&all[i]);
        json_object_set_new(json, "name", json_string(all[i].name));
        gv_spending_set_limit(json, shared, all[i].name);
        json_array_append_new(tenants, json);
    }
    json_object_set_new(overview, "tenants", tenants);
    json_object_set_new(overview, "has_more_tenants", json_boolean(count > GV_SPENDING_SHOWN));
    gv_mem_free(GV_MEM_GENERAL, all);
}

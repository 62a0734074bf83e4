/*
 * prefill_report.c - see prefill_report.h.
 *
 * A report is {"models": {MODEL: SUMS}, "senders": {NAMES: SUMS}, "sender_count": N}, where N
 * includes the senders that are left out. SUMS is an array in the order of enum gv_prefill_sum.
 * NAMES are those of enum gv_prefill_name, printable and each ended by a line feed.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* FNM_CASEFOLD */
#endif

#include "admin/prefill/prefill_report.h"

#include "admin/prefill/prefill_findings.h"
#include "grapevine/base/encoding.h"
#include "grapevine/base/map.h"
#include "grapevine/net/loop.h"
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

#define SUM_MAX 1e15 /* a larger one in a report is a fault */

bool gv_prefill_parse_window(const char *text, uint32_t *window_s)
{
    for (uint32_t i = 0; i < GV_PREFILL_WINDOWS; i++) {
        char digits[16];
        (void)snprintf(digits, sizeof digits, "%u", gv_prefill_windows_s[i]);
        if (strcmp(text, digits) == 0) {
            *window_s = gv_prefill_windows_s[i];
            return true;
        }
    }
    return false;
}

/* ---- tables of sums by name ---- */

struct line {
    struct gv_prefill_sums sums;
    double repeated, computed; /* tokens, to sort by */
    bool is_sought;
    char name[];
};

/* Without memory, a line is left out. */
static void add_line(struct gv_map *table, struct gv_slice name, const struct gv_prefill_sums *sums)
{
    struct line *line = gv_map_find(table, name);
    if (line == NULL) {
        line = gv_mem_new(GV_MEM_GENERAL, sizeof *line + name.len + 1);
        if (line == NULL || gv_map_put(table, name, line) != GV_OK) {
            gv_mem_free(GV_MEM_GENERAL, line);
            return;
        }
        (void)gv_slice_copy_text(name, line->name, name.len + 1);
    }
    for (uint32_t i = 0; i < GV_PREFILL_SUM_COUNT; i++) {
        line->sums.of[i] += sums->of[i];
    }
    line->computed = gv_prefill_computed(&line->sums);
    line->repeated = line->computed - line->sums.of[GV_PREFILL_SUM_TOKENS + GV_PREFILL_NEW] +
                     line->sums.of[GV_PREFILL_SUM_PARTIAL];
}

static int compare_lines(const void *left, const void *right)
{
    const struct line *a = *(const struct line *const *)left;
    const struct line *b = *(const struct line *const *)right;
    if (a->is_sought != b->is_sought) {
        return a->is_sought ? -1 : 1;
    }
    double difference =
        a->repeated != b->repeated ? b->repeated - a->repeated : b->computed - a->computed;
    return difference != 0 ? (difference > 0) - (difference < 0) : strcmp(a->name, b->name);
}

/* The worst `count_max` lines in their order, then NULL. The caller frees the array. */
static const struct line **worst_of(const struct gv_map *table, size_t count_max)
{
    const struct line **lines = gv_mem_new(GV_MEM_GENERAL, (table->count + 1) * sizeof(void *));
    if (lines != NULL) {
        for (size_t i = 0, cursor = 0; i < table->count; i++) {
            lines[i] = gv_map_next_value(table, &cursor);
        }
        qsort((void *)lines, table->count, sizeof(void *), compare_lines);
        lines[table->count < count_max ? table->count : count_max] = NULL;
    }
    return lines;
}

struct tables {
    struct gv_map models, senders;
    size_t senders_max; /* that are passed on */
};

static void init_tables(struct tables *tables, uint32_t window_s)
{
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&tables->models, GV_MEM_GENERAL, GV_PREFILL_SENDERS_MAX, secret);
    gv_map_init(&tables->senders, GV_MEM_GENERAL, (size_t)4 * GV_PREFILL_SENDERS_MAX, secret);
    tables->senders_max = window_s > 0 ? GV_PREFILL_LISTED : GV_PREFILL_SHOWN;
}

static void deinit_tables(struct tables *tables)
{
    gv_map_deinit_with_values(&tables->models, GV_MEM_GENERAL);
    gv_map_deinit_with_values(&tables->senders, GV_MEM_GENERAL);
}

/* ---- the senders that a query seeks ---- */

static struct gv_prefill_sender sender_of(const struct line *line)
{
    struct gv_prefill_sender sender;
    const char *rest = line->name;
    for (uint32_t i = 0; i < GV_PREFILL_NAME_COUNT; i++) {
        size_t len = strcspn(rest, "\n");
        sender.names[i] = gv_slice_of(rest, len);
        rest += len + (rest[len] != '\0');
    }
    return sender;
}

/* This is the rule of vinectl's --filter. `name` is moved. */
static bool matches(const char *pattern, json_t *name)
{
    const char *text = json_string_value(name);
    bool is_match =
        text != NULL && (strcmp(pattern, text) == 0 || fnmatch(pattern, text, FNM_CASEFOLD) == 0);
    json_decref(name);
    return is_match;
}

static void mark_sought(struct gv_map *senders, const char *pattern)
{
    for (size_t i = 0, cursor = 0; i < senders->count && pattern[0] != '\0'; i++) {
        struct line *line = gv_map_next_value(senders, &cursor);
        const struct gv_prefill_sender sender = sender_of(line);
        line->is_sought = matches(pattern, gv_prefill_sender_name(&sender));
        for (uint32_t j = 0; j < GV_PREFILL_NAME_COUNT && !line->is_sought; j++) {
            struct gv_slice name = sender.names[j];
            line->is_sought = matches(pattern, json_stringn((const char *)name.data, name.len));
        }
    }
}

/* ---- a node's report ---- */

static struct gv_slice format_ip(struct gv_slice ip, char text[GV_ADDR_TEXT_BYTES])
{
    struct gv_addr addr = {.family = ip.len == 4 ? 4 : 6};
    memcpy(addr.ip, ip.data, ip.len);
    return gv_slice_of(text, (size_t)(strrchr(gv_addr_format(&addr, text), ':') - text));
}

static void on_sender(void *owner, const struct gv_prefill_sender *sender,
                      const struct gv_prefill_sums *sums)
{
    struct tables *tables = owner;
    struct gv_buf names;
    bool is_written = true;
    gv_buf_init(&names, GV_MEM_GENERAL, (size_t)64 * GV_PREFILL_NAME_BYTES);
    for (uint32_t i = 0; is_written && i < GV_PREFILL_NAME_COUNT; i++) {
        char text[GV_ADDR_TEXT_BYTES];
        struct gv_slice name = sender->names[i];
        name = i == GV_PREFILL_ADDRESS && name.len > 0 ? format_ip(name, text) : name;
        is_written = gv_encoding_append_visible(&names, name, GV_ENCODING_LINE) == GV_OK;
        if (i == GV_PREFILL_MODEL) {
            add_line(&tables->models, gv_buf_slice(&names), sums);
        }
        is_written = is_written && gv_buf_append(&names, gv_slice_text("\n")) == GV_OK;
    }
    if (is_written) {
        add_line(&tables->senders, gv_buf_slice(&names), sums);
    }
    gv_buf_deinit(&names);
}

static json_t *encode(const struct gv_map *table, size_t count_max)
{
    const struct line **lines = worst_of(table, count_max);
    json_t *json = json_object();
    for (size_t i = 0; lines != NULL && lines[i] != NULL; i++) {
        json_t *sums = json_array();
        for (uint32_t j = 0; j < GV_PREFILL_SUM_COUNT; j++) {
            json_array_append_new(sums, json_real(lines[i]->sums.of[j]));
        }
        json_object_set_new(json, lines[i]->name, sums);
    }
    gv_mem_free(GV_MEM_GENERAL, (void *)lines);
    return json;
}

json_t *gv_prefill_report(const struct gv_prefill_query *query, uint64_t now_ms)
{
    struct tables tables;
    uint32_t window = 0;
    while (gv_prefill_windows_s[window] < query->window_s) {
        window += 1;
    }
    init_tables(&tables, query->window_s);
    gv_prefill_totals_each(window, now_ms, on_sender, &tables);
    mark_sought(&tables.senders, query->sender);
    json_t *report = json_pack("{s:o, s:o, s:I}", "models", encode(&tables.models, SIZE_MAX),
                               "senders", encode(&tables.senders, tables.senders_max),
                               "sender_count", (json_int_t)tables.senders.count);
    deinit_tables(&tables);
    return report;
}

/* ---- the sum of all reports ---- */

static void decode(struct gv_map *table, json_t *json)
{
    const char *name;
    const json_t *array;
    json_object_foreach(json, name, array)
    {
        struct gv_prefill_sums sums;
        for (uint32_t i = 0; i < GV_PREFILL_SUM_COUNT; i++) {
            double sum = json_number_value(json_array_get(array, i));
            sums.of[i] = sum > 0 && sum < SUM_MAX ? sum : 0;
        }
        add_line(table, gv_slice_text(name), &sums);
    }
}

static json_t *describe_sender(const struct tables *tables, const struct line *line)
{
    const struct gv_prefill_sender sender = sender_of(line);
    const struct line *model = gv_map_find(&tables->models, sender.names[GV_PREFILL_MODEL]);
    return gv_prefill_sender_json(&sender, &line->sums, &(model != NULL ? model : line)->sums);
}

/* Nodes may have left out the same senders or different ones, so the count is a lower bound if the
 * list is cut. */
static void set_sender_count(json_t *json, const struct tables *tables, const json_t *reports)
{
    json_int_t count = (json_int_t)tables->senders.count;
    for (size_t i = 0; i < json_array_size(reports); i++) {
        const json_t *report = json_array_get(reports, i);
        const json_t *own = json_object_get(report, "sender_count");
        count = json_integer_value(own) > count ? json_integer_value(own) : count;
    }
    json_object_set_new(json, "sender_count", json_integer(count));
    json_object_set_new(json, "has_more_senders",
                        json_boolean((size_t)count > tables->senders_max));
}

json_t *gv_prefill_describe(const json_t *reports, const struct gv_prefill_query *query)
{
    uint32_t window_s = query->window_s;
    struct tables tables;
    init_tables(&tables, window_s);
    for (size_t i = 0; i < json_array_size(reports); i++) {
        decode(&tables.models, json_object_get(json_array_get(reports, i), "models"));
        decode(&tables.senders, json_object_get(json_array_get(reports, i), "senders"));
    }
    json_t *models = json_array();
    json_t *senders = json_array();
    const struct line **lines = worst_of(&tables.models, SIZE_MAX);
    for (size_t i = 0; lines != NULL && lines[i] != NULL; i++) {
        json_array_append_new(models, gv_prefill_model_json(lines[i]->name, &lines[i]->sums));
    }
    gv_mem_free(GV_MEM_GENERAL, (void *)lines);
    mark_sought(&tables.senders, query->sender);
    lines = worst_of(&tables.senders, tables.senders_max);
    for (size_t i = 0; lines != NULL && lines[i] != NULL; i++) {
        json_array_append_new(senders, describe_sender(&tables, lines[i]));
    }
    gv_mem_free(GV_MEM_GENERAL, (void *)lines);
    json_t *json = json_pack("{s:i, s:i, s:o, s:o}", "window_secs",
                             (int)(window_s > 0 ? window_s : gv_prefill_windows_s[0]), "node_count",
                             (int)json_array_size(reports), "models", models, "senders", senders);
    set_sender_count(json, &tables, reports);
    deinit_tables(&tables);
    return json;
}

json_t *gv_prefill_local(uint64_t now_ms)
{
    const struct gv_prefill_query query = {.window_s = 0};
    json_t *reports = json_pack("[o]", gv_prefill_report(&query, now_ms));
    json_t *json = gv_prefill_describe(reports, &query);
    json_decref(reports);
    return json;
}

/* prefill_report.c - see prefill_report.h. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* FNM_CASEFOLD */
#endif

#include "admin/prefill/prefill_report.h"

#include "admin/prefill/prefill_sums.h"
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

/* The worst `count_max` lines in their order, then NULL. */
static const struct line **worst_of(struct gv_report_memory *memory, const struct gv_map *table,
                                    size_t count_max)
{
    static const struct line *none;
    const struct line **lines = gv_report_take(memory, (table->count + 1) * sizeof(void *));
    if (lines == nullptr) {
        return &none;
    }
    for (size_t i = 0, cursor = 0; i < table->count; i++) {
        lines[i] = gv_map_next_value(table, &cursor);
    }
    qsort((void *)lines, table->count, sizeof(void *), compare_lines);
    lines[table->count < count_max ? table->count : count_max] = nullptr;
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

/* Only the names. A sender is called by its tenant, or else by its key or its program, and its
 * address: "curl at 10.0.0.7". */
static struct gv_report_prefill_sender sender_of(struct gv_report_memory *memory,
                                                 const struct line *line)
{
    const char *names[GV_PREFILL_NAME_COUNT];
    const char *rest = line->name;
    for (uint32_t i = 0; i < GV_PREFILL_NAME_COUNT; i++) {
        size_t len = strcspn(rest, "\n");
        names[i] = gv_report_print(memory, "%.*s", (int)len, rest);
        rest += len + (rest[len] != '\0');
    }
    struct gv_report_prefill_sender sender = {.name = names[GV_PREFILL_TENANT],
                                              .tenant = names[GV_PREFILL_TENANT],
                                              .key = names[GV_PREFILL_KEY],
                                              .client = names[GV_PREFILL_CLIENT],
                                              .address = names[GV_PREFILL_ADDRESS],
                                              .model = names[GV_PREFILL_MODEL]};
    if (sender.tenant[0] == '\0') {
        const char *client = sender.key[0] != '\0' ? sender.key : sender.client;
        const char *at = client[0] != '\0' && sender.address[0] != '\0' ? " at " : "";
        sender.name = gv_report_print(memory, "%s%s%s", client, at, sender.address);
    }
    return sender;
}

/* This is the rule of vinectl's --filter. */
static bool matches(const char *pattern, const char *name)
{
    return strcmp(pattern, name) == 0 || fnmatch(pattern, name, FNM_CASEFOLD) == 0;
}

static void mark_sought(struct gv_report_memory *memory, struct gv_map *senders,
                        const char *pattern)
{
    for (size_t i = 0, cursor = 0; i < senders->count && pattern[0] != '\0'; i++) {
        struct line *line = gv_map_next_value(senders, &cursor);
        struct gv_report_prefill_sender sender = sender_of(memory, line);
        line->is_sought = matches(pattern, sender.name) || matches(pattern, sender.model) ||
                          matches(pattern, sender.tenant) || matches(pattern, sender.key) ||
                          matches(pattern, sender.client) || matches(pattern, sender.address);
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

static struct gv_report_prefill_line_list report_table(struct gv_report_memory *memory,
                                                       const struct gv_map *table, size_t count_max)
{
    struct gv_report_prefill_line_list reported = {};
    for (const struct line **line = worst_of(memory, table, count_max); *line != nullptr; line++) {
        struct gv_report_prefill_line one = {.name = gv_report_string(memory, (*line)->name)};
        for (uint32_t i = 0; i < GV_PREFILL_SUM_COUNT; i++) {
            GV_REPORT_APPEND(memory, &one.sums,
                             &(struct gv_report_prefill_sum){(*line)->sums.of[i]});
        }
        GV_REPORT_APPEND(memory, &reported, &one);
    }
    return reported;
}

const struct gv_report_prefill_part *gv_prefill_report(struct gv_report_memory *memory,
                                                       const struct gv_prefill_query *query,
                                                       uint64_t now_ms)
{
    struct tables tables;
    uint32_t window = 0;
    while (gv_prefill_windows_s[window] < query->window_s) {
        window += 1;
    }
    init_tables(&tables, query->window_s);
    gv_prefill_totals_each(window, now_ms, on_sender, &tables);
    mark_sought(memory, &tables.senders, query->sender);
    const struct gv_report_prefill_part report = {
        .models = report_table(memory, &tables.models, SIZE_MAX),
        .senders = report_table(memory, &tables.senders, tables.senders_max),
        .sender_count = tables.senders.count};
    deinit_tables(&tables);
    return GV_REPORT_COPY(memory, &report);
}

/* ---- the sum of all reports ---- */

static void add_reported(struct gv_map *table, const struct gv_report_prefill_line_list *lines)
{
    GV_EACH (line, *lines) {
        struct gv_prefill_sums sums = {};
        for (size_t i = 0; i < line->sums.count && i < GV_PREFILL_SUM_COUNT; i++) {
            double sum = line->sums.items[i].value;
            sums.of[i] = sum > 0 && sum < SUM_MAX ? sum : 0;
        }
        add_line(table, gv_slice_text(line->name), &sums);
    }
}

/* Nodes may have left out the same senders or different ones, so the count of senders is a lower
 * bound if the list is cut. */
static struct gv_report_prefill add_reports(struct tables *tables,
                                            const struct gv_report_part_list *reports)
{
    struct gv_report_prefill prefill = {};
    GV_EACH (report, *reports) {
        const struct gv_report_prefill_part *part = report->prefill;
        if (part == nullptr) {
            continue;
        }
        add_reported(&tables->models, &part->models);
        add_reported(&tables->senders, &part->senders);
        prefill.node_count += 1;
        if (part->sender_count > prefill.sender_count) {
            prefill.sender_count = part->sender_count;
        }
    }
    if (tables->senders.count > prefill.sender_count) {
        prefill.sender_count = tables->senders.count;
    }
    prefill.has_more_senders = prefill.sender_count > tables->senders_max;
    return prefill;
}

struct gv_report_prefill gv_prefill_describe(struct gv_report_memory *memory,
                                             const struct gv_report_part_list *reports,
                                             const struct gv_prefill_query *query)
{
    struct tables tables;
    init_tables(&tables, query->window_s);
    struct gv_report_prefill prefill = add_reports(&tables, reports);
    prefill.window_secs = query->window_s > 0 ? query->window_s : gv_prefill_windows_s[0];
    const struct line **lines = worst_of(memory, &tables.models, SIZE_MAX);
    for (size_t i = 0; lines[i] != nullptr; i++) {
        struct gv_report_prefill_model model =
            gv_prefill_describe_model(memory, lines[i]->name, &lines[i]->sums);
        GV_REPORT_APPEND(memory, &prefill.models, &model);
    }
    mark_sought(memory, &tables.senders, query->sender);
    lines = worst_of(memory, &tables.senders, tables.senders_max);
    for (size_t i = 0; lines[i] != nullptr; i++) {
        struct gv_report_prefill_sender sender = sender_of(memory, lines[i]);
        const struct line *model = gv_map_find(&tables.models, gv_slice_text(sender.model));
        gv_prefill_describe_sender(memory, &sender, &lines[i]->sums,
                                   &(model != nullptr ? model : lines[i])->sums);
        GV_REPORT_APPEND(memory, &prefill.senders, &sender);
    }
    deinit_tables(&tables);
    return prefill;
}

struct gv_report_prefill gv_prefill_local(struct gv_report_memory *memory, uint64_t now_ms)
{
    const struct gv_prefill_query query = {.window_s = 0};
    struct gv_report_part own = {.prefill = gv_prefill_report(memory, &query, now_ms)};
    return gv_prefill_describe(memory, &(struct gv_report_part_list){.items = &own, .count = 1},
                               &query);
}

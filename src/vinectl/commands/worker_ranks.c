/* worker_ranks.c - see worker_ranks.h. */
#include "vinectl/commands/worker_ranks.h"

#include "grapevine/diagnosis/json.h"
#include "vinectl/ask.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <stdio.h>

static const json_t *ranks_of(const json_t *worker)
{
    return json_object_get(json_object_get(worker, "data_parallel"), "ranks");
}

size_t worker_ranks_count(const json_t *worker, const char *flag)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(ranks_of(worker)); i++) {
        count += flag_of(json_array_get(ranks_of(worker), i), flag);
    }
    return count;
}

static void add_share(struct table *table, const json_t *share)
{
    char text[32] = "";
    if (share != NULL) {
        (void)snprintf(text, sizeof text, "%.0f%%", 100 * json_number_value(share));
    }
    table_text(table, text);
}

static void add_reported(struct table *table, const json_t *engine, const char *name)
{
    if (engine != NULL) {
        table_number(table, number_of(engine, name));
    } else {
        table_text(table, "");
    }
}

static void add_rank(struct table *table, const json_t *worker, const json_t *rank)
{
    const json_t *engine = json_object_get(rank, "engine");
    table_text(table, text_of(worker, "url"));
    table_number(table, number_of(rank, "dp_rank"));
    table_text(table, flag_of(rank, "lost")     ? "lost"
                      : flag_of(rank, "frozen") ? "frozen"
                                                : text_of(worker, "status"));
    table_number(table, number_of(rank, "in_flight"));
    table_bytes(table, number_of(rank, "queued_bytes"));
    add_reported(table, engine, "running");
    add_reported(table, engine, "waiting");
    add_share(table, json_object_get(engine, "token_usage"));
    table_number(table, number_of(rank, "blocks"));
    table_number(table, number_of(rank, "capacity_blocks"));
    add_share(table, json_object_get(rank, "working_set_share"));
    table_text(table, text_of(rank, "kv_events_state"));
}

static void print_remark(const json_t *worker)
{
    const json_t *detail = json_object_get(worker, "data_parallel");
    const json_t *apis = json_object_get(detail, "ignored_apis");
    if (detail != NULL && json_array_size(ranks_of(worker)) == 0) {
        print_line(stdout, "%s chooses among its %llu ranks itself: %s", text_of(worker, "url"),
                   (unsigned long long)number_of(detail, "size"), text_of(detail, "reason"));
    } else if (json_array_size(apis) > 0) {
        print_line(stdout, "%s ignores the choice of a rank in %s", text_of(worker, "url"),
                   gv_json_join(apis, json_array_size(apis)).text);
    }
}

void worker_ranks_print(const json_t *workers, bool headers)
{
    static const char *const names[] = {
        "WORKER",   "#RANK",    "STATE",     "#IN-FLIGHT", "#QUEUED",
        "#RUNNING", "#WAITING", "#KV-USAGE", "#BLOCKS",    "#CAPACITY-BLOCKS",
        "#WSET",    "EVENTS",   NULL};
    struct table table;
    table_init(&table, names);
    for (size_t i = 0; i < json_array_size(workers); i++) {
        const json_t *worker = json_array_get(workers, i);
        for (size_t at = 0; at < json_array_size(ranks_of(worker)); at++) {
            add_rank(&table, worker, json_array_get(ranks_of(worker), at));
        }
    }
    if (table.cell_count > 0) {
        putchar('\n');
        table_print(&table, headers);
    }
    table_deinit(&table);
    for (size_t i = 0; i < json_array_size(workers); i++) {
        print_remark(json_array_get(workers, i));
    }
}

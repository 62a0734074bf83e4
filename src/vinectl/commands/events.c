/*
 * events.c - vinectl events: what has changed in the cluster, as the node that is asked saw it.
 */
#include "vinectl/ask.h"
#include "vinectl/overview.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

static enum outcome print_events(const struct context *context, const struct overview *overview)
{
    const char *node = overview->report.node;
    json_t *events = MEMBER(overview->json, overview, events);
    size_t count = overview->report.events.count;
    struct table table;
    overview_list_events(&table, &overview->report.events, count);
    bool is_valid = selection_apply(&context->selection, &table, events);
    if (is_valid && context->json) {
        print_json(json_pack("{s:s, s:O}", "node", node, "events", events));
    } else if (is_valid) {
        table_print(&table, context->headers);
        if (context->headers) {
            print_line(stdout, "%zu of %zu events, as node %s saw them", json_array_size(events),
                       count, node);
        }
    }
    table_deinit(&table);
    return is_valid ? OUTCOME_OK : OUTCOME_USAGE;
}

enum outcome events_command(const struct context *context)
{
    enum outcome outcome = OUTCOME_OK;
    struct overview overview =
        overview_of(ask_one(context, OVERVIEW_PATH, gv_slice_of(NULL, 0), &outcome));
    if (overview.json != nullptr) {
        outcome = print_events(context, &overview);
    }
    return outcome;
}

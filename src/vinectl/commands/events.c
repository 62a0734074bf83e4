/*
 * events.c - vinectl events: what has changed in the cluster, as the node that is asked saw it.
 */
#include "vinectl/ask.h"
#include "vinectl/overview.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

static enum outcome print_events(const struct context *context, const char *node, json_t *events)
{
    struct table table;
    size_t count = json_array_size(events);
    overview_list_events(&table, events, count);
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
    json_t *overview = ask_one(context, OVERVIEW_PATH, gv_slice_of(NULL, 0), &outcome);
    json_t *events = json_object_get(overview, "events");
    if (json_is_array(events)) {
        outcome = print_events(context, text_of(overview, "node"), events);
    } else if (overview != NULL) {
        print_error("node %s is of a version that keeps no events; ask a newer one with --endpoint",
                    text_of(overview, "node"));
        outcome = OUTCOME_DEGRADED;
    }
    json_decref(overview);
    return outcome;
}

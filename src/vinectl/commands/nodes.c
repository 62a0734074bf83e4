/*
 * nodes.c - vinectl nodes: the members as the endpoint's node sees them; with -o wide also how the
 * other nodes see each.
 */
#include "vinectl/ask.h"
#include "vinectl/selection.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* How the other nodes see a member: "2 of 2 alive", or "1 of 2 alive; node-c: dead". */
static const char *describe_other_views(const struct gv_report_nodes_list *others, const char *name)
{
    size_t asked = 0;
    size_t alive = 0;
    char doubts[160] = "";
    GV_EACH (other, *others) {
        if (strcmp(other->node, name) == 0) {
            continue;
        }
        const struct gv_report_member *member = GV_REPORT_FIND(other->nodes, name, name);
        const char *says = member != nullptr ? member->status : "unknown";
        asked += 1;
        alive += strcmp(says, "alive") == 0;
        size_t len = strlen(doubts);
        if (strcmp(says, "alive") != 0) {
            snprintf(doubts + len, sizeof doubts - len, "; %s: %s", other->node, says);
        }
    }
    return gv_report_print(scratch, "%zu of %zu alive%s", alive, asked, doubts);
}

static void add_wide_columns(struct table *table, const struct gv_report_member *node,
                             const struct gv_report_nodes_list *others)
{
    struct gv_maybe_count age_ms = node->last_contact_age_ms;
    struct gv_maybe_integer offset_ms = node->clock_offset_ms;
    table_text(table, node->self || !age_ms.is_known
                          ? "-"
                          : gv_report_print(scratch, "%.1f s", (double)age_ms.value / 1000));
    table_number(table, node->applied);
    table_number(table, node->missing);
    table_text(table, node->self || !offset_ms.is_known
                          ? "-"
                          : gv_report_print(scratch, "%+.1f s", (double)offset_ms.value / 1000));
    table_text(table, gv_report_print(scratch, "%016" PRIx64, node->boot_id));
    table_text(table, describe_other_views(others, node->name));
}

static void add_row(struct table *table, const struct gv_report_member *node)
{
    bool is_dead = gv_text_is(node->status, "dead"); /* its record is what it said last */
    table_text(table, gv_report_print(scratch, "%s%s", node->name, node->self ? " *" : ""));
    table_text(table, node->status);
    table_text(table, node->ready && !is_dead ? "yes" : "no");
    table_text(table, node->self ? "-" : node->connected ? "open" : "none");
    table_text(table, node->self || node->rtt_us == 0
                          ? "-"
                          : gv_report_print(scratch, "%.1f ms", (double)node->rtt_us / 1000));
    table_number(table, node->incarnation);
    table_text(table, node->version);
    table_text(table, node->address);
    table_text(table, node->http_url);
}

struct counts {
    size_t expected;     /* members that have not left */
    size_t alive;        /* of the expected ones */
    size_t connected;    /* of the alive ones: with a session; the node itself counts */
    size_t wrong_clocks; /* with a clock that is wrong */
};

/* Up to this many nodes, every node has a session with every other. Above 32 nodes it has only
 * some, and keeps to that until the cluster has shrunk to this size. */
#define ALL_IN_SESSION 24

static void print_verdict(const char *node, const struct answers *others,
                          const struct counts *counts, bool is_good)
{
    const char *word = is_good ? verdict_word(others) : "DEGRADED";
    char clocks[64] = "";
    if (counts->wrong_clocks > 0) {
        snprintf(clocks, sizeof clocks, "; %zu with another time", counts->wrong_clocks);
    }
    if (counts->expected <= ALL_IN_SESSION) {
        print_verdict_line(others, "%s: %zu of %zu nodes alive and connected, seen from %s%s", word,
                           counts->connected, counts->expected, node, clocks);
    } else {
        print_verdict_line(others, "%s: %zu of %zu nodes alive, %zu in session with %s%s", word,
                           counts->alive, counts->expected, counts->connected - 1, node, clocks);
    }
}

enum outcome nodes_command(const struct context *context)
{
    if (context->arg_count > 0) {
        return forget_command(context);
    }
    enum outcome outcome = OUTCOME_OK;
    json_t *json = ask_one(context, "/grapevine/v1/nodes", gv_slice_of(NULL, 0), &outcome);
    if (json == NULL) {
        return outcome;
    }
    static const char *const names[] = {"NODE",         "STATUS",  "READY", "SESSION", "#RTT",
                                        "#INCARNATION", "VERSION", "MESH",  "HTTP",    NULL};
    static const char *const wide_names[] = {"NODE",   "STATUS",        "READY",      "SESSION",
                                             "#RTT",   "#INCARNATION",  "VERSION",    "MESH",
                                             "HTTP",   "#LAST-CONTACT", "#APPLIED",   "#MISSING",
                                             "#CLOCK", "BOOT",          "OTHERS SAY", NULL};
    struct table table;
    struct answers others = {.items = NULL};
    if (context->wide &&
        !ask_all(context, "/grapevine/v1/nodes", gv_slice_of(NULL, 0), &others, &outcome)) {
        json_decref(json);
        return outcome;
    }
    table_init(&table, context->wide ? wide_names : names);
    static const char *const optional[] = {"INCARNATION", "MESH", "RTT", "HTTP", NULL};
    table.optional = optional;
    struct counts counts = {.expected = 0};
    struct gv_report_nodes listing = DECODE(nodes, json);
    struct gv_report_nodes_list other_lists = answers_members(&others);
    GV_EACH (node, listing.nodes) {
        add_row(&table, node);
        if (context->wide) {
            add_wide_columns(&table, node, &other_lists);
        }
        bool is_alive = gv_text_is(node->status, "alive");
        counts.expected += !gv_text_is(node->status, "left");
        counts.wrong_clocks += node->clock_off.value;
        counts.alive += is_alive;
        counts.connected += is_alive && (node->self || node->connected);
    }
    size_t reached = counts.expected <= ALL_IN_SESSION ? counts.connected : counts.alive;
    bool is_good = reached == counts.expected && counts.wrong_clocks == 0;
    outcome = answers_outcome(&others, is_good);
    struct selection selection = context->selection;
    selection.sort = selection.sort == NULL && !context->json ? "NODE" : selection.sort;
    if (!selection_apply(&selection, &table, json_object_get(json, GV_REPORT_NAME(nodes, nodes)))) {
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_json(json_incref(json));
    } else {
        table_print(&table, context->headers);
        print_verdict(listing.node, &others, &counts, is_good);
    }
    answers_deinit(&others);
    table_deinit(&table);
    json_decref(json);
    return outcome;
}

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
static void format_other_views(const struct answers *others, const char *name, char *text,
                               size_t size)
{
    size_t asked = 0;
    size_t alive = 0;
    char doubts[160] = "";
    for (size_t i = 0; i < others->count; i++) {
        const json_t *nodes = json_object_get(others->items[i].json, "nodes");
        const char *says = "unknown";
        size_t at;
        json_t *node;
        if (nodes == NULL || strcmp(others->items[i].node, name) == 0) {
            continue;
        }
        json_array_foreach(nodes, at, node)
        {
            if (strcmp(text_of(node, "name"), name) == 0) {
                says = text_of(node, "status");
            }
        }
        asked += 1;
        alive += strcmp(says, "alive") == 0;
        size_t len = strlen(doubts);
        if (strcmp(says, "alive") != 0) {
            snprintf(doubts + len, sizeof doubts - len, "; %s: %s", others->items[i].node, says);
        }
    }
    snprintf(text, size, "%zu of %zu alive%s", alive, asked, doubts);
}

static void add_wide_columns(struct table *table, const json_t *node, const struct answers *others)
{
    char text[220];
    bool self = flag_of(node, "self");
    const json_t *age = json_object_get(node, "last_contact_age_ms");
    snprintf(text, sizeof text, "%.1f s", (double)json_integer_value(age) / 1000);
    table_text(table, self || age == NULL ? "-" : text);
    table_number(table, number_of(node, "applied"));
    table_number(table, number_of(node, "missing"));
    const json_t *offset = json_object_get(node, "clock_offset_ms");
    snprintf(text, sizeof text, "%+.1f s", (double)json_integer_value(offset) / 1000);
    table_text(table, self || offset == NULL ? "-" : text);
    snprintf(text, sizeof text, "%016" PRIx64, number_of(node, "boot_id"));
    table_text(table, text);
    format_other_views(others, text_of(node, "name"), text, sizeof text);
    table_text(table, text);
}

static void add_row(struct table *table, const json_t *node)
{
    bool self = flag_of(node, "self");
    char name[80];
    char rtt[32] = "-";
    snprintf(name, sizeof name, "%s%s", text_of(node, "name"), self ? " *" : "");
    if (number_of(node, "rtt_us") > 0) {
        snprintf(rtt, sizeof rtt, "%.1f ms", (double)number_of(node, "rtt_us") / 1000);
    }
    table_text(table, name);
    table_text(table, text_of(node, "status"));
    bool is_dead =
        strcmp(text_of(node, "status"), "dead") == 0; /* its record is what it said last */
    table_text(table, flag_of(node, "ready") && !is_dead ? "yes" : "no");
    table_text(table, self ? "-" : flag_of(node, "connected") ? "open" : "none");
    table_text(table, self ? "-" : rtt);
    table_number(table, number_of(node, "incarnation"));
    table_text(table, text_of(node, "version"));
    table_text(table, text_of(node, "address"));
    table_text(table, text_of(node, "http_url"));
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

static void print_verdict(const json_t *json, const struct answers *others,
                          const struct counts *counts, bool is_good)
{
    const char *word = is_good ? verdict_word(others) : "DEGRADED";
    char clocks[64] = "";
    if (counts->wrong_clocks > 0) {
        snprintf(clocks, sizeof clocks, "; %zu with another time", counts->wrong_clocks);
    }
    if (counts->expected <= ALL_IN_SESSION) {
        print_verdict_line(others, "%s: %zu of %zu nodes alive and connected, seen from %s%s", word,
                           counts->connected, counts->expected, text_of(json, "node"), clocks);
    } else {
        print_verdict_line(others, "%s: %zu of %zu nodes alive, %zu in session with %s%s", word,
                           counts->alive, counts->expected, counts->connected - 1,
                           text_of(json, "node"), clocks);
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
    size_t at;
    json_t *node;
    json_array_foreach(json_object_get(json, "nodes"), at, node)
    {
        add_row(&table, node);
        if (context->wide) {
            add_wide_columns(&table, node, &others);
        }
        bool is_alive = strcmp(text_of(node, "status"), "alive") == 0;
        counts.expected += strcmp(text_of(node, "status"), "left") != 0;
        counts.wrong_clocks += flag_of(node, "clock_off");
        counts.alive += is_alive;
        counts.connected += is_alive && (flag_of(node, "self") || flag_of(node, "connected"));
    }
    size_t reached = counts.expected <= ALL_IN_SESSION ? counts.connected : counts.alive;
    bool is_good = reached == counts.expected && counts.wrong_clocks == 0;
    outcome = answers_outcome(&others, is_good);
    struct selection selection = context->selection;
    selection.sort = selection.sort == NULL && !context->json ? "NODE" : selection.sort;
    if (!selection_apply(&selection, &table, json_object_get(json, "nodes"))) {
        outcome = OUTCOME_USAGE;
    } else if (context->json) {
        print_json(json_incref(json));
    } else {
        table_print(&table, context->headers);
        print_verdict(json, &others, &counts, is_good);
    }
    answers_deinit(&others);
    table_deinit(&table);
    json_decref(json);
    return outcome;
}

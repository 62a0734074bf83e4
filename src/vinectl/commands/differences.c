/* differences.c - see differences.h. */
#include "vinectl/commands/differences.h"

#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>

#define SHOWN_MAX 8 /* nodes or values in one line; JSON has all */

/* ---- subjects with a path of their own ---- */

struct source {
    const char *name;
    const char *kind;
    const char *path;
    void (*read)(json_t *value, json_t *answer);
};

/* A worker with more listers than the answer names counts as listed by all. */
static void read_listed(json_t *value, json_t *answer)
{
    struct gv_report_worker_listing listing = DECODE(worker_listing, answer);
    GV_EACH (details, listing.workers) {
        const struct gv_report_worker_info *worker = &details->info;
        if (worker->listed_by_count > worker->listed_by.count ||
            GV_REPORT_FIND(worker->listed_by, text, listing.node) != nullptr) {
            /* Nodes that each list their own host's engine at one loopback URL do not differ. */
            gv_differences_add_text(value, gv_text_is(worker->local_url, "") ? worker->url
                                                                             : worker->local_url);
        }
    }
}

/* Health is each node's own opinion, and so no part of the state. */
static void read_workers(json_t *value, json_t *answer)
{
    struct gv_report_worker_listing listing = DECODE(worker_listing, answer);
    GV_EACH (details, listing.workers) {
        const struct gv_report_worker_info *worker = &details->info;
        gv_differences_add_text(
            value, gv_report_print(scratch, "%s (%s%s)", worker->url, worker->worker_type,
                                   gv_text_is(worker->status, "draining") ? ", draining" : ""));
    }
}

static void read_settings(json_t *value, json_t *answer)
{
    struct gv_report_settings listing = DECODE(settings, answer);
    GV_EACH (setting, listing.settings) {
        if (setting->set_to != nullptr) {
            gv_differences_add_text(
                value, gv_report_print(scratch, "%s=%s", setting->name, setting->set_to));
        }
    }
}

static void read_operations(json_t *value, json_t *answer)
{
    struct gv_report_nodes listing = DECODE(nodes, answer);
    GV_EACH (member, listing.nodes) {
        if (member->applied > member->missing) {
            gv_differences_add_text(value, gv_report_print(scratch, "%" PRIu64 " of %s",
                                                           member->applied - member->missing,
                                                           member->name));
        }
    }
}

static void read_tries(json_t *value, json_t *answer)
{
    struct gv_report_trees listing = DECODE(trees, answer);
    GV_EACH (tree, listing.trees) {
        GV_EACH (share, tree->workers) {
            gv_differences_add_text(value,
                                    gv_report_print(scratch, "%" PRIu64 " blocks of %s at %s",
                                                    share->blocks, tree->key, share->worker));
        }
    }
}

static bool compare_source(struct gv_report_differences *differences, const struct source *source,
                           const struct context *context, struct answers *answers)
{
    json_t *subject = gv_differences_open(scratch);
    ask_each(context, (struct question){.path = source->path}, answers);
    GV_EACH (answer, *answers) {
        if (answer->json != NULL) {
            source->read(gv_differences_part(subject, answer->node), answer->json);
        }
    }
    return gv_differences_compare(scratch, differences, source->name, source->kind, subject);
}

/* Ask each node at `path`, and keep its answer as that field of its survey. */
#define GATHER(field, record, at)                                                                  \
    do {                                                                                           \
        ask_each(context, (struct question){.path = (at)}, answers);                               \
        GV_EACH (node, nodes) {                                                                    \
            json_t *json = answers_find(answers, node->node.name)->json;                           \
            node->survey.field =                                                                   \
                json != nullptr ? GV_REPORT_COPY(scratch, &DECODE(record, json)) : nullptr;        \
        }                                                                                          \
    } while (false)

struct gv_report_surveyed_node_list differences_survey(const struct context *context,
                                                       struct answers *answers, bool is_brief)
{
    struct gv_report_surveyed_node_list nodes = {};
    GV_EACH (member, *answers) {
        const struct gv_report_surveyed_node node = {
            .node = {.name = member->node, .state = member->status}};
        if (!member_has_status(member, "left")) {
            GV_REPORT_APPEND(scratch, &nodes, &node);
        }
    }
    if (answers->answered > 1) {
        GATHER(config, config, is_brief ? "/grapevine/v1/config?brief=1" : "/grapevine/v1/config");
        GATHER(keys, keys, "/grapevine/v1/keys");
    }
    GATHER(status, membership, "/grapevine/v1/status");
    return nodes;
}

void differences_add_listings(struct gv_report_differences *differences,
                              const struct context *context, struct answers *answers)
{
    static const struct source listed = {"listed", "workers", "/grapevine/v1/workers", read_listed};
    (void)compare_source(differences, &listed, context, answers);
}

void differences_add_state(struct gv_report_differences *differences, const struct context *context,
                           struct answers *answers)
{
    static const struct source sources[] = {
        {"workers", "state", "/grapevine/v1/workers", read_workers},
        {"settings", "state", "/grapevine/v1/settings", read_settings},
        {"operations", "state", "/grapevine/v1/nodes", read_operations},
        {"tries", "state", "/grapevine/v1/trees", read_tries}};
    bool has_found = false;
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        has_found = compare_source(differences, &sources[i], context, answers) || has_found;
    }
    if (!has_found) {
        gv_report_add_line(scratch, &differences->notes,
                           "the states differ in what no node shows, such as versions of "
                           "records, or they have just become equal");
    }
}

/* ---- output ---- */

static void print_notes(const struct gv_report_differences *differences)
{
    GV_EACH (note, differences->notes) {
        print_line(stdout, "note: %s", note->text);
    }
}

void differences_print_table(const struct gv_report_differences *differences,
                             const struct context *context)
{
    static const char *const names[] = {"DIFFERS", "KIND", "NODES", "HAVE", NULL};
    struct table table;
    table_init(&table, names);
    GV_EACH (difference, differences->differences) {
        GV_EACH (group, difference->groups) {
            table_text(&table, difference->name);
            table_text(&table, difference->kind);
            table_text(&table, gv_report_join(scratch, &group->nodes, SHOWN_MAX));
            table_text(&table, gv_report_join(scratch, &group->values, SHOWN_MAX));
        }
    }
    if (table.cell_count > 0) {
        putchar('\n');
        table_print(&table, context->headers);
    }
    table_deinit(&table);
    print_notes(differences);
}

void differences_print_lines(const struct gv_report_differences *differences)
{
    GV_EACH (difference, differences->differences) {
        struct gv_report_line_list nodes = {};
        for (size_t i = 1; i < difference->groups.count; i++) {
            GV_EACH (node, difference->groups.items[i].nodes) {
                GV_REPORT_APPEND(scratch, &nodes, node);
            }
        }
        print_line(stdout, "%s: %s on %s",
                   gv_text_is(difference->kind, "workers") ? "lists other workers" : "differs",
                   difference->name, gv_report_join(scratch, &nodes, SHOWN_MAX));
    }
    print_notes(differences);
}

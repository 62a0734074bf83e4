/*
 * tree.c - vinectl tree: the tries by key, and how many blocks of each worker they have. Prompts
 * cannot be shown: nodes store only fingerprints.
 */
#include "vinectl/ask.h"
#include "vinectl/table.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>

static void add_row(struct table *table, const char *key, const char *worker, uint64_t blocks,
                    uint64_t block_bytes)
{
    table_text(table, key);
    table_text(table, worker);
    table_number(table, blocks);
    table_bytes(table, blocks * block_bytes);
}

enum outcome tree_command(const struct context *context)
{
    enum outcome outcome = OUTCOME_OK;
    json_t *json = ask_one(context, "/grapevine/v1/trees", gv_slice_of(NULL, 0), &outcome);
    if (json == NULL) {
        return outcome;
    }
    static const char *const names[] = {"KEY", "WORKER", "#BLOCKS", "#PROMPT", "#MEMORY", NULL};
    struct table table;
    table_init(&table, names);
    static const char *const optional[] = {"PROMPT", "MEMORY", NULL};
    table.optional = optional;
    struct gv_report_trees listing = DECODE(trees, json);
    GV_EACH (tree, listing.trees) {
        add_row(&table, tree->key, "(all)", tree->blocks, listing.block_bytes);
        table_bytes(&table, tree->bytes);
        GV_EACH (share, tree->workers) {
            add_row(&table, tree->key, share->worker, share->blocks, listing.block_bytes);
            table_text(&table, "");
        }
    }
    if (context->json) {
        print_json(json_incref(json));
    } else {
        table_print(&table, context->headers);
        print_line(stdout,
                   "healthy: %zu tries, %" PRIu64 " blocks of %" PRIu64 " bytes, %" PRIu64
                   " entries, on %s",
                   listing.trees.count, listing.forest.blocks, listing.block_bytes,
                   listing.forest.entries, listing.node);
    }
    table_deinit(&table);
    json_decref(json);
    return OUTCOME_OK;
}

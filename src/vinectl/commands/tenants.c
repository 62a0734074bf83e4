/*
 * tenants.c - vinectl tenants: what each tenant has used, added up over all nodes; or what one
 * tenant has used of each model and with each key. With providers, it shows what went to them.
 */
#include "grapevine/base/text.h"
#include "vinectl/ask.h"
#include "vinectl/columns.h"
#include "vinectl/request.h"
#include "vinectl/selection.h"
#include "vinectl/visible.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct usage {
    struct gv_report_usage_sums sums;
    struct gv_report_provider_usage_list accounts; /* one for each provider */
};

/* ---- adding up ---- */

static uint64_t tokens_of(const struct gv_report_spending *spending)
{
    return spending->prompt_tokens + spending->output_tokens;
}

static const char *name_of(const struct gv_report_usage_sum *row)
{
    return row->tenant != nullptr ? row->tenant : row->model != nullptr ? row->model : row->key;
}

static int heaviest_first(const void *first, const void *second)
{
    const struct gv_report_usage_sum *a = first, *b = second;
    int order = highest_first(tokens_of(&a->spending), tokens_of(&b->spending));
    return order != 0 ? order : gv_text_compare_natural(name_of(a), name_of(b));
}

/* Each node tells the limits of the whole cluster. The one that knows of most tokens is believed.
 */
static void add_account(struct usage *usage, const struct gv_report_provider_usage *account)
{
    struct gv_report_provider_usage *known =
        GV_REPORT_FIND(usage->accounts, provider, account->provider);
    if (known == nullptr) {
        GV_REPORT_APPEND(scratch, &usage->accounts, account);
        GV_REPORT_APPEND(scratch, &usage->sums.providers,
                         &(struct gv_report_usage_sum){.provider = account->provider});
    } else if (account->tokens_today > known->tokens_today) {
        *known = *account;
    }
}

static void add_model(struct gv_report_usage_sums *sums, const struct gv_report_model_usage *used,
                      bool is_one)
{
    struct gv_report_usage_sum model = {.spending = used->spending,
                                        .idle_s = gv_known_count(used->idle_s)};
    if (used->provider != nullptr) {
        const struct gv_report_usage_sum provider = {.provider = used->provider,
                                                     .spending = used->spending};
        GV_REPORT_APPEND(scratch, &sums->providers, &provider);
        model.provider_tokens = gv_known_count(tokens_of(&used->spending));
    }
    struct gv_report_usage_sum tenant = model;
    tenant.tenant = used->tenant;
    tenant.limit = used->limit;
    GV_REPORT_APPEND(scratch, &sums->tenants, &tenant);
    if (is_one) {
        model.model = used->model;
        GV_REPORT_APPEND(scratch, &sums->models, &model);
    }
}

/* With `is_one`, the nodes were asked for one tenant. */
static struct usage add_up(const struct answers *answers, bool is_one)
{
    struct usage usage = {};
    struct gv_report_usage_sums *sums = &usage.sums;
    /* Nodes may differ in what is left of a limit. That of the last node is shown. */
    for (size_t i = answers->count; i > 0; i--) {
        const struct gv_report_usage own = DECODE(usage, answers->items[i - 1].json);
        GV_EACH (account, own.providers) {
            add_account(&usage, account);
        }
        GV_EACH (used, own.models) {
            add_model(sums, used, is_one);
        }
        GV_EACH (used, own.keys) {
            const struct gv_report_usage_sum key = {.key = used->key,
                                                    .spending = used->spending,
                                                    .idle_s = gv_known_count(used->idle_s)};
            GV_REPORT_APPEND(scratch, &sums->keys, &key);
        }
    }
    *sums = GV_REPORT_JOIN(scratch, usage_sums, sums);
    sums->models.is_known = sums->keys.is_known = is_one;
    GV_REPORT_SORT(&sums->tenants, heaviest_first);
    GV_REPORT_SORT(&sums->models, heaviest_first);
    GV_REPORT_SORT(&sums->keys, heaviest_first);
    return usage;
}

/* ---- printing ---- */

/* The row of a provider also has all members of its account. */
static json_t *encode(const struct usage *usage)
{
    json_t *json = GV_REPORT_ENCODE(scratch, usage_sums, &usage->sums);
    for (size_t i = 0; i < usage->sums.providers.count; i++) {
        const struct gv_report_provider_usage *account =
            GV_REPORT_FIND(usage->accounts, provider, usage->sums.providers.items[i].provider);
        if (account != nullptr) {
            json_object_update(json_array_get(MEMBER(json, usage_sums, providers), i),
                               account->source_json);
        }
    }
    return json;
}

static void print_providers(const struct usage *usage)
{
    static const char *const names[] = {"PROVIDER",   "#REQUESTS",  "#PROMPT", "#CACHED",
                                        "#OUTPUT",    "#LIMIT/MIN", "#LEFT",   "#TODAY",
                                        "#LIMIT/DAY", NULL};
    struct table table;
    table_init(&table, names);
    GV_EACH (row, usage->sums.providers) {
        const struct gv_report_provider_usage *account =
            GV_REPORT_FIND(usage->accounts, provider, row->provider);
        table_text(&table, row->provider);
        table_number(&table, row->spending.requests);
        table_number(&table, row->spending.prompt_tokens);
        table_number(&table, row->spending.cached_tokens);
        table_number(&table, row->spending.output_tokens);
        CELL_ADD(&table, provider_usage, account, token_limit);
        CELL_ADD(&table, provider_usage, account, tokens_left);
        CELL_ADD(&table, provider_usage, account, tokens_today);
        CELL_ADD(&table, provider_usage, account, daily_token_limit);
    }
    fputs("\n", stdout);
    table_print(&table, true);
    table_deinit(&table);
}

static void fill_table(struct table *table, const char *title,
                       const struct gv_report_usage_sums *sums,
                       const struct gv_report_usage_sum_list *rows)
{
    static const char *const optional[] = {"ESTIMATED", "CACHED", "LEFT", NULL};
    bool has_limits = rows == &sums->tenants;
    bool has_providers = sums->providers.count > 0;
    const char *const names[] = {title,        "#REQUESTS",
                                 "#LIMITED",   "#PROMPT",
                                 "#CACHED",    "#OUTPUT",
                                 "#ESTIMATED", "#TOKENS/MIN",
                                 "#IDLE",      has_limits ? "#LIMIT/MIN" : NULL,
                                 "#LEFT",      has_providers ? "#PROVIDERS" : NULL,
                                 NULL};
    table_init(table, names);
    table->optional = optional;
    GV_EACH (row, *rows) {
        table_text(table, name_of(row));
        table_number(table, row->spending.requests);
        table_number(table, row->spending.limited);
        table_number(table, row->spending.prompt_tokens);
        table_number(table, row->spending.cached_tokens);
        table_number(table, row->spending.output_tokens);
        table_number(table, row->spending.estimated_tokens);
        table_number(table, row->spending.tokens_per_min);
        table_age(table, row->idle_s.value);
        if (has_limits) {
            CELL_ADD(table, token_limit, &row->limit, token_limit);
            CELL_ADD(table, token_limit, &row->limit, tokens_left);
        }
        if (has_limits && has_providers) {
            table_number(table, row->provider_tokens.value);
        }
    }
}

static void print_whole(const struct context *context, const char *title,
                        const struct gv_report_usage_sums *sums,
                        const struct gv_report_usage_sum_list *rows)
{
    struct table table;
    fill_table(&table, title, sums, rows);
    table_print(&table, context->headers);
    table_deinit(&table);
    putchar('\n');
}

/* This goes to stderr, so that no script takes it for a row. */
static void print_unreported(const struct gv_report_usage_sum_list *tenants)
{
    uint64_t tokens = 0;
    GV_EACH (tenant, *tenants) {
        tokens += tenant->spending.unreported_tokens;
    }
    if (tokens > 0) {
        print_error("CACHED is a lower bound: engines did not report the hits of %" PRIu64
                    " prompt tokens",
                    tokens);
    }
}

/* The selection is of the last table: the tenants, or the keys of one. */
static enum outcome show(const struct context *context, const struct answers *answers)
{
    bool is_one = context->arg_count > 0;
    const struct usage usage = add_up(answers, is_one);
    const struct gv_report_usage_sums *sums = &usage.sums;
    json_t *json = gv_report_keep(scratch, encode(&usage));
    struct table table;
    fill_table(&table, is_one ? "KEY" : "TENANT", sums, is_one ? &sums->keys : &sums->tenants);
    bool is_good = selection_apply(&context->selection, &table,
                                   is_one ? MEMBER(json, usage_sums, keys)
                                          : MEMBER(json, usage_sums, tenants));
    if (is_good && context->json) {
        print_verdict_json(answers, json_incref(json));
    } else if (is_good) {
        if (is_one) {
            print_whole(context, "TENANT", sums, &sums->tenants);
            print_whole(context, "MODEL", sums, &sums->models);
        }
        table_print(&table, context->headers);
        if (sums->providers.count > 0 &&
            context->headers) { /* a script would take its rows for tenants */
            print_providers(&usage);
        }
        if (context->headers) {
            print_unreported(&DECODE(usage_sums, json).tenants); /* only the selected ones */
        }
        print_verdict_line(answers, "%susage at %zu nodes, since each was started",
                           answers->silent > 0 ? "PARTIAL: " : "", answers->answered);
    }
    table_deinit(&table);
    return is_good ? answers_outcome(answers, true) : OUTCOME_USAGE;
}

enum outcome tenants_command(const struct context *context)
{
    struct answers answers;
    enum outcome outcome = OUTCOME_OK;
    if (context->arg_count > 1) {
        print_error("tenants takes the name of one tenant at most");
        return OUTCOME_USAGE;
    }
    if (!ask_names(context, &answers, &outcome)) {
        return outcome;
    }
    char *path = request_path_with("/grapevine/v1/tenants", "tenant",
                                   context->arg_count > 0 ? context->args[0] : NULL);
    ask_each(context, (struct question){.path = path}, &answers);
    free(path);
    outcome = show(context, &answers);
    answers_deinit(&answers);
    return outcome;
}

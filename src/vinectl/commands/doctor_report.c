/* doctor_report.c - see doctor_report.h. */
#include "vinectl/commands/doctor_report.h"

#include "vinectl/overview.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>

#define SHOWN_MAX 5 /* subjects of a finding without -o wide, and nodes of a subject */

void doctor_report_init(struct doctor_report *report)
{
    *report = (struct doctor_report){.findings = json_object(), .places = json_object()};
}

void doctor_report_deinit(struct doctor_report *report)
{
    json_decref(report->findings);
    json_decref(report->places);
    json_decref(report->run);
}

void doctor_report_add(struct doctor_report *report, json_t *item, const char *node)
{
    const char *subject = text_of(item, "subject");
    const char *detail = text_of(item, "detail");
    json_t *key = json_sprintf("%s\n%s", text_of(item, "problem"), text_of(item, "remedy"));
    json_t *finding = json_object_get(report->findings, json_string_value(key));
    if (finding == NULL) {
        finding = json_copy(item);
        json_object_del(finding, "subject");
        json_object_del(finding, "detail");
        json_object_set_new(finding, "where", json_array());
        json_object_set_new(report->findings, json_string_value(key), finding);
    }
    json_t *place_key = json_sprintf("%s\n%s\n%s", json_string_value(key), subject, detail);
    json_t *place = json_object_get(report->places, json_string_value(place_key));
    if (place == NULL) {
        place = json_pack("{s:s, s:s, s:[]}", "subject", subject, "detail", detail, "nodes");
        json_object_set_new(report->places, json_string_value(place_key), place);
        json_array_append(json_object_get(finding, "where"), place);
    }
    if (node != NULL && strcmp(node, subject) != 0) {
        json_array_append_new(json_object_get(place, "nodes"), json_string(node));
    }
    json_decref(place_key);
    json_decref(key);
}

/* ---- the table of engines ---- */

static void add_row(struct table *table, const json_t *engines)
{
    static const char *const checks[] = {"key",  "prefix_cache", "cached_tokens", "size",
                                         "load", "events",       "handover",      "store"};
    const json_t *first = json_array_get(engines, 0);
    table_text(table, text_of(first, "kind"));
    table_text(table, text_of(first, "pool"));
    table_text(table, text_of(first, "model"));
    table_number(table, json_array_size(engines));
    for (size_t i = 0; i < sizeof checks / sizeof checks[0]; i++) {
        const json_t *result = json_object_get(json_object_get(first, "checks"), checks[i]);
        const char *word = json_is_true(result) ? "yes" : "no";
        table_text(table, result != NULL ? word : "");
    }
    json_t *apis = json_array();
    const char *api;
    json_t *works;
    json_object_foreach(json_object_get(first, "continues"), api, works)
    {
        if (json_is_true(works)) {
            json_array_append_new(apis, json_string(api));
        }
    }
    struct gv_json_list list = gv_json_join(apis, json_array_size(apis));
    json_t *cell = json_sprintf("failover in %s", list.text);
    table_text(table, list.text[0] != '\0' ? json_string_value(cell) : "");
    json_decref(cell);
    json_decref(apis);
}

/* Rows are ordered by model, pool and descending size. The names of pools are compared in reverse,
 * which gives regular, prefill, decode. */
static bool precedes(const json_t *group, const json_t *other)
{
    const json_t *a = json_array_get(group, 0);
    const json_t *b = json_array_get(other, 0);
    int order = strcmp(text_of(a, "model"), text_of(b, "model"));
    order = order != 0 ? order : strcmp(text_of(b, "pool"), text_of(a, "pool"));
    return order != 0 ? order < 0 : json_array_size(group) > json_array_size(other);
}

static json_t *sorted_groups(json_t *groups)
{
    json_t *sorted = json_array();
    const char *key;
    json_t *group;
    json_object_foreach(groups, key, group)
    {
        size_t at = json_array_size(sorted);
        while (at > 0 && precedes(group, json_array_get(sorted, at - 1))) {
            at -= 1;
        }
        json_array_insert(sorted, at, group);
    }
    return sorted;
}

static void print_loaded(const json_t *engines)
{
    unsigned long long loaded = 0;
    unsigned long long computed = 0;
    for (size_t i = 0; i < json_array_size(engines); i++) {
        const json_t *store = json_object_get(json_array_get(engines, i), "store");
        loaded += number_of(store, "loaded_tokens");
        computed += number_of(store, "computed_tokens");
    }
    if (loaded + computed > 0) {
        print_line(stdout,
                   "Of each other's test prompts, engines loaded %llu tokens and recomputed %llu.",
                   loaded, computed);
        putchar('\n');
    }
}

/* Engines share a row if they differ in nothing but their URL. */
static void print_engines(const struct context *context, const json_t *engines)
{
    static const char *const names[] = {"KIND",     "POOL",  "MODEL",    "#ENGINES", "KEY",
                                        "CACHE",    "USAGE", "SIZE",     "LOAD",     "EVENTS",
                                        "HANDOVER", "STORE", ">STREAMS", NULL};
    static const char *const optional[] = {"POOL", "HANDOVER", "KEY", "LOAD", "SIZE", NULL};
    json_t *groups = json_object();
    for (size_t i = 0; i < json_array_size(engines); i++) {
        json_t *engine = json_copy(json_array_get(engines, i));
        json_object_del(engine, "url");
        json_object_del(engine, "store");
        char *key = json_dumps(engine, JSON_SORT_KEYS);
        if (json_object_get(groups, key) == NULL) {
            json_object_set_new(groups, key, json_array());
        }
        json_array_append_new(json_object_get(groups, key), engine);
        free(key);
    }
    struct table table;
    json_t *rows = sorted_groups(groups);
    table_init(&table, names);
    table.optional = optional;
    for (size_t i = 0; i < json_array_size(rows); i++) {
        add_row(&table, json_array_get(rows, i));
    }
    table_drop_if_empty(&table, "STORE");
    overview_print_table(context, &table);
    print_loaded(engines);
    json_decref(rows);
    json_decref(groups);
}

/* ---- findings ---- */

static void print_place(const json_t *place)
{
    const char *detail = text_of(place, "detail");
    struct gv_json_list nodes = gv_json_join(json_object_get(place, "nodes"), SHOWN_MAX);
    json_t *line = json_sprintf("%s%s%s%s%s", text_of(place, "subject"),
                                nodes.text[0] != '\0' ? ", seen from " : "", nodes.text,
                                detail[0] != '\0' ? ": " : "", detail);
    overview_print_part("at:", line != NULL ? json_string_value(line) : "");
    json_decref(line);
}

static void print_findings(const struct context *context, const json_t *findings, const char *title)
{
    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *finding = json_array_get(findings, i);
        const json_t *where = json_object_get(finding, "where");
        size_t count = json_array_size(where);
        size_t shown_count = context->wide || count <= SHOWN_MAX ? count : SHOWN_MAX;
        print_line(stdout, "%s: %s", title, text_of(finding, "problem"));
        for (size_t at = 0; at < shown_count; at++) {
            print_place(json_array_get(where, at));
        }
        if (shown_count < count) {
            print_line(stdout, "        and %zu more, which -o wide lists", count - shown_count);
        }
        overview_print_part("lost:", text_of(finding, "lost"));
        overview_print_part("do:", text_of(finding, "remedy"));
        putchar('\n');
    }
}

/* Events come last, since the least is lost without them. */
static json_t *select_level(const struct doctor_report *report, const char *level)
{
    json_t *selected = json_array();
    json_t *last = json_array();
    const char *key;
    json_t *finding;
    json_object_foreach(report->findings, key, finding)
    {
        if (strcmp(text_of(finding, "level"), level) == 0) {
            json_array_append(strcmp(text_of(finding, "check"), "events") == 0 ? last : selected,
                              finding);
        }
    }
    json_array_extend(selected, last);
    json_decref(last);
    return selected;
}

static const char *plural(size_t count)
{
    return count == 1 ? "" : "s";
}

static void print_text(const struct context *context, const struct answers *answers,
                       const json_t *json)
{
    size_t count = json_array_size(json_object_get(json, "findings"));
    size_t engine_count = json_array_size(json_object_get(json, "engines"));
    bool has_untried = json_array_size(json_object_get(json, "untried")) > 0;
    const char *word = has_untried ? "PARTIAL" : verdict_word(answers);
    print_engines(context, json_object_get(json, "engines"));
    print_findings(context, json_object_get(json, "findings"), "FINDING");
    print_findings(context, json_object_get(json, "untried"), "untried");
    print_findings(context, json_object_get(json, "notes"), "note");
    print_line(stdout,
               "Checked the setup of %zu node%s and %zu engine%s%s%s. For the traffic, run "
               "`vinectl status`.",
               answers->answered, plural(answers->answered), engine_count, plural(engine_count),
               engine_count > 0 ? ", from " : "",
               engine_count > 0 ? text_of(json, "tried_from") : "");
    print_verdict_line(answers, "%s: %zu finding%s%s", count > 0 ? "DEGRADED" : word, count,
                       plural(count), has_untried ? "; not everything could be tested" : "");
}

enum outcome doctor_report_print(const struct doctor_report *report, const struct context *context,
                                 const struct answers *answers)
{
    json_t *findings = select_level(report, "finding");
    json_t *untried = select_level(report, "untried");
    json_t *engines = json_object_get(report->run, "engines");
    enum outcome outcome =
        json_array_size(untried) > 0 ? OUTCOME_PARTIAL : answers_outcome(answers, true);
    outcome = json_array_size(findings) > 0 ? OUTCOME_DEGRADED : outcome;
    json_t *json =
        json_pack("{s:b, s:o, s:o, s:o, s:O?, s:o}", "healthy", outcome == OUTCOME_OK, "findings",
                  findings, "untried", untried, "notes", select_level(report, "note"), "tried_from",
                  json_object_get(report->run, "node"), "engines",
                  engines != NULL ? json_incref(engines) : json_array());
    if (context->json) {
        print_verdict_json(answers, json);
    } else {
        print_text(context, answers, json);
        json_decref(json);
    }
    return outcome;
}

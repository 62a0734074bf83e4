/* doctor_report.c - see doctor_report.h. */
#include "vinectl/commands/doctor_report.h"

#include "vinectl/overview.h"
#include "vinectl/visible.h"

#include <stdlib.h>
#include <string.h>

#define SHOWN_MAX 5 /* subjects of a finding without -o wide, and nodes of a subject */

/* ---- the table of engines ---- */

static void add_row(struct table *table, const struct gv_report_exam_group *group)
{
    const struct gv_report_exam *exam = &group->exam;
    const struct gv_report_engine_checks *checks = &exam->checks;
    const struct gv_maybe_flag shown[] = {
        checks->key,  checks->prefix_cache, checks->cached_tokens, checks->size,
        checks->load, checks->events,       checks->handover,      checks->store};
    table_text(table, exam->kind);
    table_text(table, exam->pool);
    table_text(table, gv_or_empty(exam->model));
    table_number(table, group->count);
    for (size_t i = 0; i < sizeof shown / sizeof shown[0]; i++) {
        table_text(table, !shown[i].is_known ? "" : shown[i].value ? "yes" : "no");
    }
    struct gv_report_line_list apis = {};
    GV_EACH (check, exam->continues) {
        if (check->works) {
            gv_report_add_line(scratch, &apis, check->api);
        }
    }
    const char *list = gv_report_join(scratch, &apis, SIZE_MAX);
    table_text(table, list[0] != '\0' ? gv_report_print(scratch, "failover in %s", list) : "");
}

/* Rows are ordered by model, pool and descending size. The names of pools are compared in reverse,
 * which gives regular, prefill, decode. */
static int compare_groups(const void *first, const void *second)
{
    const struct gv_report_exam_group *a = first;
    const struct gv_report_exam_group *b = second;
    int order = strcmp(gv_or_empty(a->exam.model), gv_or_empty(b->exam.model));
    order = order != 0 ? order : strcmp(b->exam.pool, a->exam.pool);
    order = order != 0 ? order : (a->count < b->count) - (a->count > b->count);
    return order != 0 ? order : (a->position > b->position) - (a->position < b->position);
}

/* Engines share a row if they differ in nothing but their URL and the figures of their store. */
static struct gv_report_exam_group_list group_engines(const struct gv_report_exam_list *engines)
{
    struct gv_report_exam_groups all = {};
    GV_EACH (engine, *engines) {
        struct gv_report_exam_group group = {
            .count = 1, .position = all.groups.count, .exam = *engine};
        group.exam.url = "";
        group.exam.store = nullptr;
        json_t *json = GV_REPORT_ENCODE(scratch, exam, &group.exam);
        char *results = json_dumps(json, JSON_SORT_KEYS);
        group.results = gv_report_string(scratch, gv_or_empty(results));
        GV_REPORT_APPEND(scratch, &all.groups, &group);
        free(results);
        json_decref(json);
    }
    const struct gv_report_exam_groups_list one = {.items = &all, .count = 1};
    struct gv_report_exam_group_list groups = GV_REPORT_MERGE(scratch, exam_groups, &one).groups;
    GV_REPORT_SORT(&groups, compare_groups);
    return groups;
}

static void print_loaded(const struct gv_report_exam_list *engines)
{
    unsigned long long loaded = 0;
    unsigned long long computed = 0;
    GV_EACH (engine, *engines) {
        if (engine->store != nullptr) {
            loaded += engine->store->loaded_tokens;
            computed += engine->store->computed_tokens;
        }
    }
    if (loaded + computed > 0) {
        print_line(stdout,
                   "Of each other's test prompts, engines loaded %llu tokens and recomputed %llu.",
                   loaded, computed);
        putchar('\n');
    }
}

static void print_engines(const struct context *context, const struct gv_report_exam_list *engines)
{
    static const char *const names[] = {"KIND",     "POOL",  "MODEL",    "#ENGINES", "KEY",
                                        "CACHE",    "USAGE", "SIZE",     "LOAD",     "EVENTS",
                                        "HANDOVER", "STORE", ">STREAMS", NULL};
    static const char *const optional[] = {"POOL", "HANDOVER", "KEY", "LOAD", "SIZE", NULL};
    struct gv_report_exam_group_list groups = group_engines(engines);
    struct table table;
    table_init(&table, names);
    table.optional = optional;
    GV_EACH (group, groups) {
        add_row(&table, group);
    }
    table_drop_if_empty(&table, "STORE");
    overview_print_table(context, &table);
    print_loaded(engines);
}

/* ---- findings ---- */

static void print_place(const struct gv_report_problem_place *place)
{
    const char *nodes = gv_report_join(scratch, &place->nodes, SHOWN_MAX);
    overview_print_part("at:",
                        gv_report_print(scratch, "%s%s%s%s%s", place->subject,
                                        nodes[0] != '\0' ? ", seen from " : "", nodes,
                                        place->detail[0] != '\0' ? ": " : "", place->detail));
}

static void print_problems(const struct context *context,
                           const struct gv_report_problem_list *problems, const char *title)
{
    GV_EACH (problem, *problems) {
        size_t count = problem->where.count;
        size_t shown_count = context->wide || count <= SHOWN_MAX ? count : SHOWN_MAX;
        print_line(stdout, "%s: %s", title, problem->first.problem);
        for (size_t at = 0; at < shown_count; at++) {
            print_place(&problem->where.items[at]);
        }
        if (shown_count < count) {
            print_line(stdout, "        and %zu more, which -o wide lists", count - shown_count);
        }
        overview_print_part("lost:", problem->first.lost);
        overview_print_part("do:", problem->first.remedy);
        putchar('\n');
    }
}

static const char *plural(size_t count)
{
    return count == 1 ? "" : "s";
}

static void print_text(const struct context *context, const struct answers *answers,
                       const struct gv_report_checkup *checkup,
                       const struct gv_report_doctor_run *run)
{
    size_t count = checkup->findings.count;
    size_t engine_count = run->engines.count;
    bool has_untried = checkup->untried.count > 0;
    const char *word = has_untried ? "PARTIAL" : verdict_word(answers);
    size_t note_count = checkup->notes.count;
    print_problems(context, &checkup->findings, "FINDING");
    print_problems(context, &checkup->untried, "untried");
    print_problems(context, &checkup->notes, "note");
    print_engines(context, &run->engines);
    print_line(stdout,
               "Checked the setup of %zu node%s and %zu engine%s%s%s. For the traffic, run "
               "`vinectl status`.",
               answers->answered, plural(answers->answered), engine_count, plural(engine_count),
               engine_count > 0 ? ", from " : "", engine_count > 0 ? run->responder.node : "");
    const char *notes =
        note_count > 0
            ? gv_report_print(scratch, ", %s %zu note%s on what is not available or not known",
                              count > 0 ? "and" : "but", note_count, plural(note_count))
            : "";
    print_verdict_line(answers, "%s: %zu finding%s%s%s", count > 0 ? "DEGRADED" : word, count,
                       plural(count), notes, has_untried ? "; not everything could be tested" : "");
}

/* A problem has the fields that a newer node has added. Its subjects and details are in "where". */
static json_t *problems_json(const struct gv_report_problem_list *problems)
{
    json_t *list = json_array();
    GV_EACH (problem, *problems) {
        json_t *json = GV_REPORT_ENCODE(scratch, problem, problem);
        json_object_update_missing(json, problem->first.source_json);
        json_object_del(json, GV_REPORT_NAME(observation, subject));
        json_object_del(json, GV_REPORT_NAME(observation, detail));
        json_array_append_new(list, json);
    }
    return list;
}

enum outcome doctor_report_print(const struct context *context, const struct answers *answers,
                                 const struct gv_report_checkup *checkup,
                                 const struct gv_report_doctor_run *run)
{
    enum outcome outcome = checkup->findings.count > 0  ? OUTCOME_DEGRADED
                           : checkup->untried.count > 0 ? OUTCOME_PARTIAL
                                                        : answers_outcome(answers, true);
    if (!context->json) {
        print_text(context, answers, checkup, run);
        return outcome;
    }
    json_t *engines = json_object_get(run->source_json, GV_REPORT_NAME(doctor_run, engines));
    print_verdict_json(
        answers,
        json_pack("{s:b, s:o, s:o, s:o, s:s?, s:o}", "healthy", outcome == OUTCOME_OK, "findings",
                  problems_json(&checkup->findings), "untried", problems_json(&checkup->untried),
                  "notes", problems_json(&checkup->notes), "tried_from",
                  run->source_json != nullptr ? run->responder.node : nullptr, "engines",
                  engines != nullptr ? json_incref(engines) : json_array()));
    return outcome;
}

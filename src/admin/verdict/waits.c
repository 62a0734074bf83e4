/* waits.c - findings about requests that have no first token yet; see findings.h. */
#include "admin/verdict/findings.h"

#include "grapevine/proxy/telemetry/wait_census.h"

#include <string.h>

static const struct place {
    const char *name;
    double long_ms;     /* from this wait on, it is a finding */
    const char *phrase; /* NULL: it never is */
    const char *remedy;
} places[GV_WAIT_PLACE_COUNT] = {
    [GV_WAIT_AT_LIMIT] = {"limit", 2000, "at a node's own limit",
                          "If the engines have spare capacity, raise --max-concurrent-requests or "
                          "--rate-limit-tokens-per-second."},
    [GV_WAIT_AT_NODE] = {"node", 30000, "for a worker",
                         "`vinectl workers` shows whether one is ready, and `vinectl top` what its "
                         "queue waits for."},
    /* Computing a very long prompt takes tens of seconds. */
    [GV_WAIT_AT_ENGINE] = {"engine", 60000, "for an engine's first token",
                           "Find the worker with load but no tokens in `vinectl top`, and read its "
                           "log. --first-byte-timeout-secs ends such waits."},
    [GV_WAIT_FOR_WHOLE] = {"whole", 0, NULL, NULL},
};

void gv_findings_count_waits(json_t *waits, const struct gv_wait_row *row)
{
    json_t *tally =
        gv_tally_part(gv_tally_part(waits, row->group.model), places[row->group.place].name);
    gv_tally_count(tally, "count", row->count);
    gv_tally_count(tally, "longest_ms", (json_int_t)row->longest_ms);
    gv_tally_count(gv_tally_part(tally, "senders"), row->group.sender, row->count);
}

/* The sum over all places, of one model or, with NULL, of all. A new reference. */
static json_t *sum_of(json_t *waits, const char *wanted)
{
    json_t *sum = json_object();
    const char *model;
    json_t *by_place;
    json_object_foreach(waits, model, by_place)
    {
        for (size_t i = 0;
             i < GV_WAIT_PLACE_COUNT && (wanted == NULL || strcmp(model, wanted) == 0); i++) {
            gv_tally_add(sum, json_object_get(by_place, places[i].name));
        }
    }
    return sum;
}

void gv_findings_describe_waits(json_t *waits, const char *model, struct gv_report_traffic *traffic)
{
    json_t *sum = sum_of(waits, model);
    if (gv_tally_get(sum, "count") > 0 && gv_tally_get(sum, "longest_ms") > 0) {
        traffic->unanswered = gv_known_count((uint64_t)gv_tally_get(sum, "count"));
        traffic->longest_wait_ms = gv_known_count((uint64_t)gv_tally_get(sum, "longest_ms"));
    }
    json_decref(sum);
}

static const char *who_waits(struct gv_report_memory *memory, json_t *tally)
{
    double count = gv_tally_get(tally, "count");
    struct gv_tally_text senders = gv_tally_leaders(json_object_get(tally, "senders"), count);
    return senders.text[0] != '\0'
               ? gv_report_print(memory, "The waiting requests come from %s.", senders.text)
               : NULL;
}

/* The name of the sender that wastes most of the model's prefill, or NULL. */
static const char *find_waster(const struct gv_report_overview *overview, const char *model)
{
    GV_EACH (sender, overview->prefill.senders) {
        if (sender->is_wasteful && strcmp(sender->model, model) == 0) {
            return sender->name;
        }
    }
    return NULL;
}

/* The tenant with most of the waiting requests, as "tenant NAME", if there are others; else NULL.
 */
static const char *find_crowding_tenant(const struct gv_report_overview *overview, json_t *waiting)
{
    const char *name;
    json_t *count;
    json_object_foreach(json_object_get(waiting, "senders"), name, count)
    {
        if (2 * json_number_value(count) > gv_tally_get(waiting, "count") &&
            strncmp(name, "tenant ", 7) == 0 && overview->tenants.count > 1) {
            return name;
        }
    }
    return NULL;
}

static const char *remedy_of(struct gv_report_memory *memory,
                             const struct gv_report_overview *overview,
                             const struct gv_report_group *group, json_t *waiting)
{
    const char *remedy = group->saturation->remedy;
    const char *waster = find_waster(overview, group->model);
    const char *tenant = find_crowding_tenant(overview, waiting);
    if (waster != NULL) {
        return gv_report_print(memory,
                               "First stop the prefill that %s wastes. If that is not enough: %s",
                               waster, remedy);
    }
    return tenant != NULL
               ? gv_report_print(memory,
                                 "%s Or have %s send less, or give it a --tenant-token-limit.",
                                 remedy, tenant)
               : remedy;
}

static void add_saturation(struct gv_findings *findings, const struct gv_report_overview *overview,
                           const struct gv_report_group *group, json_t *waits)
{
    const struct gv_report_saturation *saturation = group->saturation;
    const char *model = group->model;
    const char *key = saturation->key;
    const char *worker = gv_or_empty(saturation->worker);
    json_t *sum = sum_of(waits, model);
    char longest[64] = "";
    if (gv_tally_get(sum, "longest_ms") > 0) {
        (void)snprintf(longest, sizeof longest, " The longest wait so far is %.0f s.",
                       gv_tally_get(sum, "longest_ms") / 1000);
    }
    gv_findings_add(
        findings,
        (struct gv_finding){
            .severity = GV_SEVERITY_WARNING,
            .id = GV_FINDING_SATURATION,
            .subject = key,
            .title =
                gv_report_print(findings->memory, "%s is saturated: %s",
                                strncmp(key, "regular::", 9) == 0 && model[0] != '\0' ? model : key,
                                saturation->summary),
            .evidence = gv_report_print(findings->memory, "%s%s", saturation->evidence, longest),
            .culprit = worker[0] != '\0' ? gv_report_print(findings->memory, "Worker %s.", worker)
                                         : who_waits(findings->memory, sum),
            .remedy = remedy_of(findings->memory, overview, group, sum),
            .since_ms = gv_known_count(saturation->since_ms)});
    json_decref(sum);
}

static void add_long_waits(struct gv_findings *findings, const char *model, json_t *by_place)
{
    const char *with = model[0] != '\0' ? " for " : "";
    for (const struct place *place = places; place < places + GV_WAIT_PLACE_COUNT; place++) {
        json_t *tally = json_object_get(by_place, place->name);
        if (place->phrase == NULL || gv_tally_get(tally, "longest_ms") < place->long_ms) {
            continue;
        }
        const char *title =
            gv_report_print(findings->memory, "Requests%s%s wait %s", with, model, place->phrase);
        gv_findings_add(findings,
                        (struct gv_finding){
                            .severity = GV_SEVERITY_WARNING,
                            .id = GV_FINDING_WAITS,
                            .title = title,
                            .evidence = gv_report_print(findings->memory,
                                                        "The oldest of %.0f has waited for %.0f s.",
                                                        gv_tally_get(tally, "count"),
                                                        gv_tally_get(tally, "longest_ms") / 1000),
                            .culprit = who_waits(findings->memory, tally),
                            .remedy = place->remedy});
    }
}

void gv_findings_of_waits(struct gv_findings *findings, const struct gv_report_overview *overview,
                          json_t *waits)
{
    json_t *unexplained = json_copy(waits);
    GV_EACH (group, overview->groups) {
        if (group->saturation != nullptr) {
            add_saturation(findings, overview, group, waits);
            json_object_del(unexplained, group->model);
        }
    }
    const char *model;
    json_t *by_place;
    json_object_foreach(unexplained, model, by_place)
    {
        add_long_waits(findings, model, by_place);
    }
    json_decref(unexplained);
}

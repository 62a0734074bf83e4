/* waits.c - findings about requests that have no first token yet; see traffic.h. */
#include "grapevine/diagnosis/traffic.h"

#include <inttypes.h>
#include <string.h>

/* The sum over all places, of one model or, with NULL, of all. */
static struct gv_report_wait_counts sum_of(struct gv_report_memory *memory,
                                           const struct gv_report_model_waits_list *waits,
                                           const char *wanted)
{
    struct gv_report_wait_counts_list all = {};
    GV_EACH (model, *waits) {
        const struct gv_report_wait_places *at = &model->places;
        const struct gv_report_wait_counts *places[] = {at->limit, at->node, at->engine, at->whole};
        for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
            if (places[i] != nullptr && (wanted == nullptr || strcmp(model->model, wanted) == 0)) {
                GV_REPORT_APPEND(memory, &all, places[i]);
            }
        }
    }
    return GV_REPORT_MERGE(memory, wait_counts, &all);
}

void gv_waits_describe(struct gv_report_memory *memory,
                       const struct gv_report_model_waits_list *waits, const char *model,
                       struct gv_report_traffic *traffic)
{
    struct gv_report_wait_counts sum = sum_of(memory, waits, model);
    if (sum.count > 0 && sum.longest_ms > 0) {
        traffic->unanswered = gv_known_count(sum.count);
        traffic->longest_wait_ms = gv_known_count(sum.longest_ms);
    }
}

static const char *who_waits(struct gv_report_memory *memory, struct gv_report_wait_counts waiting)
{
    GV_TALLY_CUT(&waiting.senders);
    return waiting.senders.count > 0
               ? gv_report_print(memory, "The waiting requests come from %s.",
                                 gv_tally_leaders(memory, &waiting.senders, waiting.count))
               : nullptr;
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

/* The tenant with most of the waiting requests, as "tenant NAME", if it also uses more tokens than
 * any other; else NULL. One that waits much and uses little is starved, and a limit would not help.
 */
static const char *find_crowding_tenant(const struct gv_report_overview *overview,
                                        const struct gv_report_wait_counts *waiting)
{
    const struct gv_report_tenant_list *heaviest_first = &overview->tenants;
    GV_EACH (sender, waiting->senders) {
        if (2 * sender->count > waiting->count && strncmp(sender->name, "tenant ", 7) == 0 &&
            heaviest_first->count > 1 &&
            gv_text_is(heaviest_first->items[0].name, sender->name + 7)) {
            return sender->name;
        }
    }
    return NULL;
}

static const char *remedy_of(struct gv_report_memory *memory,
                             const struct gv_report_overview *overview,
                             const struct gv_report_group *group,
                             const struct gv_report_wait_counts *waiting)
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
                           const struct gv_report_group *group,
                           const struct gv_report_model_waits_list *waits)
{
    struct gv_report_memory *memory = findings->memory;
    const struct gv_report_saturation *saturation = group->saturation;
    const char *model = group->model;
    const char *key = saturation->key;
    const char *worker = gv_or_empty(saturation->worker);
    struct gv_report_wait_counts sum = sum_of(memory, waits, model);
    const char *longest = sum.longest_ms > 0
                              ? gv_report_print(memory, " The longest wait so far is %.0f s.",
                                                (double)sum.longest_ms / 1000)
                              : "";
    gv_findings_add(findings,
                    (struct gv_finding){
                        .severity = GV_SEVERITY_WARNING,
                        .id = GV_FINDING_SATURATION,
                        .subject = key,
                        .title = gv_report_print(
                            memory, "%s is saturated: %s",
                            strncmp(key, "regular::", 9) == 0 && model[0] != '\0' ? model : key,
                            saturation->summary),
                        .evidence = gv_report_print(memory, "%s%s", saturation->evidence, longest),
                        .culprit = worker[0] != '\0' ? gv_report_print(memory, "Worker %s.", worker)
                                                     : who_waits(memory, sum),
                        .remedy = remedy_of(memory, overview, group, &sum),
                        .since_ms = gv_known_count(saturation->since_ms)});
}

static void add_long_waits(struct gv_findings *findings, const struct gv_report_model_waits *waits)
{
    const struct place {
        const struct gv_report_wait_counts *waiting;
        uint64_t long_ms; /* from this wait on, it is a finding */
        const char *phrase;
        const char *remedy;
    } places[] = {
        {waits->places.limit, 2000, "at a node's own limit",
         "If the engines have spare capacity, raise --max-concurrent-requests or "
         "--rate-limit-tokens-per-second."},
        {waits->places.node, 30000, "for a worker",
         "`vinectl workers` shows whether one is ready, and `vinectl top` what its queue waits "
         "for."},
        /* Computing a very long prompt takes tens of seconds. */
        {waits->places.engine, 60000, "for an engine's first token",
         "Find the worker with load but no tokens in `vinectl top`, and read its log. "
         "--first-byte-timeout-secs ends such waits."},
    };
    struct gv_report_memory *memory = findings->memory;
    const char *with = waits->model[0] != '\0' ? " for " : "";
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        const struct gv_report_wait_counts *waiting = places[i].waiting;
        if (waiting == nullptr || waiting->longest_ms < places[i].long_ms) {
            continue;
        }
        const char *title =
            gv_report_print(memory, "Requests%s%s wait %s", with, waits->model, places[i].phrase);
        gv_findings_add(
            findings,
            (struct gv_finding){.severity = GV_SEVERITY_WARNING,
                                .id = GV_FINDING_WAITS,
                                .title = title,
                                .evidence = gv_report_print(
                                    memory, "The oldest of %" PRIu64 " has waited for %.0f s.",
                                    waiting->count, (double)waiting->longest_ms / 1000),
                                .culprit = who_waits(memory, *waiting),
                                .remedy = places[i].remedy});
    }
}

void gv_findings_of_waits(struct gv_findings *findings, const struct gv_report_overview *overview,
                          const struct gv_report_model_waits_list *waits)
{
    struct gv_report_line_list saturated = {};
    GV_EACH (group, overview->groups) {
        if (group->saturation != nullptr) {
            add_saturation(findings, overview, group, waits);
            gv_report_add_line(findings->memory, &saturated, group->model);
        }
    }
    GV_EACH (model, *waits) {
        if (GV_REPORT_FIND(saturated, text, model->model) == nullptr) {
            add_long_waits(findings, model);
        }
    }
}

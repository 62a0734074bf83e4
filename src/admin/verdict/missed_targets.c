/* missed_targets.c - the finding that requests miss the operator's TTFT target; see findings.h. */
#include "admin/verdict/findings.h"

#include <math.h>
#include <string.h>

#define MISSED_SHARE                                                                               \
    0.01 /* a target is for the 99th percentile, as in GrapevineTtftTargetMissed                   \
          */

static bool is_missing(const json_t *figures)
{
    double missed = gv_tally_get(figures, "missed");
    return missed >= GV_FINDINGS_REQUESTS_MIN &&
           missed > MISSED_SHARE * gv_tally_get(figures, "requests");
}

/* The figures that the finding is about, or NULL. The misses of a small tenant can vanish in the
 * total, and its own figures are also clearer if the tenants' targets differ. */
static const json_t *find_missing(const json_t *model)
{
    const json_t *tenants = json_object_get(model, "tenants");
    bool has_one_target = json_object_get(model, "target_ms") != NULL;
    for (size_t i = 0; i < json_array_size(tenants) && !(has_one_target && is_missing(model));
         i++) {
        if (is_missing(json_array_get(tenants, i))) {
            return json_array_get(tenants, i);
        }
    }
    return is_missing(model) ? model : NULL;
}

/* A measured or estimated time in seconds, with no more digits than are useful. */
static double seconds_of(const json_t *json, const char *name)
{
    double ms = gv_tally_get(json, name);
    return ms < 1000 ? ms / 1000 : ceil(ms / 100) / 10;
}

/* A node's own limits refuse a request before its model is read. */
static const char *name_of(const json_t *model)
{
    return gv_json_is(model, "model", GV_MODEL_UNKNOWN) ? "The cluster"
                                                        : gv_json_text(model, "model");
}

static json_t *title_of(const json_t *model, const json_t *figures)
{
    char target[32] = "";
    if (gv_tally_get(figures, "target_ms") > 0) {
        (void)snprintf(target, sizeof target, " of %.7g s",
                       gv_tally_get(figures, "target_ms") / 1000);
    }
    return json_sprintf("%s misses the TTFT target%s in %.1f%% of the requests%s%s", name_of(model),
                        target, 100 * (1 - gv_tally_get(figures, "share")),
                        figures != model ? " of tenant " : "", gv_json_text(figures, "tenant"));
}

static json_t *evidence_of(const json_t *figures)
{
    const json_t *late = json_object_get(figures, "late");
    double failed = gv_tally_get(figures, "missed") - gv_tally_get(late, "requests");
    char times[192] = "";
    char failures[64] = "";
    if (late != NULL) {
        (void)snprintf(times, sizeof times,
                       " The late ones waited %g s on average, %g s of it in the nodes' queues, "
                       "and up to %g s.",
                       seconds_of(late, "mean_ms"), seconds_of(late, "mean_queue_ms"),
                       seconds_of(late, "longest_ms"));
    }
    if (failed > 0) {
        (void)snprintf(failures, sizeof failures, " %.0f failed before the deadline.", failed);
    }
    return json_sprintf("%.0f of %.0f requests missed it.%s%s", gv_tally_get(figures, "missed"),
                        gv_tally_get(figures, "requests"), failures, times);
}

static json_t *who_is_affected(const json_t *model)
{
    const json_t *tenants = json_object_get(model, "tenants");
    json_t *misses = json_object();
    for (size_t i = 0; i < json_array_size(tenants); i++) {
        const json_t *tenant = json_array_get(tenants, i);
        if (gv_tally_get(tenant, "missed") > 0) {
            json_object_set(misses, gv_json_text(tenant, "tenant"),
                            json_object_get(tenant, "missed"));
        }
    }
    struct gv_tally_text names = gv_tally_leaders(misses, gv_tally_get(model, "missed"));
    json_decref(misses);
    return names.text[0] != '\0' ? json_sprintf("The misses affect %s.", names.text) : NULL;
}

static json_t *remedy_by_estimate(const json_t *estimate)
{
    double ready = gv_tally_get(estimate, "ready_engines");
    double needed = gv_tally_get(estimate, "target_engines");
    double target_s = gv_tally_get(estimate, "target_ms") / 1000;
    bool is_regular = gv_json_is(estimate, "pool", "regular");
    char attainable[128];
    (void)snprintf(attainable, sizeof attainable,
                   "About %g s is attainable with %.0f %s%sengine%s.",
                   seconds_of(estimate, "attainable_ms"), ready,
                   is_regular ? "" : gv_json_text(estimate, "pool"), is_regular ? "" : " ",
                   ready == 1 ? "" : "s");
    return needed > 0
               ? json_sprintf(
                     "%s %.0f engines would meet %.7g s: add engines, or raise the target.",
                     attainable, needed, target_s)
               : json_sprintf(
                     "%s No number of engines would meet %.7g s, since a prefill takes longer: "
                     "raise the target.",
                     attainable, target_s);
}

static json_t *remedy_of(const json_t *model, const json_t *figures)
{
    const json_t *estimate = json_object_get(model, "estimate");
    const json_t *late = json_object_get(figures, "late");
    if (gv_tally_get(estimate, "attainable_ms") > gv_tally_get(estimate, "target_ms")) {
        return remedy_by_estimate(estimate);
    }
    if (2 * gv_tally_get(late, "requests") < gv_tally_get(figures, "missed")) {
        return json_string(
            "Most misses are errors, which `vinectl top` lists. A queue timeout below "
            "the target also causes them.");
    }
    if (2 * gv_tally_get(late, "by_queueing") > gv_tally_get(late, "requests")) {
        return json_string(
            "Queueing in the nodes made them late: in a burst, behind other classes or "
            "tenants, or at --max-concurrent-requests. If it lasts, add engines.");
    }
    return json_string(
        "Queueing in the nodes is not the cause: the engines alone take longer than the "
        "target. Look for engine queues in `vinectl top` and for misses in `vinectl cache`, or "
        "raise the target.");
}

void gv_findings_of_targets(json_t *findings, const json_t *attainment)
{
    for (size_t i = 0; i < json_array_size(attainment); i++) {
        const json_t *model = json_array_get(attainment, i);
        const json_t *figures =
            gv_json_is(model, "source", "operator") ? find_missing(model) : NULL;
        if (figures != NULL) {
            gv_findings_add(findings,
                            (struct gv_finding){.severity = GV_SEVERITY_WARNING,
                                                .id = GV_FINDING_TTFT_TARGET,
                                                .subject = json_sprintf("%s misses the TTFT target",
                                                                        name_of(model)),
                                                .title = title_of(model, figures),
                                                .evidence = evidence_of(figures),
                                                .culprit = who_is_affected(model),
                                                .remedy = remedy_of(model, figures)});
        }
    }
}

/* missed_targets.c - the finding that requests miss the operator's TTFT target; see traffic.h. */
#include "grapevine/diagnosis/traffic.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

/* A target is for the 99th percentile, as in GrapevineTtftTargetMissed. */
#define MISSED_SHARE 0.01

static bool is_missing(const struct gv_report_attained *figures)
{
    return figures->missed >= GV_FINDINGS_REQUESTS_MIN &&
           (double)figures->missed > MISSED_SHARE * (double)figures->requests;
}

/* The tenant that the finding is about, or NULL. The misses of a small tenant can vanish in the
 * total, and its own figures are also clearer if the tenants' targets differ. */
static const struct gv_report_tenant_attainment *
find_missing_tenant(const struct gv_report_attainment *model)
{
    if (model->figures.target_ms.is_known && is_missing(&model->figures)) {
        return nullptr;
    }
    GV_EACH (tenant, model->tenants) {
        if (is_missing(&tenant->figures)) {
            return tenant;
        }
    }
    return nullptr;
}

/* A measured or estimated time in seconds, with no more digits than are useful. */
static double seconds_of(uint64_t ms)
{
    return ms < 1000 ? (double)ms / 1000 : ceil((double)ms / 100) / 10;
}

/* A node's own limits refuse a request before its model is read. */
static const char *name_of(const struct gv_report_attainment *model)
{
    return strcmp(model->model, "unknown") == 0 ? "The cluster" : model->model;
}

static const char *title_of(struct gv_report_memory *memory,
                            const struct gv_report_attainment *model,
                            const struct gv_report_attained *figures, const char *tenant)
{
    char target[32] = "";
    if (figures->target_ms.is_known) {
        (void)snprintf(target, sizeof target, " of %.7g s",
                       (double)figures->target_ms.value / 1000);
    }
    return gv_report_print(memory, "%s misses the TTFT target%s in %.1f%% of the requests%s%s",
                           name_of(model), target, 100 * (1 - figures->share),
                           tenant[0] != '\0' ? " of tenant " : "", tenant);
}

static struct gv_report_late_requests late_of(const struct gv_report_attained *figures)
{
    return figures->late != nullptr ? *figures->late : (struct gv_report_late_requests){};
}

static const char *evidence_of(struct gv_report_memory *memory,
                               const struct gv_report_attained *figures)
{
    struct gv_report_late_requests late = late_of(figures);
    char times[192] = "";
    char failures[64] = "";
    if (late.requests > 0) {
        (void)snprintf(times, sizeof times,
                       " The late ones waited %g s on average, %g s of it in the nodes' queues, "
                       "and up to %g s.",
                       seconds_of(late.mean_ms), seconds_of(late.mean_queue_ms),
                       seconds_of(late.longest_ms));
    }
    if (figures->missed > late.requests) {
        (void)snprintf(failures, sizeof failures, " %" PRIu64 " failed before the deadline.",
                       figures->missed - late.requests);
    }
    return gv_report_print(memory, "%" PRIu64 " of %" PRIu64 " requests missed it.%s%s",
                           figures->missed, figures->requests, failures, times);
}

static const char *who_is_affected(struct gv_report_memory *memory,
                                   const struct gv_report_attainment *model)
{
    struct gv_report_named_count_list misses = {};
    GV_EACH (tenant, model->tenants) {
        if (tenant->figures.missed > 0) {
            gv_tally_count(memory, &misses, tenant->tenant, tenant->figures.missed);
        }
    }
    return misses.count > 0
               ? gv_report_print(memory, "The misses affect %s.",
                                 gv_tally_leaders(memory, &misses, model->figures.missed))
               : nullptr;
}

static const char *remedy_by_estimate(struct gv_report_memory *memory,
                                      const struct gv_report_ttft_estimate *estimate)
{
    double target_s = (double)estimate->target_ms / 1000;
    bool is_regular = strcmp(estimate->pool, "regular") == 0;
    char attainable[128];
    (void)snprintf(attainable, sizeof attainable,
                   "About %g s is attainable with %" PRIu64 " %s%sengine%s.",
                   seconds_of(estimate->attainable_ms), estimate->ready_engines,
                   is_regular ? "" : estimate->pool, is_regular ? "" : " ",
                   estimate->ready_engines == 1 ? "" : "s");
    return estimate->target_engines > 0
               ? gv_report_print(memory,
                                 "%s %" PRIu64
                                 " engines would meet %.7g s: add engines, or raise the target.",
                                 attainable, estimate->target_engines, target_s)
               : gv_report_print(
                     memory,
                     "%s No number of engines would meet %.7g s, since a prefill takes longer: "
                     "raise the target.",
                     attainable, target_s);
}

static const char *remedy_of(struct gv_report_memory *memory,
                             const struct gv_report_ttft_estimate *estimate,
                             const struct gv_report_attained *figures)
{
    struct gv_report_late_requests late = late_of(figures);
    if (estimate != nullptr && estimate->attainable_ms > estimate->target_ms) {
        return remedy_by_estimate(memory, estimate);
    }
    if (2 * late.requests < figures->missed) {
        return "Most misses are errors, which `vinectl top` lists. A queue timeout below "
               "the target also causes them.";
    }
    if (2 * late.by_queueing > late.requests) {
        return "Queueing in the nodes made them late: in a burst, behind other classes or "
               "tenants, or at --max-concurrent-requests. If it lasts, add engines.";
    }
    return "Queueing in the nodes is not the cause: the engines alone take longer than the "
           "target. Look for engine queues in `vinectl top` and for misses in `vinectl cache`, or "
           "raise the target.";
}

void gv_findings_of_targets(struct gv_findings *findings,
                            const struct gv_report_attainment_list *attainment)
{
    struct gv_report_memory *memory = findings->memory;
    GV_EACH (model, *attainment) {
        const struct gv_report_tenant_attainment *tenant = find_missing_tenant(model);
        const struct gv_report_attained *figures =
            tenant != nullptr ? &tenant->figures : &model->figures;
        if (strcmp(model->source, "operator") == 0 && is_missing(figures)) {
            gv_findings_add(
                findings,
                (struct gv_finding){
                    .severity = GV_SEVERITY_WARNING,
                    .id = GV_FINDING_TTFT_TARGET,
                    .subject = gv_report_print(memory, "%s misses the TTFT target", name_of(model)),
                    .title =
                        title_of(memory, model, figures, tenant != nullptr ? tenant->tenant : ""),
                    .evidence = evidence_of(memory, figures),
                    .culprit = who_is_affected(memory, model),
                    .remedy = remedy_of(memory, model->estimate, figures)});
        }
    }
}

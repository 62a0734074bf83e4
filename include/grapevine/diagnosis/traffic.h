/*
 * traffic.h - the findings that follow from the reports of traffic, and the alarms of an overview.
 *
 * The reports may be those of all nodes, or of one alone. Pure.
 */
#ifndef GV_DIAGNOSIS_TRAFFIC_H
#define GV_DIAGNOSIS_TRAFFIC_H

#include "grapevine/diagnosis/judge.h"
#include "grapevine/diagnosis/tally.h"

#define GV_FINDINGS_FAILED_SHARE 0.01 /* of requests; fewer failures are no finding */
#define GV_FINDINGS_LARGE_SHARE  0.05 /* as in the alert GrapevineHighErrorRate */
#define GV_FINDINGS_REQUESTS_MIN 5    /* fewer requests are no large share, however idle the rest */

/* What a cause of failures means. */
struct gv_cause_wording {
    const char *cause;
    const char *phrase;
    const char *remedy;
};

struct gv_symptoms {
    struct gv_report_part_list parts;
    struct gv_report_part sum; /* gv_tally_merge() of them */
    double request_count;
    double failed_share; /* by the fault of the service, with the windows of the nodes weighed */
    const struct gv_cause_wording *errors; /* of the nodes' own responses; the last cause is NULL */
};

/* ---- findings.c ---- */

/** A sentence made of `clause`, followed by the sentences `more`. */
const char *gv_findings_sentence(struct gv_report_memory *memory, const char *clause,
                                 const char *more);

/** Add those of a node's `reported` findings whose subjects are new. */
void gv_findings_merge(struct gv_findings *findings,
                       const struct gv_report_named_finding_list *reported);

/* ---- alarms.c ---- */

/** Set the state, the verdict, the summary and the alarms of `overview` from its other fields. */
void gv_alarms_summarize(struct gv_report_memory *memory, struct gv_report_overview *overview,
                         const struct gv_report_surveyed_node_list *nodes,
                         const struct gv_symptoms *symptoms);

/* ---- failures.c ---- */

/** The failures with these causes that clients got from the worker. */
double gv_failures_of_worker(const struct gv_report_failure_cause_list *causes, const char *url);

/** Returns whether a large share of the requests has failed by the fault of the service. */
bool gv_findings_of_failures(struct gv_findings *findings, const struct gv_symptoms *symptoms);

/* ---- waits.c ---- */

/** Set `unanswered` and `longest_wait_ms` of `traffic`, for one model or, with NULL, for all. */
void gv_waits_describe(struct gv_report_memory *memory,
                       const struct gv_report_model_waits_list *waits, const char *model,
                       struct gv_report_traffic *traffic);

/** Saturated models, and long waits that no saturation explains. */
void gv_findings_of_waits(struct gv_findings *findings, const struct gv_report_overview *overview,
                          const struct gv_report_model_waits_list *waits);

/* ---- missed_targets.c ---- */

/** Models that miss the operator's TTFT target. */
void gv_findings_of_targets(struct gv_findings *findings,
                            const struct gv_report_attainment_list *attainment);

/* ---- waste.c ---- */

/** Senders that waste prefill, and engines that miss their caches. */
void gv_findings_of_prefill(struct gv_findings *findings, const struct gv_report_prefill *prefill);

/** `prefill` is that of one among `node_count` nodes, which sees only a part of each sender's
 * requests. Mark the senders as wasteful that would be so if all nodes saw the same. */
void gv_findings_extrapolate_prefill(struct gv_report_prefill *prefill, uint32_t node_count);

/* ---- providers.c ---- */

/** Models of providers that take no requests, or reject some. */
void gv_findings_of_providers(struct gv_findings *findings,
                              const struct gv_report_provider_list *providers);

#endif

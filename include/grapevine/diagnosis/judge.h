/*
 * judge.h - decides what is wrong with a cluster, for the dashboard, `top`, `status` and `doctor`.
 *
 * A node and vinectl each ask all nodes, since they reach different ones in a partition. Both pass
 * the responses here, one for each node that has not left. The states "dead", "suspect", "unknown"
 * and "not_ready" are faults. Only a node's name must be set. Pure.
 */
#ifndef GV_DIAGNOSIS_JUDGE_H
#define GV_DIAGNOSIS_JUDGE_H

#include "grapevine/diagnosis/catalogue.h"
#include "grapevine/diagnosis/differences.h"

/** Add the findings about nodes and their links. Returns in which options and keys they differ. */
struct gv_report_differences gv_judge_nodes(struct gv_findings *findings,
                                            const struct gv_report_surveyed_node_list *nodes);

/* For so long a node that has left is a notice, which is as far as the charts reach back. */
constexpr uint64_t GV_JUDGE_DEPARTURE_MS = 3'600'000;

/** Add a notice about the nodes that have left lately. That is no fault: clusters scale down. */
void gv_judge_departures(struct gv_findings *findings,
                         const struct gv_report_left_node_list *nodes);

/** Add the findings about the states of the workers in the groups of an overview. */
void gv_judge_workers(struct gv_findings *findings, const struct gv_report_group_list *groups);

/**
 * Set the alarms, the state, the verdict and the summary of an overview.
 *
 * The state is for probes. It is "down" if no node takes requests, "degraded" with a fault of the
 * catalogue or if `has_failures`, and otherwise "healthy", however busy the cluster is. The
 * verdict is for people, and says "saturated" or "warning" in place of "healthy".
 */
void gv_judge_conclude(const struct gv_findings *findings, bool has_failures,
                       struct gv_report_overview *overview);

/** The findings, the most severe first. They include the alarms of a node's `overview`, except
 * where the findings know better. */
struct gv_report_finding_list gv_judge_list(const struct gv_findings *findings,
                                            const struct gv_report_overview *overview);

struct gv_worker_counts {
    uint64_t total; /* without the draining ones, which are no fault */
    uint64_t ready;
    uint64_t failing; /* ready at one node, but not at every node */
};

/** Why `vinectl status` fails; "" if it does not. It is used in probes, so of the `overview` only
 * what is critical counts, which failing workers are not. That is empty if no node gave one. */
const char *gv_judge_complaint(const struct gv_findings *findings,
                               const struct gv_report_overview *overview,
                               struct gv_worker_counts workers);

#endif

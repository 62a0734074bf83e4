/*
 * judge.h - decides what is wrong with a cluster, for the dashboard, `top`, `status` and `doctor`.
 *
 * A node and vinectl each ask all nodes, since they reach different ones in a partition. Both pass
 * the responses here as `nodes`, an array with these members for each node that has not left:
 *
 *     name, state              "dead", "suspect", "unknown", "not_ready"; other states are good
 *     status, config, keys     as from the routes of these names; absent if it did not tell
 *     digest                   optional; it replaces the "settled_digest" in the status
 *     reason, version, alarms, no_report    as in the overview; optional
 *
 * Any member may have any type. Pure.
 */
#ifndef GV_DIAGNOSIS_JUDGE_H
#define GV_DIAGNOSIS_JUDGE_H

#include "grapevine/diagnosis/catalogue.h"
#include "grapevine/diagnosis/differences.h"

struct gv_judge {
    json_t *findings;     /* owned, as the next one; callers add those about the traffic */
    json_t *observations; /* an array of the same problems of nodes, for the doctor */
    struct gv_differences differences;
};

/** Judge the nodes. Their findings are added to `findings`, which is moved. */
void gv_judge_init(struct gv_judge *judge, json_t *findings, const json_t *nodes);
void gv_judge_deinit(struct gv_judge *judge);

/** Add the findings about the states of the workers in the groups of an overview. */
void gv_judge_workers(json_t *findings, const struct gv_report_group_list *groups);

/**
 * Set the alarms, the state, the verdict and the summary of an overview.
 *
 * The state is for probes. It is "down" if no node takes requests, "degraded" with a fault of the
 * catalogue or if `has_failures`, and otherwise "healthy", however busy the cluster is. The
 * verdict is for people, and says "saturated" or "warning" in place of "healthy".
 */
void gv_judge_conclude(struct gv_report_memory *memory, const struct gv_judge *judge,
                       bool has_failures, struct gv_report_overview *overview);

/** The findings, the most severe first. They include the alarms of a node's `overview`, except
 * where this judge knows better. */
struct gv_report_finding_list gv_judge_list(struct gv_report_memory *memory,
                                            const struct gv_judge *judge,
                                            const struct gv_report_overview *overview);

/** Why `vinectl status` fails; "" if it does not. It is used in probes, so of the `overview` only
 * what is critical counts, which failing workers are not. That is empty if no node gave one.
 * `worker_count` leaves out drained workers. */
const char *gv_judge_complaint(struct gv_report_memory *memory, const struct gv_judge *judge,
                               const struct gv_report_overview *overview, size_t ready_count,
                               size_t failing_count, size_t worker_count);

#endif

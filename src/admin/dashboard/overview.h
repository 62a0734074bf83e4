/*
 * overview.h - adds up the reports of all nodes to one picture of the cluster.
 *
 * Workers, their states and their loads come from this node's registry and load table, which the
 * mesh keeps up to date. Reports of other nodes may lack any field, or have it with another type.
 * Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_OVERVIEW_H
#define GV_ADMIN_DASHBOARD_OVERVIEW_H

#include "admin/admin_internal.h"
#include "admin/dashboard/alarms.h"
#include "admin/dashboard/figures.h"
#include "admin/dashboard/token_times.h"
#include "admin/prefill/prefill_report.h"
#include "grapevine/mesh/view.h"

struct gv_overview_worker;

struct gv_overview {
    struct gv_overview_worker *workers; /* owned; one for each of `view`, in its order */
    json_t *nodes;                      /* owned, as the next five */
    json_t *histories;                  /* of the reports that have one */
    json_t *spending;                   /* see spending.h */
    json_t *decisions;
    json_t *failures;
    json_t *tenants;                    /* that wait; see waiting.h */
    const struct gv_admin_parts *parts; /* borrowed, as the next one */
    const struct gv_registry_view *view;
    struct gv_figures per_second;
    json_t *overflow; /* owned; see overflow.h */
    json_t *targets;  /* owned; see targets.h */
    json_t *sessions; /* owned; that member of each report; see session_counts.h */
    json_t *prefills; /* owned; that member of each report; see prefill_report.h */
    struct gv_prefill_query prefill_query;
    json_t *model_times;  /* owned; of each report: [its "model_token_times", 1 / its seconds] */
    json_t *failed_rates; /* owned; by model, the requests per second that failed for clients */
    struct gv_token_times token_times; /* per second */
    struct gv_symptoms symptoms;
    uint32_t report_count;
};

/** Errors: GV_ENOMEM; then it needs no deinit. */
GV_MUST_USE enum gv_err gv_overview_init(struct gv_overview *overview,
                                         const struct gv_admin_parts *parts,
                                         const struct gv_registry_view *view);
void gv_overview_deinit(struct gv_overview *overview);

/** Add a member. `report` is moved; if it is NULL, `why_none` says why, or is "" for a dead node.
 */
void gv_overview_add(struct gv_overview *overview, const struct gv_member *member, json_t *report,
                     const char *why_none);

/** The answer of GET /grapevine/v1/overview. A new reference, or NULL. */
json_t *gv_overview_json(struct gv_overview *overview);

#endif

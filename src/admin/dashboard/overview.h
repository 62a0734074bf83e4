/*
 * overview.h - adds up the reports of all nodes to one picture of the cluster.
 *
 * Workers, their states and their loads come from this node's registry and load table, which the
 * mesh keeps up to date. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_OVERVIEW_H
#define GV_ADMIN_DASHBOARD_OVERVIEW_H

#include "admin/admin_internal.h"
#include "admin/dashboard/figures.h"
#include "admin/dashboard/token_times.h"
#include "admin/prefill/prefill_report.h"
#include "grapevine/mesh/view.h"

struct gv_overview_worker;

struct gv_overview {
    struct gv_report_memory memory;     /* of the reports and the result */
    const struct gv_admin_parts *parts; /* borrowed, as the next one */
    const struct gv_registry_view *view;
    struct gv_overview_worker *workers; /* one for each of `view`, in its order */
    struct gv_report_part_list reports;
    struct gv_report_node_list nodes;
    struct gv_report_request_list decisions, failures;
    struct gv_report_surveyed_node_list surveyed_nodes;
    struct gv_figures per_second;
    struct gv_token_times token_times; /* per second */
    bool lacks_contacts; /* a node of 0.7.0 does not report when it has heard from engines */
    struct gv_symptoms symptoms; /* once all reports are there */
};

/** Errors: GV_ENOMEM; then it needs no deinit. */
GV_MUST_USE enum gv_err gv_overview_init(struct gv_overview *overview,
                                         const struct gv_admin_parts *parts,
                                         const struct gv_registry_view *view);
void gv_overview_deinit(struct gv_overview *overview);

/** Add a member. If `report` is NULL, `why_none` says why, or is "" for a dead node. */
void gv_overview_add(struct gv_overview *overview, const struct gv_member *member,
                     const struct gv_report_part *report, const char *why_none);

/** The response of GET /grapevine/v1/overview. It is valid as long as `overview`. */
struct gv_report_overview gv_overview_describe(struct gv_overview *overview,
                                               const struct gv_prefill_query *query);

#endif

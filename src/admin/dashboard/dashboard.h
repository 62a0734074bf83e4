/*
 * dashboard.h - the dashboard, and the two paths that it and `vinectl top` need.
 *
 *     browser --GET overview--> any node --GET report--> every other node
 *
 * A report (report.c) is what only one node knows: its traffic (window.h), its decisions and its
 * alarms. The overview (overview.h) adds up the reports, so the browser needs to reach one node
 * only. Nodes exchange nothing for it while nobody looks. The files of the page are in page/.
 *
 * Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_DASHBOARD_H
#define GV_ADMIN_DASHBOARD_DASHBOARD_H

#include "admin/admin_internal.h"
#include "admin/prefill/prefill_report.h"

/* page.c */
void gv_dashboard_file(const struct gv_admin_parts *, const struct gv_admin_request *,
                       struct gv_response *);
/** Redirect / of the admin port to the page. false: this is another request. */
bool gv_dashboard_redirect(const struct gv_admin_request *, struct gv_response *);

/* report.c */
void gv_dashboard_report(const struct gv_admin_parts *, const struct gv_admin_request *,
                         struct gv_response *);
/** The report of this node. */
struct gv_report_part gv_dashboard_own_report(struct gv_report_memory *memory,
                                              const struct gv_admin_parts *parts);
/** Add what only viewers need to that: the sessions, the causes of prefill, the options, and on
 * request the history. */
void gv_dashboard_add_details(struct gv_report_memory *memory, const struct gv_admin_parts *parts,
                              const struct gv_prefill_query *query, bool with_history,
                              struct gv_report_part *report);
/** Read the parameters prefill_secs and prefill_sender. false: `response` has the refusal. */
bool gv_dashboard_prefill_query(const struct gv_admin_request *request,
                                struct gv_prefill_query *query, struct gv_response *response);
/** Whether the request has the parameter history=1. */
bool gv_dashboard_wants_history(const struct gv_admin_request *request);

/* peers.c */
struct gv_fan_out *gv_dashboard_overview(const struct gv_admin_parts *,
                                         const struct gv_admin_request *, struct gv_response *);

#endif

/*
 * overview.h - decodes a node's overview, and prints the parts that several commands show.
 *
 * Each part has a few lines however large the cluster is; -o wide lifts the limits.
 */
#ifndef GV_VINECTL_OVERVIEW_H
#define GV_VINECTL_OVERVIEW_H

#include "vinectl/columns.h"
#include "vinectl/vinectl.h"

#define OVERVIEW_PATH "/grapevine/v1/overview"

struct overview {
    json_t *json; /* as the node sent it, with the fields of newer versions; NULL: it sent none */
    struct gv_report_overview report; /* empty without `json` */
};

/** Decode `json`, which is moved and may be NULL. */
struct overview overview_of(json_t *json);

#define SESSION_COUNTS_BYTES 192

/** Write the counts of sessions by state as a line. Returns their sum. */
uint64_t overview_describe_sessions(const struct gv_report_session_counts *counts,
                                    char text[SESSION_COUNTS_BYTES]);

/** Print `table` and an empty line if it has rows, and free it. */
void overview_print_table(const struct context *context, struct table *table);

/** A row for each model, the saturated ones first. */
void overview_print_models(const struct context *context,
                           const struct gv_report_overview *overview);

/** A line for each model with sessions: how many it has, and how many its engines carry. */
void overview_print_capacity(const struct context *context,
                             const struct gv_report_overview *overview);

/** The tenants that use the most tokens. */
void overview_print_tenants(const struct context *context,
                            const struct gv_report_overview *overview);

/** One line for all nodes, or workers, that are not ready for the same reason. */
void overview_print_faults(const struct context *context, struct overview *overview);

/** Begin `table` with the newest `count_max` events. */
void overview_list_events(struct table *table, const struct gv_report_event_list *events,
                          size_t count_max);

/** Print a part of a finding, wrapped beside its label. Nothing is printed for "". */
void overview_print_part(const char *label, const char *text);

/** Print each alarm with its evidence, culprit and remedy. `is_brief` leaves out those about the
 * states of nodes and workers, for a caller that prints these itself. */
void overview_print_alarms(const struct context *context,
                           const struct gv_report_finding_list *alarms, bool is_brief);

struct headline {
    const char *word; /* "SATURATED" or "WARNING"; "healthy" if there are only notices */
    char text[800];   /* the worst alarm and "; ", to put before a summary; or "" */
};

/** How the last line of a command begins, unless the command has found a fault. */
struct headline overview_headline(const struct gv_report_finding_list *alarms, bool is_saturated);

#endif

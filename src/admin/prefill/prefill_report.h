/*
 * prefill_report.h - where the prefill of the cluster goes, for the overview and `vinectl cache`.
 *
 * Each node reports the sums of its models and of its worst senders
 * (proxy/attribution/prefill_totals.h). The node that is asked adds the reports up, and
 * diagnosis/prefill.h says what the sums mean. A report of another node may lack anything. Service
 * thread.
 */
#ifndef GV_ADMIN_PREFILL_REPORT_H
#define GV_ADMIN_PREFILL_REPORT_H

#include "grapevine/report/report.h"

/* Limit of monitoring: Senders that each node reports to `vinectl cache`, and that it lists.
 * Beyond: Those that `--filter` names are listed, then those with the most repeated prefill, and
 * the command says so; the sums of models have all. */
#define GV_PREFILL_LISTED 2000u
/* Limit of monitoring: Senders that each node reports to the dashboard, and that it shows. Beyond:
 * Those with the most repeated prefill are shown. */
#define GV_PREFILL_SHOWN 50u

/* Limit of monitoring, in bytes: The pattern in `prefill_sender`. Beyond: 400 `unsupported_value`.
 */
#define GV_PREFILL_PATTERN_BYTES 255u

struct gv_prefill_query {
    /* The parameter `prefill_secs`. Without it, it is 0, which stands for the shortest window and
     * the dashboard's number of senders. */
    uint32_t window_s;
    /* The parameter `prefill_sender`, or "". Senders with a name that matches this shell pattern
     * come first, so that a list that is cut still has them. */
    char sender[GV_PREFILL_PATTERN_BYTES + 1];
};

/** Read the value of `prefill_secs`. false: it is the length of no window. */
bool gv_prefill_parse_window(const char *text, uint32_t *window_s);

/** This node's report; NULL without memory. */
const struct gv_report_prefill_part *gv_prefill_report(struct gv_report_memory *memory,
                                                       const struct gv_prefill_query *query,
                                                       uint64_t now_ms);

/** The prefill of an overview, from the reports that have one. */
struct gv_report_prefill gv_prefill_describe(struct gv_report_memory *memory,
                                             const struct gv_report_part_list *reports,
                                             const struct gv_prefill_query *query);

/** The same from this node's report alone, over the shortest window. */
struct gv_report_prefill gv_prefill_local(struct gv_report_memory *memory, uint64_t now_ms);

#endif

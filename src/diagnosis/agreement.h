/* agreement.h - the findings about nodes that disagree: in members, time, state or options. Pure.
 */
#ifndef GV_DIAGNOSIS_AGREEMENT_H
#define GV_DIAGNOSIS_AGREEMENT_H

#include "grapevine/diagnosis/catalogue.h"

/** Partitions, wrong clocks, and digests that differ. */
void gv_agreement_judge_views(struct gv_findings *findings,
                              const struct gv_report_surveyed_node_list *nodes);

/** Options and keys that differ, and what could not be compared. */
void gv_agreement_judge_options(struct gv_findings *findings,
                                const struct gv_report_differences *differences);

#endif

/* differences.h - asks the nodes for what should be the same on all, and prints what is not. */
#ifndef GV_VINECTL_DIFFERENCES_H
#define GV_VINECTL_DIFFERENCES_H

#include "grapevine/diagnosis/judge.h"
#include "vinectl/ask.h"

/** Ask for what the judge needs of each node that has not left. The answers are then those to
 * /grapevine/v1/status. `is_brief`: of a long list of keys it is enough to know whether it differs.
 */
struct gv_report_surveyed_node_list differences_survey(const struct context *context,
                                                       struct answers *answers, bool is_brief);

/** Compare the workers that each node lists, whatever its source. The answers are replaced. */
void differences_add_listings(struct gv_report_differences *differences,
                              const struct context *context, struct answers *answers);

/** Ask the nodes for workers, settings, logs and tries, and compare them. The answers are replaced.
 */
void differences_add_state(struct gv_report_differences *differences, const struct context *context,
                           struct answers *answers);

/** Print a table with the values, and the notes. */
void differences_print_table(const struct gv_report_differences *differences,
                             const struct context *context);

/** Print one line for each difference, with the nodes outside its largest group, and the notes. */
void differences_print_lines(const struct gv_report_differences *differences);

#endif

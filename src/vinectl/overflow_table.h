/* overflow_table.h - prints what fallbacks have served, and the state of providers; see overview.h.
 */
#ifndef GV_VINECTL_OVERFLOW_TABLE_H
#define GV_VINECTL_OVERFLOW_TABLE_H

#include "grapevine/report/report.h"
#include "vinectl/vinectl.h"

/** Prints nothing for a cluster that has no provider and has used no fallback. */
void overflow_table_print(const struct context *context, const struct gv_report_overview *overview);

#endif

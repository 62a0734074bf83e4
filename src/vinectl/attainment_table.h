/* attainment_table.h - prints the share of requests within their TTFT target; see overview.h. */
#ifndef GV_VINECTL_ATTAINMENT_TABLE_H
#define GV_VINECTL_ATTAINMENT_TABLE_H

#include "grapevine/report/report.h"
#include "vinectl/vinectl.h"

/** Prints nothing if no recent request had a target. */
void attainment_table_print(const struct context *context,
                            const struct gv_report_overview *overview);

#endif

/* doctor_report.h - prints what `vinectl doctor` has found. */
#ifndef GV_VINECTL_DOCTOR_REPORT_H
#define GV_VINECTL_DOCTOR_REPORT_H

#include "vinectl/ask.h"

/** Print as text or JSON, and return the exit code. `run` is the response of the node that has
 * tried the engines, and empty if none has. */
enum outcome doctor_report_print(const struct context *context, const struct answers *answers,
                                 const struct gv_report_checkup *checkup,
                                 const struct gv_report_doctor_run *run);

#endif

/* prefill_sums.h - turns the sums of a sender or a model into the figures of the overview. Pure. */
#ifndef GV_ADMIN_PREFILL_SUMS_H
#define GV_ADMIN_PREFILL_SUMS_H

#include "grapevine/proxy/attribution/prefill_totals.h"
#include "grapevine/report/report.h"

/** The tokens of all causes. */
double gv_prefill_computed(const struct gv_prefill_sums *sums);

/** `name` is printable, and is copied. */
struct gv_report_prefill_model gv_prefill_describe_model(struct gv_report_memory *memory,
                                                         const char *name,
                                                         const struct gv_prefill_sums *sums);

/** Set all of `sender` but its names. */
void gv_prefill_describe_sender(struct gv_report_memory *memory,
                                struct gv_report_prefill_sender *sender,
                                const struct gv_prefill_sums *sums,
                                const struct gv_prefill_sums *model_sums);

#endif

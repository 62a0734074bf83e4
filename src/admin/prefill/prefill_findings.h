/*
 * prefill_findings.h - what the sums of a sender or a model mean, in figures and in words. Pure.
 */
#ifndef GV_ADMIN_PREFILL_FINDINGS_H
#define GV_ADMIN_PREFILL_FINDINGS_H

#include "grapevine/proxy/attribution/prefill_totals.h"
#include "grapevine/report/report.h"

/* A cause is named if it has this share of the computed tokens. */
#define GV_PREFILL_FINDING_SHARE 0.1
/* A sender is wasteful if its changes cause this share of the model's prefill, and cost it as large
 * a share of its own prompt tokens, in at least so many requests. An agent that compacts its
 * history now and then fails the last two tests. */
#define GV_PREFILL_WASTE_SHARE    0.2
#define GV_PREFILL_WASTE_REQUESTS 5

/** The tokens of all causes. */
double gv_prefill_computed(const struct gv_prefill_sums *sums);

/** What a sender is called in the views. A new reference, or NULL. */
json_t *gv_prefill_sender_name(const struct gv_prefill_sender *sender);

/** A model or a sender for the overview. The names are printable, also the address, and are copied.
 */
struct gv_report_prefill_model gv_prefill_describe_model(struct gv_report_memory *memory,
                                                         const char *name,
                                                         const struct gv_prefill_sums *sums);
struct gv_report_prefill_sender
gv_prefill_describe_sender(struct gv_report_memory *memory, const struct gv_prefill_sender *sender,
                           const struct gv_prefill_sums *sums,
                           const struct gv_prefill_sums *model_sums);

#endif

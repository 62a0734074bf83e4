/* prefill.h - what the causes of prefill mean in words, and when a sender wastes it. Pure. */
#ifndef GV_DIAGNOSIS_PREFILL_H
#define GV_DIAGNOSIS_PREFILL_H

#include "grapevine/report/report.h"

/* A cause is named if it has this share of the computed tokens. */
#define GV_PREFILL_FINDING_SHARE 0.1
/* A sender is wasteful if its changes cause this share of the model's prefill, and cost it as large
 * a share of its own prompt tokens, in at least so many requests. An agent that compacts its
 * history now and then fails the last two tests. */
#define GV_PREFILL_WASTE_SHARE    0.2
#define GV_PREFILL_WASTE_REQUESTS 5

/* What the words for a cause need. The windows slide, so no figure is whole. */
struct gv_prefill_evidence {
    double request_count;
    double change_count; /* the requests with the change that is the cause */
    double offset_bytes; /* the mean place of that change in its section */
    double block_tokens; /* the mean size of the engines' blocks */
    double evicted_age_s;
};

/** A cause in a few words, such as "lost while queued"; `cause` itself if it has none. */
const char *gv_prefill_label(const char *cause);

/** Set the finding and the advice of `sums` for its cause. */
void gv_prefill_explain(struct gv_report_memory *memory, struct gv_report_prefill_sums *sums,
                        const struct gv_prefill_evidence *evidence);

#endif

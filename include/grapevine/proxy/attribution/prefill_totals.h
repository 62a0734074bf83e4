/*
 * prefill_totals.h - the prompt tokens of each sender at this node, by the cause of their prefill
 * (routing/attribution/attribution.h), over three sliding windows and as metrics.
 *
 * Like the metrics, the totals are global. Any thread.
 */
#ifndef GV_PROXY_PREFILL_TOTALS_H
#define GV_PROXY_PREFILL_TOTALS_H

#include "grapevine/routing/attribution/attribution.h"

/* Limit of monitoring: Senders whose prefill a node counts; each combination of model, tenant, key
 * and kind of client is one. Beyond: The sender that has been silent longest is forgotten. While
 * all have sent within a minute, further ones are counted as `(other)`. */
#define GV_PREFILL_SENDERS_MAX 16384u
#define GV_PREFILL_NAME_BYTES  255u /* the rest of a longer name is left out */
#define GV_PREFILL_OTHER       "(other)"

#define GV_PREFILL_WINDOWS 3
/* Each is a multiple of the first. */
extern const uint32_t gv_prefill_windows_s[GV_PREFILL_WINDOWS];

enum gv_prefill_name {
    GV_PREFILL_MODEL = 0,
    GV_PREFILL_TENANT,
    GV_PREFILL_KEY,
    GV_PREFILL_CLIENT,
    GV_PREFILL_ADDRESS, /* the 4 or 16 bytes of an IP address; only of a sender without a tenant */
    GV_PREFILL_NAME_COUNT
};

/* Any bytes, borrowed; each name may be empty. */
struct gv_prefill_sender {
    struct gv_slice names[GV_PREFILL_NAME_COUNT];
};

/* The indexes of a sender's sums. Nodes report them to each other in this order, so a new one goes
 * to the end. */
enum gv_prefill_sum {
    GV_PREFILL_SUM_REQUESTS = 0,
    GV_PREFILL_SUM_CACHED,
    GV_PREFILL_SUM_ESTIMATED, /* computed tokens that the engine has not reported */
    GV_PREFILL_SUM_AGES,      /* evicted tokens times their age in seconds */
    GV_PREFILL_SUM_AVOIDABLE, /* tokens, for each of gv_larger_caches */
    /* For each enum gv_section: the requests that changed it, and their `change_bytes`. */
    GV_PREFILL_SUM_CHANGES = GV_PREFILL_SUM_AVOIDABLE + GV_LARGER_CACHES,
    GV_PREFILL_SUM_OFFSETS = GV_PREFILL_SUM_CHANGES + GV_SECTION_COUNT,
    /* For each cause before PARTIAL_BLOCK. NEW includes that one, as nodes of 0.7.0 expect. */
    GV_PREFILL_SUM_TOKENS = GV_PREFILL_SUM_OFFSETS + GV_SECTION_COUNT,
    /* Cached tokens that the engine has not reported. */
    GV_PREFILL_SUM_PREDICTED = GV_PREFILL_SUM_TOKENS + GV_PREFILL_PARTIAL_BLOCK,
    GV_PREFILL_SUM_PARTIAL,     /* the tokens of PARTIAL_BLOCK */
    GV_PREFILL_SUM_BLOCK_SIZES, /* these tokens times the size of their blocks */
    GV_PREFILL_SUM_LOADED,      /* cached tokens that came from a shared store or a peer */
    GV_PREFILL_SUM_COUNT
};

struct gv_prefill_sums {
    double of[GV_PREFILL_SUM_COUNT];
};

/* How a request appears in the metrics. */
struct gv_prefill_labels {
    const char *model;  /* borrowed; a name that no client has chosen */
    uint32_t pairs_max; /* of model and tenant that get series of their own */
};

/** Count a request. */
void gv_prefill_totals_add(const struct gv_prefill_sender *sender,
                           const struct gv_attribution *attribution,
                           struct gv_prefill_labels labels, uint64_t now_ms);

/** gv_metric_retain() for these metrics, whose first label is the model. */
void gv_prefill_totals_retain(bool (*is_wanted)(const void *owner, const char *const *values),
                              const void *owner);

/** Call `on_sender` for each sender with requests in about the last gv_prefill_windows_s[window].
 * No lock is held meanwhile. */
void gv_prefill_totals_each(uint32_t window, uint64_t now_ms,
                            void (*on_sender)(void *owner, const struct gv_prefill_sender *sender,
                                              const struct gv_prefill_sums *sums),
                            void *owner);

#endif

/*
 * scrape.h - reads /metrics of an engine: the text format of Prometheus.
 *
 * The kinds of engines say which names and labels they use; what these measure is common to them.
 *
 * Pure.
 */
#ifndef GV_ENGINES_HEALTH_SCRAPE_H
#define GV_ENGINES_HEALTH_SCRAPE_H

#include "grapevine/engines/info.h"

/* One line: name{labels} value. Borrowed from the text. */
struct gv_scrape_sample {
    struct gv_slice name;
    struct gv_slice labels; /* what is between the braces; may be empty */
    double value;           /* from 0 to 1e18 */
};

enum gv_scrape_measure {
    GV_SCRAPE_RUNNING = 0, /* requests */
    GV_SCRAPE_WAITING,     /* requests */
    GV_SCRAPE_DEFERRED,    /* those of them that do not wait for room */
    GV_SCRAPE_USAGE,       /* share of the KV cache in use, 0 to 1 */
    GV_SCRAPE_PROMPT,      /* prompt tokens */
    GV_SCRAPE_GENERATED,   /* output tokens */
    GV_SCRAPE_QUERIED,     /* prompt tokens that were looked up in the cache */
    GV_SCRAPE_STORE,       /* those of them that were looked up in a store */
    GV_SCRAPE_CACHED       /* prompt tokens found in the cache, summed over its tiers */
};

struct gv_scrape_gauge {
    const char *name; /* NULL ends a list. After a space, it may have a label that samples need. */
    enum gv_scrape_measure measure;
};

/** Take the next sample off `text`, past comments and lines that are not understood. false: there
 * is none left. */
bool gv_scrape_next(struct gv_slice *text, struct gv_scrape_sample *sample);

/** The text of label `name`, up to its first quote; false: it is missing. */
bool gv_scrape_text(const struct gv_scrape_sample *sample, const char *name, struct gv_slice *text);

/** The number in label `name`; false: it is missing or no number. */
bool gv_scrape_label(const struct gv_scrape_sample *sample, const char *name, double *value);

/** Does the sample have `label`, which is given with its value, as in sleep_state="awake"? */
bool gv_scrape_has_label(const struct gv_scrape_sample *sample, const char *label);

/** Read what tells restarts: the start time of the process, and the counter `prompt_tokens` (NULL:
 * none), summed over its labels. false: neither is there. */
bool gv_scrape_run(struct gv_slice text, const char *prompt_tokens, struct gv_engine_run *run);

/** Read `gauges` by rank, which is in label `rank_label`; without that label the rank is 0. Returns
 * the number of ranks, as gv_engine_read_loads_fn. */
uint32_t gv_scrape_loads(struct gv_slice text, const struct gv_scrape_gauge *gauges,
                         const char *rank_label, struct gv_engine_load *loads);

#endif

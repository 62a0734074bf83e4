/*
 * metric.h - counters, gauges and histograms in the Prometheus text format (0.0.4).
 *
 * A metric family is one GV_METRIC() row in the file that counts it:
 *
 *     GV_METRIC(naps, COUNTER, "gv_naps_total", "Naps taken, by place.", .labels = {"place"});
 *     ...
 *     gv_metric_add(GV_CELL(naps, "sofa"), 1);
 *
 * A cell is one family with one combination of label values; a pointer to it is valid until the
 * process ends. Looking it up takes a lock, so code that runs for every request uses GV_CELL_AT()
 * or keeps the pointer. An update is one relaxed atomic operation. Any thread.
 *
 * The pure folders (routing, http, gossip) do not use this header. They count in their own structs,
 * and the folders above copy the numbers.
 */
#ifndef GV_BASE_METRIC_H
#define GV_BASE_METRIC_H

#include "grapevine/base/assert.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"

#define GV_METRIC_LABELS_MAX 6
/* Limit of monitoring: Series of one metric. Beyond: Further ones are counted together, with the
 * labels `other`. */
#define GV_METRIC_CELLS_MAX 65536

enum gv_metric_type {
    GV_METRIC_COUNTER = 0, /* name ends in _total */
    GV_METRIC_GAUGE,
    GV_METRIC_HISTOGRAM /* of seconds or bytes; name ends in the unit */
};

/* When /metrics begins to list the help and type of a family that has no cell yet. */
enum gv_metric_shown {
    GV_SHOWN_FROM_START = 0,
    GV_SHOWN_WITH_MESH,
    GV_SHOWN_ONCE_USED /* not before its first cell; for features that may be off */
};

struct gv_metric; /* a cell */

struct gv_metric_family {
    const char *name;   /* "gv_http_requests_total" */
    const char *help;   /* one sentence */
    const char *remark; /* what the manual adds to the help, in Markdown; may be NULL */
    enum gv_metric_type type;
    const char *labels[GV_METRIC_LABELS_MAX]; /* names, NULL-terminated when fewer */
    const double *bounds;                     /* histogram: ascending upper bounds, without +Inf */
    size_t bound_count;
    bool is_fractional; /* counter: not a whole number, and changed by gv_metric_set() alone */
    enum gv_metric_shown shown;
    struct gv_metric *_Atomic *slots; /* the cells that GV_CELL_AT() has looked up */
    size_t slot_count;
};

/**
 * Define the family `variable`, at file scope. `kind` is COUNTER, GAUGE or HISTOGRAM. The name is
 * followed by the help, and then by any other members of struct gv_metric_family. The row enlists
 * itself before main() runs, and tools/reference finds it for the manual.
 */
#define GV_METRIC(variable, kind, metric_name, ...)                                                \
    static const struct gv_metric_family variable;                                                 \
    __attribute__((constructor)) static void enlist_##variable(void)                               \
    {                                                                                              \
        gv_metric_enlist(&(variable));                                                             \
    }                                                                                              \
    static const struct gv_metric_family variable = {                                              \
        .type = GV_METRIC_##kind, .name = (metric_name), .help = __VA_ARGS__}

/** In the row of a histogram: the array of its bounds. */
#define GV_METRIC_BOUNDS(array) .bounds = (array), .bound_count = sizeof(array) / sizeof(double)

/** In a row: room for GV_CELL_AT() to remember `count` cells, which must never be dropped. */
#define GV_METRIC_SLOTS(count)                                                                     \
    .slots = (struct gv_metric * _Atomic[(size_t)(count)]){NULL}, .slot_count = (size_t)(count)

/** The cell of `family` for these label values; write NULL for a family without labels. */
#define GV_CELL(family, ...) gv_metric_get(&(family), (const char *const[]){__VA_ARGS__})

/** As GV_CELL(), but only the first use of a slot takes the lock and evaluates the label values.
 * `slot` numbers the combinations of values, usually by an enum, and is evaluated twice. */
#define GV_CELL_AT(family, slot, ...)                                                              \
    (__extension__(gv_metric_in_slot(&(family), (slot))                                            \
                       ?: gv_metric_fill_slot(&(family), (slot), GV_CELL(family, __VA_ARGS__))))

/** The cell that GV_CELL_AT() has stored in `slot`, or NULL. */
static inline struct gv_metric *gv_metric_in_slot(const struct gv_metric_family *family,
                                                  size_t slot)
{
    GV_ASSERT(slot < family->slot_count);
    return family->slots[slot];
}

/** Store `cell` in `slot` for GV_CELL_AT(), and return it. */
static inline struct gv_metric *gv_metric_fill_slot(const struct gv_metric_family *family,
                                                    size_t slot, struct gv_metric *cell)
{
    family->slots[slot] = cell;
    return cell;
}

/** Remember a row for gv_metric_register_rows(). Only GV_METRIC() calls this. */
void gv_metric_enlist(const struct gv_metric_family *family);

/** Register all rows of the program that have this `shown`. Errors: as gv_metric_register(). */
GV_MUST_USE enum gv_err gv_metric_register_rows(enum gv_metric_shown shown);

/**
 * Register a family, which must stay valid until the process ends. To register it twice is fine.
 * gv_metric_get() does it when needed.
 * Errors: GV_EEXISTS another family has this name; GV_EFULL too many families; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_metric_register(const struct gv_metric_family *family);

/**
 * The cell of `family` for `values`, which holds one value per label, in their order (NULL when the
 * family has no labels). Never returns NULL: over the limit of cells, and when out of memory, it is
 * the cell whose label values are all "other".
 */
struct gv_metric *gv_metric_get(const struct gv_metric_family *family, const char *const *values);

/** The same, but no cell is made: NULL when there is none. */
struct gv_metric *gv_metric_find(const struct gv_metric_family *family, const char *const *values);

/** How many cells the family has. */
size_t gv_metric_cell_count(const struct gv_metric_family *family);

/** `values` are the label values of `cell`, borrowed for the call. */
typedef void (*gv_metric_cell_fn)(void *owner, const char *const *values,
                                  const struct gv_metric *cell);

/** Call `on_cell` for each cell of the family with this name. It may look up and read cells, but
 * neither iterate over them nor drop them. */
void gv_metric_each(const char *name, gv_metric_cell_fn on_cell, void *owner);

/**
 * Stop exporting what is gone: every cell of a family of this type whose first label is `label`,
 * and for whose value `is_wanted` is false. Its memory is used for another cell later, so a pointer
 * to it stays valid, but must not be kept. `is_wanted` is called with a lock held and must not use
 * this header.
 */
void gv_metric_drop(const char *label, enum gv_metric_type type,
                    bool (*is_wanted)(const void *owner, const char *value), const void *owner);

/** The same for the cells of one family, which are judged by all their label values. */
void gv_metric_retain(const struct gv_metric_family *family,
                      bool (*is_wanted)(const void *owner, const char *const *values),
                      const void *owner);

/** Cells dropped so far. Whoever keeps cells that may be dropped looks them up again when this
 * number has changed. */
uint64_t gv_metric_drop_count(void);

/** Increase a counter. */
void gv_metric_add(struct gv_metric *metric, uint64_t n);

/** Set a gauge, or a counter that copies a number counted elsewhere. */
void gv_metric_set(struct gv_metric *metric, double value);

/** Add a value to a histogram. */
void gv_metric_observe(struct gv_metric *metric, double value);

/** The value of a counter or gauge; the number of values in a histogram. */
double gv_metric_value(const struct gv_metric *metric);

/** The number of values in one bucket of a histogram, without those of lower buckets. The last
 * index is the family's bound_count. */
uint64_t gv_metric_bucket(const struct gv_metric *metric, size_t index);

/** Append all families as text. Errors as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_metric_render(struct gv_buf *out);

/** Histogram bounds for request times: 1 ms to 600 s, in seconds. */
extern const double gv_metric_seconds_bounds[19];
extern const size_t gv_metric_seconds_bound_count;

#endif

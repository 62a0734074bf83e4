/*
 * metric.c - the registry of metric families and their cells.
 *
 * `lock` protects the lists and lookup tables, and is held for one step at a time, so that a data
 * loop never waits for a whole scrape. Whoever iterates over cells or drops them holds `walk_lock`
 * throughout, and takes it first. Updating a cell uses only the atomics in it.
 */
#include "grapevine/base/metric.h"
#include "base/metric_internal.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/map.h"
#include <math.h>
#include <stdatomic.h>
#include <unistd.h>

#define FAMILIES_MAX  512
#define KEY_MAX_BYTES 2048 /* all label values of a cell, each with its NUL */

const double gv_metric_seconds_bounds[] = {0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1,
                                           2,     5,     10,    20,   30,   60,   120, 300, 600};
const size_t gv_metric_seconds_bound_count =
    sizeof gv_metric_seconds_bounds / sizeof gv_metric_seconds_bounds[0];

struct gv_metric {
    struct gv_list cells; /* link in entry->cells */
    const struct gv_metric_family *family;
    char *key;              /* owned; the label values, each with its NUL */
    _Atomic uint64_t value; /* counter: the number; gauge, sum of a histogram: bits of a double */
    _Atomic uint64_t *buckets; /* histogram: one per bound and one for +Inf; behind this struct */
};

/* A registered family. */
struct entry {
    const struct gv_metric_family *family; /* borrowed until the process ends */
    size_t label_count;
    struct gv_list cells;    /* in the order in which they were made */
    struct gv_map by_key;    /* label values -> cell */
    struct gv_list dropped;  /* cells to be used again */
    struct gv_metric *other; /* owned; exported only after it was used */
    bool is_other_used;
};

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_mutex walk_lock = {PTHREAD_MUTEX_INITIALIZER};
static _Atomic uint64_t drop_count;
static struct entry entries[FAMILIES_MAX];
static size_t entry_count;
/* The GV_METRIC() rows of the program. They are written only before main() runs. */
static const struct gv_metric_family *rows[FAMILIES_MAX];
static size_t row_count;
/* The cell returned when the family could not be registered. Never exported. */
static struct gv_metric unregistered;

static uint64_t bits_of(double value)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    return bits;
}

static double double_of(uint64_t bits)
{
    double value;
    memcpy(&value, &bits, sizeof value);
    return value;
}

static size_t count_labels(const struct gv_metric_family *family)
{
    size_t count = 0;
    while (count < GV_METRIC_LABELS_MAX && family->labels[count] != NULL) {
        count += 1;
    }
    return count;
}

static struct gv_metric *make_cell(const struct gv_metric_family *family, struct gv_slice key)
{
    size_t buckets = family->type == GV_METRIC_HISTOGRAM ? family->bound_count + 1 : 0;
    struct gv_metric *cell =
        gv_mem_new(GV_MEM_GENERAL, sizeof *cell + buckets * sizeof *cell->buckets);
    if (cell == NULL) {
        return NULL;
    }
    cell->key = gv_mem_new(GV_MEM_GENERAL, key.len);
    if (cell->key == NULL) {
        gv_mem_free(GV_MEM_GENERAL, cell);
        return NULL;
    }
    if (key.len > 0) {
        memcpy(cell->key, key.data, key.len);
    }
    cell->family = family;
    cell->buckets = (_Atomic uint64_t *)(void *)(cell + 1);
    gv_list_init(&cell->cells);
    return cell;
}

static void free_cell(struct gv_metric *cell)
{
    gv_mem_free(GV_MEM_GENERAL, cell->key);
    gv_mem_free(GV_MEM_GENERAL, cell);
}

/* The search begins where it last ended for this address, so that its cost does not depend on the
 * order in which the linker has put the rows. */
static struct entry *find_entry(const struct gv_metric_family *family)
{
    static size_t hints[FAMILIES_MAX];
    size_t *hint = &hints[(uintptr_t)family / sizeof *family % FAMILIES_MAX];
    for (size_t i = 0; i < entry_count && entries[*hint].family != family; i++) {
        *hint = i;
    }
    return entries[*hint].family == family ? &entries[*hint] : NULL;
}

static struct entry *find_named(const char *name)
{
    for (size_t i = 0; i < entry_count; i++) {
        if (strcmp(entries[i].family->name, name) == 0) {
            return &entries[i];
        }
    }
    return NULL;
}

/* The caller holds the mutex. */
static enum gv_err add_entry(const struct gv_metric_family *family)
{
    if (find_entry(family) != NULL) {
        return GV_OK;
    }
    if (find_named(family->name) != NULL) {
        return GV_EEXISTS;
    }
    if (entry_count == FAMILIES_MAX) {
        return GV_EFULL;
    }
    static const char others[] = "other\0other\0other\0other\0other\0other";
    static_assert(sizeof others == GV_METRIC_LABELS_MAX * sizeof "other", "one per label");
    size_t label_count = count_labels(family);
    struct gv_metric *other = make_cell(family, gv_slice_of(others, label_count * sizeof "other"));
    if (other == NULL) {
        return GV_ENOMEM;
    }
    struct entry *entry = &entries[entry_count];
    *entry = (struct entry){.family = family, .label_count = label_count, .other = other};
    gv_list_init(&entry->cells);
    gv_list_init(&entry->dropped);
    /* Label values such as model names may come from untrusted clients, so the hash is keyed. */
    uint64_t secret[2] = {0, 0};
    if (getentropy(secret, sizeof secret) != 0) {
        secret[0] = (uint64_t)(uintptr_t)other; /* an address is at least hard to predict */
    }
    gv_map_init(&entry->by_key, GV_MEM_GENERAL, GV_METRIC_CELLS_MAX, secret);
    entry_count += 1;
    return GV_OK;
}

enum gv_err gv_metric_register(const struct gv_metric_family *family)
{
    GV_ASSERT(family->name != NULL && family->help != NULL);
    GV_ASSERT(family->bound_count == 0 || family->bounds != NULL);
    gv_mutex_lock(&lock);
    enum gv_err err = add_entry(family);
    gv_mutex_unlock(&lock);
    return err;
}

void gv_metric_enlist(const struct gv_metric_family *family)
{
    GV_ASSERT(row_count < FAMILIES_MAX);
    rows[row_count++] = family;
}

enum gv_err gv_metric_register_rows(enum gv_metric_shown shown)
{
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < row_count && err == GV_OK; i++) {
        err = rows[i]->shown == shown ? gv_metric_register(rows[i]) : GV_OK;
    }
    return err;
}

/* Concatenate the label values, each with its NUL. false: they are too long. */
static bool make_key(size_t label_count, const char *const *values, char key[KEY_MAX_BYTES],
                     size_t *len)
{
    *len = 0;
    for (size_t i = 0; i < label_count; i++) {
        GV_ASSERT(values != NULL && values[i] != NULL);
        size_t bytes = strlen(values[i]) + 1;
        if (bytes > KEY_MAX_BYTES - *len) {
            return false;
        }
        memcpy(key + *len, values[i], bytes);
        *len += bytes;
    }
    return true;
}

/* Give a dropped cell another key. Whoever still adds to the old one adds to this: that is rare,
 * and does no more harm than a number that is off by one. NULL: out of memory. */
static struct gv_metric *reuse_cell(struct entry *entry, struct gv_slice key)
{
    char *copy = gv_mem_new(GV_MEM_GENERAL, key.len);
    if (copy == NULL) {
        return NULL;
    }
    struct gv_metric *cell = GV_CONTAINER(gv_list_first(&entry->dropped), struct gv_metric, cells);
    size_t buckets =
        entry->family->type == GV_METRIC_HISTOGRAM ? entry->family->bound_count + 1 : 0;
    gv_list_remove(&cell->cells);
    memcpy(copy, key.data, key.len);
    gv_mem_free(GV_MEM_GENERAL, cell->key);
    cell->key = copy;
    atomic_store_explicit(&cell->value, 0, memory_order_relaxed);
    for (size_t i = 0; i < buckets; i++) {
        atomic_store_explicit(&cell->buckets[i], 0, memory_order_relaxed);
    }
    return cell;
}

/* The caller holds the mutex. NULL: over the limit of cells, or out of memory. */
static struct gv_metric *find_or_make(struct entry *entry, const char *const *values)
{
    char key[KEY_MAX_BYTES];
    size_t len;
    if (!make_key(entry->label_count, values, key, &len)) {
        return NULL;
    }
    struct gv_slice slice = gv_slice_of(key, len);
    struct gv_metric *cell = gv_map_find(&entry->by_key, slice);
    if (cell != NULL) {
        return cell;
    }
    bool is_reused = !gv_list_is_empty(&entry->dropped);
    cell = is_reused ? reuse_cell(entry, slice) : make_cell(entry->family, slice);
    if (cell == NULL) {
        return NULL;
    }
    if (gv_map_put(&entry->by_key, slice, cell) != GV_OK) {
        if (is_reused) {
            gv_list_add(&entry->dropped, &cell->cells);
        } else {
            free_cell(cell);
        }
        return NULL;
    }
    gv_list_add(&entry->cells, &cell->cells);
    return cell;
}

struct gv_metric *gv_metric_get(const struct gv_metric_family *family, const char *const *values)
{
    gv_mutex_lock(&lock);
    struct gv_metric *cell = &unregistered;
    struct entry *entry = find_entry(family);
    if (entry == NULL && add_entry(family) == GV_OK) {
        entry = find_entry(family);
    }
    if (entry != NULL) {
        cell = find_or_make(entry, values);
        if (cell == NULL) {
            cell = entry->other;
            entry->is_other_used = true;
        }
    }
    gv_mutex_unlock(&lock);
    return cell;
}

struct gv_metric *gv_metric_find(const struct gv_metric_family *family, const char *const *values)
{
    char key[KEY_MAX_BYTES];
    size_t len;
    struct gv_metric *cell = NULL;
    gv_mutex_lock(&lock);
    const struct entry *entry = find_entry(family);
    if (entry != NULL && make_key(entry->label_count, values, key, &len)) {
        cell = gv_map_find(&entry->by_key, gv_slice_of(key, len));
    }
    gv_mutex_unlock(&lock);
    return cell;
}

size_t gv_metric_cell_count(const struct gv_metric_family *family)
{
    gv_mutex_lock(&lock);
    const struct entry *entry = find_entry(family);
    size_t count = entry != NULL ? entry->by_key.count : 0;
    gv_mutex_unlock(&lock);
    return count;
}

/* ---- iterating and dropping ---- */

const struct gv_metric_family *gv_metric_family_at(size_t index)
{
    gv_mutex_lock(&lock);
    const struct gv_metric_family *family = index < entry_count ? entries[index].family : NULL;
    gv_mutex_unlock(&lock);
    return family;
}

/* The cell behind `cell`, or the first for NULL. The caller holds `walk_lock`. */
static struct gv_metric *next_cell(struct entry *entry, const struct gv_metric *cell)
{
    gv_mutex_lock(&lock);
    struct gv_list *next = cell != NULL ? cell->cells.next : entry->cells.next;
    gv_mutex_unlock(&lock);
    return next == &entry->cells ? NULL : GV_CONTAINER(next, struct gv_metric, cells);
}

/* Point `values` at the label values in the key of `cell`. Returns the length of the key. */
static size_t split_key(const struct gv_metric *cell, const char *values[GV_METRIC_LABELS_MAX])
{
    size_t len = 0;
    for (size_t i = 0; i < count_labels(cell->family); i++) {
        values[i] = cell->key + len;
        len += strlen(values[i]) + 1;
    }
    return len;
}

void gv_metric_each(const char *name, gv_metric_cell_fn on_cell, void *owner)
{
    gv_mutex_lock(&lock);
    struct entry *entry = find_named(name);
    bool is_other_used = entry != NULL && entry->is_other_used;
    gv_mutex_unlock(&lock);
    if (entry == NULL) {
        return;
    }
    const char *values[GV_METRIC_LABELS_MAX] = {NULL};
    gv_mutex_lock(&walk_lock);
    for (struct gv_metric *at = next_cell(entry, NULL); at != NULL; at = next_cell(entry, at)) {
        (void)split_key(at, values);
        on_cell(owner, values, at);
    }
    if (is_other_used) {
        (void)split_key(entry->other, values);
        on_cell(owner, values, entry->other);
    }
    gv_mutex_unlock(&walk_lock);
}

void gv_metric_retain(const struct gv_metric_family *family,
                      bool (*is_wanted)(const void *owner, const char *const *values),
                      const void *owner)
{
    gv_mutex_lock(&lock);
    struct entry *entry = find_entry(family);
    gv_mutex_unlock(&lock);
    gv_mutex_lock(&walk_lock);
    struct gv_metric *cell = entry != NULL ? next_cell(entry, NULL) : NULL;
    while (cell != NULL) {
        struct gv_metric *following = next_cell(entry, cell);
        const char *values[GV_METRIC_LABELS_MAX] = {NULL};
        size_t len = split_key(cell, values);
        if (!is_wanted(owner, values)) {
            gv_mutex_lock(&lock);
            (void)gv_map_take(&entry->by_key, gv_slice_of(cell->key, len));
            gv_list_remove(&cell->cells);
            gv_list_add(&entry->dropped, &cell->cells);
            atomic_fetch_add(&drop_count, 1);
            gv_mutex_unlock(&lock);
        }
        cell = following;
    }
    gv_mutex_unlock(&walk_lock);
}

struct label_filter {
    bool (*is_wanted)(const void *owner, const char *value);
    const void *owner;
};

static bool is_first_label_wanted(const void *owner, const char *const *values)
{
    const struct label_filter *filter = owner;
    return filter->is_wanted(filter->owner, values[0]);
}

void gv_metric_drop(const char *label, enum gv_metric_type type,
                    bool (*is_wanted)(const void *owner, const char *value), const void *owner)
{
    struct label_filter filter = {is_wanted, owner};
    const struct gv_metric_family *family;
    for (size_t i = 0; (family = gv_metric_family_at(i)) != NULL; i++) {
        if (family->type == type && family->labels[0] != NULL &&
            strcmp(family->labels[0], label) == 0) {
            gv_metric_retain(family, is_first_label_wanted, &filter);
        }
    }
}

uint64_t gv_metric_drop_count(void)
{
    return atomic_load(&drop_count);
}

/* ---- values ---- */

/* How the value is stored. */
static enum gv_metric_type type_of(const struct gv_metric *metric)
{
    if (metric->family == NULL) {
        return GV_METRIC_COUNTER;
    }
    return metric->family->is_fractional ? GV_METRIC_GAUGE : metric->family->type;
}

static void add_double(_Atomic uint64_t *cell, double value)
{
    uint64_t before = atomic_load_explicit(cell, memory_order_relaxed);
    while (!atomic_compare_exchange_weak_explicit(cell, &before, bits_of(double_of(before) + value),
                                                  memory_order_relaxed, memory_order_relaxed)) {
        /* another thread changed the value: retry with the new one */
    }
}

void gv_metric_add(struct gv_metric *metric, uint64_t n)
{
    GV_ASSERT(type_of(metric) == GV_METRIC_COUNTER);
    atomic_fetch_add_explicit(&metric->value, n, memory_order_relaxed);
}

void gv_metric_set(struct gv_metric *metric, double value)
{
    if (type_of(metric) == GV_METRIC_COUNTER) {
        uint64_t count = value >= 0x1.0p64 ? UINT64_MAX : value > 0 ? (uint64_t)value : 0;
        atomic_store_explicit(&metric->value, count, memory_order_relaxed);
        return;
    }
    GV_ASSERT(type_of(metric) == GV_METRIC_GAUGE);
    atomic_store_explicit(&metric->value, bits_of(value), memory_order_relaxed);
}

void gv_metric_observe(struct gv_metric *metric, double value)
{
    if (metric->family == NULL || isnan(value)) {
        return;
    }
    GV_ASSERT(metric->family->type == GV_METRIC_HISTOGRAM);
    size_t bucket = 0;
    for (size_t end = metric->family->bound_count; bucket < end;) {
        size_t middle = (bucket + end) / 2;
        if (value > metric->family->bounds[middle]) {
            bucket = middle + 1;
        } else {
            end = middle;
        }
    }
    atomic_fetch_add_explicit(&metric->buckets[bucket], 1, memory_order_relaxed);
    add_double(&metric->value, value);
}

double gv_metric_value(const struct gv_metric *metric)
{
    uint64_t value = atomic_load_explicit(&metric->value, memory_order_relaxed);
    uint64_t count = 0;
    switch (type_of(metric)) {
    case GV_METRIC_COUNTER:
        return (double)value;
    case GV_METRIC_GAUGE:
        return double_of(value);
    case GV_METRIC_HISTOGRAM:
        for (size_t i = 0; i <= metric->family->bound_count; i++) {
            count += atomic_load_explicit(&metric->buckets[i], memory_order_relaxed);
        }
        return (double)count;
    }
    return 0;
}

uint64_t gv_metric_bucket(const struct gv_metric *metric, size_t index)
{
    GV_ASSERT(type_of(metric) == GV_METRIC_HISTOGRAM && index <= metric->family->bound_count);
    return atomic_load_explicit(&metric->buckets[index], memory_order_relaxed);
}

uint64_t gv_metric_whole_value(const struct gv_metric *metric)
{
    GV_ASSERT(type_of(metric) == GV_METRIC_COUNTER);
    return atomic_load_explicit(&metric->value, memory_order_relaxed);
}

double gv_metric_sum(const struct gv_metric *metric)
{
    GV_ASSERT(type_of(metric) == GV_METRIC_HISTOGRAM);
    return double_of(atomic_load_explicit(&metric->value, memory_order_relaxed));
}

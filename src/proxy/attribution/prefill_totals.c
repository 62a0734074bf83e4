/*
 * prefill_totals.c - see prefill_totals.h.
 *
 * A sliding window is made of two fixed ones: the current one counts whole, and the one before as
 * far as it overlaps. A request adds only to the sums of its minute, which move into the fixed
 * windows when a later minute begins. Each row's windows begin with its first request, so the sums
 * of a new sender are exact.
 */
#include "grapevine/proxy/attribution/prefill_totals.h"

#include "grapevine/base/encoding.h"
#include "grapevine/base/list.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/map.h"
#include "grapevine/base/metric.h"
#include "grapevine/net/loop.h"

#define MINUTE_MS UINT64_C(60000)
#define KEY_BYTES (GV_PREFILL_NAME_COUNT * (GV_PREFILL_NAME_BYTES + 1))

const uint32_t gv_prefill_windows_s[GV_PREFILL_WINDOWS] = {60, 600, 3600};

GV_METRIC(tokens_family, COUNTER, "gv_prefill_tokens_total",
          "Prompt tokens, by whether engines had them cached or why they computed them.",
          .labels = {"model", "tenant", "cause"}, .shown = GV_SHOWN_ONCE_USED,
          .remark =
              "`model` is the first one of the worker, so adapters count for their base. `cause` "
              "is `cached`, or [a cause of prefill](../monitor/cache-misses.md#causes). Only the "
              "first --tenant-metrics-max pairs of model and tenant have series; later "
              "tenants are `(other)`.");
GV_METRIC(loaded_family, COUNTER, "gv_prefill_loaded_tokens_total",
          "Cached prompt tokens that engines loaded from a shared KV store or a peer.",
          .labels = {"model"}, .shown = GV_SHOWN_ONCE_USED);
GV_METRIC(avoidable_family, COUNTER, "gv_prefill_avoidable_tokens_total",
          "Computed prompt tokens that would have been cached with more KV memory.",
          .labels = {"model", "memory"}, .shown = GV_SHOWN_ONCE_USED,
          .remark = "`memory` is the multiple of the present memory: `1.5`, `2` or `4`.");
GV_METRIC(ages_family, COUNTER, "gv_prefill_evicted_token_seconds_total",
          "Evicted prompt tokens that were recomputed, times the seconds since their last use.",
          .labels = {"model"}, .shown = GV_SHOWN_ONCE_USED);

/* The metrics of a model and a tenant. */
struct series {
    uint64_t drop_count; /* gv_metric_drop_count() when the cells were looked up */
    struct gv_metric *cached, *loaded, *ages;
    struct gv_metric *tokens[GV_PREFILL_CAUSE_COUNT];
    struct gv_metric *avoidable[GV_LARGER_CACHES];
};

struct windows {
    uint64_t first_ms, last_ms;
    uint64_t minute[GV_PREFILL_SUM_COUNT]; /* in which `last_ms` lies */
    float current[GV_PREFILL_WINDOWS][GV_PREFILL_SUM_COUNT];
    float earlier[GV_PREFILL_WINDOWS][GV_PREFILL_SUM_COUNT];
};

struct row {
    struct gv_list link; /* in `by_use` */
    uint32_t place;      /* in `rows` */
    struct series series;
    struct windows windows;
    size_t key_bytes;
    uint8_t key[]; /* each name behind a byte with its length */
};

/* The rows named GV_PREFILL_OTHER, one for each model, come on top of the limit. */
#define OTHERS_MAX 1024u

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_map rows_by_key;
static struct gv_list by_use; /* the row that has been silent longest comes first */
static struct row *rows[GV_PREFILL_SENDERS_MAX + OTHERS_MAX];
static uint32_t row_count;

/* ---- keys ---- */

static struct gv_slice pack(const struct gv_prefill_sender *sender, uint8_t key[KEY_BYTES])
{
    size_t used = 0;
    for (uint32_t i = 0; i < GV_PREFILL_NAME_COUNT; i++) {
        struct gv_slice name = sender->names[i];
        size_t len = name.len < GV_PREFILL_NAME_BYTES ? name.len : GV_PREFILL_NAME_BYTES;
        key[used] = (uint8_t)len;
        if (len > 0) {
            memcpy(key + used + 1, name.data, len);
        }
        used += 1 + len;
    }
    return gv_slice_of(key, used);
}

static struct gv_prefill_sender unpack(const uint8_t *key)
{
    struct gv_prefill_sender sender;
    for (uint32_t i = 0; i < GV_PREFILL_NAME_COUNT; i++) {
        sender.names[i] = gv_slice_of(key + 1, key[0]);
        key += 1 + key[0];
    }
    return sender;
}

static struct gv_prefill_sender others_of(const struct gv_prefill_sender *sender)
{
    return (struct gv_prefill_sender){{[GV_PREFILL_MODEL] = sender->names[GV_PREFILL_MODEL],
                                       [GV_PREFILL_TENANT] = gv_slice_text(GV_PREFILL_OTHER)}};
}

/* ---- metrics ---- */

/* All causes begin at 0, because rate() does not see the first value of a series. */
static void open_cells(struct series *series, const char *model, const char *tenant)
{
    series->cached = GV_CELL(tokens_family, model, tenant, "cached");
    series->loaded = GV_CELL(loaded_family, model);
    series->ages = GV_CELL(ages_family, model);
    for (enum gv_prefill_cause i = 0; i < GV_PREFILL_CAUSE_COUNT; i++) {
        series->tokens[i] = GV_CELL(tokens_family, model, tenant, gv_prefill_cause_name(i));
    }
    for (uint32_t i = 0; i < GV_LARGER_CACHES; i++) {
        series->avoidable[i] = GV_CELL(avoidable_family, model, gv_larger_caches[i].name);
    }
}

static void look_up(struct series *series, struct gv_slice tenant, struct gv_prefill_labels labels)
{
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_GENERAL, (size_t)16 * GV_PREFILL_NAME_BYTES);
    const char *values[] = {labels.model, GV_PREFILL_OTHER, "cached"};
    if (gv_encoding_append_visible(&text, tenant, GV_ENCODING_LINE) == GV_OK &&
        gv_buf_append(&text, gv_slice_of("", 1)) == GV_OK) {
        values[1] = (const char *)gv_buf_slice(&text).data;
    }
    series->drop_count = gv_metric_drop_count();
    bool fits =
        gv_metric_find(&tokens_family, values) != NULL ||
        gv_metric_cell_count(&tokens_family) / (GV_PREFILL_CAUSE_COUNT + 1) < labels.pairs_max;
    open_cells(series, labels.model, fits ? values[1] : GV_PREFILL_OTHER);
    gv_buf_deinit(&text);
}

void gv_prefill_totals_retain(bool (*is_wanted)(const void *owner, const char *const *values),
                              const void *owner)
{
    gv_metric_retain(&tokens_family, is_wanted, owner);
    gv_metric_retain(&avoidable_family, is_wanted, owner);
    gv_metric_retain(&loaded_family, is_wanted, owner);
    gv_metric_retain(&ages_family, is_wanted, owner);
}

/* ---- rows ---- */

static void open_tables(void)
{
    uint64_t secret[2]; /* clients choose names, so the hash is keyed */
    gv_random_bytes(secret, sizeof secret);
    gv_map_init(&rows_by_key, GV_MEM_GENERAL, sizeof rows / sizeof rows[0], secret);
    gv_list_init(&by_use);
}

static bool forget_silent_row(uint64_t now_ms)
{
    struct row *row = GV_CONTAINER(by_use.next, struct row, link);
    if (row->windows.last_ms + MINUTE_MS > now_ms) {
        return false;
    }
    (void)gv_map_take(&rows_by_key, gv_slice_of(row->key, row->key_bytes));
    gv_list_remove(&row->link);
    rows[row->place] = rows[--row_count];
    rows[row->place]->place = row->place;
    gv_mem_free(GV_MEM_GENERAL, row);
    return true;
}

/* NULL: `count_max` other rows are in use, or there is no memory. */
static struct row *row_of(const struct gv_prefill_sender *sender, uint32_t count_max,
                          uint64_t now_ms)
{
    uint8_t bytes[KEY_BYTES];
    struct gv_slice key = pack(sender, bytes);
    struct row *row = gv_map_find(&rows_by_key, key);
    if (row != NULL || (row_count >= count_max && !forget_silent_row(now_ms))) {
        return row;
    }
    row = gv_mem_new(GV_MEM_GENERAL, sizeof *row + key.len);
    if (row == NULL || gv_map_put(&rows_by_key, key, row) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, row);
        return NULL;
    }
    memcpy(row->key, key.data, key.len);
    row->key_bytes = key.len;
    row->windows.first_ms = now_ms;
    row->windows.last_ms = now_ms;
    row->place = row_count;
    rows[row_count++] = row;
    gv_list_add(&by_use, &row->link);
    return row;
}

/* The clocks of two loops differ a little, so `now_ms` may be before the last request. */
static void advance(struct windows *windows, uint64_t now_ms)
{
    uint64_t from_ms = windows->last_ms - windows->first_ms;
    windows->last_ms = now_ms > windows->last_ms ? now_ms : windows->last_ms;
    uint64_t to_ms = windows->last_ms - windows->first_ms;
    if (to_ms / MINUTE_MS == from_ms / MINUTE_MS) {
        return;
    }
    for (uint32_t w = 0; w < GV_PREFILL_WINDOWS; w++) {
        uint64_t span_ms = gv_prefill_windows_s[w] * UINT64_C(1000);
        uint64_t steps = to_ms / span_ms - from_ms / span_ms;
        for (uint32_t i = 0; i < GV_PREFILL_SUM_COUNT; i++) {
            windows->current[w][i] += (float)windows->minute[i];
            if (steps > 0) {
                windows->earlier[w][i] = steps == 1 ? windows->current[w][i] : 0;
                windows->current[w][i] = 0;
            }
        }
    }
    memset(windows->minute, 0, sizeof windows->minute);
}

static void add(uint64_t *sum, struct gv_metric *cell, uint64_t amount)
{
    if (amount > 0) {
        *sum += amount;
        gv_metric_add(cell, amount);
    }
}

static void count(uint64_t sums[GV_PREFILL_SUM_COUNT], const struct series *series,
                  const struct gv_attribution *attribution)
{
    const uint64_t *tokens = attribution->tokens;
    bool is_all_new = attribution->cause == GV_PREFILL_NEW;
    sums[GV_PREFILL_SUM_REQUESTS] += 1;
    add(&sums[GV_PREFILL_SUM_CACHED], series->cached, attribution->cached_tokens);
    add(&sums[GV_PREFILL_SUM_LOADED], series->loaded, attribution->loaded_tokens);
    sums[GV_PREFILL_SUM_PREDICTED] += attribution->is_estimated ? attribution->cached_tokens : 0;
    for (uint32_t i = 0; i < (is_all_new ? 1 : GV_PREFILL_CAUSE_COUNT); i++) {
        uint32_t summed_as = i < GV_PREFILL_PARTIAL_BLOCK ? i : GV_PREFILL_NEW;
        add(&sums[GV_PREFILL_SUM_TOKENS + summed_as], series->tokens[i], tokens[i]);
        sums[GV_PREFILL_SUM_ESTIMATED] += attribution->is_estimated ? tokens[i] : 0;
    }
    if (is_all_new) {
        return;
    }
    sums[GV_PREFILL_SUM_PARTIAL] += tokens[GV_PREFILL_PARTIAL_BLOCK];
    sums[GV_PREFILL_SUM_BLOCK_SIZES] +=
        tokens[GV_PREFILL_PARTIAL_BLOCK] * attribution->block_tokens;
    add(&sums[GV_PREFILL_SUM_AGES], series->ages, tokens[GV_PREFILL_EVICTED] * attribution->age_s);
    for (uint32_t i = 0; i < GV_LARGER_CACHES; i++) {
        add(&sums[GV_PREFILL_SUM_AVOIDABLE + i], series->avoidable[i],
            attribution->avoidable_tokens[i]);
    }
    for (enum gv_section i = 0; i < GV_SECTION_COUNT; i++) {
        if (tokens[gv_prefill_cause_of(i)] > 0) {
            sums[GV_PREFILL_SUM_CHANGES + i] += 1;
            sums[GV_PREFILL_SUM_OFFSETS + i] += attribution->change_bytes;
        }
    }
}

void gv_prefill_totals_add(const struct gv_prefill_sender *sender,
                           const struct gv_attribution *attribution,
                           struct gv_prefill_labels labels, uint64_t now_ms)
{
    gv_mutex_lock(&lock);
    if (by_use.next == NULL) {
        open_tables();
    }
    struct row *row = row_of(sender, GV_PREFILL_SENDERS_MAX, now_ms);
    if (row == NULL) {
        const struct gv_prefill_sender others = others_of(sender);
        row = row_of(&others, GV_PREFILL_SENDERS_MAX + OTHERS_MAX, now_ms);
    }
    if (row != NULL) {
        if (row->series.cached == NULL || row->series.drop_count != gv_metric_drop_count()) {
            look_up(&row->series, unpack(row->key).names[GV_PREFILL_TENANT], labels);
        }
        gv_list_remove(&row->link);
        gv_list_add(&by_use, &row->link);
        advance(&row->windows, now_ms);
        count(row->windows.minute, &row->series, attribution);
    }
    gv_mutex_unlock(&lock);
}

/* The lock is taken for one row at a time, so that requests do not wait. */
static bool copy_row(uint32_t place, struct windows *windows, uint8_t key[KEY_BYTES])
{
    gv_mutex_lock(&lock);
    bool exists = place < row_count;
    if (exists) {
        *windows = rows[place]->windows;
        memcpy(key, rows[place]->key, rows[place]->key_bytes);
    }
    gv_mutex_unlock(&lock);
    return exists;
}

void gv_prefill_totals_each(uint32_t window, uint64_t now_ms,
                            void (*on_sender)(void *owner, const struct gv_prefill_sender *sender,
                                              const struct gv_prefill_sums *sums),
                            void *owner)
{
    uint64_t span_ms = gv_prefill_windows_s[window] * UINT64_C(1000);
    struct windows windows;
    uint8_t key[KEY_BYTES];
    for (uint32_t place = 0; copy_row(place, &windows, key); place++) {
        if (windows.last_ms + span_ms <= now_ms) {
            continue;
        }
        struct gv_prefill_sums sums;
        const struct gv_prefill_sender sender = unpack(key);
        advance(&windows, now_ms);
        double overlap =
            1 - (double)((windows.last_ms - windows.first_ms) % span_ms) / (double)span_ms;
        for (uint32_t i = 0; i < GV_PREFILL_SUM_COUNT; i++) {
            sums.of[i] = (double)windows.minute[i] + windows.current[window][i] +
                         overlap * windows.earlier[window][i];
        }
        on_sender(owner, &sender, &sums);
    }
}

/* usage_totals.c - see usage_totals.h. Rows are never removed, so counters never go down. */
#include "grapevine/proxy/usage_totals.h"

#include "grapevine/base/lock.h"
#include "grapevine/base/metric.h"
#include "proxy/telemetry/pair_table.h"

#define MINUTE_MS 60000u

struct row {
    struct gv_pair pair;
    struct gv_usage_totals_row sums;
    struct gv_metric *cells[GV_USAGE_TOTALS_COUNT]; /* NULL in the table of keys */
    uint64_t last_ms;
    uint64_t tokens, earlier_tokens; /* in the minute of `last_ms`, and in the one before */
};

GV_METRIC(ended_family, COUNTER, "gv_tenant_ended_total",
          "Requests of tenants that have ended, in whatever way.", .labels = {"tenant", "model"},
          .shown = GV_SHOWN_ONCE_USED);
GV_METRIC(limited_family, COUNTER, "gv_tenant_limited_total",
          "Requests that a rate limit of their tenant has rejected.", .labels = {"tenant", "model"},
          .shown = GV_SHOWN_ONCE_USED);
GV_METRIC(
    tokens_family, COUNTER, "gv_tenant_tokens_total",
    "Tokens of tenants; the other kinds are parts of prompt and output.",
    .labels = {"tenant", "model", "kind"}, .shown = GV_SHOWN_ONCE_USED,
    .remark =
        "`kind` is `prompt`, `output`, `cached`, `estimated`, or `unreported`: prompt tokens whose "
        "cached part the engine did not report. Here and in "
        "`gv_tenant_ended_total` and `gv_tenant_limited_total`, only the first "
        "--tenant-metrics-max pairs of tenant and model have series; later ones are `(other)`.");

static struct gv_mutex lock = {PTHREAD_MUTEX_INITIALIZER};
static struct gv_pair_table tables[GV_USAGE_TOTALS_TABLE_COUNT];
static struct row others[GV_USAGE_TOTALS_TABLE_COUNT];

static void open_cells(struct row *row, const char *tenant, const char *model)
{
    static const char *const kinds[GV_USAGE_TOTALS_COUNT] = {
        [GV_USAGE_TOTALS_PROMPT] = "prompt",
        [GV_USAGE_TOTALS_CACHED] = "cached",
        [GV_USAGE_TOTALS_OUTPUT] = "output",
        [GV_USAGE_TOTALS_ESTIMATED] = "estimated",
        [GV_USAGE_TOTALS_UNREPORTED] = "unreported"};
    row->cells[GV_USAGE_TOTALS_REQUESTS] = GV_CELL(ended_family, tenant, model);
    row->cells[GV_USAGE_TOTALS_LIMITED] = GV_CELL(limited_family, tenant, model);
    for (unsigned i = GV_USAGE_TOTALS_PROMPT; i < GV_USAGE_TOTALS_COUNT; i++) {
        row->cells[i] = GV_CELL(tokens_family, tenant, model, kinds[i]);
    }
}

/* Move the row's two one-minute windows forward to `now_ms`. The clocks of two loops differ a
 * little, so `now_ms` may be before the last request. */
static void advance_windows(struct row *row, uint64_t now_ms)
{
    if (now_ms > row->last_ms) {
        uint64_t minutes = now_ms / MINUTE_MS - row->last_ms / MINUTE_MS;
        if (minutes > 0) {
            row->earlier_tokens = minutes == 1 ? row->tokens : 0;
            row->tokens = 0;
        }
        row->last_ms = now_ms;
    }
}

static void add(struct row *row, const uint64_t counts[GV_USAGE_TOTALS_COUNT], uint64_t now_ms)
{
    advance_windows(row, now_ms);
    row->tokens += counts[GV_USAGE_TOTALS_PROMPT] + counts[GV_USAGE_TOTALS_OUTPUT];
    for (unsigned i = 0; i < GV_USAGE_TOTALS_COUNT; i++) {
        row->sums.counts[i] += counts[i];
        if (counts[i] > 0 && row->cells[i] != NULL) {
            gv_metric_add(row->cells[i], counts[i]);
        }
    }
}

void gv_usage_totals_add(const struct gv_usage_totals_request *request, uint32_t series_max,
                         uint64_t now_ms)
{
    if (request->tenant.len == 0 && request->key.len == 0) {
        return;
    }
    const struct gv_spent *spent = &request->spent;
    const uint64_t counts[GV_USAGE_TOTALS_COUNT] = {
        [GV_USAGE_TOTALS_REQUESTS] = !request->is_late_bill,
        [GV_USAGE_TOTALS_LIMITED] = request->is_limited,
        [GV_USAGE_TOTALS_PROMPT] = spent->prompt_tokens,
        [GV_USAGE_TOTALS_CACHED] = spent->cached_tokens,
        [GV_USAGE_TOTALS_OUTPUT] = spent->output_tokens,
        [GV_USAGE_TOTALS_ESTIMATED] = (spent->is_prompt_estimated ? spent->prompt_tokens : 0) +
                                      (spent->is_output_estimated ? spent->output_tokens : 0),
        [GV_USAGE_TOTALS_UNREPORTED] = spent->has_cached ? 0 : spent->prompt_tokens};
    struct gv_pair_table *models = &tables[GV_USAGE_TOTALS_MODELS];
    struct gv_pair_table *keys = &tables[GV_USAGE_TOTALS_KEYS];
    gv_mutex_lock(&lock);
    if (models->newest == NULL) {
        gv_pair_table_init(models, GV_USAGE_TOTALS_MODEL_ROWS_MAX,
                           &others[GV_USAGE_TOTALS_MODELS].pair, sizeof(struct row));
        gv_pair_table_init(keys, GV_USAGE_TOTALS_KEY_ROWS_MAX, &others[GV_USAGE_TOTALS_KEYS].pair,
                           sizeof(struct row));
    }
    struct row *row = (struct row *)gv_pair_table_get(models, request->tenant, request->model);
    if (row->cells[0] == NULL) {
        const struct gv_pair *labels =
            models->rows.count <= series_max ? &row->pair : models->other;
        open_cells(row, labels->tenant, labels->name);
    }
    add(row, counts, now_ms);
    if (request->key.len > 0) {
        add((struct row *)gv_pair_table_get(keys, request->tenant, request->key), counts, now_ms);
    }
    gv_mutex_unlock(&lock);
}

void gv_usage_totals_each(enum gv_usage_totals_table table, uint64_t now_ms,
                          void (*on_row)(void *owner, const struct gv_usage_totals_row *row),
                          void *owner)
{
    gv_mutex_lock(&lock);
    const struct gv_pair *next = tables[table].newest;
    gv_mutex_unlock(&lock);
    while (next != NULL) {
        gv_mutex_lock(&lock); /* for one row at a time, so that requests do not wait */
        struct row row = *(const struct row *)next;
        gv_mutex_unlock(&lock);
        row.sums.tenant = row.pair.tenant;
        row.sums.name = row.pair.name;
        row.sums.idle_ms = now_ms > row.last_ms ? now_ms - row.last_ms : 0;
        advance_windows(&row, now_ms);
        /* A sliding window: the previous minute counts as far as it is in the last 60 s. */
        uint64_t overlap_ms = MINUTE_MS - row.last_ms % MINUTE_MS;
        row.sums.tokens_per_min = row.tokens + row.earlier_tokens * overlap_ms / MINUTE_MS;
        if (row.sums.counts[GV_USAGE_TOTALS_REQUESTS] > 0) {
            on_row(owner, &row.sums);
        }
        next = row.pair.next;
    }
}

/* stores.c - see stores.h and store_table.h. */
#include "grapevine/base/switch.h"
#include "grapevine/routing/fingerprint.h"
#include "grapevine/routing/workers/labels.h"
#include "routing/estimation/load_table.h"

#define COST_BITS 8
#define COST_ONE  ((1U << COST_BITS) - 1)
/* A sample moves the cost by this share of their difference. One stray miss must not end the use of
 * a store, but two in a row do: a cost of 0.1 rises to 0.4, and then to 0.6. */
#define SAMPLE_GAIN (1.0 / 3)
/* The row of a store without members is kept for this long, as their worker indexes are. A reading
 * from another node may be dated at most this far into the future. */
#define KEPT_MS 600000u

const char *gv_store_kind_name(enum gv_store_kind kind)
{
    static const char *const names[] = {"none", "presumed", "named", "peers"};
    return names[kind];
}

uint32_t gv_stores_count(const struct gv_load_table *load)
{
    return load->stores.count;
}

uint32_t gv_store_number(const struct gv_load_table *load, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return load->lines[worker].store;
}

struct gv_store gv_store_of(const struct gv_load_table *load, uint32_t worker)
{
    const struct gv_store_row *row = &load->stores.rows[gv_store_number(load, worker)];
    uint64_t reading = row->reading;
    struct gv_store store = {.kind = row->kind, .is_measured = reading != 0};
    store.cost = store.is_measured                ? (double)(reading & COST_ONE) / COST_ONE
                 : store.kind > GV_STORE_PRESUMED ? GV_TIER_COST_USUAL * GV_TIER_DISK
                                                  : 1;
    return store;
}

static void keep_later(_Atomic uint64_t *kept, uint64_t reading)
{
    uint64_t known = *kept;
    while (known < reading && !atomic_compare_exchange_weak(kept, &known, reading)) {
    }
}

/* ---- membership ---- */

static enum gv_store_kind kind_of(struct gv_load_table *load, const struct gv_worker *worker,
                                  struct gv_slice name, bool is_presumed)
{
    if (worker->pool == GV_POOL_DECODE || worker->provider != NULL) {
        return GV_STORE_NONE;
    }
    if (name.len > 0 && !gv_switch_is_off(name)) {
        return GV_STORE_NAMED;
    }
    if (gv_engine_cache_told(gv_load_cache(load, worker->index)).peer_port > 0) {
        return GV_STORE_PEERS;
    }
    return is_presumed && name.len == 0 ? GV_STORE_PRESUMED : GV_STORE_NONE;
}

/* Find or take the row of a store. Returns 0 if the table is full. */
static uint32_t open_row(struct gv_store_table *table, uint64_t hash, uint64_t now_ms)
{
    uint32_t unused = table->count + 1;
    for (uint32_t i = table->count; i > 0; i--) {
        if (table->rows[i].hash == hash) {
            return i;
        }
        unused = table->rows[i].seen_at_ms + KEPT_MS < now_ms ? i : unused;
    }
    if (unused > GV_STORES_MAX) {
        return 0;
    }
    table->rows[unused].hash = hash;
    table->rows[unused].reading = 0;
    table->count += unused > table->count;
    return unused;
}

void gv_store_join(struct gv_load_table *load, const struct gv_worker *worker, bool is_presumed,
                   uint64_t now_ms)
{
    struct gv_store_table *table = &load->stores;
    struct cell *cell = cell_at(load, worker->index);
    struct gv_slice name = gv_worker_label(worker, GV_LABEL_KV_STORE);
    enum gv_store_kind kind = kind_of(load, worker, name, is_presumed);
    uint32_t before = gv_store_number(load, worker->index);
    uint32_t number = 0;
    if (kind != GV_STORE_NONE) {
        uint64_t hash = gv_fingerprint_rendezvous((uint64_t)kind * GV_POOL_COUNT + worker->pool,
                                                  gv_slice_text(gv_worker_first_model(worker)));
        hash = kind == GV_STORE_NAMED ? gv_fingerprint_rendezvous(hash, name) : hash;
        number = table->rows[before].hash == hash ? before : open_row(table, hash, now_ms);
    }
    if (before != 0 && before != number) {
        cell->store_reading = cell->own_store_reading = 0;
    }
    if (number != 0) {
        table->rows[number].kind = kind;
        table->rows[number].seen_at_ms = now_ms;
        keep_later(&table->rows[number].reading, cell->store_reading);
        cell->store_reading = table->rows[number].reading;
    }
    line_at(load, worker->index)->store = number;
}

/* ---- trials ---- */

bool gv_store_is_due_for_trial(const struct gv_load_table *load, uint32_t worker, uint64_t wall_ms)
{
    const struct gv_store_row *row = &load->stores.rows[gv_store_number(load, worker)];
    struct gv_store store = gv_store_of(load, worker);
    if (store.kind == GV_STORE_NONE || store.kind == GV_STORE_PEERS || gv_store_works(store)) {
        return false;
    }
    /* An uncertain sample lowers the cost only a little, so a good one calls for the next. */
    uint64_t reading = row->reading;
    return wall_ms >= row->used_wall_ms + GV_STORE_TRIAL_MS &&
           (reading == row->promising || wall_ms >= (reading >> COST_BITS) + GV_STORE_RETRIAL_MS);
}

void gv_store_note_use(struct gv_load_table *load, uint32_t worker, uint64_t wall_ms)
{
    load->stores.rows[gv_store_number(load, worker)].used_wall_ms = wall_ms;
}

/* ---- readings ---- */

void gv_store_add_sample(struct gv_load_table *load, uint32_t worker, double sample, double weight,
                         uint64_t wall_ms)
{
    uint32_t number = gv_store_number(load, worker);
    if (number == 0) {
        return;
    }
    struct gv_store store = gv_store_of(load, worker);
    /* A late first token may have many causes, but an early one only a working store. */
    double gain = sample < store.cost && !gv_store_works(store) ? 1 : SAMPLE_GAIN;
    double cost = store.cost + gain * weight * (sample - store.cost);
    uint64_t last_ms = load->stores.rows[number].reading >> COST_BITS;
    uint64_t reading = (wall_ms > last_ms ? wall_ms : last_ms + 1) << COST_BITS |
                       (uint64_t)lround(cost * COST_ONE);
    keep_later(&load->stores.rows[number].reading, reading);
    keep_later(&cell_at(load, worker)->own_store_reading, reading);
    if (gv_store_works((struct gv_store){.kind = store.kind, .cost = sample})) {
        load->stores.rows[number].promising = reading;
        load->stores.rows[number].used_wall_ms = 0;
    }
}

uint64_t gv_store_own_reading(const struct gv_load_table *load, uint32_t worker)
{
    return load->cells[worker].own_store_reading;
}

void gv_store_receive(struct gv_load_table *load, uint32_t worker, uint64_t reading,
                      uint64_t wall_ms)
{
    uint32_t number = gv_store_number(load, worker);
    if (reading >> COST_BITS <= wall_ms + KEPT_MS) {
        keep_later(number != 0 ? &load->stores.rows[number].reading
                               : &cell_at(load, worker)->store_reading,
                   reading);
    }
}

/* not_now.c - see routing/health/not_now.h. */
#include "grapevine/routing/health/not_now.h"

#include "routing/estimation/load_table.h"

#define HALT_BITS     4u
#define ORDER_MAX_MS  (UINT64_C(1) << 52)
#define SEQUENCES_MAX (1u << 24) /* a limit above this is none */
#define DOUBLINGS_MAX 3u         /* of the patience */

static_assert(GV_HALT_ALL < 1u << HALT_BITS);

static const struct not_now *state_of(const struct gv_load_table *table, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return &table->cells[worker].not_now;
}

static void store_if_greater(_Atomic uint64_t *place, uint64_t value)
{
    uint64_t known = *place;
    while (known < value && !atomic_compare_exchange_weak(place, &known, value)) {
    }
}

/* ---- queue limits ---- */

static void keep_limit(struct gv_load_table *table, struct not_now *state, uint64_t now_ms)
{
    state->limited_until_ms =
        now_ms + (state->is_brief ? GV_NOT_NOW_BRIEF_MS : GV_NOT_NOW_MEMORY_MS);
    store_if_greater(&table->limited_until_ms, state->limited_until_ms);
}

static void set_limit(struct gv_load_table *table, struct not_now *state, uint32_t sequences,
                      uint64_t now_ms)
{
    state->limit = sequences;
    state->raise = 0;
    state->held_ms = 0;
    state->held_at_ms = now_ms;
    keep_limit(table, state, now_ms);
}

void gv_not_now_refuse(struct gv_load_table *table, uint32_t worker, uint32_t sequences,
                       bool is_brief, uint64_t now_ms)
{
    struct not_now *state = &cell_at(table, worker)->not_now;
    bool is_limited = now_ms < state->limited_until_ms;
    /* The other requests that were sent with this one may still count, and be refused next. */
    if (is_limited && state->raise == 0 && sequences > state->limit) {
        sequences = state->limit;
    }
    if (!is_limited || sequences != state->shown) {
        state->doublings = 0;
    } else if (state->raise > 0 && state->doublings < DOUBLINGS_MAX) {
        state->doublings += 1;
    }
    /* An engine that refuses the only request is filled by clients that the cluster cannot see. */
    state->is_brief = is_brief || sequences == 0;
    state->shown = sequences;
    set_limit(table, state, sequences, now_ms);
}

static bool has_lasting_limit(const struct not_now *state, uint64_t now_ms)
{
    return now_ms < state->limited_until_ms && !state->is_brief;
}

uint32_t gv_not_now_shown_limit(const struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    const struct not_now *state = state_of(table, worker);
    return has_lasting_limit(state, now_ms) && state->raise <= 1 ? state->shown : 0;
}

uint32_t gv_not_now_limit(const struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    const struct not_now *state = state_of(table, worker);
    return has_lasting_limit(state, now_ms) ? state->limit : 0;
}

void gv_not_now_adopt_limit(struct gv_load_table *table, uint32_t worker, uint32_t sequences,
                            uint64_t now_ms)
{
    struct not_now *state = &cell_at(table, worker)->not_now;
    /* The reports of one burst fall towards the limit, so a lower one replaces an adopted one. */
    bool is_news =
        now_ms >= state->limited_until_ms || (state->shown == 0 && sequences < state->limit);
    if (sequences > 0 && sequences <= SEQUENCES_MAX && is_news) {
        state->is_brief = false;
        state->shown = 0;
        state->doublings = 0;
        set_limit(table, state, sequences, now_ms);
    }
}

bool gv_not_now_has_limits(const struct gv_load_table *table, uint64_t now_ms)
{
    return now_ms < atomic_load_explicit(&table->limited_until_ms, memory_order_relaxed);
}

/* A request that exceeds the limit by itself needs one free place, like any other. The engine then
 * decides. If it waited for room, it would block its queue for good. */
static bool fits(const struct gv_load_table *table, uint32_t worker, uint32_t sequences,
                 uint64_t now_ms)
{
    const struct not_now *state = state_of(table, worker);
    uint32_t limit = state->limit;
    return now_ms >= state->limited_until_ms ||
           gv_load_sequences(gv_load_get(table, worker)) + (sequences > limit ? 1 : sequences) <=
               limit;
}

bool gv_not_now_has_room(const struct gv_load_table *table, const struct gv_worker *target,
                         uint32_t sequences, uint64_t now_ms)
{
    return fits(table, target->index, sequences, now_ms) &&
           (!target->is_rank || fits(table, target->engine, sequences, now_ms));
}

/* Only the time between holds that follow each other closely counts. So a limit is not tried by
 * the first requests of each burst. */
static void note_hold(struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    struct not_now *state = &cell_at(table, worker)->not_now;
    uint64_t last_ms = state->held_at_ms;
    if (now_ms <= last_ms ||
        !atomic_compare_exchange_strong(&state->held_at_ms, &last_ms, now_ms)) {
        return;
    }
    if (state->is_brief || now_ms - last_ms <= GV_NOT_NOW_STEP_MS) {
        state->held_ms += now_ms - last_ms;
    }
    uint32_t patience_ms = state->is_brief || state->raise > 0
                               ? GV_NOT_NOW_STEP_MS
                               : GV_NOT_NOW_PATIENCE_MS << state->doublings;
    if (state->held_ms >= patience_ms && state->limit < SEQUENCES_MAX) {
        state->held_ms = 0;
        state->raise = state->raise > 0 ? 2 * state->raise : 1;
        state->limit += state->raise;
    }
    keep_limit(table, state, now_ms);
}

void gv_not_now_note_hold(struct gv_load_table *table, const struct gv_worker *target,
                          uint32_t sequences, uint64_t now_ms)
{
    if (!fits(table, target->index, sequences, now_ms)) {
        note_hold(table, target->index, now_ms);
    }
    if (target->is_rank && !fits(table, target->engine, sequences, now_ms)) {
        note_hold(table, target->engine, now_ms);
    }
}

/* ---- away ---- */

void gv_not_now_set_away(struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    store_if_greater(&cell_at(table, worker)->not_now.away_until_ms, now_ms + GV_NOT_NOW_AWAY_MS);
    store_if_greater(&table->away_until_ms, now_ms + GV_NOT_NOW_AWAY_MS);
}

/* Every decision asks this of all workers, so their cells are read only if one is away. */
bool gv_not_now_is_away(const struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    return now_ms < atomic_load_explicit(&table->away_until_ms, memory_order_relaxed) &&
           now_ms < state_of(table, worker)->away_until_ms;
}

/* ---- orders ---- */

struct gv_order gv_not_now_order(const struct gv_load_table *table, uint32_t worker)
{
    uint64_t word = state_of(table, worker)->order;
    return (struct gv_order){.at_ms = word >> HALT_BITS, .halts = (unsigned)(word & GV_HALT_ALL)};
}

/* Halts that a later release may add are dropped. */
void gv_not_now_merge_order(struct gv_load_table *table, uint32_t worker, struct gv_order order)
{
    if (order.at_ms > 0 && order.at_ms < ORDER_MAX_MS) {
        store_if_greater(&cell_at(table, worker)->not_now.order,
                         order.at_ms << HALT_BITS | (order.halts & GV_HALT_ALL));
    }
}

/* It is two ms later than the known order, because the end of that one is one ms later. */
void gv_not_now_give_order(struct gv_load_table *table, uint32_t worker, unsigned begins,
                           unsigned ends, uint64_t wall_ms)
{
    struct gv_order known = gv_not_now_order(table, worker);
    gv_not_now_merge_order(
        table, worker,
        (struct gv_order){.at_ms = wall_ms > known.at_ms + 2 ? wall_ms : known.at_ms + 2,
                          .halts = (known.halts & ~ends) | begins});
}

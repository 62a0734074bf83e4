/* activity.c - see activity.h. */
#include "grapevine/routing/health/activity.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/wanted_models.h"
#include <stdatomic.h>

struct cell {
    _Atomic uint64_t last_ms[GV_ACTIVITY_EVENT_COUNT];
    _Atomic uint64_t closed_since_ms;
    _Atomic uint64_t awaited_at_ms;    /* the last call of gv_activity_await() */
    _Atomic uint64_t awaited_since_ms; /* since then there was no pause between calls */
    _Atomic uint64_t full_until_ms;    /* of the worker with this index, not of its engine */
    _Atomic bool was_ready;
    _Atomic bool is_withheld;
    _Atomic bool is_paused;
};

struct reached {
    uint32_t name_hash;
    struct gv_addr addr; /* family 0: none */
};

struct gv_activity {
    struct gv_wanted_models *wanted; /* owned */
    _Atomic uint64_t model_missed_at_ms;
    _Atomic uint64_t models_listed_at_ms;
    _Atomic uint64_t full_until_ms; /* the maximum of all cells' `full_until_ms` */
    struct cell cells[GV_WORKERS_MAX];
    struct gv_mutex lock; /* guards `reached` */
    struct reached reached[GV_WORKERS_MAX];
};

enum gv_err gv_activity_new(struct gv_activity **activity)
{
    struct gv_activity *made = gv_mem_new(GV_MEM_REGISTRY, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->wanted = gv_wanted_models_new();
    if (made->wanted == NULL) {
        gv_mem_free(GV_MEM_REGISTRY, made);
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    *activity = made;
    return GV_OK;
}

void gv_activity_free(struct gv_activity *activity)
{
    if (activity != NULL) {
        gv_wanted_models_free(activity->wanted);
        gv_mutex_deinit(&activity->lock);
    }
    gv_mem_free(GV_MEM_REGISTRY, activity);
}

static struct cell *cell_at(struct gv_activity *activity, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    return &activity->cells[engine];
}

static uint64_t load_ms(const _Atomic uint64_t *at_ms)
{
    return atomic_load_explicit(at_ms, memory_order_relaxed);
}

/* Each value is written at most once per millisecond, so that loops do not contend for the cache
 * line. A loop with a slightly older time may set it back, which does no harm. */
static void store_if_later(_Atomic uint64_t *at_ms, uint64_t now_ms)
{
    if (load_ms(at_ms) < now_ms) {
        atomic_store_explicit(at_ms, now_ms, memory_order_relaxed);
    }
}

void gv_activity_reset(struct gv_activity *activity, uint32_t engine)
{
    struct cell *cell = cell_at(activity, engine);
    atomic_store_explicit(&cell->closed_since_ms, 0, memory_order_relaxed);
    atomic_store_explicit(&cell->awaited_at_ms, 0, memory_order_relaxed);
    atomic_store_explicit(&cell->awaited_since_ms, 0, memory_order_relaxed);
    atomic_store_explicit(&cell->was_ready, false, memory_order_relaxed);
    atomic_store_explicit(&cell->is_withheld, false, memory_order_relaxed);
    atomic_store_explicit(&cell->is_paused, false, memory_order_relaxed);
    for (uint32_t i = 0; i < GV_ACTIVITY_EVENT_COUNT; i++) {
        atomic_store_explicit(&cell->last_ms[i], 0, memory_order_relaxed);
    }
}

void gv_activity_note(struct gv_activity *activity, enum gv_activity_event event, uint32_t engine,
                      uint64_t now_ms)
{
    store_if_later(&cell_at(activity, engine)->last_ms[event], now_ms);
}

uint64_t gv_activity_last(const struct gv_activity *activity, enum gv_activity_event event,
                          uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    return load_ms(&activity->cells[engine].last_ms[event]);
}

void gv_activity_note_port(struct gv_activity *activity, uint32_t engine, bool is_open,
                           uint64_t now_ms)
{
    _Atomic uint64_t *since_ms = &cell_at(activity, engine)->closed_since_ms;
    if (is_open != (load_ms(since_ms) == 0)) {
        atomic_store_explicit(since_ms, is_open ? 0 : now_ms, memory_order_relaxed);
    }
}

uint64_t gv_activity_closed_since(const struct gv_activity *activity, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    return load_ms(&activity->cells[engine].closed_since_ms);
}

void gv_activity_refuse(struct gv_activity *activity, uint32_t worker, uint64_t now_ms)
{
    store_if_later(&cell_at(activity, worker)->full_until_ms, now_ms + GV_ACTIVITY_FULL_MS);
    store_if_later(&activity->full_until_ms, now_ms + GV_ACTIVITY_FULL_MS);
}

bool gv_activity_is_full(const struct gv_activity *activity, uint32_t worker, uint64_t now_ms)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return now_ms < load_ms(&activity->cells[worker].full_until_ms);
}

bool gv_activity_is_any_full(const struct gv_activity *activity, uint64_t now_ms)
{
    return now_ms < load_ms(&activity->full_until_ms);
}

void gv_activity_approve(struct gv_activity *activity, uint32_t engine)
{
    atomic_store_explicit(&cell_at(activity, engine)->was_ready, true, memory_order_relaxed);
    atomic_store_explicit(&cell_at(activity, engine)->is_withheld, false, memory_order_relaxed);
    gv_activity_note_pause(activity, engine, false);
}

void gv_activity_withhold(struct gv_activity *activity, uint32_t engine)
{
    atomic_store_explicit(&cell_at(activity, engine)->is_withheld, true, memory_order_relaxed);
}

bool gv_activity_is_withheld(const struct gv_activity *activity, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    return atomic_load_explicit(&activity->cells[engine].is_withheld, memory_order_relaxed);
}

void gv_activity_note_pause(struct gv_activity *activity, uint32_t engine, bool is_paused)
{
    atomic_store_explicit(&cell_at(activity, engine)->is_paused, is_paused, memory_order_relaxed);
}

bool gv_activity_is_paused(const struct gv_activity *activity, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    return atomic_load_explicit(&activity->cells[engine].is_paused, memory_order_relaxed);
}

bool gv_activity_was_ready(const struct gv_activity *activity, uint32_t engine)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    return atomic_load_explicit(&activity->cells[engine].was_ready, memory_order_relaxed);
}

static bool is_fresh(uint64_t said_at_ms, uint64_t now_ms)
{
    return said_at_ms != 0 && now_ms < said_at_ms + 5 * GV_ACTIVITY_TICK_MS;
}

void gv_activity_await(struct gv_activity *activity, uint32_t engine, uint64_t now_ms)
{
    struct cell *cell = cell_at(activity, engine);
    uint64_t at_ms = atomic_load_explicit(&cell->awaited_at_ms, memory_order_acquire);
    if (!is_fresh(at_ms, now_ms)) {
        atomic_store_explicit(&cell->awaited_since_ms, now_ms, memory_order_relaxed);
    }
    /* This releases the start of the wait. With that of an earlier wait, a reader would conclude
     * that the engine has been silent for the whole pause. */
    if (at_ms < now_ms) {
        atomic_store_explicit(&cell->awaited_at_ms, now_ms, memory_order_release);
    }
}

bool gv_activity_is_awaited(const struct gv_activity *activity, uint32_t engine, uint64_t now_ms,
                            uint64_t *since_ms)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    const struct cell *cell = &activity->cells[engine];
    uint64_t at_ms = atomic_load_explicit(&cell->awaited_at_ms, memory_order_acquire);
    *since_ms = load_ms(&cell->awaited_since_ms);
    return is_fresh(at_ms, now_ms);
}

bool gv_activity_is_silent(const struct gv_activity *activity, uint32_t engine)
{
    return gv_activity_last(activity, GV_ACTIVITY_FOUND_SILENT, engine) >
           gv_activity_last(activity, GV_ACTIVITY_HEARD, engine);
}

void gv_activity_reach(struct gv_activity *activity, uint32_t engine, uint32_t name_hash,
                       const struct gv_addr *addr)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    gv_mutex_lock(&activity->lock);
    activity->reached[engine] = (struct reached){.name_hash = name_hash, .addr = *addr};
    gv_mutex_unlock(&activity->lock);
}

bool gv_activity_reached_at(struct gv_activity *activity, uint32_t engine, uint32_t name_hash,
                            struct gv_addr *addr)
{
    GV_ASSERT(engine < GV_WORKERS_MAX);
    gv_mutex_lock(&activity->lock);
    struct reached reached = activity->reached[engine];
    gv_mutex_unlock(&activity->lock);
    bool is_known = reached.addr.family != 0 && reached.name_hash == name_hash;
    if (is_known) {
        *addr = reached.addr;
    }
    return is_known;
}

struct gv_wanted_models *gv_activity_wanted_models(struct gv_activity *activity)
{
    return activity->wanted;
}

void gv_activity_miss_model(struct gv_activity *activity, uint64_t now_ms)
{
    store_if_later(&activity->model_missed_at_ms, now_ms);
}

uint64_t gv_activity_model_missed_at(const struct gv_activity *activity)
{
    return load_ms(&activity->model_missed_at_ms);
}

/* Whoever reads the time must also see the view of the registry that has these models. */
void gv_activity_list_models(struct gv_activity *activity, uint64_t at_ms)
{
    atomic_store_explicit(&activity->models_listed_at_ms, at_ms, memory_order_release);
}

uint64_t gv_activity_models_listed_at(const struct gv_activity *activity)
{
    return atomic_load_explicit(&activity->models_listed_at_ms, memory_order_acquire);
}

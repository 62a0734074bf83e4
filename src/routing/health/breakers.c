/*
 * breakers.c - see breakers.h. Each breaker is guarded by a lock, and mirrored in one atomic word.
 *
 * The word has the state, the epoch, and whether there are failures in the window. While a breaker
 * is closed and has no failures, a success changes nothing whatever its epoch, so it needs no lock.
 */
#include "grapevine/routing/health/breakers.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/workers/worker.h"
#include <stdatomic.h>

#define LOCK_COUNT  64u /* lock striping: several workers share a lock */
#define STATE_MASK  UINT64_C(3)
#define TAINTED_BIT UINT64_C(4) /* there are failures in the window */
#define EPOCH_SHIFT 3u

/* Size of the table of failed requests; a new entry replaces an older one with the same hash. */
#define FAILURES_KEPT 4096u
/* The time of the failure in seconds; the other bits are of the hash. */
#define FAILURE_S_MASK UINT64_C(0xffffff)
#define WORKER_SPREAD  UINT64_C(0x9e3779b97f4a7c15)

struct gv_breakers {
    struct gv_breaker_limits limits;
    struct gv_pairings *pairings; /* owned */
    struct gv_mutex locks[LOCK_COUNT];
    _Atomic uint64_t failures[FAILURES_KEPT];
    _Atomic uint64_t words[GV_WORKERS_MAX];     /* written with the lock held; every decision reads
                                                   those of all workers, so they are dense */
    _Atomic uint64_t handovers[GV_WORKERS_MAX]; /* struct gv_handovers: epoch << 32 | count */
    struct gv_breaker breakers[GV_WORKERS_MAX]; /* zeros until first used */
};

enum gv_err gv_breakers_new(struct gv_breaker_limits limits, struct gv_breakers **breakers)
{
    struct gv_breakers *made = gv_mem_new(GV_MEM_REGISTRY, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->pairings = gv_pairings_new();
    if (made->pairings == NULL) {
        gv_mem_free(GV_MEM_REGISTRY, made);
        return GV_ENOMEM;
    }
    made->limits = limits;
    for (uint32_t i = 0; i < LOCK_COUNT; i++) {
        gv_mutex_init(&made->locks[i]);
    }
    *breakers = made;
    return GV_OK;
}

void gv_breakers_free(struct gv_breakers *breakers)
{
    if (breakers == NULL) {
        return;
    }
    for (uint32_t i = 0; i < LOCK_COUNT; i++) {
        gv_mutex_deinit(&breakers->locks[i]);
    }
    gv_pairings_free(breakers->pairings);
    gv_mem_free(GV_MEM_REGISTRY, breakers);
}

static uint64_t word_at(const struct gv_breakers *breakers, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    return atomic_load_explicit(&breakers->words[worker], memory_order_acquire);
}

static enum gv_breaker_state state_in(uint64_t word)
{
    return (enum gv_breaker_state)(word & STATE_MASK);
}

static struct gv_breaker *lock(struct gv_breakers *breakers, uint32_t worker)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    struct gv_breaker *breaker = &breakers->breakers[worker];
    gv_mutex_lock(&breakers->locks[worker % LOCK_COUNT]);
    if (breaker->limits.trip_count == 0) {
        gv_breaker_init(breaker, breakers->limits);
    }
    return breaker;
}

/* Publish the breaker's new state and release the lock. The word still has the state before. */
static struct gv_breaker_turn unlock(struct gv_breakers *breakers, uint32_t worker)
{
    const struct gv_breaker *breaker = &breakers->breakers[worker];
    struct gv_breaker_turn turn = {gv_breakers_state(breakers, worker), breaker->state};
    uint64_t word = (uint64_t)breaker->epoch << EPOCH_SHIFT | (uint64_t)breaker->state |
                    (gv_breaker_remembers(breaker) ? TAINTED_BIT : 0);
    atomic_store_explicit(&breakers->words[worker], word, memory_order_release);
    gv_mutex_unlock(&breakers->locks[worker % LOCK_COUNT]);
    return turn;
}

void gv_breakers_reset(struct gv_breakers *breakers, uint32_t worker)
{
    struct gv_breaker *breaker = lock(breakers, worker);
    uint32_t epoch = breaker->epoch;
    gv_breaker_init(breaker, breakers->limits);
    breaker->epoch = epoch + 1;
    (void)gv_breakers_note_handover(breakers, worker, GV_BREAKER_GOOD);
    (void)unlock(breakers, worker);
}

bool gv_breakers_can_admit(struct gv_breakers *breakers, uint32_t worker, uint64_t now_ms)
{
    if (state_in(word_at(breakers, worker)) == GV_BREAKER_CLOSED) {
        return true;
    }
    bool can = gv_breaker_can_admit(lock(breakers, worker), now_ms);
    (void)unlock(breakers, worker);
    return can;
}

enum gv_err gv_breakers_admit(struct gv_breakers *breakers, uint32_t worker, uint64_t now_ms,
                              uint32_t *epoch, struct gv_breaker_turn *turn)
{
    uint64_t word = word_at(breakers, worker);
    if (state_in(word) == GV_BREAKER_CLOSED) {
        *epoch = (uint32_t)(word >> EPOCH_SHIFT);
        *turn = (struct gv_breaker_turn){GV_BREAKER_CLOSED, GV_BREAKER_CLOSED};
        return GV_OK;
    }
    enum gv_err err = gv_breaker_admit(lock(breakers, worker), now_ms, epoch);
    *turn = unlock(breakers, worker);
    return err;
}

struct gv_breaker_turn gv_breakers_report(struct gv_breakers *breakers, uint32_t worker,
                                          uint32_t epoch, enum gv_breaker_outcome outcome,
                                          uint64_t now_ms)
{
    uint64_t word = word_at(breakers, worker);
    if (outcome != GV_BREAKER_FAILED && (word & (STATE_MASK | TAINTED_BIT)) == 0) {
        return (struct gv_breaker_turn){GV_BREAKER_CLOSED, GV_BREAKER_CLOSED};
    }
    gv_breaker_report(lock(breakers, worker), epoch, outcome, now_ms);
    return unlock(breakers, worker);
}

struct gv_breaker_turn gv_breakers_note_host_failure(struct gv_breakers *breakers, uint32_t worker,
                                                     uint64_t now_ms)
{
    gv_breaker_note_host_failure(lock(breakers, worker), now_ms);
    return unlock(breakers, worker);
}

struct gv_breaker_turn gv_breakers_excuse(struct gv_breakers *breakers, uint32_t worker,
                                          uint32_t epoch)
{
    gv_breaker_excuse(lock(breakers, worker), epoch);
    return unlock(breakers, worker);
}

enum gv_err gv_breakers_admit_early(struct gv_breakers *breakers, uint32_t worker, uint64_t now_ms,
                                    uint32_t *epoch, struct gv_breaker_turn *turn)
{
    enum gv_err err = gv_breaker_admit_early(lock(breakers, worker), now_ms, epoch);
    *turn = unlock(breakers, worker);
    return err;
}

bool gv_breakers_know_failure(struct gv_breakers *breakers, uint32_t worker, uint64_t request,
                              uint64_t now_ms)
{
    uint64_t what = request + WORKER_SPREAD * (worker + 1);
    uint64_t now_s = now_ms / 1000 & FAILURE_S_MASK;
    uint64_t before =
        atomic_exchange_explicit(&breakers->failures[what % FAILURES_KEPT],
                                 (what & ~FAILURE_S_MASK) | now_s, memory_order_relaxed);
    uint64_t age_s = (now_s - before) & FAILURE_S_MASK;
    return before != 0 && ((before ^ what) & ~FAILURE_S_MASK) == 0 &&
           age_s <= breakers->limits.window_ms / 1000;
}

/* A success after a success writes nothing, so loops usually do not contend for the cache line. */
struct gv_handovers gv_breakers_note_handover(struct gv_breakers *breakers, uint32_t worker,
                                              enum gv_breaker_outcome outcome)
{
    GV_ASSERT(worker < GV_WORKERS_MAX);
    _Atomic uint64_t *at = &breakers->handovers[worker];
    uint64_t word = atomic_load_explicit(at, memory_order_relaxed);
    if (outcome == GV_BREAKER_FAILED) {
        word = atomic_fetch_add_explicit(at, 1, memory_order_relaxed) + 1;
    } else if (outcome == GV_BREAKER_GOOD && (uint32_t)word > 0) {
        word = (word | UINT32_MAX) + 1;
        atomic_store_explicit(at, word, memory_order_relaxed);
    }
    return (struct gv_handovers){.failure_count = (uint32_t)word, .epoch = (uint32_t)(word >> 32)};
}

struct gv_pairings *gv_breakers_pairings(struct gv_breakers *breakers)
{
    return breakers->pairings;
}

enum gv_breaker_state gv_breakers_state(const struct gv_breakers *breakers, uint32_t worker)
{
    return state_in(word_at(breakers, worker));
}

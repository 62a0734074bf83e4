/*
 * panic.c - see panic.h. The rate limiter is the generic cell rate algorithm: its state is one
 * atomic word, so loops need no lock.
 */
#include "grapevine/routing/health/panic.h"

#include "grapevine/base/mem.h"
#include <stdatomic.h>

struct gv_panic {
    uint32_t per_second;
    _Atomic uint64_t
        due_at_us; /* theoretical arrival time: when the requests so far would fit the rate */
    _Atomic uint64_t asked_at_ms;
    _Atomic uint64_t tried;
    _Atomic uint64_t refused;
};

enum gv_err gv_panic_new(uint32_t per_second, struct gv_panic **panic)
{
    struct gv_panic *made = gv_mem_new(GV_MEM_REGISTRY, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    made->per_second = per_second;
    *panic = made;
    return GV_OK;
}

void gv_panic_free(struct gv_panic *panic)
{
    gv_mem_free(GV_MEM_REGISTRY, panic);
}

static bool was_asked(uint64_t asked_at_ms, uint64_t now_ms)
{
    return asked_at_ms != 0 && now_ms < asked_at_ms + GV_PANIC_MEMORY_MS;
}

/* The value of `due_at_us` after one more request; 0 if that request would exceed the rate, which
 * allows a burst of one second. */
static uint64_t next_due(const struct gv_panic *panic, uint64_t due_us, uint64_t now_us)
{
    if (panic->per_second == 0) {
        return 0;
    }
    uint64_t next_us = (due_us > now_us ? due_us : now_us) + 1000000 / panic->per_second;
    return next_us > now_us + 1000000 ? 0 : next_us;
}

static bool take(struct gv_panic *panic, uint64_t now_us)
{
    uint64_t due = atomic_load_explicit(&panic->due_at_us, memory_order_relaxed);
    uint64_t next;
    do {
        next = next_due(panic, due, now_us);
        if (next == 0) {
            return false;
        }
    } while (!atomic_compare_exchange_weak_explicit(&panic->due_at_us, &due, next,
                                                    memory_order_relaxed, memory_order_relaxed));
    return true;
}

bool gv_panic_can_admit(const struct gv_panic *panic, uint64_t now_ms)
{
    uint64_t due = atomic_load_explicit(&panic->due_at_us, memory_order_relaxed);
    return next_due(panic, due, now_ms * 1000) != 0;
}

bool gv_panic_admit(struct gv_panic *panic, uint64_t now_ms, bool *is_new)
{
    uint64_t before = atomic_exchange_explicit(&panic->asked_at_ms, now_ms, memory_order_relaxed);
    *is_new = !was_asked(before, now_ms);
    bool may = take(panic, now_ms * 1000);
    atomic_fetch_add_explicit(may ? &panic->tried : &panic->refused, 1, memory_order_relaxed);
    return may;
}

struct gv_panic_stats gv_panic_stats(const struct gv_panic *panic, uint64_t now_ms)
{
    uint64_t asked_at_ms = atomic_load_explicit(&panic->asked_at_ms, memory_order_relaxed);
    return (struct gv_panic_stats){
        .is_on = was_asked(asked_at_ms, now_ms),
        .tried = atomic_load_explicit(&panic->tried, memory_order_relaxed),
        .refused = atomic_load_explicit(&panic->refused, memory_order_relaxed),
    };
}

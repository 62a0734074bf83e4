/* cache_accuracy.c - see cache_accuracy.h. */
#include "grapevine/routing/cache_accuracy.h"

#include "grapevine/base/assert.h"

/* ---- detection of flushed caches ---- */

static uint64_t load(const _Atomic uint64_t *value)
{
    return atomic_load_explicit(value, memory_order_relaxed);
}

static void store(_Atomic uint64_t *value, uint64_t to)
{
    atomic_store_explicit(value, to, memory_order_relaxed);
}

bool gv_watch_note(struct gv_watch *watch, const struct gv_watch_seen *seen,
                   uint64_t *since_wall_ms)
{
    if (seen->reported > 0) {
        store(&watch->hit_at_ms, seen->now_ms);
        atomic_store_explicit(&watch->row, 0, memory_order_relaxed);
        return false;
    }
    uint64_t hit_at_ms = load(&watch->hit_at_ms);
    bool whole = seen->prompt_tokens >= GV_WATCH_TOKENS &&
                 (double)seen->predicted >= GV_WATCH_WHOLE * (double)seen->prompt_tokens;
    bool lately = hit_at_ms > 0 && seen->now_ms <= hit_at_ms + GV_WATCH_MEMORY_MS;
    if (!whole || !lately) {
        return false;
    }
    uint32_t row = atomic_load_explicit(&watch->row, memory_order_relaxed);
    if (row > 0 && load(&watch->last_prompt) == seen->prompt) {
        return false; /* the same prompt again proves nothing new */
    }
    if (row == 0) {
        store(&watch->first_wall_ms, seen->sent_wall_ms);
    }
    store(&watch->last_prompt, seen->prompt);
    row = atomic_fetch_add_explicit(&watch->row, 1, memory_order_relaxed) + 1;
    if (row < GV_WATCH_FLUSHED) {
        return false;
    }
    *since_wall_ms = load(&watch->first_wall_ms);
    atomic_store_explicit(&watch->row, 0, memory_order_relaxed);
    store(&watch->hit_at_ms,
          0); /* report this once; the next cache hit starts the detection again */
    return true;
}

/* ---- prefill speed ---- */

#define STEPS_PER_OCTAVE 16.0

/* Uses only basic arithmetic, so the result is the same on every machine. */
double gv_prefill_speed(uint64_t bytes, uint64_t us)
{
    if (bytes < GV_PREFILL_TRUSTED || us == 0) {
        return GV_PREFILL_USUAL;
    }
    double speed = (double)bytes * 1000 / (double)us;
    speed = speed < GV_PREFILL_LEAST ? GV_PREFILL_LEAST : speed;
    speed = speed > GV_PREFILL_MOST ? GV_PREFILL_MOST : speed;
    double unit = GV_PREFILL_LEAST / STEPS_PER_OCTAVE;
    while (speed >= unit * STEPS_PER_OCTAVE * 2) {
        unit *= 2;
    }
    return (double)(uint64_t)(speed / unit + 0.5) * unit;
}

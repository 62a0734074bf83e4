/*
 * breaker.c - see breaker.h. The allowed changes of state are in a table.
 */
#include "grapevine/routing/health/breaker.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/sm.h"
#include <string.h>

static const struct gv_sm_state states[] = {
    [GV_BREAKER_CLOSED] = {"closed", GV_SM_TO(GV_BREAKER_OPEN)},
    [GV_BREAKER_OPEN] = {"open", GV_SM_TO(GV_BREAKER_TRIAL)},
    [GV_BREAKER_TRIAL] = {"trial", GV_SM_TO(GV_BREAKER_CLOSED) | GV_SM_TO(GV_BREAKER_OPEN)},
};

static uint64_t count_failures(const struct gv_breaker *breaker)
{
    uint64_t sum = 0;
    for (int i = 0; i < GV_BREAKER_SLICES; i++) {
        sum += breaker->failure_counts[i];
    }
    return sum;
}

static void check(const struct gv_breaker *breaker)
{
    GV_ASSERT(breaker->limits.trip_count >= 1);
    GV_ASSERT(breaker->limits.close_count >= 1);
    GV_ASSERT(breaker->limits.window_ms >= 1);
    GV_ASSERT(breaker->limits.cooldown_ms >= 1);
    GV_ASSERT(count_failures(breaker) < breaker->limits.trip_count);
    GV_ASSERT(breaker->good_count < breaker->limits.close_count);
    GV_ASSERT(!breaker->trial_out || breaker->state == GV_BREAKER_TRIAL);
}

static void forget_failures(struct gv_breaker *breaker)
{
    memset(breaker->failure_counts, 0, sizeof breaker->failure_counts);
}

static void move(struct gv_breaker *breaker, enum gv_breaker_state next)
{
    GV_ASSERT(states[breaker->state].next & GV_SM_TO(next));
    breaker->state = next;
    breaker->epoch += 1;
    breaker->good_count = 0;
    breaker->trial_out = false;
    forget_failures(breaker);
}

/* Move the window to `now_ms` and clear the slices that are new. A clock that goes back changes
 * nothing. */
static void advance_window(struct gv_breaker *breaker, uint64_t now_ms)
{
    uint64_t width_ms = breaker->limits.window_ms / GV_BREAKER_SLICES;
    uint64_t slice = now_ms / (width_ms < 1 ? 1 : width_ms);
    for (uint64_t i = 1; i <= GV_BREAKER_SLICES && breaker->slice + i <= slice; i++) {
        breaker->failure_counts[(breaker->slice + i) % GV_BREAKER_SLICES] = 0;
    }
    breaker->slice = slice > breaker->slice ? slice : breaker->slice;
}

static bool has_cooled(const struct gv_breaker *breaker, uint64_t now_ms)
{
    return now_ms >= breaker->opened_at_ms &&
           now_ms - breaker->opened_at_ms >= breaker->limits.cooldown_ms;
}

void gv_breaker_init(struct gv_breaker *breaker, struct gv_breaker_limits limits)
{
    *breaker = (struct gv_breaker){.limits = limits, .state = GV_BREAKER_CLOSED};
    check(breaker);
}

bool gv_breaker_can_admit(const struct gv_breaker *breaker, uint64_t now_ms)
{
    check(breaker);
    return breaker->state == GV_BREAKER_OPEN ? has_cooled(breaker, now_ms) : !breaker->trial_out;
}

static enum gv_err admit(struct gv_breaker *breaker, bool can, uint32_t *epoch)
{
    if (!can) {
        return GV_EREFUSED;
    }
    if (breaker->state == GV_BREAKER_OPEN) {
        move(breaker, GV_BREAKER_TRIAL);
    }
    breaker->trial_out = breaker->state == GV_BREAKER_TRIAL;
    *epoch = breaker->epoch;
    check(breaker);
    return GV_OK;
}

enum gv_err gv_breaker_admit(struct gv_breaker *breaker, uint64_t now_ms, uint32_t *epoch)
{
    return admit(breaker, gv_breaker_can_admit(breaker, now_ms), epoch);
}

enum gv_err gv_breaker_admit_early(struct gv_breaker *breaker, uint64_t now_ms, uint32_t *epoch)
{
    bool can = breaker->state == GV_BREAKER_OPEN || gv_breaker_can_admit(breaker, now_ms);
    return admit(breaker, can, epoch);
}

static void count_failure(struct gv_breaker *breaker, uint64_t now_ms)
{
    advance_window(breaker, now_ms);
    if (breaker->state == GV_BREAKER_TRIAL ||
        count_failures(breaker) + 1 == breaker->limits.trip_count) {
        breaker->opened_from = breaker->state;
        move(breaker, GV_BREAKER_OPEN);
        breaker->opened_at_ms = now_ms;
    } else {
        breaker->failure_counts[breaker->slice % GV_BREAKER_SLICES] += 1;
    }
}

void gv_breaker_report(struct gv_breaker *breaker, uint32_t epoch, enum gv_breaker_outcome outcome,
                       uint64_t now_ms)
{
    check(breaker);
    if (epoch != breaker->epoch) {
        return;
    }
    GV_ASSERT(breaker->state != GV_BREAKER_OPEN); /* no request is admitted while open */
    breaker->trial_out = false;
    if (outcome == GV_BREAKER_FAILED) {
        count_failure(breaker, now_ms);
    } else if (outcome == GV_BREAKER_GOOD && breaker->state == GV_BREAKER_CLOSED) {
        forget_failures(breaker);
    } else if (outcome == GV_BREAKER_GOOD && ++breaker->good_count == breaker->limits.close_count) {
        move(breaker, GV_BREAKER_CLOSED);
    }
    check(breaker);
}

void gv_breaker_note_host_failure(struct gv_breaker *breaker, uint64_t now_ms)
{
    check(breaker);
    if (breaker->state == GV_BREAKER_OPEN) {
        breaker->opened_at_ms = now_ms > breaker->opened_at_ms ? now_ms : breaker->opened_at_ms;
    } else if (!breaker->trial_out) {
        count_failure(breaker, now_ms);
    }
    check(breaker);
}

/* An OPEN breaker admits no request, so no result of its epoch can arrive later, and the previous
 * epoch can continue. */
static void undo_trip(struct gv_breaker *breaker)
{
    breaker->state = breaker->opened_from;
    breaker->epoch -= 1;
    if (breaker->state == GV_BREAKER_CLOSED) {
        breaker->failure_counts[breaker->slice % GV_BREAKER_SLICES] =
            breaker->limits.trip_count - 1;
    }
}

void gv_breaker_excuse(struct gv_breaker *breaker, uint32_t epoch)
{
    check(breaker);
    if (breaker->state == GV_BREAKER_OPEN && epoch + 1 == breaker->epoch) {
        undo_trip(breaker);
    } else if (breaker->state == GV_BREAKER_CLOSED && epoch == breaker->epoch) {
        for (uint64_t back = 0; back < GV_BREAKER_SLICES; back++) {
            uint64_t slice = breaker->slice + GV_BREAKER_SLICES - back;
            if (breaker->failure_counts[slice % GV_BREAKER_SLICES] > 0) {
                breaker->failure_counts[slice % GV_BREAKER_SLICES] -= 1;
                break;
            }
        }
    }
    check(breaker);
}

bool gv_breaker_remembers(const struct gv_breaker *breaker)
{
    return count_failures(breaker) > 0;
}

const char *gv_breaker_state_name(enum gv_breaker_state state)
{
    return states[state].name;
}

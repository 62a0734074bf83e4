/*
 * concurrency_limit.c - counters, a token bucket and a queue under one lock; see the header.
 *
 * The lock is held for a few instructions, and while a message is posted to the loop of a waiter
 * that is admitted. Without a configured limit there is no limiter, and no lock.
 */
#include "grapevine/proxy/concurrency_limit.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/metric.h"

enum result {
    RESULT_ADMITTED = 0, /* at once */
    RESULT_WAITED,       /* after a wait */
    RESULT_REFUSED,      /* the queue was full */
    RESULT_LATE,         /* waited too long */
    RESULT_GONE,         /* left the queue by itself */
    RESULT_COUNT
};

GV_METRIC(
    requests_family, COUNTER, "gv_admission_requests_total",
    "Requests that reached the node's concurrency or rate limiter, by result.",
    .labels = {"result"}, GV_METRIC_SLOTS(RESULT_COUNT), .shown = GV_SHOWN_ONCE_USED,
    .remark =
        "This is the limiter of --max-concurrent-requests and --rate-limit-tokens-per-second, not "
        "--admission. `result` is `admitted`, `waited`, `refused` (--queue-size), `late` "
        "(--queue-timeout-secs) or `gone` (the client left).");
GV_METRIC(running_family, GAUGE, "gv_admission_running",
          "Requests that hold a slot of the node's concurrency limiter.", GV_METRIC_SLOTS(1),
          .shown = GV_SHOWN_ONCE_USED,
          .remark = "The slots are those of --max-concurrent-requests. A request that admission "
                    "control has queued holds none.");
GV_METRIC(waiting_family, GAUGE, "gv_admission_waiting",
          "Requests that are queued at the node's concurrency or rate limiter.", GV_METRIC_SLOTS(1),
          .shown = GV_SHOWN_ONCE_USED,
          .remark = "This is the queue of --queue-size; `gv_queue_waiting` counts those that "
                    "admission control has queued.");

struct gv_concurrency_limiter {
    struct gv_mutex lock; /* guards everything below */
    struct gv_concurrency_limits limits;
    struct gv_list waiting; /* oldest first */
    /* Waiters of gv_concurrency_reenter(), oldest first. Not in `waiting_count` or any metric. */
    struct gv_list reentering;
    uint32_t running_count;
    uint32_t waiting_count;
    double tokens; /* in the bucket; below 1 the next request must wait */
    uint64_t filled_at_us;
};

/* The tokens of one second, and at least one. */
static double bucket_size(const struct gv_concurrency_limiter *limiter)
{
    return limiter->limits.per_second < 1 ? 1 : limiter->limits.per_second;
}

static void check(const struct gv_concurrency_limiter *limiter)
{
    GV_ASSERT(limiter->limits.waiting_max <= GV_CONCURRENCY_WAITING_MAX);
    GV_ASSERT((limiter->waiting_count == 0) == gv_list_is_empty(&limiter->waiting));
    GV_ASSERT(limiter->tokens >= 0 && limiter->tokens <= bucket_size(limiter));
}

static inline struct gv_metric *result_cell(enum result result)
{
    static const char *const names[RESULT_COUNT] = {"admitted", "waited", "refused", "late",
                                                    "gone"};
    return GV_CELL_AT(requests_family, result, names[result]);
}

/* Prometheus sees no increase in a series that begins with 1, so all begin with 0. */
static void make_series(void)
{
    for (enum result result = 0; result < RESULT_COUNT; result++) {
        (void)result_cell(result);
    }
    (void)GV_CELL(running_family, NULL);
    (void)GV_CELL(waiting_family, NULL);
}

enum gv_err gv_concurrency_new(struct gv_concurrency_limits limits, uint64_t now_us,
                               struct gv_concurrency_limiter **limiter)
{
    struct gv_concurrency_limiter *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    make_series();
    made->limits = limits;
    made->tokens = bucket_size(made);
    made->filled_at_us = now_us;
    gv_list_init(&made->waiting);
    gv_list_init(&made->reentering);
    gv_mutex_init(&made->lock);
    check(made);
    *limiter = made;
    return GV_OK;
}

void gv_concurrency_free(struct gv_concurrency_limiter *limiter)
{
    if (limiter == NULL) {
        return;
    }
    GV_ASSERT(limiter->running_count == 0 && limiter->waiting_count == 0);
    gv_mutex_deinit(&limiter->lock);
    gv_mem_free(GV_MEM_GENERAL, limiter);
}

/* ---- under the lock ---- */

/* The clocks of the loops may differ slightly, so an earlier time is ignored. */
static void fill(struct gv_concurrency_limiter *limiter, uint64_t now_us)
{
    if (now_us <= limiter->filled_at_us) {
        return;
    }
    double passed_s = (double)(now_us - limiter->filled_at_us) / 1e6;
    double tokens = limiter->tokens + passed_s * limiter->limits.per_second;
    double size = bucket_size(limiter);
    limiter->tokens = tokens < size ? tokens : size;
    limiter->filled_at_us = now_us;
}

static bool has_free_permit(const struct gv_concurrency_limiter *limiter)
{
    uint32_t most = limiter->limits.running_max;
    return most == 0 || limiter->running_count < most;
}

static bool can_admit(const struct gv_concurrency_limiter *limiter)
{
    return has_free_permit(limiter) && (limiter->limits.per_second <= 0 || limiter->tokens >= 1);
}

static void admit(struct gv_concurrency_limiter *limiter, enum result result)
{
    limiter->running_count += 1;
    if (limiter->limits.per_second > 0) {
        limiter->tokens -= 1;
    }
    gv_metric_add(result_cell(result), 1);
}

static void remove_waiter(struct gv_concurrency_limiter *limiter, struct gv_waiter *waiter)
{
    gv_list_remove(&waiter->link);
    limiter->waiting_count -= 1;
}

static void admit_waiting(struct gv_concurrency_limiter *limiter)
{
    struct gv_list *first;
    while ((first = gv_list_first(&limiter->reentering)) != NULL && has_free_permit(limiter)) {
        struct gv_waiter *waiter = GV_CONTAINER(first, struct gv_waiter, link);
        gv_list_remove(first);
        limiter->running_count += 1;
        waiter->on_admitted(waiter);
    }
    while ((first = gv_list_first(&limiter->waiting)) != NULL && can_admit(limiter)) {
        struct gv_waiter *waiter = GV_CONTAINER(first, struct gv_waiter, link);
        remove_waiter(limiter, waiter);
        admit(limiter, RESULT_WAITED);
        waiter->on_admitted(waiter); /* moves the waiter to its loop, which may free it at once */
    }
}

static void unlock(struct gv_concurrency_limiter *limiter)
{
    check(limiter);
    gv_metric_set(GV_CELL_AT(running_family, 0, NULL), limiter->running_count);
    gv_metric_set(GV_CELL_AT(waiting_family, 0, NULL), limiter->waiting_count);
    gv_mutex_unlock(&limiter->lock);
}

/* ---- any thread ---- */

enum gv_concurrency_verdict gv_concurrency_enter(struct gv_concurrency_limiter *limiter,
                                                 struct gv_waiter *waiter, uint64_t now_us)
{
    enum gv_concurrency_verdict verdict = GV_CONCURRENCY_WAITING;
    gv_mutex_lock(&limiter->lock);
    fill(limiter, now_us);
    admit_waiting(limiter); /* older requests go first */
    if (limiter->waiting_count == 0 && can_admit(limiter)) {
        admit(limiter, RESULT_ADMITTED);
        verdict = GV_CONCURRENCY_ADMITTED;
    } else if (limiter->waiting_count >= limiter->limits.waiting_max) {
        gv_metric_add(result_cell(RESULT_REFUSED), 1);
        verdict = GV_CONCURRENCY_FULL;
    } else {
        waiter->is_reentering = false;
        gv_list_init(&waiter->link);
        gv_list_add(&limiter->waiting, &waiter->link);
        limiter->waiting_count += 1;
    }
    unlock(limiter);
    return verdict;
}

enum gv_concurrency_verdict gv_concurrency_reenter(struct gv_concurrency_limiter *limiter,
                                                   struct gv_waiter *waiter)
{
    gv_mutex_lock(&limiter->lock);
    /* A permit is free only while `reentering` is empty, so this request overtakes none there. */
    bool is_admitted = has_free_permit(limiter);
    if (is_admitted) {
        limiter->running_count += 1;
    } else {
        waiter->is_reentering = true;
        gv_list_init(&waiter->link);
        gv_list_add(&limiter->reentering, &waiter->link);
    }
    unlock(limiter);
    return is_admitted ? GV_CONCURRENCY_ADMITTED : GV_CONCURRENCY_WAITING;
}

void gv_concurrency_leave(struct gv_concurrency_limiter *limiter, uint64_t now_us)
{
    gv_mutex_lock(&limiter->lock);
    GV_ASSERT(limiter->running_count > 0);
    limiter->running_count -= 1;
    fill(limiter, now_us);
    admit_waiting(limiter);
    unlock(limiter);
}

bool gv_concurrency_withdraw(struct gv_concurrency_limiter *limiter, struct gv_waiter *waiter,
                             bool is_late)
{
    gv_mutex_lock(&limiter->lock);
    bool was_queued = !gv_list_is_empty(&waiter->link);
    if (was_queued && waiter->is_reentering) {
        gv_list_remove(&waiter->link);
    } else if (was_queued) {
        remove_waiter(limiter, waiter);
        gv_metric_add(result_cell(is_late ? RESULT_LATE : RESULT_GONE), 1);
    }
    unlock(limiter);
    return was_queued;
}

void gv_concurrency_set_limits(struct gv_concurrency_limiter *limiter,
                               struct gv_concurrency_limits limits, uint64_t now_us)
{
    gv_mutex_lock(&limiter->lock);
    fill(limiter, now_us);
    bool had_rate = limiter->limits.per_second > 0;
    limiter->limits = limits;
    if (!had_rate || limiter->tokens > bucket_size(limiter)) {
        limiter->tokens = bucket_size(limiter);
    }
    admit_waiting(limiter);
    unlock(limiter);
}

void gv_concurrency_tick(struct gv_concurrency_limiter *limiter, uint64_t now_us)
{
    gv_mutex_lock(&limiter->lock);
    fill(limiter, now_us);
    admit_waiting(limiter);
    unlock(limiter);
}

void gv_concurrency_stats(struct gv_concurrency_limiter *limiter,
                          struct gv_concurrency_stats *stats)
{
    gv_mutex_lock(&limiter->lock);
    stats->running = limiter->running_count;
    stats->waiting = limiter->waiting_count;
    gv_mutex_unlock(&limiter->lock);
}

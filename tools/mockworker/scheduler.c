/*
 * scheduler.c - see scheduler.h.
 *
 * Planned iterations (iteration.h) are applied when all of them are over. Functions that read or
 * change the state in between count the whole iterations that have passed (passed_count()).
 */
#include "grapevine/base/mem.h"
#include "iteration.h"
#include <math.h>

/* Measured at vLLM 0.36, whose API server took 0.25 s for a cached prompt of 120,000 tokens. */
#define TOKENIZE_US_PER_TOKEN 2

static uint64_t plan_end_us(const struct sched *first)
{
    if (first->plan_count == 0) {
        return SCHED_NEVER;
    }
    uint64_t most = (SCHED_NEVER - 1 - first->plan_at_us) / (first->plan_step_us + 1);
    return first->plan_at_us + min_u64(first->plan_count, most) * first->plan_step_us;
}

/* Completed iterations of the plan; always fewer than all, since sched_advance() applies those. */
static uint64_t passed_count(const struct sched *sched, uint64_t now_us)
{
    const struct sched *first = sched->first;
    if (first->plan_count == 0 || first->plan_step_us == 0 || now_us <= first->plan_at_us) {
        return 0;
    }
    return min_u64((now_us - first->plan_at_us) / first->plan_step_us, first->plan_count - 1);
}

/* Apply the completed iterations, so that the plan begins with the one under way. */
static void complete_passed(struct sched *first, uint64_t now_us)
{
    uint64_t passed = passed_count(first, now_us);
    if (passed > 0) {
        iteration_apply(first, passed);
    }
}

/* A queue or memory has changed, so only the iteration under way stays as it was planned. */
static void cut_plan(struct sched *sched, uint64_t now_us)
{
    if (sched->first->plan_count > 0) {
        sched->first->plan_count = passed_count(sched, now_us) + 1;
    }
}

/* ---- arrivals ---- */

static uint64_t next_arrival_us(const struct sched *first)
{
    struct gv_list *next = gv_list_first(&first->arrivals);
    return next != NULL ? request_at(next)->arrives_at_us : SCHED_NEVER;
}

static void add_arrival(struct sched *first, struct sched_request *request, uint64_t now_us)
{
    double tokenize_us = first->limits.tokenize_us_per_token * (double)request->prompt_tokens;
    uint64_t begin_us = now_us > first->tokenizes_until_us ? now_us : first->tokenizes_until_us;
    first->tokenizes_until_us = begin_us + (uint64_t)tokenize_us;
    request->arrives_at_us = first->tokenizes_until_us + request->delay_us;
    struct gv_list *before = &first->arrivals;
    while (before->prev != &first->arrivals &&
           request_at(before->prev)->arrives_at_us > request->arrives_at_us) {
        before = before->prev;
    }
    gv_list_add(before, &request->link);
}

static void enqueue(struct sched_request *request)
{
    struct sched *sched = request->sched;
    gv_list_remove(&request->link);
    gv_list_add(&sched->queue, &request->link);
    request->state = SCHED_WAITING;
    sched->arriving_count -= 1;
    sched->waiting_count += 1 + request->extra_sequences;
    if (sched->first->plan_count == 0) {
        iteration_plan(sched->first, request->arrives_at_us);
    } else if (sched->running_count < sched->limits.max_running) {
        request->is_late = sched->limits.gpus != NULL;
        cut_plan(sched, request->arrives_at_us);
    }
}

/* ---- the interface -----------------------------------------------------------------------------
 */

struct sched_limits sched_limits_of(const struct gpus *gpus)
{
    /* No iteration goes by the first two. Reports show them, and loads take a share of a prefill.
     */
    const uint32_t batch = 8192;
    double batch_us = gpus_step_us(gpus->own_ms, batch) + gpus_step_us(gpus->shared_ms, batch);
    return (struct sched_limits){.step_us = 1000 * (gpus->own_ms[0] + gpus->shared_ms[0]),
                                 .prefill_us_per_token = batch_us / batch,
                                 .max_running = 1024,
                                 .max_batched_tokens = batch,
                                 .memory_tokens = gpus->memory_tokens,
                                 .cache_tokens = gpus->memory_tokens,
                                 .tokenize_us_per_token = TOKENIZE_US_PER_TOKEN,
                                 .gpus = gpus,
                                 .gpu_times = 1};
}

struct sched_limits sched_limits_slowed(struct sched_limits limits, double times)
{
    limits.step_us *= times;
    limits.per_running_us *= times;
    limits.prefill_us_per_token *= times;
    limits.context_us_per_token *= times;
    limits.gpu_times *= times;
    return limits;
}

void sched_init(struct sched *sched, struct sched_limits limits, const struct sched_cache_ops *ops,
                void *cache)
{
    GV_ASSERT(limits.max_running >= 1 && limits.max_batched_tokens >= 1);
    *sched = (struct sched){.limits = limits, .ops = ops, .cache = cache, .first = sched};
    gv_list_init(&sched->queue);
    gv_list_init(&sched->events);
    gv_list_init(&sched->arrivals);
}

void sched_join(struct sched *first, struct sched *rank)
{
    struct sched *last = first;
    while (last->next != NULL) {
        last = last->next;
    }
    last->next = rank;
    rank->first = first;
}

void sched_deinit(struct sched *sched)
{
    GV_ASSERT(sched->running_count == 0 && sched->reserved_count == 0 &&
              sched->arriving_count == 0 && gv_list_is_empty(&sched->queue));
    gv_mem_free(GV_MEM_GENERAL, sched->running);
    sched->running = NULL;
}

void sched_advance(struct sched *sched, uint64_t now_us)
{
    struct sched *first = sched->first;
    for (;;) {
        uint64_t end_us = plan_end_us(first), arrival_us = next_arrival_us(first);
        uint64_t at_us = min_u64(end_us, arrival_us);
        if (at_us > now_us || at_us == SCHED_NEVER) {
            return;
        }
        if (at_us == end_us) {
            iteration_apply(first, first->plan_count);
            iteration_plan(first, at_us);
        } else {
            enqueue(request_at(first->arrivals.next));
        }
    }
}

void sched_submit(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    GV_ASSERT(request->state == SCHED_NEW);
    GV_ASSERT(request->prompt_tokens >= 1 && request->output_tokens >= 1);
    gv_list_init(&request->link);
    gv_list_init(&request->event);
    request->state = SCHED_ARRIVING;
    request->sched = sched;
    sched->arriving_count += 1;
    add_arrival(sched->first, request, now_us);
    sched_advance(sched, now_us);
}

bool sched_reserve(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    GV_ASSERT(request->state == SCHED_NEW);
    sched_advance(sched, now_us);
    uint32_t count = sched->running_count + sched->waiting_count + sched->reserved_count;
    uint64_t held = sched->ops->hold(sched->cache, request);
    uint64_t needed = sched_load(sched, now_us).used_tokens + request->prompt_tokens - held;
    for (struct gv_list *at = sched->queue.next; at != &sched->queue; at = at->next) {
        const struct sched_request *ahead = request_at(at);
        needed += ahead->prompt_tokens + ahead->made_tokens;
    }
    if (count > 0 && (count >= sched->limits.max_running || needed > sched->limits.memory_tokens)) {
        sched->ops->release(sched->cache, request);
        return false;
    }
    request->held_tokens = held;
    sched->reserved_count += 1;
    sched->reserved_tokens += request->prompt_tokens - held;
    cut_plan(sched, now_us);
    return true;
}

void sched_unreserve(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    GV_ASSERT(request->state == SCHED_NEW && sched->reserved_count > 0);
    sched_advance(sched, now_us);
    sched->reserved_count -= 1;
    sched->reserved_tokens -= request->prompt_tokens - request->held_tokens;
    sched->ops->release(sched->cache, request);
    request->held_tokens = 0;
    cut_plan(sched, now_us);
}

static void take_running(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    complete_passed(sched->first, now_us);
    uint32_t left = 0;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        if (sched->running[i] != request) {
            sched->running[left++] = sched->running[i];
        }
    }
    GV_ASSERT(left + 1 == sched->running_count);
    sched->running_count = left;
    iteration_free_memory(sched, request);
    sched->first->plan_count = 1;
    const struct sched *busy = sched->first;
    while (busy != NULL && busy->running_count == 0) {
        busy = busy->next;
    }
    if (busy == NULL) {
        iteration_plan(sched->first, now_us);
    }
}

void sched_remove(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    if (request->state == SCHED_NEW) {
        return;
    }
    sched_advance(sched, now_us);
    if (request->state == SCHED_RUNNING) {
        take_running(sched, request, now_us);
    } else if (request->state == SCHED_WAITING) {
        gv_list_remove(&request->link);
        sched->waiting_count -= 1 + request->extra_sequences;
    } else if (request->state == SCHED_ARRIVING) {
        gv_list_remove(&request->link);
        sched->arriving_count -= 1;
    }
    gv_list_remove(&request->event);
    request->has_first_event = false;
    request->has_end_event = false;
    request->state = SCHED_NEW;
}

static const struct sched_request *first_event(const struct sched *sched)
{
    struct gv_list *first = gv_list_first(&sched->events);
    return first == NULL ? NULL : GV_CONTAINER(first, struct sched_request, event);
}

uint64_t sched_due(const struct sched *sched)
{
    const struct sched_request *request = first_event(sched);
    if (request != NULL) {
        return request->has_first_event ? request->first_at_us : request->last_at_us;
    }
    return min_u64(plan_end_us(sched->first), next_arrival_us(sched->first));
}

enum sched_event sched_take_event(struct sched *sched, uint64_t now_us,
                                  struct sched_request **request)
{
    sched_advance(sched, now_us);
    struct gv_list *first = gv_list_first(&sched->events);
    if (first == NULL) {
        return SCHED_NOTHING;
    }
    *request = GV_CONTAINER(first, struct sched_request, event);
    if ((*request)->has_first_event) {
        (*request)->has_first_event = false;
        if (!(*request)->has_end_event) {
            gv_list_remove(first);
        }
        return SCHED_FIRST;
    }
    (*request)->has_end_event = false;
    gv_list_remove(first);
    return SCHED_END;
}

uint32_t sched_made(const struct sched *sched, const struct sched_request *request, uint64_t now_us)
{
    bool decodes =
        request->state == SCHED_RUNNING && is_decoding(request) && request->chunk_tokens > 0;
    return request->made_tokens + (decodes ? (uint32_t)passed_count(sched, now_us) : 0);
}

uint64_t sched_next_token_at_us(const struct sched *sched, const struct sched_request *request,
                                uint64_t now_us)
{
    if (request->state != SCHED_RUNNING || request->chunk_tokens != missing(request)) {
        return SCHED_NEVER;
    }
    const struct sched *first = sched->first;
    return first->plan_at_us + (passed_count(first, now_us) + 1) * first->plan_step_us;
}

void sched_stall(struct sched *sched, uint64_t now_us, uint64_t until_us)
{
    struct sched *first = sched->first;
    sched_advance(first, now_us);
    uint64_t from_us = now_us > first->stalled_until_us ? now_us : first->stalled_until_us;
    if (until_us > from_us) {
        complete_passed(first, now_us);
        first->plan_at_us += until_us - from_us;
        first->stalled_until_us = until_us;
    }
}

void sched_resume(struct sched *sched, struct sched_limits limits, uint64_t now_us)
{
    struct sched *first = sched->first;
    sched_advance(first, now_us);
    complete_passed(first, now_us);
    for (struct sched *rank = first; rank != NULL; rank = rank->next) {
        rank->limits = limits;
    }
    first->stalled_until_us = 0;
    iteration_plan(first, now_us);
}

void sched_flush(struct sched *sched)
{
    for (uint32_t i = 0; i < sched->running_count; i++) {
        sched->ops->release(sched->cache, sched->running[i]);
        sched->running[i]->held_tokens = 0;
    }
    sched->ops->trim(sched->cache, 0);
}

struct sched_load sched_load(const struct sched *sched, uint64_t now_us)
{
    struct sched_load load = {
        .running = sched->running_count,
        .waiting = sched->waiting_count,
        .deferred = (uint32_t)min_u64(sched->deferred_count, sched->waiting_count),
        .used_tokens = sched->ops->held(sched->cache) + sched->reserved_tokens};
    for (uint32_t i = 0; i < sched->running_count; i++) {
        uint32_t extra = sched->running[i]->extra_sequences;
        uint32_t started = (uint32_t)min_u64(extra, sched->limits.max_running - load.running);
        load.running += started;
        load.waiting += extra - started;
        load.used_tokens += private_tokens(sched->running[i]) +
                            passed_count(sched, now_us) * sched->running[i]->chunk_tokens;
    }
    return load;
}

/* A request counts once. If it waits in memory that is over half full, it counts up to four times.
 */
uint32_t sched_balance_score(const struct sched *sched, uint64_t now_us)
{
    struct sched_load load = sched_load(sched, now_us);
    double usage = (double)load.used_tokens / (double)sched->limits.memory_tokens;
    uint32_t count = sched->arriving_count + sched->reserved_count + load.waiting + load.running;
    return (uint32_t)(SCHED_REQUEST_SCORE * (count + 6 * load.waiting * fmax(usage - 0.5, 0)));
}

/*
 * scheduler.c - see scheduler.h.
 *
 * plan() decides what one iteration computes and how many equal iterations follow each other.
 * compute() applies them when they are over. Functions that read or change the state in between
 * count the whole iterations that have passed (passed_count()).
 */
#include "scheduler.h"
#include "grapevine/base/mem.h"
#include <string.h>

#define HOST_LOAD_SHARE 0.1 /* of the time that an adapter takes from disk */

/* An iteration while it is planned. */
struct iteration {
    uint32_t budget;         /* tokens left */
    uint64_t private_tokens; /* KV memory of running requests that is not in the cache */
    uint64_t prompt_tokens;  /* in this iteration */
    uint64_t tokens;         /* decoded ones included */
    uint64_t loaded_tokens;  /* from the host */
    double load_delay_us;
    uint64_t context_tokens; /* of the requests that decode */
    uint32_t sequences;      /* of the running requests */
    double adapter_us;       /* to load adapters */
    uint32_t adapter_count;  /* of the running requests; they lead sched.adapters */
    bool has_preempted;
};

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* ---- one request -------------------------------------------------------------------------------
 */

/* Tokens to compute before the next token of the answer exists; 1 while it decodes. */
static uint64_t missing(const struct sched_request *request)
{
    return request->prompt_tokens + request->made_tokens - request->computed_tokens;
}

static bool is_decoding(const struct sched_request *request)
{
    return request->made_tokens > 0 && missing(request) == 1;
}

/* Computed tokens that are not in the cache. */
static uint64_t private_tokens(const struct sched_request *request)
{
    return request->computed_tokens > request->held_tokens
               ? request->computed_tokens - request->held_tokens
               : 0;
}

static void store(struct sched *sched, struct sched_request *request)
{
    request->held_tokens = sched->ops->store(sched->cache, request, request->computed_tokens);
}

/* Free the request's memory. What was computed of it stays cached until it is evicted. */
static void free_memory(struct sched *sched, struct sched_request *request)
{
    store(sched, request);
    sched->ops->release(sched->cache, request);
    request->held_tokens = 0;
    request->computed_tokens = 0;
    request->chunk_tokens = 0;
}

/* ---- adapters ---- */

/* Its place in sched->adapters, or the last place if it is not there. */
static uint32_t place_of(const struct sched *sched, uint32_t adapter)
{
    uint32_t place = 0;
    while (place < SCHED_ADAPTERS_MAX - 1 && sched->adapters[place] != adapter) {
        place += 1;
    }
    return place;
}

static bool needs_slot(const struct sched *sched, const struct iteration *iteration,
                       const struct sched_request *request)
{
    return sched->limits.adapter_slots > 0 && request->adapter != 0 &&
           place_of(sched, request->adapter) >= iteration->adapter_count;
}

static void use_adapter(struct sched *sched, struct iteration *iteration,
                        struct sched_request *request)
{
    if (!needs_slot(sched, iteration, request)) {
        return;
    }
    const struct sched_limits *limits = &sched->limits;
    uint32_t place = place_of(sched, request->adapter);
    if (place >= limits->adapter_slots) {
        iteration->adapter_us +=
            limits->adapter_load_us * (place < limits->host_adapters ? HOST_LOAD_SHARE : 1);
        request->adapter_loads += 1;
        sched->adapter_load_count += 1;
    }
    memmove(sched->adapters + 1, sched->adapters, place * sizeof *sched->adapters);
    sched->adapters[0] = request->adapter;
    iteration->adapter_count += 1;
}

/* ---- planning ----------------------------------------------------------------------------------
 */

static void preempt_last(struct sched *sched, struct iteration *iteration)
{
    struct sched_request *last = sched->running[--sched->running_count];
    iteration->private_tokens -= private_tokens(last);
    iteration->sequences -= 1 + last->extra_sequences;
    iteration->has_preempted = true;
    free_memory(sched, last);
    last->state = SCHED_WAITING;
    last->preemptions += 1;
    gv_list_add(sched->queue.next, &last->link); /* before the first one */
    sched->waiting_count += 1 + last->extra_sequences;
    sched->preemption_count += 1;
}

static bool fits_in_memory(const struct sched *sched, const struct iteration *iteration,
                           uint64_t tokens)
{
    return iteration->private_tokens + tokens + sched->ops->held(sched->cache) <=
           sched->limits.memory_tokens;
}

static void assign_tokens(struct iteration *iteration, struct sched_request *request,
                          uint32_t chunk)
{
    iteration->prompt_tokens += is_decoding(request) ? 0 : chunk;
    iteration->context_tokens += is_decoding(request) ? request->computed_tokens : 0;
    iteration->tokens += chunk;
    iteration->private_tokens += chunk;
    iteration->budget -= chunk;
    request->chunk_tokens = chunk;
}

/* Give tokens to running requests, the oldest first. The youngest are preempted if memory is short.
 */
static void continue_running(struct sched *sched, struct iteration *iteration, bool prompts_only)
{
    for (uint32_t i = 0; i < sched->running_count && iteration->budget > 0; i++) {
        struct sched_request *request = sched->running[i];
        if (prompts_only && is_decoding(request)) {
            continue;
        }
        uint32_t chunk = (uint32_t)min_u64(missing(request), iteration->budget);
        while (sched->running_count > 1 && i < sched->running_count &&
               !fits_in_memory(sched, iteration, chunk)) {
            preempt_last(sched, iteration);
        }
        if (i < sched->running_count) {
            assign_tokens(iteration, request, chunk);
        }
    }
}

static void add_running(struct sched *sched, struct sched_request *request)
{
    if (sched->running_count == sched->running_capacity) {
        sched->running_capacity = sched->running_capacity * 2 + 16;
        sched->running = gv_mem_resize(GV_MEM_GENERAL, sched->running,
                                       sched->running_capacity * sizeof *sched->running);
        GV_ASSERT(sched->running != NULL); /* a few kilobytes of a tool */
    }
    sched->running[sched->running_count++] = request;
}

/* Start a waiting request. False: there is not enough memory for its prompt and answer so far. */
static bool admit(struct sched *sched, struct iteration *iteration, struct sched_request *request)
{
    uint64_t text = request->prompt_tokens + request->made_tokens;
    request->loaded_tokens = 0;
    uint64_t held = sched->ops->hold(sched->cache, request);
    GV_ASSERT(held < text);
    if (sched->running_count > 0 && !fits_in_memory(sched, iteration, text - held)) {
        sched->ops->release(sched->cache, request);
        return false;
    }
    uint64_t there = held > request->ready_tokens ? held : request->ready_tokens;
    request->held_tokens = held;
    request->computed_tokens = min_u64(there, text - 1);
    if (!request->is_admitted && request->ready_tokens == 0) {
        request->cached_tokens = held;
    }
    request->is_admitted = true;
    request->ready_tokens = 0; /* gone when it is preempted */
    gv_list_remove(&request->link);
    sched->waiting_count -= 1 + request->extra_sequences;
    request->state = SCHED_RUNNING;
    add_running(sched, request);
    use_adapter(sched, iteration, request);
    iteration->sequences += 1 + request->extra_sequences;
    iteration->loaded_tokens += request->loaded_tokens;
    iteration->load_delay_us += request->load_delay_us;
    iteration->private_tokens += private_tokens(request);
    assign_tokens(iteration, request, (uint32_t)min_u64(missing(request), iteration->budget));
    return true;
}

static void admit_waiting(struct sched *sched, struct iteration *iteration)
{
    struct gv_list *next = sched->queue.next;
    while (!iteration->has_preempted && iteration->budget > 0 && next != &sched->queue &&
           iteration->sequences < sched->limits.max_running) {
        struct sched_request *request = GV_CONTAINER(next, struct sched_request, link);
        bool is_blocked = iteration->adapter_count == sched->limits.adapter_slots &&
                          needs_slot(sched, iteration, request);
        next = next->next;
        if (is_blocked ? sched->limits.keeps_order : !admit(sched, iteration, request)) {
            return;
        }
    }
}

/* How many iterations are equal to the planned one: until a prompt is computed, an answer ends, or
 * memory is full. */
static uint64_t equal_count(const struct sched *sched, const struct iteration *iteration)
{
    uint64_t count = iteration->adapter_us > 0 || iteration->loaded_tokens > 0 ? 1 : UINT64_MAX;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        const struct sched_request *request = sched->running[i];
        uint64_t wanted = missing(request);
        if (request->chunk_tokens == 0) {
            continue;
        }
        if (is_decoding(request)) {
            count = min_u64(count, request->output_tokens - request->made_tokens);
        } else if (request->chunk_tokens == wanted) {
            count = 1;
        } else {
            count = min_u64(count, (wanted - 1) / request->chunk_tokens);
        }
    }
    if (sched->running_count > 1) {
        uint64_t used = iteration->private_tokens + sched->ops->held(sched->cache);
        uint64_t memory = sched->limits.memory_tokens;
        count = min_u64(count, 1 + (memory > used ? memory - used : 0) / iteration->tokens);
    }
    return count;
}

static void trim(struct sched *sched, uint64_t own)
{
    uint64_t memory = sched->limits.memory_tokens;
    sched->ops->trim(sched->cache,
                     min_u64(sched->limits.cache_tokens, memory > own ? memory - own : 0));
}

static void plan(struct sched *sched, uint64_t at_us)
{
    const struct sched_limits *limits = &sched->limits;
    struct iteration iteration = {.budget = limits->max_batched_tokens,
                                  .private_tokens = sched->reserved_tokens};
    for (uint32_t i = 0; i < sched->running_count; i++) {
        sched->running[i]->chunk_tokens = 0;
        use_adapter(sched, &iteration, sched->running[i]);
        iteration.sequences += 1 + sched->running[i]->extra_sequences;
        iteration.private_tokens += private_tokens(sched->running[i]);
    }
    trim(sched, iteration.private_tokens);
    continue_running(sched, &iteration, limits->prefill_first);
    admit_waiting(sched, &iteration);
    if (limits->prefill_first && iteration.tokens == 0) {
        continue_running(sched, &iteration, false);
    }
    trim(sched, iteration.private_tokens);
    sched->plan_count = 0;
    if (sched->running_count == 0) {
        return;
    }
    GV_ASSERT(iteration.tokens > 0);
    double step_us = limits->step_us + limits->per_running_us * iteration.sequences +
                     limits->prefill_us_per_token * (double)iteration.prompt_tokens +
                     limits->context_us_per_token * (double)iteration.context_tokens +
                     limits->load_us_per_token * (double)iteration.loaded_tokens +
                     iteration.load_delay_us;
    sched->plan_at_us = at_us > sched->stalled_until_us ? at_us : sched->stalled_until_us;
    sched->plan_step_us = (uint64_t)(step_us + iteration.adapter_us + 0.5);
    sched->plan_count = equal_count(sched, &iteration);
}

/* ---- completing planned iterations -------------------------------------------------------------
 */

static void add_event(struct sched *sched, struct sched_request *request)
{
    gv_list_remove(&request->event);
    gv_list_add(&sched->events, &request->event);
}

/* Evict what `count` iterations of the running requests will need. */
static void free_cache(struct sched *sched, uint64_t count)
{
    uint64_t own = sched->reserved_tokens;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        own += private_tokens(sched->running[i]) + count * sched->running[i]->chunk_tokens;
    }
    trim(sched, own);
}

/* Apply `count` of the planned iterations, which are over at `at_us`: new tokens exist, and some
 * answers may have ended. */
static void compute(struct sched *sched, uint64_t count, uint64_t at_us)
{
    free_cache(sched, count);
    uint32_t left = 0;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        struct sched_request *request = sched->running[i];
        bool decodes = is_decoding(request);
        bool makes = request->chunk_tokens == missing(request);
        request->computed_tokens += count * request->chunk_tokens;
        if (makes && request->made_tokens == 0) {
            request->first_at_us = at_us;
            request->has_first_event = true;
            add_event(sched, request);
        }
        request->made_tokens += makes ? (uint32_t)count : 0;
        if (request->made_tokens == request->output_tokens) {
            request->last_at_us = at_us;
            request->has_end_event = true;
            add_event(sched, request);
            free_memory(sched, request);
            request->state = SCHED_ENDED;
            continue;
        }
        if (!decodes && request->chunk_tokens > 0) {
            store(sched, request);
        }
        sched->running[left++] = request;
    }
    sched->running_count = left;
}

static uint64_t plan_end_us(const struct sched *sched)
{
    uint64_t most = (SCHED_NEVER - 1 - sched->plan_at_us) / (sched->plan_step_us + 1);
    return sched->plan_at_us + min_u64(sched->plan_count, most) * sched->plan_step_us;
}

void sched_advance(struct sched *sched, uint64_t now_us)
{
    while (sched->plan_count > 0 && plan_end_us(sched) <= now_us) {
        uint64_t at_us = plan_end_us(sched);
        sched->busy_us += sched->plan_count * sched->plan_step_us;
        compute(sched, sched->plan_count, at_us);
        plan(sched, at_us);
    }
}

/* Completed iterations of the plan; always fewer than all, since sched_advance() applies those. */
static uint64_t passed_count(const struct sched *sched, uint64_t now_us)
{
    if (sched->plan_count == 0 || sched->plan_step_us == 0 || now_us <= sched->plan_at_us) {
        return 0;
    }
    return min_u64((now_us - sched->plan_at_us) / sched->plan_step_us, sched->plan_count - 1);
}

/* Apply the completed iterations, so that the plan begins with the one under way. */
static void complete_passed(struct sched *sched, uint64_t now_us)
{
    uint64_t passed = passed_count(sched, now_us);
    if (passed > 0) {
        sched->plan_at_us += passed * sched->plan_step_us;
        sched->plan_count -= passed;
        sched->busy_us += passed * sched->plan_step_us;
        compute(sched, passed, sched->plan_at_us);
    }
}

/* ---- the interface -----------------------------------------------------------------------------
 */

void sched_init(struct sched *sched, struct sched_limits limits, const struct sched_cache_ops *ops,
                void *cache)
{
    GV_ASSERT(limits.max_running >= 1 && limits.max_batched_tokens >= 1);
    *sched = (struct sched){.limits = limits, .ops = ops, .cache = cache};
    gv_list_init(&sched->queue);
    gv_list_init(&sched->events);
}

void sched_deinit(struct sched *sched)
{
    GV_ASSERT(sched->running_count == 0 && sched->reserved_count == 0 &&
              gv_list_is_empty(&sched->queue));
    gv_mem_free(GV_MEM_GENERAL, sched->running);
    sched->running = NULL;
}

void sched_submit(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    GV_ASSERT(request->state == SCHED_NEW);
    GV_ASSERT(request->prompt_tokens >= 1 && request->output_tokens >= 1);
    sched_advance(sched, now_us);
    gv_list_init(&request->link);
    gv_list_init(&request->event);
    request->state = SCHED_WAITING;
    gv_list_add(&sched->queue, &request->link);
    sched->waiting_count += 1 + request->extra_sequences;
    if (sched->plan_count == 0) {
        plan(sched, now_us);
        sched_advance(sched, now_us);
    } else if (sched->running_count < sched->limits.max_running) {
        sched->plan_count = passed_count(sched, now_us) + 1; /* it may be in the next iteration */
    }
}

/* Memory has changed, so only the iteration under way stays as it was planned. */
static void cut_plan(struct sched *sched, uint64_t now_us)
{
    if (sched->plan_count > 0) {
        sched->plan_count = passed_count(sched, now_us) + 1;
    }
}

bool sched_reserve(struct sched *sched, struct sched_request *request, uint64_t now_us)
{
    GV_ASSERT(request->state == SCHED_NEW);
    sched_advance(sched, now_us);
    uint32_t count = sched->running_count + sched->waiting_count + sched->reserved_count;
    uint64_t held = sched->ops->hold(sched->cache, request);
    uint64_t needed = sched_load(sched, now_us).used_tokens + request->prompt_tokens - held;
    for (struct gv_list *at = sched->queue.next; at != &sched->queue; at = at->next) {
        const struct sched_request *ahead = GV_CONTAINER(at, struct sched_request, link);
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
    complete_passed(sched, now_us);
    uint32_t left = 0;
    for (uint32_t i = 0; i < sched->running_count; i++) {
        if (sched->running[i] != request) {
            sched->running[left++] = sched->running[i];
        }
    }
    GV_ASSERT(left + 1 == sched->running_count);
    sched->running_count = left;
    free_memory(sched, request);
    sched->plan_count = 1;
    if (left == 0) {
        plan(sched, now_us);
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
    return sched->plan_count > 0 ? plan_end_us(sched) : SCHED_NEVER;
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
    return sched->plan_at_us + (passed_count(sched, now_us) + 1) * sched->plan_step_us;
}

void sched_stall(struct sched *sched, uint64_t now_us, uint64_t until_us)
{
    sched_advance(sched, now_us);
    uint64_t from_us = now_us > sched->stalled_until_us ? now_us : sched->stalled_until_us;
    if (until_us > from_us) {
        complete_passed(sched, now_us);
        sched->plan_at_us += until_us - from_us;
        sched->stalled_until_us = until_us;
    }
}

void sched_resume(struct sched *sched, struct sched_limits limits, uint64_t now_us)
{
    sched_advance(sched, now_us);
    complete_passed(sched, now_us);
    sched->limits = limits;
    sched->stalled_until_us = 0;
    plan(sched, now_us);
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
    struct sched_load load = {.running = sched->running_count,
                              .waiting = sched->waiting_count,
                              .used_tokens =
                                  sched->ops->held(sched->cache) + sched->reserved_tokens};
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

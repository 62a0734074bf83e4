/* iteration.c - see iteration.h. */
#include "iteration.h"
#include "grapevine/base/mem.h"
#include <math.h>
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
    double pairs;            /* of a prompt's token and one that it attends to */
    uint32_t sequences;      /* of the running requests */
    double adapter_us;       /* to load adapters */
    uint32_t adapter_count;  /* of the running requests; they lead sched.adapters */
    bool has_preempted;
};

static void store(struct sched *sched, struct sched_request *request)
{
    request->held_tokens = sched->ops->store(sched->cache, request, request->computed_tokens);
}

void iteration_free_memory(struct sched *sched, struct sched_request *request)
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
    iteration_free_memory(sched, last);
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
    if (is_decoding(request)) {
        iteration->context_tokens += request->computed_tokens;
    } else {
        iteration->prompt_tokens += chunk;
        iteration->pairs += chunk * ((double)request->computed_tokens + chunk / 2.0);
    }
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
    sched->deferred_count = 0;
    while (!iteration->has_preempted && iteration->budget > 0 && next != &sched->queue &&
           iteration->sequences < sched->limits.max_running) {
        struct sched_request *request = request_at(next);
        bool is_blocked = iteration->adapter_count == sched->limits.adapter_slots &&
                          needs_slot(sched, iteration, request);
        next = next->next;
        if (request->is_late) {
            return;
        }
        if (is_blocked ? sched->limits.keeps_order : !admit(sched, iteration, request)) {
            return;
        }
        sched->deferred_count += is_blocked;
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
        } else if (request->chunk_tokens == wanted || sched->limits.gpus != NULL) {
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

static struct iteration plan_rank(struct sched *sched)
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
    GV_ASSERT(iteration.tokens > 0 || sched->running_count == 0);
    return iteration;
}

/* The time for which one rank works. */
static double own_us(const struct sched_limits *limits, const struct iteration *iteration)
{
    const struct gpus *gpus = limits->gpus;
    double compute_us = limits->step_us + limits->per_running_us * iteration->sequences +
                        limits->prefill_us_per_token * (double)iteration->prompt_tokens +
                        limits->context_us_per_token * (double)iteration->context_tokens;
    if (gpus != NULL) {
        double attention_ns =
            gpus->pair_ns * iteration->pairs + gpus->context_ns * (double)iteration->context_tokens;
        compute_us = limits->gpu_times *
                     (gpus_step_us(gpus->own_ms, (double)iteration->tokens) + attention_ns / 1000);
    }
    return compute_us + limits->load_us_per_token * (double)iteration->loaded_tokens +
           iteration->load_delay_us + iteration->adapter_us;
}

/* Returns whether any request was too late for the iteration that has just been planned. */
static bool clear_late(struct sched *sched)
{
    bool has_any = false;
    for (struct gv_list *at = sched->queue.prev; at != &sched->queue && request_at(at)->is_late;
         at = at->prev) {
        request_at(at)->is_late = false;
        has_any = true;
    }
    return has_any;
}

void iteration_plan(struct sched *first, uint64_t at_us)
{
    GV_ASSERT(first != NULL);
    const struct sched_limits *limits = &first->limits;
    uint64_t count = UINT64_MAX, tokens = 0;
    uint32_t rank_count = 0, running_count = 0;
    double step_us = 0;
    bool has_late = false;
    for (struct sched *rank = first; rank != NULL; rank = rank->next) {
        struct iteration iteration = plan_rank(rank);
        step_us = fmax(step_us, own_us(&rank->limits, &iteration));
        count = min_u64(count, equal_count(rank, &iteration));
        tokens += iteration.tokens > 0 ? iteration.tokens : 1; /* an idle rank joins with one */
        running_count += rank->running_count;
        rank_count += 1;
        has_late |= clear_late(rank);
    }
    if (has_late && running_count == 0) {
        iteration_plan(first, at_us);
        return;
    }
    count = has_late ? 1 : count;
    if (limits->gpus != NULL) {
        step_us +=
            limits->gpu_times * gpus_step_us(limits->gpus->shared_ms, (double)tokens / rank_count);
    }
    first->plan_count = running_count > 0 ? count : 0;
    if (running_count > 0) {
        first->plan_at_us = at_us > first->stalled_until_us ? at_us : first->stalled_until_us;
        first->plan_step_us = (uint64_t)(step_us + 0.5);
    }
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
static void compute_rank(struct sched *sched, uint64_t count, uint64_t at_us)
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
            iteration_free_memory(sched, request);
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

void iteration_apply(struct sched *first, uint64_t count)
{
    first->plan_at_us += count * first->plan_step_us;
    first->plan_count -= count;
    first->busy_us += count * first->plan_step_us;
    for (struct sched *rank = first; rank != NULL; rank = rank->next) {
        compute_rank(rank, count, first->plan_at_us);
    }
}

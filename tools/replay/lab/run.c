/*
 * run.c - runs one contender over the whole trace: arrivals, engine events and faults in the order
 * of time. At equal times, faults come first, then engine events, then arrivals.
 */
#include "faults.h"
#include "lab.h"
#include "vinesim/world/queue.h"
#include <math.h>

#define STALL_US UINT64_C(30000000)

/* A request in flight. */
struct flight {
    struct lab_job job;
    uint64_t arrived_us, sent_us;
    uint64_t bytes;            /* that its router counts as queued; 0 from the first token on */
    uint64_t predicted_tokens; /* that the router expected to be cached */
    uint32_t router, engine;
    uint32_t next_free;
    bool in_use;
};

struct engine_totals {
    uint64_t requests, tokens;
    uint32_t running;
    uint64_t changed_us;
    double area; /* integral of `running` over time, in us */
    bool up;
    bool is_steady; /* it has run from the beginning */
};

struct lab {
    const struct lab_options *options;
    const struct corpus *corpus;
    const struct lab_contender *contender;
    struct lab_result *result;
    struct lab_engine *engines; /* owned */
    uint64_t due_us[LAB_ENGINES_MAX];
    struct engine_totals sums[LAB_ENGINES_MAX];
    uint32_t engine_count;
    struct fault_plan faults;
    uint32_t fault_at; /* the next of them */
    const struct lab_router_ops *ops;
    void *state; /* owned */
    bool router_up[LAB_ROUTERS_MAX];
    uint32_t next_router;
    struct flight *
        *flights; /* owned; allocated one by one, because engines keep pointers to them */
    uint32_t flight_count, flight_capacity, free_flight;
    struct gv_prng prng;
    uint64_t now_us;
    uint64_t span_us;      /* of the arrivals */
    uint64_t closes_at_us; /* no request is sent from then on */
    size_t next_arrival;   /* the next prompt that does not follow an answer */
    struct queue turns;    /* next turns whose time is known; number: the time, node: the prompt */
    uint64_t poll_at_us, poll_us;
    uint32_t poll_engine;
};

/* ---- requests ----------------------------------------------------------------------------------
 */

static struct flight *new_flight(struct lab *lab)
{
    if (lab->free_flight != LAB_NONE) {
        struct flight *flight = lab->flights[lab->free_flight];
        lab->free_flight = flight->next_free;
        return flight;
    }
    if (lab->flight_count == lab->flight_capacity) {
        uint32_t capacity = lab->flight_capacity * 2 + 1024;
        void *more = gv_mem_resize(GV_MEM_GENERAL, lab->flights, capacity * sizeof *lab->flights);
        if (more == NULL) {
            return NULL;
        }
        lab->flights = more;
        lab->flight_capacity = capacity;
    }
    struct flight *flight = gv_mem_new(GV_MEM_GENERAL, sizeof *flight);
    if (flight != NULL) {
        flight->job.number = lab->flight_count;
        lab->flights[lab->flight_count++] = flight;
    }
    return flight;
}

/* Skip prompts that follow an answer: end_flight() queues them. */
static void find_arrival(struct lab *lab)
{
    while (lab->next_arrival < lab->corpus->prompt_count &&
           lab->corpus->prompts[lab->next_arrival].follows) {
        lab->next_arrival += 1;
    }
}

/* Free the flight and queue the next turn of its session, also after a failure. */
static void end_flight(struct lab *lab, struct flight *flight)
{
    const struct corpus *corpus = lab->corpus;
    size_t next = (size_t)(flight->job.prompt - corpus->prompts) + 1;
    if (next < corpus->prompt_count && corpus->prompts[next].follows) {
        uint64_t at_us = lab->now_us + corpus->prompts[next].at_us;
        *queue_push(&lab->turns, at_us) =
            (struct world_event){.number = at_us, .node = (uint32_t)next};
    }
    flight->in_use = false;
    flight->next_free = lab->free_flight;
    lab->free_flight = flight->job.number;
}

static void count_running(struct lab *lab, uint32_t engine, int step)
{
    struct engine_totals *sum = &lab->sums[engine];
    sum->area += (double)sum->running * (double)(lab->now_us - sum->changed_us);
    sum->changed_us = lab->now_us;
    sum->running = (uint32_t)((int)sum->running + step);
}

/* Round robin over the routers that are up, as with a DNS name that has several addresses. */
static uint32_t next_router(struct lab *lab)
{
    for (uint32_t tried = 0; tried < lab->contender->routers; tried++) {
        uint32_t router = lab->next_router % lab->contender->routers;
        lab->next_router += 1;
        if (lab->router_up[router]) {
            return router;
        }
    }
    return LAB_NONE;
}

/* Let a router choose an engine, and submit the request there. */
static void send(struct lab *lab, struct flight *flight, uint32_t avoid)
{
    flight->router = next_router(lab);
    struct lab_query query = {.prompt = flight->job.prompt,
                              .router = flight->router,
                              .avoid = avoid,
                              .random = gv_prng_next(&lab->prng),
                              .now_us = lab->now_us};
    flight->bytes = 0;
    flight->sent_us = lab->now_us;
    flight->engine = flight->router == LAB_NONE
                         ? LAB_NONE
                         : lab->ops->choose(lab->state, &query, &flight->bytes);
    if (flight->engine == LAB_NONE) {
        lab->result->failed += 1;
        end_flight(lab, flight);
        return;
    }
    GV_ASSERT(flight->engine < lab->engine_count);
    uint64_t missing = flight->bytes * LAB_BLOCK_TOKENS / LAB_BLOCK_BYTES;
    flight->predicted_tokens = missing < query.prompt->tokens ? query.prompt->tokens - missing : 0;
    count_running(lab, flight->engine, 1);
    struct lab_engine *engine = &lab->engines[flight->engine];
    lab_engine_submit(engine, &flight->job, lab->now_us);
    lab->due_us[flight->engine] = lab_engine_due(engine);
}

static void arrive(struct lab *lab, const struct corpus_prompt *prompt)
{
    struct flight *flight = new_flight(lab);
    lab->result->requests += 1;
    if (flight == NULL) {
        lab->result->failed += 1;
        return;
    }
    flight->in_use = true;
    flight->job.prompt = prompt;
    flight->arrived_us = lab->now_us;
    send(lab, flight, LAB_NONE);
}

/* What the router sees of the request at this time. */
static struct lab_progress progress_of(const struct lab *lab, const struct flight *flight)
{
    const struct sched_request *work = &flight->job.work;
    uint64_t now_us = lab->now_us;
    uint32_t made = sched_made(&lab->engines[flight->engine].sched, work, now_us);
    return (struct lab_progress){.prompt = flight->job.prompt,
                                 .router = flight->router,
                                 .engine = flight->engine,
                                 .bytes = flight->bytes,
                                 .now_us = now_us,
                                 .first_us = made > 0 ? work->first_at_us - flight->sent_us : 0,
                                 .stream_us = made > 1 ? now_us - work->first_at_us : 0,
                                 .prompt_tokens = made > 0 ? work->prompt_tokens : 0,
                                 .cached_tokens = made > 0 ? work->cached_tokens : 0,
                                 .output_tokens = made};
}

/* The engine or the router of a request has stopped. Without a token so far the request is retried
 * at once; otherwise it has failed. */
static void fail_over(struct lab *lab, struct flight *flight)
{
    struct lab_engine *engine = &lab->engines[flight->engine];
    struct lab_progress answer = progress_of(lab, flight);
    answer.is_broken = true;
    lab_engine_remove(engine, &flight->job, lab->now_us);
    lab->due_us[flight->engine] = lab_engine_due(engine);
    count_running(lab, flight->engine, -1);
    if (lab->router_up[flight->router]) {
        lab->ops->handle_end(lab->state, &answer);
    }
    if (answer.output_tokens > 0) {
        lab->result->failed += 1;
        end_flight(lab, flight);
        return;
    }
    lab->result->retries += 1;
    send(lab, flight, flight->engine);
}

/* ---- engines -----------------------------------------------------------------------------------
 */

static struct lab_bucket *bucket_at(struct lab *lab, uint64_t at_us)
{
    uint64_t width_us = lab->span_us / LAB_BUCKETS + 1;
    uint64_t at = at_us / width_us;
    return &lab->result->buckets[at < LAB_BUCKETS ? at : LAB_BUCKETS - 1];
}

static void handle_first_token(struct lab *lab, struct flight *flight, uint64_t at_us)
{
    struct lab_result *result = lab->result;
    const struct lab_job *job = &flight->job;
    uint64_t cached_tokens = job->work.cached_tokens;
    result->prompt_tokens += job->prompt->tokens;
    result->cached_tokens += cached_tokens;
    result->predicted_tokens += flight->predicted_tokens;
    result->overpredicted_tokens +=
        flight->predicted_tokens > cached_tokens ? flight->predicted_tokens - cached_tokens : 0;
    gv_hist_add(&result->first_us, at_us - flight->arrived_us);
    lab->sums[flight->engine].requests += 1;
    lab->sums[flight->engine].tokens += job->prompt->tokens;
    struct lab_bucket *bucket = bucket_at(lab, flight->arrived_us);
    bucket->prompt_tokens += job->prompt->tokens;
    bucket->cached_tokens += cached_tokens;
    bucket->first_count += 1;
    bucket->first_sum_us += (double)(at_us - flight->arrived_us);
    const struct lab_progress answer = progress_of(lab, flight);
    lab->ops->on_first_token(lab->state, &answer);
    flight->bytes = 0;
}

static void handle_end(struct lab *lab, struct flight *flight, uint64_t at_us)
{
    const struct lab_progress answer = progress_of(lab, flight);
    gv_hist_add(&lab->result->last_us, at_us - flight->arrived_us);
    lab->result->preemptions += flight->job.work.preemptions;
    count_running(lab, flight->engine, -1);
    lab->ops->handle_end(lab->state, &answer);
    end_flight(lab, flight);
}

static void run_engine(struct lab *lab, uint32_t number)
{
    struct lab_engine *engine = &lab->engines[number];
    struct lab_job *job;
    uint64_t at_us;
    enum sched_event event = lab_engine_step(engine, lab->now_us, &job, &at_us);
    lab->due_us[number] = lab_engine_due(engine);
    if (event == SCHED_FIRST) {
        handle_first_token(lab, GV_CONTAINER(job, struct flight, job), at_us);
    } else if (event == SCHED_END) {
        handle_end(lab, GV_CONTAINER(job, struct flight, job), at_us);
    }
}

/* Report the load of the next engine. Each engine is polled once per poll_us. */
static void poll_one(struct lab *lab)
{
    uint32_t number = lab->poll_engine;
    const struct sched *sched = &lab->engines[number].sched;
    lab->poll_engine = (number + 1) % lab->engine_count;
    lab->poll_at_us += lab->poll_us / lab->engine_count + 1;
    if (!lab->sums[number].up) {
        return;
    }
    struct sched_load load = sched_load(sched, lab->now_us);
    const struct lab_engine_load report = {.engine = number,
                                           .running = load.running,
                                           .waiting = load.waiting,
                                           .max_running = sched->limits.max_running,
                                           .used_tokens = load.used_tokens,
                                           .memory_tokens = sched->limits.memory_tokens,
                                           .now_us = lab->now_us};
    lab->ops->on_engine_load(lab->state, &report);
}

/* Fail over all requests at that engine, or of that router. */
static void fail_over_all(struct lab *lab, uint32_t engine, uint32_t router)
{
    for (uint32_t i = 0; i < lab->flight_count; i++) {
        struct flight *flight = lab->flights[i];
        if (flight->in_use && (flight->engine == engine || flight->router == router)) {
            fail_over(lab, flight);
        }
    }
}

static void end_engine(struct lab *lab, uint32_t number)
{
    lab->sums[number].up = false;
    lab->sums[number].is_steady = false;
    lab->ops->set_engine(lab->state, number, false);
    fail_over_all(lab, number, LAB_NONE);
    lab_engine_flush(&lab->engines[number]);
}

static void end_router(struct lab *lab, uint32_t router)
{
    lab->router_up[router] = false;
    lab->ops->set_router(lab->state, router, false);
    fail_over_all(lab, LAB_NONE, router);
}

static void inject(struct lab *lab, const struct fault *fault)
{
    switch (fault->kind) {
    case FAULT_ENGINE_UP:
        lab->sums[fault->target].up = true;
        lab->ops->set_engine(lab->state, fault->target, true);
        return;
    case FAULT_ENGINE_DOWN:
        end_engine(lab, fault->target);
        return;
    case FAULT_ENGINE_FLUSH:
        lab_engine_flush(&lab->engines[fault->target]);
        return;
    case FAULT_ENGINE_SHARED:
        lab->engines[fault->target].sched.limits.cache_tokens =
            lab->options->engine.cache_tokens / 2;
        return;
    case FAULT_ENGINE_ALONE:
        lab->engines[fault->target].sched.limits.cache_tokens = lab->options->engine.cache_tokens;
        return;
    case FAULT_ENGINE_STALL:
        lab_engine_stall(&lab->engines[fault->target], lab->now_us, lab->now_us + STALL_US);
        lab->due_us[fault->target] = lab_engine_due(&lab->engines[fault->target]);
        return;
    case FAULT_ROUTER_UP:
        lab->router_up[fault->target] = true;
        lab->ops->set_router(lab->state, fault->target, true);
        return;
    case FAULT_ROUTER_DOWN:
        end_router(lab, fault->target);
        return;
    case FAULT_PARTITION:
    case FAULT_PARTITION_END:
        lab->ops->set_partition(lab->state, fault->kind == FAULT_PARTITION);
        return;
    }
}

/* ---- time --------------------------------------------------------------------------------------
 */

/* The next prompt that a client sends, and when; NULL: none. */
static const struct corpus_prompt *next_prompt(const struct lab *lab, uint64_t *at_us)
{
    const struct world_event *turn = queue_first(&lab->turns);
    const struct corpus_prompt *prompt = NULL;
    *at_us = LAB_NEVER;
    if (lab->next_arrival < lab->corpus->prompt_count) {
        prompt = &lab->corpus->prompts[lab->next_arrival];
        *at_us = prompt->at_us;
    }
    if (turn != NULL && turn->number < *at_us) {
        prompt = &lab->corpus->prompts[turn->node];
        *at_us = turn->number;
    }
    return *at_us < lab->closes_at_us ? prompt : NULL;
}

static void start_prompt(struct lab *lab, const struct corpus_prompt *prompt)
{
    struct world_event turn;
    uint64_t at_us;
    if (prompt->follows) {
        GV_ASSERT(queue_pop(&lab->turns, LAB_NEVER, &at_us, &turn));
    } else {
        lab->next_arrival += 1;
        find_arrival(lab);
    }
    arrive(lab, prompt);
}

static uint32_t next_engine(const struct lab *lab, uint64_t *at_us)
{
    uint32_t number = LAB_NONE;
    *at_us = LAB_NEVER;
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        if (lab->due_us[i] < *at_us) {
            *at_us = lab->due_us[i];
            number = i;
        }
    }
    return number;
}

static bool step(struct lab *lab)
{
    uint64_t at_us, prompt_at_us;
    uint32_t engine = next_engine(lab, &at_us);
    const struct corpus_prompt *prompt = next_prompt(lab, &prompt_at_us);
    bool arrives = prompt != NULL && prompt_at_us < at_us;
    at_us = arrives ? prompt_at_us : at_us;
    bool is_faulty =
        lab->fault_at < lab->faults.count && lab->faults.list[lab->fault_at].at_us <= at_us;
    at_us = is_faulty ? lab->faults.list[lab->fault_at].at_us : at_us;
    if (at_us == LAB_NEVER) {
        return false;
    }
    bool polls = lab->poll_us > 0 && lab->poll_at_us <= at_us;
    at_us = polls ? lab->poll_at_us : at_us;
    lab->now_us = at_us > lab->now_us ? at_us : lab->now_us;
    lab->ops->advance(lab->state, lab->now_us);
    if (polls) {
        poll_one(lab);
    } else if (is_faulty) {
        inject(lab, &lab->faults.list[lab->fault_at++]);
    } else if (arrives) {
        start_prompt(lab, prompt);
    } else {
        run_engine(lab, engine);
    }
    return true;
}

/* ---- result ------------------------------------------------------------------------------------
 */

static void set_extremes(struct lab_result *result, const double *requests, uint32_t count)
{
    double sum = 0;
    double most = 0;
    double least = count == 0 ? 0 : requests[0];
    for (uint32_t i = 0; i < count; i++) {
        sum += requests[i];
        most = fmax(most, requests[i]);
        least = fmin(least, requests[i]);
    }
    result->most_requests = sum > 0 ? most * count / sum : 0;
    result->least_requests = sum > 0 ? least * count / sum : 0;
}

/* Compute the result, over the engines that have run all the time. */
static void summarize(struct lab *lab)
{
    static double requests[LAB_ENGINES_MAX], tokens[LAB_ENGINES_MAX], area[LAB_ENGINES_MAX];
    struct lab_result *result = lab->result;
    uint32_t count = 0;
    double busy_us = 0;
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        if (lab->sums[i].is_steady) {
            requests[count] = (double)lab->sums[i].requests;
            tokens[count] = (double)lab->sums[i].tokens;
            area[count] = lab->sums[i].area;
            busy_us += (double)lab->engines[i].sched.busy_us;
            count += 1;
        }
    }
    set_extremes(result, requests, count);
    result->spread_requests = lab_variation(requests, count);
    result->spread_tokens = lab_variation(tokens, count);
    result->spread_load = lab_variation(area, count);
    result->span_s = (double)lab->now_us / 1e6;
    result->busy = count == 0 || lab->now_us == 0 ? 0 : busy_us / count / (double)lab->now_us;
    lab->ops->add_result(lab->state, result);
}

static bool open_lab(struct lab *lab)
{
    const struct lab_options *options = lab->options;
    uint32_t later = options->situation == LAB_WORKER_CHURN ? options->engines / 3 : 0;
    lab->engine_count = options->engines + later;
    lab->engines = gv_mem_new(GV_MEM_GENERAL, lab->engine_count * sizeof *lab->engines);
    if (lab->engines == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        struct sched_limits limits = options->engine;
        if (options->situation == LAB_SLOW && i % 2 == 1) {
            limits.step_us *= 2;
            limits.per_running_us *= 2;
            limits.prefill_us_per_token *= 2;
        }
        lab_engine_init(&lab->engines[i], lab->corpus, limits);
        lab->due_us[i] = LAB_NEVER;
        lab->sums[i].up = i < options->engines;
        lab->sums[i].is_steady = i < options->engines;
    }
    for (uint32_t i = 0; i < lab->contender->routers; i++) {
        lab->router_up[i] = true;
    }
    lab->free_flight = LAB_NONE;
    lab->closes_at_us = options->end_s > 0 ? (uint64_t)(options->end_s * 1e6) : LAB_NEVER;
    lab->span_us = options->end_s > 0
                       ? lab->closes_at_us
                       : lab->corpus->prompts[lab->corpus->prompt_count - 1].at_us + 1;
    lab->poll_us = options->poll_ms * 1000;
    lab->poll_at_us = lab->poll_us / lab->engine_count;
    find_arrival(lab);
    gv_prng_init(&lab->prng, options->trace.seed);
    gv_hist_init(&lab->result->first_us);
    gv_hist_init(&lab->result->last_us);
    faults_plan(&lab->faults, options->situation, options->engines, lab->contender->routers,
                lab->span_us);
    const struct lab_context context = {.options = options,
                                        .contender = lab->contender,
                                        .corpus = lab->corpus,
                                        .engines = lab->engines,
                                        .engine_count = lab->engine_count,
                                        .engines_at_first = options->engines};
    lab->ops = options->ops != NULL ? options->ops : &lab_grapevine_ops;
    lab->state = options->ops != NULL ? options->state : lab_grapevine_new(&context);
    return lab->state != NULL;
}

bool lab_run(const struct lab_options *options, const struct corpus *corpus,
             const struct lab_contender *contender, struct lab_result *result)
{
    GV_ASSERT(corpus->prompt_count > 0);
    struct lab *lab = gv_mem_new(GV_MEM_GENERAL, sizeof *lab);
    if (lab == NULL) {
        return false;
    }
    *result = (struct lab_result){.contender = *contender};
    lab->options = options;
    lab->corpus = corpus;
    lab->contender = contender;
    lab->result = result;
    bool good = open_lab(lab);
    if (good) {
        while (step(lab)) {
        }
        summarize(lab);
        lab->ops->free_state(lab->state);
    }
    for (uint32_t i = 0; lab->engines != NULL && i < lab->engine_count; i++) {
        lab_engine_deinit(&lab->engines[i]);
    }
    for (uint32_t i = 0; i < lab->flight_count; i++) {
        gv_mem_free(GV_MEM_GENERAL, lab->flights[i]);
    }
    queue_deinit(&lab->turns);
    gv_mem_free(GV_MEM_GENERAL, lab->flights);
    gv_mem_free(GV_MEM_GENERAL, lab->engines);
    gv_mem_free(GV_MEM_GENERAL, lab);
    return good;
}

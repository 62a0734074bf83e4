/*
 * run.c - runs one contender: arrivals, engine events and faults in the order of time. At equal
 * times, faults come first, then engine events, then arrivals. See run.h.
 */
#include "run.h"

#define STALL_US UINT64_C(30000000)
#define HOST_SPEEDUP                                                                               \
    10 /* of loading a prefix from the host over computing it, as in mockworker                    \
        */

static uint32_t lockstep_of(const struct lab_options *options)
{
    return options->lockstep > 0 ? options->lockstep : 1;
}

/* ---- engines and faults -------------------------------------------------------------------------
 */

static struct lab_engine_load load_of_rank(const struct lab *lab, uint32_t number,
                                           struct lab_engine *rank)
{
    struct sched_load load = lab_rank_load(rank, lab->now_us);
    return (struct lab_engine_load){.engine = number,
                                    .running = load.running,
                                    .waiting = load.waiting + rank->receiver.waiting_count,
                                    .max_running = rank->sched.limits.max_running,
                                    .used_tokens = load.used_tokens,
                                    .memory_tokens = rank->sched.limits.memory_tokens,
                                    .lookups = lab_rank_lookups(rank),
                                    .now_us = lab->now_us};
}

/* Report the load of the next engine. Each engine is polled once per poll_us. */
static void poll_one(struct lab *lab)
{
    uint32_t number = lab->poll_engine;
    lab->poll_engine = (number + 1) % lab->engine_count;
    lab->poll_at_us += lab->poll_us / lab->engine_count + 1;
    if (!lab->sums[number].up) {
        return;
    }
    struct lab_engine_load ranks[PROFILE_RANKS_MAX];
    struct lab_engine_load report = {.ranks = ranks,
                                     .engine = number,
                                     .max_running = lab->options->engine.max_running,
                                     .memory_tokens = lab->options->engine.memory_tokens,
                                     .now_us = lab->now_us};
    for (uint32_t i = 0; i < lab_rank_count(&lab->engines[number]); i++) {
        ranks[i] = load_of_rank(lab, number, lab_rank_at(&lab->engines[number], i));
        report.running += ranks[i].running;
        report.waiting += ranks[i].waiting;
        report.used_tokens += ranks[i].used_tokens;
        report.lookups.queried_tokens += ranks[i].lookups.queried_tokens;
        report.lookups.cached_tokens += ranks[i].lookups.cached_tokens;
    }
    if (lab->options->profile.llama_slots > 0) {
        /* Without --metrics, llama.cpp shows only which slots are busy. */
        report.waiting = 0;
        report.used_tokens = 0;
        report.lookups = (struct lab_lookups){.queried_tokens = 0};
    }
    if (lab->options->profile.store_times > 0 || lab->store.tokens > 0) {
        lab->ops->on_statement(lab->state, number);
    }
    lab->ops->on_engine_load(lab->state, &report);
}

void run_start_engine(struct lab *lab, uint32_t number)
{
    lab->sums[number].up = true;
    lab->ops->set_engine(lab->state, number, true);
}

void run_end_engine(struct lab *lab, uint32_t number)
{
    lab->sums[number].up = false;
    lab->sums[number].is_steady = false;
    lab->ops->set_engine(lab->state, number, false);
    flights_fail_over(lab, number, LAB_NONE);
    lab_engine_flush(&lab->engines[number]);
    memset(lab->is_connected[number], 0, sizeof lab->is_connected[number]);
}

static void end_router(struct lab *lab, uint32_t router)
{
    lab->router_up[router] = false;
    lab->ops->set_router(lab->state, router, false);
    flights_fail_over(lab, LAB_NONE, router);
}

/* None starts before all have stopped, so that no router can tell another what it knew. */
static void restart_routers(struct lab *lab)
{
    for (uint32_t i = 0; i < lab->contender->routers; i++) {
        lab->router_up[i] = false;
        lab->ops->set_router(lab->state, i, false);
    }
    flights_cut_all(lab);
    for (uint32_t i = 0; i < lab->contender->routers; i++) {
        lab->router_up[i] = true;
        lab->ops->set_router(lab->state, i, true);
    }
}

static void set_store(struct lab *lab, enum fault_kind state)
{
    double cost = state == FAULT_STORE_SLOW ? 1 : lab->options->store_cost;
    lab->store.slowness = cost > 0 ? cost * HOST_SPEEDUP : 1;
    lab->store.has_failed = state == FAULT_STORE_DOWN;
}

static void inject(struct lab *lab, const struct fault *fault)
{
    switch (fault->kind) {
    case FAULT_ENGINE_UP:
        run_start_engine(lab, fault->target);
        return;
    case FAULT_ENGINE_DOWN:
        run_end_engine(lab, fault->target);
        return;
    case FAULT_ENGINE_FLUSH:
        lab_engine_flush(&lab->engines[fault->target]);
        return;
    case FAULT_ENGINE_SHARED:
        lab_engine_limit_cache(&lab->engines[fault->target], lab->options->engine.cache_tokens / 2);
        return;
    case FAULT_ENGINE_ALONE:
        lab_engine_limit_cache(&lab->engines[fault->target], lab->options->engine.cache_tokens);
        return;
    case FAULT_ENGINE_STALL:
        lab_engine_stall(&lab->engines[fault->target], lab->now_us, lab->now_us + STALL_US);
        run_note_due(lab, fault->target);
        return;
    case FAULT_ROUTER_UP:
        lab->router_up[fault->target] = true;
        lab->ops->set_router(lab->state, fault->target, true);
        return;
    case FAULT_ROUTER_DOWN:
        end_router(lab, fault->target);
        return;
    case FAULT_ROUTERS_FRESH:
        restart_routers(lab);
        return;
    case FAULT_STORE_DOWN:
    case FAULT_STORE_SLOW:
    case FAULT_STORE_UP:
        set_store(lab, fault->kind);
        return;
    case FAULT_PARTITION:
    case FAULT_PARTITION_END:
        lab->ops->set_partition(lab->state, fault->kind == FAULT_PARTITION);
        return;
    }
}

/* ---- time ---------------------------------------------------------------------------------------
 */

static void note_due(struct lab *lab, uint32_t number)
{
    uint32_t at = lab->engine_count + number;
    lab->due[at] = (struct engine_due){lab_engine_due(&lab->engines[number]), number};
    for (; at > 1; at /= 2) {
        struct engine_due own = lab->due[at];
        struct engine_due other = lab->due[at ^ 1];
        bool is_first =
            own.at_us != other.at_us ? own.at_us < other.at_us : own.engine < other.engine;
        lab->due[at / 2] = is_first ? own : other;
    }
}

/* With --dp-aware, the events of all ranks of the engine may have moved. */
void run_note_due(struct lab *lab, uint32_t number)
{
    uint32_t count = lockstep_of(lab->options);
    for (uint32_t i = 0; i < count; i++) {
        note_due(lab, number - number % count + i);
    }
}

/* Handle the next event. False: there is none, or the time is over. */
static bool step(struct lab *lab)
{
    uint64_t engine_at_us = lab->due[1].at_us;
    uint32_t engine = lab->due[1].engine;
    uint64_t client_at_us = lab->clients->due(lab->clients);
    uint64_t fault_at_us =
        lab->fault_at < lab->faults.count ? lab->faults.list[lab->fault_at].at_us : LAB_NEVER;
    uint64_t at_us = lab_earlier(lab_earlier(engine_at_us, client_at_us), fault_at_us);
    uint64_t retry_at_us = flights_client_due(lab);
    at_us = lab_earlier(at_us, retry_at_us);
    bool is_set_over = lab->corpus->grows && lab->options->agents.sessions > 0 &&
                       lab->clients->unended_sessions == 0;
    if (is_set_over || (at_us == LAB_NEVER && lab->held_count == 0)) {
        return false;
    }
    at_us = lab_earlier(lab_earlier(at_us, lab->poll_at_us), lab->stops_at_us);
    at_us = lab_earlier(at_us, lab->fleet.due_us);
    uint64_t reached_us = lab->ops->advance(lab->state, at_us > lab->now_us ? at_us : lab->now_us);
    lab->now_us = reached_us;
    if (reached_us < at_us) {
        /* A router may release a request before the event. */
    } else if (at_us == lab->stops_at_us) {
        return false;
    } else if (at_us == lab->poll_at_us) {
        poll_one(lab);
    } else if (at_us == lab->fleet.due_us) {
        fleet_tick(lab);
    } else if (at_us == fault_at_us) {
        inject(lab, &lab->faults.list[lab->fault_at++]);
    } else if (at_us == engine_at_us) {
        flights_run_engine(lab, engine);
    } else if (at_us == retry_at_us) {
        flights_run_client(lab);
    } else {
        flights_arrive(lab);
    }
    flights_take_released(lab);
    tally_demand(lab);
    return true;
}

/* ---- beginning and end --------------------------------------------------------------------------
 */

uint32_t lab_engine_count(const struct lab_options *options)
{
    uint32_t later = options->situation == LAB_WORKER_CHURN ? options->engines / 3 : 0;
    if (options->fleet.kind > LAB_FLEET_FIXED) {
        later = options->fleet.most * FLEET_NUMBERS_SPARE;
    } else if (options->fleet.roll_s > 0) {
        later = options->engines;
    }
    return (uint32_t)lab_earlier(lab_most_engines(options) + later, LAB_ENGINES_MAX);
}

static bool open_lab(struct lab *lab)
{
    const struct lab_options *options = lab->options;
    lab->engine_count = lab_engine_count(options);
    fleet_begin(lab);
    lab->engines = gv_mem_new(GV_MEM_GENERAL, lab->engine_count * sizeof *lab->engines);
    if (lab->engines == NULL || lab->clients == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        struct sched_limits limits = options->engine;
        uint32_t rank = i % lockstep_of(options);
        if (options->situation == LAB_SLOW && i / lockstep_of(options) % 2 == 1) {
            limits = sched_limits_slowed(limits, 2);
        }
        limits.load_us_per_token = limits.prefill_us_per_token / HOST_SPEEDUP;
        lab_engine_init(&lab->engines[i], lab->corpus, limits);
        if (rank > 0 && !options->has_free_ranks) {
            sched_join(&lab->engines[i - rank].sched, &lab->engines[i].sched);
        }
        lab->engines[i].zone = options->store_zones > 1 ? i % options->store_zones : 0;
        lab->engines[i].host_tokens = lab_host_tokens(options);
        lab->engines[i].has_free_ranks = options->has_free_ranks;
        lab->engines[i].link = &lab->store;
        lab->engines[i].store = lab->store.tokens > 0 && (options->pairs.prefill_engines == 0 ||
                                                          i < options->pairs.prefill_engines)
                                    ? &lab->store
                                    : NULL;
        lab_engine_set_profile(&lab->engines[i], &options->profile, options->trace.seed + i);
        lab->engines[i].is_cacheless = options->pairs.prefill_engines > 0 &&
                                       i >= options->pairs.prefill_engines &&
                                       options->pairs.dispatch == LAB_CONCURRENT;
        lab->due[i].at_us = lab->due[lab->engine_count + i].at_us = LAB_NEVER;
        lab->sums[i].up = i < options->engines;
        lab->sums[i].is_steady = i < options->engines;
    }
    for (uint32_t i = 0; i < lab->contender->routers; i++) {
        lab->router_up[i] = true;
    }
    lab->free_flight = LAB_NONE;
    GV_ASSERT(lab->engine_count > 0);
    lab->poll_us = options->poll_ms * 1000;
    lab->poll_at_us = lab->poll_us > 0 ? lab->poll_us / lab->engine_count : LAB_NEVER;
    gv_prng_init(&lab->prng, options->trace.seed);
    gv_hist_init(&lab->result->first_us);
    gv_hist_init(&lab->result->last_us);
    gv_hist_init(&lab->result->turns.chat_first_us);
    gv_hist_init(&lab->result->steady.ttft_us);
    gv_hist_init(&lab->result->fresh.ttft_us);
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

static void free_lab(struct lab *lab)
{
    /* Ranks step together, so none may be freed while another still has a job. */
    for (uint32_t i = 0; lab->engines != NULL && i < lab->engine_count; i++) {
        lab_engine_remove(&lab->engines[i], &lab->engines[i].direct_job, lab->now_us);
    }
    for (uint32_t i = 0; lab->engines != NULL && i < lab->engine_count; i++) {
        lab_engine_deinit(&lab->engines[i]);
    }
    for (uint32_t i = 0; i < lab->flight_count; i++) {
        gv_mem_free(GV_MEM_GENERAL, lab->flights[i]);
    }
    if (lab->clients != NULL) {
        lab->clients->free_clients(lab->clients);
    }
    lab_cache_deinit(&lab->store.cache);
    moves_deinit(lab);
    lab_provider_deinit(&lab->provider);
    queue_deinit(&lab->client_timers);
    gv_mem_free(GV_MEM_GENERAL, lab->flights);
    gv_mem_free(GV_MEM_GENERAL, lab->computed.blocks);
    gv_mem_free(GV_MEM_GENERAL, lab->engines);
    gv_mem_free(GV_MEM_GENERAL, lab);
}

/* NULL: out of memory. */
static struct lab *new_lab(const struct lab_options *options, const struct corpus *corpus,
                           const struct lab_contender *contender, struct lab_result *result)
{
    struct lab *lab = gv_mem_new(GV_MEM_GENERAL, sizeof *lab);
    if (lab != NULL) {
        *result = (struct lab_result){.contender = *contender};
        lab->options = options;
        lab->corpus = corpus;
        lab->contender = contender;
        lab->result = result;
        lab_cache_init(&lab->store.cache, corpus);
        lab->store.tokens = options->store_tokens;
        set_store(lab, FAULT_STORE_UP);
        moves_init(lab);
        lab_provider_init(&lab->provider);
    }
    return lab;
}

static bool run_and_free(struct lab *lab)
{
    bool good = open_lab(lab);
    if (good) {
        while (step(lab)) {
        }
        flights_stop(lab);
        tally_summarize(lab);
        lab->ops->free_state(lab->state);
    }
    free_lab(lab);
    return good;
}

bool lab_run(const struct lab_options *options, const struct corpus *corpus,
             const struct lab_contender *contender, struct lab_result *result)
{
    GV_ASSERT(corpus->prompt_count > 0);
    struct lab *lab = new_lab(options, corpus, contender, result);
    if (lab == NULL) {
        return false;
    }
    uint64_t closes_at_us = options->end_s > 0 ? (uint64_t)(options->end_s * 1e6) : LAB_NEVER;
    lab->span_us =
        options->end_s > 0 ? closes_at_us : corpus->prompts[corpus->prompt_count - 1].at_us + 1;
    lab->stops_at_us = LAB_NEVER;
    lab->clients = lab_trace_clients_new(corpus, closes_at_us);
    return run_and_free(lab);
}

bool lab_run_agents(const struct lab_options *options, const struct lab_contender *contender,
                    struct lab_result *result)
{
    const struct session_shape *shape = &options->agents.source.shape;
    struct corpus corpus = {.prompts = NULL};
    GV_ASSERT(options->agents.warm_up_s < options->end_s);
    struct lab *lab = new_lab(options, &corpus, contender, result);
    if (lab == NULL) {
        return false;
    }
    corpus_open(&corpus, shape->shared_count * lab_model_count(&options->agents),
                shape->shared_tokens);
    lab->span_us = (uint64_t)(options->end_s * 1e6);
    lab->stops_at_us = lab->span_us;
    lab->counts_from_us = (uint64_t)(options->agents.warm_up_s * 1e6);
    lab->clients = lab_agents_new(options, &corpus);
    bool good = run_and_free(lab);
    corpus_free(&corpus);
    return good;
}

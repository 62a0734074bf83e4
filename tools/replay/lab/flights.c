/*
 * flights.c - the way of a request from its client over a router to an engine. See run.h.
 */
#include "run.h"

#define RETRY_US UINT64_C(1000000) /* from one try to the next, on average */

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

/* Free the flight and tell its client, also after a failure. */
static void end_flight(struct lab *lab, struct flight *flight)
{
    tally_leave(lab, flight);
    tally_failure(lab, lab->clients->on_answer(lab->clients, &flight->turn, lab->now_us));
    flight->in_use = false;
    flight->client_at_us = LAB_NEVER;
    flight->next_free = lab->free_flight;
    lab->free_flight = flight->job.number;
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

/* One of the tenant's routers at random; any other while that is down. */
static uint32_t random_router(struct lab *lab, const struct lab_turn *turn)
{
    const struct lab_tenant *tenant = &lab->options->agents.tenants[turn->tenant];
    uint32_t count = tenant->router_count > 0 ? tenant->router_count : lab->contender->routers;
    uint32_t router = (tenant->first_router + (uint32_t)gv_prng_below(&lab->prng, count)) %
                      lab->contender->routers;
    return lab->router_up[router] ? router : next_router(lab);
}

static void wake_client(struct lab *lab, struct flight *flight, uint64_t after_us)
{
    flight->client_at_us = lab->now_us + after_us;
    *queue_push(&lab->client_timers, flight->client_at_us) =
        (struct world_event){.number = flight->client_at_us, .node = flight->job.number};
}

static void submit_to_provider(struct lab *lab, struct flight *flight)
{
    const struct lab_provider_answer answer =
        lab_provider_serve(&lab->provider, lab->corpus, flight->job.prompt, lab->now_us);
    tally_overflow(lab, flight, &answer);
    flight->has_first = true;
    wake_client(lab, flight, answer.last_us);
}

static void end_at_provider(struct lab *lab, struct flight *flight)
{
    lab->ops->handle_end(lab->state, &(struct lab_progress){.prompt = flight->job.prompt,
                                                            .number = flight->job.number,
                                                            .router = flight->router,
                                                            .engine = lab->engine_count,
                                                            .now_us = lab->now_us});
    end_flight(lab, flight);
}

/* As in vLLM, the first request between two engines only connects them. */
static const struct lab_engine *find_peer(struct lab *lab, const struct flight *flight)
{
    uint32_t own = flight->pair.engine != LAB_NONE ? flight->pair.engine : flight->engine;
    uint32_t peer = lab->ops->pull_source(lab->state, flight->job.number);
    if (peer == LAB_NONE || !lab->sums[peer].up) {
        return NULL;
    }
    bool was_connected = lab->is_connected[own][peer] && lab->is_connected[peer][own];
    lab->is_connected[own][peer] = lab->is_connected[peer][own] = true;
    return was_connected ? &lab->engines[peer] : NULL;
}

static uint32_t named_rank(const struct lab *lab, const struct flight *flight, bool is_prefill)
{
    return lab->ops->named_rank != NULL
               ? lab->ops->named_rank(lab->state, flight->job.number, is_prefill)
               : 0;
}

/* The router has chosen flight->engine, or found none. */
static void submit(struct lab *lab, struct flight *flight)
{
    if (flight->engine == LAB_NONE) {
        lab->result->failed += 1;
        end_flight(lab, flight);
        return;
    }
    if (flight->engine == LAB_AT_PROVIDER) {
        submit_to_provider(lab, flight);
        return;
    }
    GV_ASSERT(flight->engine < lab->engine_count);
    tally_overflow(lab, flight, NULL);
    uint64_t tokens = flight->job.prompt->tokens;
    uint64_t missing = flight->bytes * LAB_BLOCK_TOKENS / LAB_BLOCK_BYTES;
    flight->predicted_tokens = missing < tokens ? tokens - missing : 0;
    flight->sent_us = lab->now_us;
    tally_running(lab, flight->engine, 1);
    struct lab_engine *engine = &lab->engines[flight->engine];
    flight->job.named_rank = named_rank(lab, flight, false);
    flight->pair.named_rank = named_rank(lab, flight, true);
    causes_on_submit(lab, flight);
    flight->pair.engine = lab->options->pairs.prefill_engines > 0
                              ? lab->ops->prefill_engine(lab->state, flight->job.number)
                              : LAB_NONE;
    flight->job.peer = lab->options->has_pulls ? find_peer(lab, flight) : NULL;
    if (!flight->turn.is_chat) {
        moves_on_turn(lab, flight);
    }
    if (flight->turn.is_stray) {
        lab_engine_lose(engine, flight->job.prompt);
        if (flight->pair.engine != LAB_NONE) {
            lab_engine_lose(&lab->engines[flight->pair.engine], flight->job.prompt);
        }
        flight->turn.is_stray = false;
    }
    if (flight->pair.engine != LAB_NONE) {
        pairs_submit(lab, flight);
        return;
    }
    lab_engine_submit(engine, &flight->job, lab->now_us);
    run_note_due(lab, flight->engine);
}

/* Give the request to a router. */
static void send(struct lab *lab, struct flight *flight, uint32_t avoid)
{
    flight->router = lab->corpus->grows ? random_router(lab, &flight->turn) : next_router(lab);
    struct lab_query query = {.prompt = flight->job.prompt,
                              .number = flight->job.number,
                              .router = flight->router,
                              .avoid = avoid,
                              .tenant = flight->turn.tenant,
                              .adapter = flight->turn.adapter,
                              .is_chat = flight->turn.is_chat,
                              .is_unstreamed = flight->turn.is_unstreamed,
                              .random = gv_prng_next(&lab->prng),
                              .now_us = lab->now_us};
    flight->bytes = 0;
    flight->has_first = false;
    flight->engine = flight->router == LAB_NONE
                         ? LAB_NONE
                         : lab->ops->choose(lab->state, &query, &flight->bytes);
    if (flight->engine == LAB_HELD) {
        lab->held_count += 1;
    } else {
        submit(lab, flight);
    }
}

static void begin_try(struct lab *lab, struct flight *flight)
{
    double patience_s = lab->corpus->grows ? lab->options->agents.patience_s : 0;
    flight->client_at_us = LAB_NEVER;
    if (patience_s > 0) {
        wake_client(lab, flight, (uint64_t)(patience_s * 1e6));
    }
    send(lab, flight, LAB_NONE);
}

void flights_arrive(struct lab *lab)
{
    struct flight *flight = new_flight(lab);
    GV_ASSERT(flight != NULL); /* a few hundred bytes of a tool */
    flight->turn = lab->clients->take(lab->clients, lab->now_us);
    flight->in_use = true;
    flight->timeouts = 0;
    flight->job.prompt = flight->turn.prompt;
    flight->job.adapter = 1 + flight->turn.adapter;
    flight->arrived_us = lab->now_us;
    tally_arrival(lab);
    causes_on_arrival(lab, flight);
    begin_try(lab, flight);
}

void flights_take_released(struct lab *lab)
{
    struct lab_release release;
    while (lab->ops->take_released != NULL &&
           lab->ops->take_released(lab->state, lab->now_us, &release)) {
        struct flight *flight = lab->flights[release.number];
        GV_ASSERT(flight->in_use && flight->engine == LAB_HELD);
        lab->held_count -= 1;
        flight->engine = release.engine;
        flight->bytes = release.bytes;
        tally_release(lab, flight, release.reason);
        submit(lab, flight);
    }
}

/* What the router sees of the request at this time. */
static struct lab_progress progress_of(const struct lab *lab, const struct flight *flight)
{
    const struct sched_request *work = &flight->job.work;
    uint64_t now_us = lab->now_us;
    uint32_t made = sched_made(flight->job.rank != NULL ? &flight->job.rank->sched
                                                        : &lab->engines[flight->engine].sched,
                               work, now_us);
    return (struct lab_progress){.prompt = flight->job.prompt,
                                 .number = flight->job.number,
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

/* Take a request from its router and its engine before its end. */
static void withdraw(struct lab *lab, struct flight *flight, bool is_given_up)
{
    if (flight->engine == LAB_HELD) {
        lab->held_count -= 1;
        if (is_given_up) {
            lab->ops->drop_held(lab->state, flight->job.number);
        }
        return;
    }
    struct lab_engine *engine = &lab->engines[flight->engine];
    struct lab_progress answer = progress_of(lab, flight);
    answer.is_broken = !is_given_up;
    answer.is_given_up = is_given_up;
    pairs_withdraw(lab, flight);
    lab_engine_remove(engine, &flight->job, lab->now_us);
    pairs_offer_room(lab, flight->engine);
    run_note_due(lab, flight->engine);
    tally_running(lab, flight->engine, -1);
    if (lab->router_up[flight->router]) {
        lab->ops->handle_end(lab->state, &answer);
    }
}

/* The engine or the router of a request has stopped. If its client has received nothing so far, the
 * request is retried at once; otherwise it has failed. */
static void fail_over(struct lab *lab, struct flight *flight)
{
    bool is_held = flight->engine == LAB_HELD;
    bool has_begun =
        !is_held && !flight->turn.is_unstreamed && progress_of(lab, flight).output_tokens > 0;
    withdraw(lab, flight, false);
    if (has_begun) {
        lab->result->failed += 1;
        end_flight(lab, flight);
        return;
    }
    lab->result->retries += 1;
    send(lab, flight, is_held ? LAB_NONE : flight->engine);
}

static bool is_at_router(const struct flight *flight)
{
    return flight->in_use && flight->engine != LAB_BETWEEN_TRIES;
}

void flights_fail_over(struct lab *lab, uint32_t engine, uint32_t router)
{
    for (uint32_t i = 0; i < lab->flight_count; i++) {
        struct flight *flight = lab->flights[i];
        if (is_at_router(flight) && (flight->engine == engine || flight->router == router)) {
            fail_over(lab, flight);
        }
    }
}

static void try_again_soon(struct lab *lab, struct flight *flight)
{
    lab->result->retries += 1;
    flight->engine = LAB_BETWEEN_TRIES;
    wake_client(lab, flight, RETRY_US / 2 + gv_prng_below(&lab->prng, RETRY_US));
}

void flights_cut_all(struct lab *lab)
{
    for (uint32_t i = 0; i < lab->flight_count; i++) {
        if (is_at_router(lab->flights[i])) {
            withdraw(lab, lab->flights[i], false);
            try_again_soon(lab, lab->flights[i]);
        }
    }
}

static void give_up(struct lab *lab, struct flight *flight)
{
    uint32_t tries = lab->options->agents.tries > 0 ? lab->options->agents.tries : LAB_TRIES;
    withdraw(lab, flight, true);
    flight->timeouts += 1;
    flight->turn.is_given_up = flight->timeouts == tries;
    tally_timeout(lab);
    if (flight->turn.is_given_up) {
        end_flight(lab, flight);
    } else {
        try_again_soon(lab, flight);
    }
}

uint64_t flights_client_due(const struct lab *lab)
{
    const struct world_event *timer = queue_first(&lab->client_timers);
    return timer == NULL ? LAB_NEVER : timer->number;
}

void flights_run_client(struct lab *lab)
{
    struct world_event timer;
    uint64_t at_us;
    GV_ASSERT(queue_pop(&lab->client_timers, LAB_NEVER, &at_us, &timer));
    struct flight *flight = lab->flights[timer.node];
    if (flight->pair.stage == PAIR_TRANSFERRING && flight->pair.transferred_at_us == timer.number) {
        pairs_on_transferred(lab, flight);
        return;
    }
    if (flight->client_at_us != timer.number) {
        return;
    }
    if (flight->engine == LAB_BETWEEN_TRIES) {
        begin_try(lab, flight);
    } else if (flight->engine == LAB_AT_PROVIDER) {
        end_at_provider(lab, flight);
    } else {
        give_up(lab, flight);
    }
}

static void handle_first_token(struct lab *lab, struct flight *flight, uint64_t at_us)
{
    tally_first_token(lab, flight, at_us);
    const struct lab_progress answer = progress_of(lab, flight);
    lab->ops->on_first_token(lab->state, &answer);
    flight->has_first = true;
    if (!flight->turn.is_unstreamed) {
        flight->bytes = 0;
        flight->client_at_us = LAB_NEVER;
    }
}

static void handle_end(struct lab *lab, struct flight *flight, uint64_t at_us)
{
    struct lab_progress answer = progress_of(lab, flight);
    struct gv_attribution attribution = {.cached_tokens = 0};
    answer.attribution = lab->options->judges_causes ? &attribution : NULL;
    tally_last_token(lab, flight, at_us);
    tally_running(lab, flight->engine, -1);
    lab->ops->handle_end(lab->state, &answer);
    causes_on_end(lab, flight, &attribution);
    end_flight(lab, flight);
}

void flights_run_engine(struct lab *lab, uint32_t number)
{
    struct lab_engine *engine = &lab->engines[number];
    struct lab_job *job;
    uint64_t at_us;
    enum sched_event event = lab_engine_step(engine, lab->now_us, &job, &at_us);
    run_note_due(lab, number);
    if (number < lab->options->pairs.prefill_engines) {
        if (event == SCHED_END) {
            pairs_on_prefilled(lab, lab->flights[job->number]);
        }
        return;
    }
    if (event == SCHED_FIRST) {
        handle_first_token(lab, GV_CONTAINER(job, struct flight, job), at_us);
    } else if (event == SCHED_END) {
        handle_end(lab, GV_CONTAINER(job, struct flight, job), at_us);
    }
    pairs_offer_room(lab, number);
}

void flights_stop(struct lab *lab)
{
    for (uint32_t i = 0; i < lab->flight_count; i++) {
        struct flight *flight = lab->flights[i];
        if (!flight->in_use) {
            continue;
        }
        tally_leave(lab, flight);
        lab->result->turns.unfinished += 1;
        if (flight->engine < lab->engine_count) {
            tally_running(lab, flight->engine, -1);
            pairs_withdraw(lab, flight);
            lab_engine_remove(&lab->engines[flight->engine], &flight->job, lab->now_us);
        }
    }
}

/* engine.c - an engine with its ranks and faults. See engine.h. */
#include "engine.h"

#define DIRECT_OUTPUT_TOKENS 200

void lab_engine_init(struct lab_engine *engine, const struct corpus *corpus,
                     struct sched_limits limits)
{
    *engine = (struct lab_engine){.whole = engine};
    gv_list_init(&engine->receiver.waiting);
    lab_cache_init(&engine->cache, corpus);
    lab_cache_init(&engine->host, corpus);
    sched_init(&engine->sched, limits, &lab_cache_ops, &engine->cache);
}

static void add_ranks(struct lab_engine *engine, uint32_t count)
{
    engine->sched.limits.memory_tokens /= count;
    engine->sched.limits.cache_tokens /= count;
    engine->others = gv_mem_new(GV_MEM_GENERAL, (count - 1) * sizeof *engine->others);
    GV_ASSERT(engine->others != NULL); /* a few kilobytes of a tool */
    for (struct lab_engine *rank = engine->others; rank < engine->others + count - 1; rank++) {
        lab_engine_init(rank, engine->cache.corpus, engine->sched.limits);
        if (!engine->has_free_ranks) {
            sched_join(&engine->sched, &rank->sched);
        }
        rank->whole = engine;
    }
}

void lab_engine_set_profile(struct lab_engine *engine, const struct profile *profile, uint64_t seed)
{
    engine->profile = *profile;
    gv_prng_init(&engine->prng, seed);
    if (profile->rank_count > 1) {
        add_ranks(engine, profile->rank_count);
    }
    for (uint32_t i = 0; i < lab_rank_count(engine) && profile->evicts_at_random; i++) {
        lab_rank_at(engine, i)->cache.victims = lab_rank_at(engine, i)->host.victims =
            &engine->prng;
    }
    engine->direct_prompt = (struct corpus_prompt){.tokens = profile->direct_tokens,
                                                   .output_tokens = DIRECT_OUTPUT_TOKENS};
    engine->direct_job.prompt = &engine->direct_prompt;
}

void lab_engine_deinit(struct lab_engine *engine)
{
    lab_engine_remove(engine, &engine->direct_job, engine->sched.first->plan_at_us);
    for (uint32_t i = 0; i < lab_rank_count(engine); i++) {
        sched_deinit(&lab_rank_at(engine, i)->sched);
        lab_cache_deinit(&lab_rank_at(engine, i)->host);
        lab_cache_deinit(&lab_rank_at(engine, i)->cache);
    }
    gv_mem_free(GV_MEM_GENERAL, engine->others);
}

void lab_job_begin(struct lab_job *job)
{
    job->held_segments = 0;
    memset(job->checkpoints, 0, sizeof job->checkpoints);
    job->zone = 0;
    job->rank = NULL;
    job->is_counted = false;
    job->work = (struct sched_request){.prompt_tokens = job->prompt->tokens,
                                       .adapter = job->adapter,
                                       .output_tokens = job->prompt->output_tokens};
}

struct sched *lab_engine_sched_for(struct lab_engine *engine, struct lab_job *job, uint64_t now_us)
{
    if (engine->others == NULL) {
        return &engine->sched;
    }
    if (job->named_rank > 0) {
        job->rank = lab_rank_at(engine, job->named_rank - 1);
    } else if (job->rank == NULL) {
        uint32_t scores[PROFILE_RANKS_MAX], count = lab_rank_count(engine);
        for (uint32_t i = 0; i < count; i++) {
            scores[i] = sched_balance_score(&lab_rank_at(engine, i)->sched, now_us);
        }
        job->rank = lab_rank_at(engine, profile_choose_rank(scores, count, &engine->rank_turn));
    }
    return &job->rank->sched;
}

void lab_engine_enqueue(struct lab_engine *engine, struct lab_job *job, uint64_t now_us)
{
    /* Flushes and the direct client wait for a routed request, so that a run ends with those. */
    const struct profile *profile = &engine->profile;
    uint64_t flush_count = profile->flush_s > 0 ? now_us / 1000000 / profile->flush_s : 0;
    if (flush_count > engine->flush_count) {
        engine->flush_count = flush_count;
        lab_engine_flush(engine);
    }
    if (profile->delay_ms > 0) {
        job->work.delay_us = gv_prng_below(&engine->prng, profile->delay_ms * UINT64_C(1000));
    }
    sched_submit(lab_engine_sched_for(engine, job, now_us), &job->work, now_us);
    if (profile->direct_tokens > 0 && engine->direct_job.work.state == SCHED_NEW) {
        lab_job_begin(&engine->direct_job);
        sched_submit(lab_engine_sched_for(engine, &engine->direct_job, now_us),
                     &engine->direct_job.work, now_us);
    }
}

void lab_engine_submit(struct lab_engine *engine, struct lab_job *job, uint64_t now_us)
{
    lab_job_begin(job);
    lab_engine_enqueue(engine, job, now_us);
}

/* The first rank steps for all that have joined it. */
static uint32_t stepper_count(const struct lab_engine *engine)
{
    return engine->has_free_ranks ? lab_rank_count(engine) : 1;
}

/* The rank whose next event is the earliest. */
static struct sched *next_rank(const struct lab_engine *engine)
{
    struct sched *next = &engine->whole->sched;
    for (uint32_t i = 1; i < lab_rank_count(engine); i++) {
        struct sched *rank = &lab_rank_at(engine, i)->sched;
        next = sched_due(rank) < sched_due(next) ? rank : next;
    }
    return next;
}

uint64_t lab_engine_due(const struct lab_engine *engine)
{
    return sched_due(next_rank(engine));
}

enum sched_event lab_engine_step(struct lab_engine *engine, uint64_t now_us, struct lab_job **job,
                                 uint64_t *at_us)
{
    struct sched_request *work;
    for (uint32_t i = 0; i < stepper_count(engine); i++) {
        sched_advance(&lab_rank_at(engine, i)->sched, now_us);
    }
    enum sched_event event = sched_take_event(next_rank(engine), now_us, &work);
    while (event != SCHED_NOTHING && work == &engine->direct_job.work) {
        if (event == SCHED_END) {
            sched_remove(work->sched, work, now_us);
        }
        event = sched_take_event(next_rank(engine), now_us, &work);
    }
    if (event != SCHED_NOTHING) {
        *job = GV_CONTAINER(work, struct lab_job, work);
        *at_us = event == SCHED_FIRST ? work->first_at_us : work->last_at_us;
    }
    return event;
}

void lab_engine_stall(struct lab_engine *engine, uint64_t now_us, uint64_t until_us)
{
    for (uint32_t i = 0; i < stepper_count(engine); i++) {
        sched_stall(&lab_rank_at(engine, i)->sched, now_us, until_us);
    }
}

void lab_engine_remove(struct lab_engine *engine, struct lab_job *job, uint64_t now_us)
{
    sched_remove(job->rank != NULL ? &job->rank->sched : &engine->sched, &job->work, now_us);
}

void lab_engine_flush(struct lab_engine *engine)
{
    for (uint32_t i = 0; i < lab_rank_count(engine); i++) {
        struct lab_engine *rank = lab_rank_at(engine, i);
        sched_flush(&rank->sched);
        lab_cache_trim(&rank->host, 0);
        if (rank->cache.watcher.on_clear != NULL) {
            rank->cache.watcher.on_clear(rank->cache.watcher.owner);
        }
    }
}

void lab_engine_lose(struct lab_engine *engine, const struct corpus_prompt *prompt)
{
    for (uint32_t i = 0; i < lab_rank_count(engine); i++) {
        lab_cache_lose(&lab_rank_at(engine, i)->cache, prompt, 0);
        lab_cache_lose(&lab_rank_at(engine, i)->host, prompt, 0);
    }
    if (engine->store != NULL) {
        lab_cache_lose(&engine->store->cache, prompt, engine->zone);
    }
}

void lab_engine_limit_cache(struct lab_engine *engine, uint64_t tokens)
{
    for (uint32_t i = 0; i < lab_rank_count(engine); i++) {
        lab_rank_at(engine, i)->sched.limits.cache_tokens = tokens / lab_rank_count(engine);
    }
}

struct lab_lookups lab_rank_lookups(struct lab_engine *rank)
{
    for (uint32_t at = 0; at < rank->sched.running_count; at++) {
        lab_engine_count_lookup(rank, rank->sched.running[at]);
    }
    return rank->lookups;
}

struct sched_load lab_rank_load(const struct lab_engine *rank, uint64_t now_us)
{
    struct sched_load load = sched_load(&rank->sched, now_us);
    load.waiting += rank->sched.reserved_count;
    return load;
}

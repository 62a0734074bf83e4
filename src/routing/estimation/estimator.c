/* estimator.c - see estimator.h. */
#include "grapevine/routing/estimation/estimator.h"

#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/health/speed.h"
#include "routing/estimation/load_table.h"
#include <string.h>

/* Estimates are clamped, because engines may report wrong counts. MOST_SHARE is the factor by which
 * the size of a cache may differ from the reported one. */
#define LEAST_BYTES_PER_TOKEN 0.5
#define MOST_BYTES_PER_TOKEN  16.0
#define MOST_SHARE            (GV_TRUST_MOST / GV_TRUST_FULL)

struct model {
    const char *name; /* borrowed from the view */
    struct gv_load_prompts prompts;
    uint64_t slots[GV_POOL_COUNT], limited[GV_POOL_COUNT]; /* known batch limits: sum and count */
    uint64_t blocks[GV_POOL_COUNT], sized[GV_POOL_COUNT];  /* likewise the sizes of caches */
    bool has_store[GV_POOL_COUNT];
};

/* A worker's sums over all nodes. */
static struct gv_load_prompts prompts_of(struct gv_estimator *estimator, uint32_t index)
{
    struct gv_load_prompts sum = gv_load_own_prompts(estimator->options.load, index);
    gv_load_prompts_add(&sum, &estimator->options.remote[index], 1);
    return sum;
}

/* The same with those of its ranks. */
static struct gv_load_prompts prompts_with_ranks(struct gv_estimator *estimator,
                                                 const struct gv_worker *worker)
{
    struct gv_load_prompts sum = prompts_of(estimator, worker->index);
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        struct gv_load_prompts more = prompts_of(estimator, worker->ranks[i].index);
        gv_load_prompts_add(&sum, &more, 1);
    }
    return sum;
}

static struct model *model_of(struct model *models, uint32_t *count, const struct gv_worker *worker)
{
    const char *name = worker->model_count > 0 ? worker->models[0] : "";
    for (uint32_t i = 0; i < *count; i++) {
        if (strcmp(models[i].name, name) == 0) {
            return &models[i];
        }
    }
    if (*count == GV_ESTIMATOR_MODELS_MAX) {
        return &models[*count - 1];
    }
    models[*count] = (struct model){.name = name};
    return &models[(*count)++];
}

static double bytes_per_token(double bytes, double tokens)
{
    double ratio = tokens >= GV_ENOUGH_TOKENS ? bytes / tokens : GV_LOAD_BYTES_PER_TOKEN;
    return gv_round_to_level(fmin(fmax(ratio, LEAST_BYTES_PER_TOKEN), MOST_BYTES_PER_TOKEN));
}

/* Are two sizes so near that samples cannot distinguish them? */
static bool is_same_size(double a, double b)
{
    return fabs(round(GV_LEVELS * log2(a / b))) <= GV_CACHE_SAME_LEVELS;
}

/* ---- the size of a cache ---- */

/* Live blocks of a worker in the trie where it has most: a share is the limit of one trie. */
static uint64_t largest_trie(struct gv_estimator *estimator, uint32_t index)
{
    struct gv_tries *tries = estimator->options.tries;
    uint64_t most = 0;
    char key[GV_KEY_MAX];
    for (uint32_t i = 0; gv_tries_key(tries, i, key); i++) {
        uint64_t blocks = gv_key_is_of_owners(key) ? 0 : gv_tries_live_blocks(tries, key, index);
        most = blocks > most ? blocks : most;
    }
    return most;
}

/* The bytes in the tries that correspond to one token in the cache. That can differ from the bytes
 * per token `of_prompts`: the engine also caches output that no later prompt repeats, and the tries
 * count whole blocks. The result is `of_prompts` until the samples clearly differ. */
static double fill_bytes_per_token(struct gv_cache_fill fill, double of_prompts)
{
    double ratio = bytes_per_token((double)fill.bytes + of_prompts * GV_ENOUGH_TOKENS,
                                   (double)fill.tokens + GV_ENOUGH_TOKENS);
    return is_same_size(ratio, of_prompts) ? of_prompts : ratio;
}

/* This node's estimate of the size of a cache. It has weight 0 while another node receives decisive
 * KV cache events, which are more exact. */
static struct gv_cache_size estimate_size(struct gv_estimator *estimator,
                                          const struct gv_estimate *estimate, uint64_t prior,
                                          double blocks_per_token)
{
    uint32_t index = estimate->worker->index;
    struct gv_engine_cache *cache = gv_load_cache(estimator->options.load, index);
    struct gv_cache_events events = gv_engine_cache_events(cache);
    if (events.state == GV_EVENTS_DECISIVE) {
        return gv_engine_cache_size_heard(cache, &events, blocks_per_token, prior,
                                          largest_trie(estimator, index));
    }
    struct gv_cache_size size = gv_engine_cache_size(cache, prior, !estimate->after.is_unsized);
    return estimate->after.events != GV_EVENTS_DECISIVE ? size : gv_cache_size_of(0, 0);
}

/* A hash of what this node knows of a cache, with sizes rounded to levels; 0: it knows nothing. */
static uint32_t digest_of(const struct gv_engine_cache *cache, uint64_t fill_tokens)
{
    struct gv_cache_events events = gv_engine_cache_events(cache);
    struct gv_cache_size size = cache->own_size;
    uint64_t digest = size.weight > 0 ? size.level / size.weight + 1 : size.off_weight > 0;
    digest =
        digest * (GV_CACHE_LEVEL_MAX + 1) + gv_cache_size_of(fill_tokens, fill_tokens > 0).level;
    for (int i = 0; i < GV_TIER_COUNT && events.state == GV_EVENTS_DECISIVE; i++) {
        digest = digest * (GV_CACHE_LEVEL_MAX + 1) + gv_cache_size_of(events.tokens[i], 1).level;
    }
    return (uint32_t)(digest * GV_EVENTS_STATE_COUNT + events.state);
}

/* While members change, two nodes may listen to an engine. The one that knows more counts. */
static enum gv_events_state events_state(const struct gv_load_prompts *sums)
{
    enum gv_events_state state = GV_EVENTS_DECISIVE;
    while (state != GV_EVENTS_NONE && sums->listeners[state] == 0) {
        state--;
    }
    return state;
}

/* ---- all workers ---- */

/* Workers of a model are taken to be equally fast, until the answers of one show otherwise. */
static void set_service(struct gv_estimator *estimator, const struct gv_load_prompts *own,
                        const struct gv_load_prompts *model, struct gv_estimate *estimate)
{
    struct gv_load_belief *after = &estimate->after;
    struct gv_load_table *load = estimator->options.load;
    uint32_t index = estimate->worker->index;
    double prefill = gv_prefill_speed(model->prefill_bytes, model->prefill_us);
    double own_prefill = gv_prefill_speed(own->prefill_bytes, own->prefill_us);
    struct gv_service_time kind =
        gv_service_time_of(&model->service, prefill > 0 ? prefill : GV_PREFILL_USUAL);
    cell_at(load, index)->mean_prefill = own_prefill;
    GV_PUBLISH(cell_at(load, index)->responses, &own->service);
    (void)gv_load_backlog_ms(load, index, estimator->updated_at_ms); /* also between requests */
    after->has_prefill_speed = prefill > 0;
    double recent = gv_outlier_get(load, gv_target_worker(estimate->worker)).slow_ratio;
    after->slowness = gv_service_slowness(&kind, &own->service, recent);
    /* A worker's own prefill speed is a maximum, which does not show a recent slowdown. */
    bool has_own = own_prefill > 0 && after->slowness != 1 && after->slowness > recent;
    after->service = kind;
    gv_context_fit(&model->contexts, &after->service);
    after->service.prefill_bytes_per_ms *=
        has_own ? own_prefill / kind.prefill_bytes_per_ms : 1 / after->slowness;
    after->service.token_ms *= after->slowness;
    after->service.crowd_ms *= after->slowness;
    after->service.context_ms *= after->slowness;
    bool is_measured = own->service.of[GV_SERVICE_ANSWERS] >= GV_ENOUGH_ANSWERS || own_prefill > 0;
    bool has_peers = model->service.of[GV_SERVICE_ANSWERS] >= GV_ENOUGH_ANSWERS || prefill > 0;
    after->speed_source = is_measured || recent > 0 ? GV_SOURCE_MEASURED
                          : has_peers               ? GV_SOURCE_PEERS
                                                    : GV_SOURCE_DEFAULT;
    /* A slow worker may have been repaired. Only this node's samples are looked at, because the
     * cluster's estimate changes as soon as other nodes drop theirs. */
    if (estimator->updated_at_ms >= estimator->expire_at_ms) {
        struct gv_load_prompts here = gv_load_own_prompts(load, index);
        if (gv_service_seems_slow(&kind, &here.service)) {
            gv_load_forget_service(load, index);
        }
    }
    for (enum gv_tier tier = GV_TIER_HOST; tier < GV_TIER_COUNT; tier++) {
        after->tier_costs[tier] =
            gv_tier_cost(tier, &model->tiers[tier], after->service.prefill_bytes_per_ms);
    }
}

/* The blocks that `tokens` amount to, at most `limit`; 0 only for none. */
static uint64_t blocks_of(uint64_t tokens, double blocks_per_token, uint64_t limit)
{
    double blocks = (double)tokens * blocks_per_token;
    uint64_t whole = blocks < (double)limit ? (uint64_t)blocks : limit;
    return tokens > 0 && whole == 0 ? 1 : whole;
}

/* The capacity in blocks that follows from the estimates of all nodes. */
static uint64_t capacity_of(struct gv_cache_size sum, uint64_t prior,
                            const struct gv_load_belief *after)
{
    uint64_t capacity = gv_cache_size_blocks(sum, prior);
    if (is_same_size((double)capacity, (double)prior) && after->events != GV_EVENTS_DECISIVE) {
        return prior;
    }
    uint64_t least = after->is_unsized ? 1 : prior / MOST_SHARE + 1;
    return capacity < least ? least : capacity > prior * MOST_SHARE ? prior * MOST_SHARE : capacity;
}

/* Set the capacity and the tiers of a worker in the tries, and add them to `estimate`. */
static void set_cache(struct gv_estimator *estimator, const struct gv_load_prompts *sums,
                      const struct model *model, struct gv_estimate *estimate)
{
    const struct gv_estimator_options *options = &estimator->options;
    uint32_t index = estimate->worker->index;
    uint64_t device_tokens = estimate->worker->capacity_tokens;
    struct gv_load_belief *after = &estimate->after;
    struct gv_engine_cache *cache = gv_load_cache(options->load, index);
    struct gv_cache_told engine = gv_engine_cache_told(cache);
    uint64_t limit = options->max_tree_bytes / options->block_bytes;
    double blocks_per_token =
        fill_bytes_per_token(model->prompts.cache_fill, after->bytes_per_token) /
        options->block_bytes;
    uint64_t device = blocks_of(device_tokens, blocks_per_token, limit);
    uint64_t host = blocks_of(engine.host_tokens, blocks_per_token, limit);
    uint64_t prior = device == 0 ? limit : host > device ? host : device;
    prior = prior == 0 ? 1 : prior;
    after->is_unsized = device == 0;
    cache->own_size = estimate_size(estimator, estimate, prior, blocks_per_token);
    cache->digest = digest_of(cache, cell_at(options->load, index)->sums[SUM_FILL_TOKENS]);
    struct gv_cache_size sum = prompts_of(estimator, index).cache_size;
    uint64_t capacity = capacity_of(sum, prior, after);
    after->cache_source = after->events == GV_EVENTS_DECISIVE ? GV_SOURCE_EVENTS
                          : capacity != prior                 ? GV_SOURCE_MEASURED
                          : device > 0                        ? GV_SOURCE_ENGINE
                                                              : GV_SOURCE_DEFAULT;
    after->is_unbounded = capacity > prior && after->cache_source == GV_SOURCE_MEASURED &&
                          !gv_engine_cache_evicts(cache);
    enum gv_pool pool = estimate->worker->pool;
    if (after->cache_source == GV_SOURCE_DEFAULT && model->sized[pool] > 0 &&
        estimate->worker->provider == NULL) {
        uint64_t mean = model->blocks[pool] / model->sized[pool];
        capacity = (uint64_t)fmin(fmax((double)mean, (double)gv_engine_cache_proven(cache)),
                                  (double)prior);
        after->cache_source = GV_SOURCE_PEERS;
    }
    bool is_default = device == 0 && capacity == prior;
    estimate->reported_blocks = prior;
    after->trust_permille = (uint32_t)((double)capacity * GV_TRUST_FULL / (double)prior + 0.5);
    after->is_uncached = gv_cache_size_is_off(sum);
    /* The memory is only corrected upwards. A cache that seems smaller than reported may just be
     * shared with running requests, which can use all of it. They cannot use a farther tier. */
    double excess = engine.farthest == GV_TIER_DEVICE ? (double)capacity / (double)prior : 1;
    after->memory_bytes =
        (uint64_t)((double)device_tokens * after->bytes_per_token * fmax(excess, 1));
    after->is_sized = !is_default && !after->is_uncached;
    double listeners = (double)sums->listeners[GV_EVENTS_DECISIVE];
    gv_tries_set_capacity(options->tries, index, is_default ? 0 : capacity);
    gv_tries_set_tiers(options->tries, index,
                       listeners > 0 ? gv_tier_ends_heard(sums->tiers, blocks_per_token / listeners)
                                     : gv_tier_ends_told(device, host, capacity, engine.farthest));
}

/* A rank that was given no prompt shows neither misses nor events, so it has no say in these. */
static void judge_by_used_ranks(struct gv_estimator *estimator, struct gv_estimate *estimate)
{
    struct gv_load_belief *after = &estimate->after;
    bool has_used = false;
    GV_EACH_TARGET(estimate->worker, rank)
    {
        struct gv_load_belief its = gv_load_belief(estimator->options.load, rank->index);
        if (prompts_of(estimator, rank->index).tokens > 0) {
            after->is_uncached = its.is_uncached && (!has_used || after->is_uncached);
            after->events = !has_used || its.events < after->events ? its.events : after->events;
            has_used = true;
        }
    }
}

/* The cache of a worker with ranks is the sum of theirs, which are set already. What cannot be
 * summed holds for the worker if it holds for all of them. */
static void sum_caches(struct gv_estimator *estimator, struct gv_estimate *estimate)
{
    const struct gv_estimator_options *options = &estimator->options;
    const struct gv_worker *worker = estimate->worker;
    struct gv_load_belief *after = &estimate->after;
    struct gv_tier_ends tiers = {.blocks = {0}};
    uint64_t capacity = 0, trust = 0;
    after->is_sized = after->is_unsized = after->is_uncached = after->is_unbounded = true;
    after->events = GV_EVENTS_DECISIVE;
    after->cache_source = GV_SOURCE_EVENTS;
    GV_EACH_TARGET(worker, rank)
    {
        struct gv_load_belief its = gv_load_belief(options->load, rank->index);
        capacity += gv_tries_worker_capacity(options->tries, rank->index);
        trust += its.trust_permille;
        for (int tier = GV_TIER_DEVICE; tier < GV_TIER_DISK; tier++) {
            tiers.blocks[tier] += gv_tries_tiers(options->tries, rank->index).blocks[tier];
        }
        after->memory_bytes += its.memory_bytes;
        after->is_sized &= its.is_sized;
        after->is_unsized &= its.is_unsized;
        after->is_uncached &= its.is_uncached;
        after->is_unbounded &= its.is_unbounded;
        after->events = its.events < after->events ? its.events : after->events;
        after->cache_source =
            its.cache_source < after->cache_source ? its.cache_source : after->cache_source;
    }
    judge_by_used_ranks(estimator, estimate);
    after->trust_permille = (uint32_t)((double)trust / worker->rank_count + 0.5);
    estimate->reported_blocks =
        (uint64_t)((double)capacity * GV_TRUST_FULL / fmax(after->trust_permille, 1));
    gv_tries_set_capacity(options->tries, worker->index,
                          after->cache_source == GV_SOURCE_DEFAULT ? 0 : capacity);
    gv_tries_set_tiers(options->tries, worker->index, tiers);
}

/* `worker` may also be one of `engine_ranks` ranks. */
static void set_worker(struct gv_estimator *estimator, const struct gv_worker *worker,
                       uint32_t engine_ranks, const struct model *model)
{
    const struct gv_estimator_options *options = &estimator->options;
    uint64_t peers = worker->provider == NULL ? model->limited[worker->pool] : 0;
    uint64_t slots = peers > 0 ? model->slots[worker->pool] / peers : 0;
    gv_batch_limit_set_prior(
        options->load, worker->index, GV_SOURCE_PEERS,
        (uint32_t)fmin((double)slots * fmax(worker->rank_count, 1), INT32_MAX));
    gv_store_join(options->load, worker, model->has_store[worker->pool], estimator->updated_at_ms);
    struct gv_load_prompts own = prompts_with_ranks(estimator, worker);
    struct gv_estimate estimate = {
        .worker = worker,
        .before = gv_load_belief(options->load, worker->index),
        .after = {.bytes_per_token =
                      bytes_per_token((double)model->prompts.bytes, (double)model->prompts.tokens),
                  .events = events_state(&own),
                  .engine_ranks = (uint16_t)engine_ranks}};
    set_service(estimator, &own, &model->prompts, &estimate);
    if (worker->rank_count > 0) {
        sum_caches(estimator, &estimate);
    } else {
        set_cache(estimator, &own, model, &estimate);
    }
    gv_load_believe(options->load, worker->index, estimate.after);
    if (options->on_estimate != NULL && !worker->is_rank) {
        options->on_estimate(options->owner, &estimate);
    }
}

/* Add the limits of a target, from which those of its model start that have none. */
static void add_peer(const struct gv_estimator_options *options, const struct gv_worker *target,
                     struct model *model)
{
    struct gv_batch_limit limit = gv_batch_limit_of(options->load, target->index);
    model->slots[target->pool] += limit.is_own ? limit.requests : 0;
    model->limited[target->pool] += limit.is_own;
    /* vLLM shows a connector only after a lookup, which a load poll sees first. */
    struct gv_load_report report;
    model->has_store[target->pool] |=
        gv_engine_cache_told(gv_load_cache(options->load, target->index)).has_store ||
        (gv_load_heard(options->load, target->index, &report) && report.has_store);
    if (gv_load_belief(options->load, target->index).cache_source > GV_SOURCE_PEERS) {
        model->blocks[target->pool] += gv_tries_worker_capacity(options->tries, target->index);
        model->sized[target->pool] += 1;
    }
}

static void set_all(struct gv_estimator *estimator, const struct gv_registry_view *view)
{
    struct model models[GV_ESTIMATOR_MODELS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        struct model *model = model_of(models, &count, worker);
        struct gv_load_prompts prompts = prompts_with_ranks(estimator, worker);
        gv_load_prompts_add(&model->prompts, &prompts, 1);
        GV_EACH_TARGET(worker, target)
        {
            add_peer(&estimator->options, target, model);
        }
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const struct model *model = model_of(models, &count, worker);
        for (uint32_t rank = 0; rank < worker->rank_count; rank++) {
            set_worker(estimator, &worker->ranks[rank], worker->rank_count, model);
        }
        set_worker(estimator, worker, 0, model);
    }
}

/* An update reads all workers, and in a large fleet some worker changes in every round. A pause
 * that grows with the fleet keeps the cost of a change the same. */
static uint64_t least_pause_ms(const struct gv_registry_view *view)
{
    uint64_t target_count = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        target_count += 1 + view->workers[i].rank_count;
    }
    uint64_t pause_ms = target_count / GV_ESTIMATOR_PAUSE_TARGETS * GV_ESTIMATOR_PAUSE_MS;
    return pause_ms < GV_ESTIMATOR_INTERVAL_MS ? pause_ms : GV_ESTIMATOR_INTERVAL_MS;
}

void gv_estimator_update(struct gv_estimator *estimator, uint64_t now_ms)
{
    struct gv_registry *registry = estimator->options.registry;
    uint64_t version = gv_registry_version(registry);
    uint64_t pause_ms = version == estimator->registry_version ? GV_ESTIMATOR_INTERVAL_MS
                                                               : estimator->least_pause_ms;
    if (estimator->expire_at_ms > 0 && now_ms < estimator->updated_at_ms + pause_ms) {
        return;
    }
    estimator->registry_version = version;
    estimator->updated_at_ms = now_ms;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    gv_stores_check_peer_ports(estimator->options.load, view);
    set_all(estimator, view);
    estimator->least_pause_ms = least_pause_ms(view);
    gv_registry_release(registry, view);
    if (now_ms >= estimator->expire_at_ms) {
        estimator->expire_at_ms = now_ms + GV_SPEED_MEMORY_MS;
    }
}

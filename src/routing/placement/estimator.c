/* estimator.c - see estimator.h. */
#include "grapevine/routing/estimator.h"

#include "grapevine/base/mem.h"
#include <string.h>

#define LEAST_BYTES_PER_TOKEN 0.5
#define MOST_BYTES_PER_TOKEN  16.0
#define STEPS_PER_BYTE        8.0            /* bytes per token are rounded to an eighth */
#define COUNTED_TOKENS_MIN    UINT64_C(2000) /* below, GV_LOAD_BYTES_PER_TOKEN is used */
/* What an engine holds, against what it reports: at least 1 / LEAST_SHARE, at most MOST_SHARE times
 * as much. */
#define LEAST_SHARE 50
#define MOST_SHARE  (GV_TRUST_MOST / GV_TRUST_FULL)

struct model {
    const char *name; /* borrowed from the view */
    struct gv_load_prompts prompts;
};

void gv_estimator_add(struct gv_load_prompts *sum, const struct gv_load_prompts *more)
{
    sum->bytes += more->bytes;
    sum->tokens += more->tokens;
    sum->prefill_bytes += more->prefill_bytes;
    sum->prefill_us += more->prefill_us;
    sum->cache_size.weight += more->cache_size.weight;
    sum->cache_size.level += more->cache_size.level;
    gv_service_add(&sum->service, &more->service);
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        sum->tiers[i].loaded_bytes += more->tiers[i].loaded_bytes;
        sum->tiers[i].loaded_us += more->tiers[i].loaded_us;
        sum->tiers[i].held_tokens += more->tiers[i].held_tokens;
    }
    for (int i = 0; i < GV_EVENTS_STATE_COUNT; i++) {
        sum->listeners[i] += more->listeners[i];
    }
}

/* The sums of all nodes. The size of the cache lacks this node's estimate. */
static struct gv_load_prompts prompts_of(struct gv_estimator *estimator, uint32_t index)
{
    struct gv_load_prompts sum = gv_load_own_prompts(estimator->options.load, index);
    gv_estimator_add(&sum, &estimator->options.remote[index]);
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
        return NULL;
    }
    models[*count] = (struct model){.name = name};
    return &models[(*count)++];
}

static double bytes_per_token(struct gv_load_prompts prompts)
{
    if (prompts.tokens < COUNTED_TOKENS_MIN) {
        return GV_LOAD_BYTES_PER_TOKEN;
    }
    double ratio = (double)prompts.bytes / (double)prompts.tokens;
    ratio = ratio < LEAST_BYTES_PER_TOKEN ? LEAST_BYTES_PER_TOKEN : ratio;
    ratio = ratio > MOST_BYTES_PER_TOKEN ? MOST_BYTES_PER_TOKEN : ratio;
    return (double)(uint64_t)(ratio * STEPS_PER_BYTE + 0.5) / STEPS_PER_BYTE;
}

/* ---- the size of a cache ---- */

/* Live blocks of a worker in the trie where it has most: a share is the limit of one trie. */
static uint64_t largest_trie(struct gv_estimator *estimator, uint32_t index)
{
    struct gv_tries *tries = estimator->options.tries;
    uint64_t most = 0;
    char key[GV_KEY_MAX];
    for (uint32_t i = 0; gv_tries_key(tries, i, key); i++) {
        uint64_t blocks = gv_tries_live_blocks(tries, key, index);
        most = blocks > most ? blocks : most;
    }
    return most;
}

/* This node's estimate. */
static struct gv_cache_size estimate_size(struct gv_estimator *estimator,
                                          const struct gv_worker *worker, uint64_t told,
                                          double blocks_per_token)
{
    struct gv_engine_cache *cache = gv_load_cache(estimator->options.load, worker->index);
    struct gv_cache_events events = gv_engine_cache_events(cache);
    if (events.state != GV_EVENTS_DECISIVE) {
        return gv_engine_cache_size(cache, told);
    }
    return gv_engine_cache_size_heard(cache, &events, blocks_per_token, told,
                                      largest_trie(estimator, worker->index));
}

/* A hash of what this node knows of a cache, with sizes rounded to levels; 0: it knows nothing. */
static uint32_t digest_of(struct gv_cache_size size, struct gv_cache_events events)
{
    uint64_t digest = size.weight > 0 ? size.level / size.weight + 1 : 0;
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

/* ---- shares ---- */

static struct model sum_models(struct gv_estimator *estimator, const struct gv_registry_view *view,
                               struct model *models, uint32_t *count)
{
    struct model all = {.name = ""};
    for (uint32_t i = 0; i < view->count; i++) {
        struct model *model = model_of(models, count, &view->workers[i]);
        struct gv_load_prompts prompts = prompts_of(estimator, view->workers[i].index);
        gv_estimator_add(&all.prompts, &prompts);
        if (model != NULL) {
            gv_estimator_add(&model->prompts, &prompts);
        }
    }
    return all;
}

static bool is_time_to_fade(const struct gv_estimator *estimator)
{
    return estimator->updated_at_ms >= estimator->fade_at_ms;
}

/* Workers of a model are taken to be equally fast, until counted prompts of one show otherwise. */
static void set_service(struct gv_estimator *estimator, const struct gv_load_prompts *own,
                        const struct gv_load_prompts *model, struct gv_estimate *estimate)
{
    struct gv_load_belief *belief = &estimate->after;
    struct gv_service_time kind = gv_service_time_of(
        &model->service, gv_prefill_speed(model->prefill_bytes, model->prefill_us));
    belief->service = gv_service_time_own(&kind, &own->service);
    estimate->has_faded = belief->service.token_ms > kind.token_ms && is_time_to_fade(estimator);
    if (estimate->has_faded) {
        gv_load_fade_service(estimator->options.load, estimate->worker->index);
    }
    for (enum gv_tier tier = GV_TIER_HOST; tier < GV_TIER_COUNT; tier++) {
        belief->tier_costs[tier] =
            gv_tier_cost(tier, &model->tiers[tier], belief->service.prefill_bytes_per_ms);
    }
}

/* The blocks that `tokens` amount to, at most `limit`; 0 only for none. */
static uint64_t blocks_of(uint64_t tokens, double blocks_per_token, uint64_t limit)
{
    double blocks = (double)tokens * blocks_per_token;
    uint64_t whole = blocks < (double)limit ? (uint64_t)blocks : limit;
    return tokens > 0 && whole == 0 ? 1 : whole;
}

/* Set the capacity and the tiers of a worker in the tries, and add the conclusions to `estimate`.
 */
static void set_cache(struct gv_estimator *estimator, const struct gv_load_prompts *sums,
                      struct gv_estimate *estimate)
{
    const struct gv_estimator_options *options = &estimator->options;
    const struct gv_worker *worker = estimate->worker;
    struct gv_load_belief *belief = &estimate->after;
    struct gv_engine_cache *cache = gv_load_cache(options->load, worker->index);
    uint64_t limit = options->max_tree_bytes / options->block_bytes;
    double blocks_per_token = belief->bytes_per_token / (double)options->block_bytes;
    uint64_t device = blocks_of(worker->capacity_tokens, blocks_per_token, limit);
    uint64_t host = blocks_of(gv_engine_cache_told(cache).host_tokens, blocks_per_token, limit);
    uint64_t told = device == 0 ? limit : host > device ? host : device;
    told = told == 0 ? 1 : told;
    struct gv_cache_size *size = &estimator->sizes[worker->index];
    *size = estimate_size(estimator, worker, told, blocks_per_token);
    estimator->digests[worker->index] = digest_of(*size, gv_engine_cache_events(cache));
    struct gv_cache_size sum = {.weight = size->weight + sums->cache_size.weight,
                                .level = size->level + sums->cache_size.level};
    uint64_t capacity = gv_cache_size_blocks(sum, told);
    capacity = capacity < told / LEAST_SHARE + 1 ? told / LEAST_SHARE + 1 : capacity;
    capacity = capacity > told * MOST_SHARE ? told * MOST_SHARE : capacity;
    belief->trust_permille = (uint32_t)((double)capacity * GV_TRUST_FULL / (double)told + 0.5);
    belief->is_uncached = gv_cache_size_is_off(sum);
    estimate->told_blocks = told;
    bool is_default = device == 0 && capacity == told;
    uint32_t listeners = sums->listeners[GV_EVENTS_DECISIVE];
    gv_tries_set_capacity(options->tries, worker->index, is_default ? 0 : capacity);
    gv_tries_set_tiers(options->tries, worker->index,
                       listeners > 0 ? gv_tier_ends_heard(sums->tiers, blocks_per_token / listeners)
                                     : gv_tier_ends_told(device, host, capacity));
}

static void set_worker(struct gv_estimator *estimator, const struct gv_worker *worker,
                       const struct gv_load_prompts *model)
{
    const struct gv_estimator_options *options = &estimator->options;
    struct gv_load_prompts own = prompts_of(estimator, worker->index);
    struct gv_estimate estimate = {
        .worker = worker,
        .before = gv_load_belief(options->load, worker->index),
        .after = {.bytes_per_token = bytes_per_token(*model), .events = events_state(&own)}};
    set_service(estimator, &own, model, &estimate);
    set_cache(estimator, &own, &estimate);
    gv_load_believe(options->load, worker->index, estimate.after);
    if (options->on_estimate != NULL) {
        options->on_estimate(options->owner, &estimate);
    }
}

static void set_all(struct gv_estimator *estimator, const struct gv_registry_view *view)
{
    struct model models[GV_ESTIMATOR_MODELS_MAX];
    uint32_t count = 0;
    struct model all = sum_models(estimator, view, models, &count);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct model *model = model_of(models, &count, &view->workers[i]);
        set_worker(estimator, &view->workers[i], model != NULL ? &model->prompts : &all.prompts);
    }
}

enum gv_err gv_estimator_init(struct gv_estimator *estimator, struct gv_estimator_options options)
{
    *estimator = (struct gv_estimator){
        .options = options,
        .sizes = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof estimator->sizes[0]),
        .digests = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof estimator->digests[0]),
        .registry_version = UINT64_MAX}; /* none: the first update sets all */
    return estimator->sizes != NULL && estimator->digests != NULL ? GV_OK : GV_ENOMEM;
}

void gv_estimator_deinit(struct gv_estimator *estimator)
{
    gv_mem_free(GV_MEM_GOSSIP, estimator->sizes);
    gv_mem_free(GV_MEM_GOSSIP, estimator->digests);
    *estimator = (struct gv_estimator){.sizes = NULL};
}

void gv_estimator_update(struct gv_estimator *estimator, uint64_t now_ms)
{
    struct gv_registry *registry = estimator->options.registry;
    uint64_t version = gv_registry_version(registry);
    if (version == estimator->registry_version &&
        now_ms < estimator->updated_at_ms + GV_ESTIMATOR_INTERVAL_MS) {
        return;
    }
    estimator->registry_version = version;
    estimator->updated_at_ms = now_ms;
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    set_all(estimator, view);
    gv_registry_release(registry, view);
    if (is_time_to_fade(estimator)) {
        estimator->fade_at_ms = now_ms + GV_SERVICE_FADE_MS;
    }
}

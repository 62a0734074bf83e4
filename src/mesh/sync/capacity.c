/*
 * capacity.c - each worker's share of a trie: how many blocks of prompt its engine can hold; and
 * how fast the engine computes what it does not hold.
 *
 * The engine reports its capacity in tokens. How many bytes of prompt a token is follows from
 * prompts of known length whose tokens an engine has counted. All nodes publish these counts in
 * their load records and compute with the same sums, by model, so that they evict alike. The ratio
 * is rounded so that it rarely depends on a record that has not arrived yet. While two nodes differ
 * the lower share wins, because a watermark that one node raises holds on all.
 *
 * A worker without a reported capacity has --max-tree-size, and no worker is taken to report more.
 *
 * What an engine really holds of our prompts may be less or more. All nodes estimate it from its
 * answers, and the one that listens to its KV cache events from these (routing/engine_cache.h).
 * They publish their estimates with their loads, and use the same mean.
 */
#include "mesh/mesh_internal.h"

#include <string.h>

#define INTERVAL_MS           1000
#define LEAST_BYTES_PER_TOKEN 0.5
#define MOST_BYTES_PER_TOKEN  16.0
#define STEPS_PER_BYTE        8.0            /* bytes per token are rounded to an eighth */
#define COUNTED_TOKENS_MIN    UINT64_C(2000) /* below, GV_LOAD_BYTES_PER_TOKEN is used */
/* What an engine holds, against what it reports: at least 1 / LEAST_SHARE, at most MOST_SHARE times
 * as much. */
#define LEAST_SHARE   50
#define MOST_SHARE    (GV_TRUST_MOST / GV_TRUST_FULL)
#define LOGGED_CHANGE 4   /* a change by more than this part is logged */
#define MODELS_MAX    128 /* workers of further models use the sum of all */

struct model {
    const char *name; /* borrowed from the view */
    struct gv_load_prompts prompts;
};

/* Add everything but the sizes of caches, which are each worker's own. */
static void add(struct gv_load_prompts *sum, const struct gv_load_prompts *more)
{
    sum->bytes += more->bytes;
    sum->tokens += more->tokens;
    sum->prefill_bytes += more->prefill_bytes;
    sum->prefill_us += more->prefill_us;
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

static struct gv_load_prompts prompts_of(struct gv_mesh *mesh, uint32_t index)
{
    struct gv_load_prompts sum = gv_load_own_prompts(mesh->options.load, index);
    const struct gv_load_prompts *others = &mesh->remote_state.prompts[index];
    add(&sum, others);
    sum.cache_size = others->cache_size; /* this node's own is in mesh->capacity */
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
    if (*count == MODELS_MAX) {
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
static uint64_t largest_trie(struct gv_mesh *mesh, uint32_t index)
{
    struct gv_tries *tries = mesh->options.tries;
    uint64_t most = 0;
    char key[GV_KEY_MAX];
    for (uint32_t i = 0; gv_tries_key(tries, i, key); i++) {
        uint64_t blocks = gv_tries_live_blocks(tries, key, index);
        most = blocks > most ? blocks : most;
    }
    return most;
}

/* This node's estimate. */
static struct gv_cache_size estimate_size(struct gv_mesh *mesh, const struct gv_worker *worker,
                                          uint64_t told, double blocks_per_token)
{
    struct gv_engine_cache *cache = gv_load_cache(mesh->options.load, worker->index);
    struct gv_cache_events events = gv_engine_cache_events(cache);
    if (events.state != GV_EVENTS_DECISIVE) {
        return gv_engine_cache_size(cache, told);
    }
    return gv_engine_cache_size_heard(cache, &events, blocks_per_token, told,
                                      largest_trie(mesh, worker->index));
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

static void log_change(const struct gv_worker *worker, const struct gv_load_belief *before,
                       uint32_t permille, bool is_off, uint64_t told)
{
    bool was_off = before->is_uncached;
    if (is_off != was_off) {
        gv_log(GV_LOG_WARN, "worker.caching", GV_STR("worker", worker->url), GV_FLAG("on", was_off),
               GV_STR("advice", was_off ? ""
                                        : "it reports no cached token of prompts that it was given "
                                          "before; is its prefix caching off?"));
    }
    uint32_t last = before->trust_permille;
    uint32_t change = permille > last ? permille - last : last - permille;
    if (change > last / LOGGED_CHANGE) {
        gv_log(GV_LOG_INFO, "worker.trust", GV_STR("worker", worker->url),
               GV_UINT("permille", permille), GV_UINT("before", last),
               GV_UINT("capacity_blocks", told));
    }
}

/* ---- shares ---- */

static struct model sum_models(struct gv_mesh *mesh, const struct gv_registry_view *view,
                               struct model *models, uint32_t *count)
{
    struct model all = {.name = ""};
    for (uint32_t i = 0; i < view->count; i++) {
        struct model *model = model_of(models, count, &view->workers[i]);
        struct gv_load_prompts prompts = prompts_of(mesh, view->workers[i].index);
        add(&all.prompts, &prompts);
        if (model != NULL) {
            add(&model->prompts, &prompts);
        }
    }
    return all;
}

static bool is_time_to_fade(const struct gv_capacity *capacity)
{
    return capacity->set_at_ms >= capacity->fade_at_ms;
}

/* Workers of a model are taken to be equally fast, until counted prompts of one show otherwise. */
static struct gv_service_time service_of(struct gv_mesh *mesh, uint32_t index,
                                         const struct gv_load_prompts *own,
                                         const struct gv_load_prompts *model)
{
    struct gv_service_time kind = gv_service_time_of(
        &model->service, gv_prefill_speed(model->prefill_bytes, model->prefill_us));
    struct gv_service_time service = gv_service_time_own(&kind, &own->service);
    if (service.token_ms > kind.token_ms && is_time_to_fade(&mesh->capacity)) {
        gv_load_fade_service(mesh->options.load, index);
        mesh->own_loads.published[index].has_faded = true;
    }
    return service;
}

/* The blocks that `tokens` amount to, at most `limit`; 0 only for none. */
static uint64_t blocks_of(uint64_t tokens, double blocks_per_token, uint64_t limit)
{
    double blocks = (double)tokens * blocks_per_token;
    uint64_t whole = blocks < (double)limit ? (uint64_t)blocks : limit;
    return tokens > 0 && whole == 0 ? 1 : whole;
}

/* Set the capacity and the tiers of a worker in the tries, and add the conclusions to `belief`. */
static void set_cache(struct gv_mesh *mesh, const struct gv_worker *worker,
                      const struct gv_load_prompts *sums, struct gv_load_belief *belief)
{
    const struct gv_config *config = mesh->options.config;
    struct gv_engine_cache *cache = gv_load_cache(mesh->options.load, worker->index);
    uint64_t limit = config->max_tree_bytes / config->block_bytes;
    double blocks_per_token = belief->bytes_per_token / (double)config->block_bytes;
    uint64_t device = blocks_of(worker->capacity_tokens, blocks_per_token, limit);
    uint64_t host = blocks_of(gv_engine_cache_told(cache).host_tokens, blocks_per_token, limit);
    uint64_t told = device == 0 ? limit : host > device ? host : device;
    told = told == 0 ? 1 : told;
    struct gv_cache_size *size = &mesh->capacity.sizes[worker->index];
    *size = estimate_size(mesh, worker, told, blocks_per_token);
    mesh->capacity.digests[worker->index] = digest_of(*size, gv_engine_cache_events(cache));
    struct gv_cache_size sum = {.weight = size->weight + sums->cache_size.weight,
                                .level = size->level + sums->cache_size.level};
    uint64_t capacity = gv_cache_size_blocks(sum, told);
    capacity = capacity < told / LEAST_SHARE + 1 ? told / LEAST_SHARE + 1 : capacity;
    capacity = capacity > told * MOST_SHARE ? told * MOST_SHARE : capacity;
    belief->trust_permille = (uint32_t)((double)capacity * GV_TRUST_FULL / (double)told + 0.5);
    belief->is_uncached = gv_cache_size_is_off(sum);
    struct gv_load_belief before = gv_load_belief(mesh->options.load, worker->index);
    log_change(worker, &before, belief->trust_permille, belief->is_uncached, told);
    bool is_default = device == 0 && capacity == told;
    uint32_t listeners = sums->listeners[GV_EVENTS_DECISIVE];
    gv_tries_set_capacity(mesh->options.tries, worker->index, is_default ? 0 : capacity);
    gv_tries_set_tiers(mesh->options.tries, worker->index,
                       listeners > 0 ? gv_tier_ends_heard(sums->tiers, blocks_per_token / listeners)
                                     : gv_tier_ends_told(device, host, capacity));
}

static void set_worker(struct gv_mesh *mesh, const struct gv_worker *worker,
                       const struct gv_load_prompts *model)
{
    struct gv_load_prompts own = prompts_of(mesh, worker->index);
    struct gv_load_belief belief = {.service = service_of(mesh, worker->index, &own, model),
                                    .bytes_per_token = bytes_per_token(*model),
                                    .events = events_state(&own)};
    for (enum gv_tier tier = GV_TIER_HOST; tier < GV_TIER_COUNT; tier++) {
        belief.tier_costs[tier] =
            gv_tier_cost(tier, &model->tiers[tier], belief.service.prefill_bytes_per_ms);
    }
    set_cache(mesh, worker, &own, &belief);
    gv_load_believe(mesh->options.load, worker->index, belief);
}

static void set_all(struct gv_mesh *mesh, const struct gv_registry_view *view)
{
    struct model models[MODELS_MAX];
    uint32_t count = 0;
    struct model all = sum_models(mesh, view, models, &count);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct model *model = model_of(models, &count, &view->workers[i]);
        set_worker(mesh, &view->workers[i], model != NULL ? &model->prompts : &all.prompts);
    }
}

enum gv_err gv_capacity_open(struct gv_mesh *mesh)
{
    struct gv_capacity *capacity = &mesh->capacity;
    capacity->registry_version = UINT64_MAX; /* none: the first call sets all */
    capacity->sizes = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof capacity->sizes[0]);
    capacity->digests = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof capacity->digests[0]);
    return capacity->sizes != NULL && capacity->digests != NULL ? GV_OK : GV_ENOMEM;
}

void gv_capacity_free(struct gv_mesh *mesh)
{
    gv_mem_free(GV_MEM_GOSSIP, mesh->capacity.sizes);
    gv_mem_free(GV_MEM_GOSSIP, mesh->capacity.digests);
    mesh->capacity.sizes = NULL;
    mesh->capacity.digests = NULL;
}

void gv_capacity_set(struct gv_mesh *mesh)
{
    struct gv_capacity *capacity = &mesh->capacity;
    uint64_t version = gv_registry_version(mesh->options.registry);
    uint64_t now_ms = gv_mesh_now().now_ms;
    if (version == capacity->registry_version && now_ms < capacity->set_at_ms + INTERVAL_MS) {
        return;
    }
    capacity->registry_version = version;
    capacity->set_at_ms = now_ms;
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    set_all(mesh, view);
    gv_registry_release(mesh->options.registry, view);
    if (is_time_to_fade(capacity)) {
        capacity->fade_at_ms = now_ms + GV_SERVICE_FADE_MS;
    }
}

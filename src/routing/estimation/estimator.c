/* estimator.c - see estimator.h. */
#include "grapevine/routing/estimator.h"

#include "grapevine/base/mem.h"
#include <math.h>
#include <string.h>

#define LEAST_BYTES_PER_TOKEN 0.5
#define MOST_BYTES_PER_TOKEN  16.0
#define STEPS_PER_BYTE        8.0            /* bytes per token are rounded to an eighth */
#define COUNTED_TOKENS_MIN    UINT64_C(2000) /* below, GV_LOAD_BYTES_PER_TOKEN is used */
/* What an engine holds, against what it reports: at least 1 / LEAST_SHARE, at most MOST_SHARE times
 * as much. */
#define LEAST_SHARE 50
#define MOST_SHARE  (GV_TRUST_MOST / GV_TRUST_FULL)
#define SAME_FACTOR 1.25 /* answers do not tell sizes apart that differ by less */
/* How a cache fills is taken from so many times its capacity, and before that, from as much as this
 * part of it with the usual bytes per token. The result is rounded to steps of 9 %, and at most
 * FILL_FACTOR_MAX times more or less than usual. */
#define FILL_MEMORY        4
#define FILL_USUAL_PART    16.0
#define FILL_STEPS         8.0 /* for each doubling */
#define FILL_FACTOR_MAX    16.0
#define FILL_MEMORY_TOKENS UINT64_C(4000000) /* without a reported capacity */

#define REUSE_FADE 0.875 /* in one update */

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
    sum->cache_size.off_weight += more->cache_size.off_weight;
    sum->cache_size.open_count += more->cache_size.open_count;
    sum->cache_fill.bytes += more->cache_fill.bytes;
    sum->cache_fill.tokens += more->cache_fill.tokens;
    gv_service_add(&sum->service, &more->service);
    gv_reuse_add(&sum->reuse, &more->reuse);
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

/* By how many steps a cache fills with more bytes per token than `usual`. */
static double fill_steps(struct gv_cache_fill fill, uint64_t capacity_tokens, double usual)
{
    double usual_tokens = fmax((double)capacity_tokens / FILL_USUAL_PART, COUNTED_TOKENS_MIN);
    double factor =
        ((double)fill.bytes / usual + usual_tokens) / ((double)fill.tokens + usual_tokens);
    return log2(fmin(fmax(factor, 1 / FILL_FACTOR_MAX), FILL_FACTOR_MAX)) * FILL_STEPS;
}

/* The bytes of blocks in the tries that a token of a worker's cache stands for. A difference of one
 * step may be chance, and would give equal engines unequal shares of requests. */
static double fill_bytes_per_token(struct gv_cache_fill own, struct gv_cache_fill model,
                                   uint64_t capacity_tokens, double usual)
{
    double own_steps = fill_steps(own, capacity_tokens, usual);
    double model_steps = fill_steps(model, capacity_tokens, usual);
    double steps = round(fabs(own_steps - model_steps) > 1 ? own_steps : model_steps);
    return fabs(steps) > 1 ? usual * exp2(steps / FILL_STEPS) : usual;
}

/* This node's estimate. It has none while another node hears decisive events. */
static struct gv_cache_size estimate_size(struct gv_estimator *estimator,
                                          const struct gv_estimate *estimate, uint64_t told,
                                          double blocks_per_token)
{
    const struct gv_worker *worker = estimate->worker;
    struct gv_engine_cache *cache = gv_load_cache(estimator->options.load, worker->index);
    struct gv_cache_events events = gv_engine_cache_events(cache);
    bool is_reported = !estimate->after.is_unsized;
    gv_engine_cache_fade_fill(cache, is_reported ? worker->capacity_tokens * FILL_MEMORY
                                                 : FILL_MEMORY_TOKENS);
    if (events.state != GV_EVENTS_DECISIVE) {
        struct gv_cache_size size = gv_engine_cache_size(cache, told, is_reported);
        return estimate->after.events != GV_EVENTS_DECISIVE ? size
                                                            : (struct gv_cache_size){.weight = 0};
    }
    return gv_engine_cache_size_heard(cache, &events, blocks_per_token, told,
                                      largest_trie(estimator, worker->index));
}

/* A hash of what this node knows of a cache, with sizes rounded to levels; 0: it knows nothing. */
static uint32_t digest_of(struct gv_cache_size size, const struct gv_engine_cache *cache)
{
    struct gv_cache_events events = gv_engine_cache_events(cache);
    uint64_t fill_tokens = gv_engine_cache_fill(cache).tokens;
    uint64_t digest = size.weight > 0 ? size.level / size.weight + 1 : size.off_weight > 0;
    digest = 2 * digest + size.open_count;
    digest +=
        fill_tokens > 0 ? gv_cache_size_of(fill_tokens, 1).level * 2 * (GV_CACHE_LEVEL_MAX + 2) : 0;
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

/* The nodes whose sums these are. Each is in one state, also if it does not listen. */
static uint32_t node_count(const struct gv_load_prompts *sums)
{
    uint32_t count = 0;
    for (int i = 0; i < GV_EVENTS_STATE_COUNT; i++) {
        count += sums->listeners[i];
    }
    return count;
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

/*
 * A slow worker may get no request, so no answer would show that it was repaired. Its samples are
 * dropped when it may have been: after a restart or a drain, and else every few minutes. Each node
 * judges by its own samples, so that none are left when the others have dropped theirs.
 */
static bool forget_slowness(struct gv_estimator *estimator, const struct gv_worker *worker,
                            const struct gv_service_time *kind)
{
    const struct gv_estimator_options *options = &estimator->options;
    uint64_t life = worker->ready_since_ms + gv_tries_emptied_at(options->tries, worker->index);
    bool is_due = life != estimator->lives[worker->index] || is_time_to_fade(estimator);
    estimator->lives[worker->index] = life;
    if (!is_due) {
        return false;
    }
    struct gv_load_prompts here = gv_load_own_prompts(options->load, worker->index);
    bool is_slow = gv_service_seems_slow(kind, &here.service);
    if (is_slow) {
        gv_load_forget_service(options->load, worker->index);
    }
    return is_slow;
}

/* Workers of a model are taken to be equally fast, until counted prompts of one show otherwise. */
static void set_service(struct gv_estimator *estimator, const struct gv_load_prompts *own,
                        const struct gv_load_prompts *model, struct gv_estimate *estimate)
{
    struct gv_load_belief *belief = &estimate->after;
    double prefill = gv_prefill_speed(model->prefill_bytes, model->prefill_us);
    struct gv_service_time kind =
        gv_service_time_of(&model->service, prefill > 0 ? prefill : GV_PREFILL_USUAL);
    gv_load_set_model_prefill(estimator->options.load, estimate->worker->index, prefill);
    (void)gv_load_backlog_ms(estimator->options.load, estimate->worker->index,
                             estimator->updated_at_ms);
    belief->service = gv_service_time_own(&kind, &own->service);
    belief->slowness = belief->service.token_ms / kind.token_ms;
    estimate->has_faded = forget_slowness(estimator, estimate->worker, &kind);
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

/* The capacity in blocks that follows from the estimates of all nodes. */
static uint64_t capacity_of(struct gv_cache_size sum, uint64_t told,
                            const struct gv_load_belief *belief)
{
    uint64_t capacity = gv_cache_size_blocks(sum, told);
    uint64_t least = belief->is_unsized ? 1 : told / LEAST_SHARE + 1;
    bool is_same = (double)capacity <= (double)told * SAME_FACTOR &&
                   (double)told <= (double)capacity * SAME_FACTOR;
    if (is_same && belief->events != GV_EVENTS_DECISIVE) {
        return told;
    }
    return capacity < least ? least : capacity > told * MOST_SHARE ? told * MOST_SHARE : capacity;
}

/* The KV memory for running requests. A cache that holds more than reported shows that the memory
 * is larger. One that holds less does not show the opposite: running requests may evict anything.
 */
static uint64_t memory_of(const struct gv_worker *worker, const struct gv_load_belief *belief)
{
    double factor = fmax((double)belief->trust_permille / GV_TRUST_FULL, 1);
    return (uint64_t)((double)worker->capacity_tokens * belief->bytes_per_token * factor);
}

/* Set the capacity and the tiers of a worker in the tries, and add the conclusions to `estimate`.
 */
static void set_cache(struct gv_estimator *estimator, const struct gv_load_prompts *sums,
                      const struct gv_load_prompts *model, struct gv_estimate *estimate)
{
    const struct gv_estimator_options *options = &estimator->options;
    const struct gv_worker *worker = estimate->worker;
    struct gv_load_belief *belief = &estimate->after;
    struct gv_engine_cache *cache = gv_load_cache(options->load, worker->index);
    struct gv_cache_told tiers = gv_engine_cache_told(cache);
    uint64_t limit = options->max_tree_bytes / options->block_bytes;
    double blocks_per_token =
        fill_bytes_per_token(sums->cache_fill, model->cache_fill, worker->capacity_tokens,
                             belief->bytes_per_token) /
        (double)options->block_bytes;
    uint64_t device = blocks_of(worker->capacity_tokens, blocks_per_token, limit);
    uint64_t host = blocks_of(tiers.host_tokens, blocks_per_token, limit);
    uint64_t told = device == 0 ? limit : host > device ? host : device;
    told = told == 0 ? 1 : told;
    belief->is_unsized = device == 0;
    struct gv_cache_size *size = &estimator->sizes[worker->index];
    *size = estimate_size(estimator, estimate, told, blocks_per_token);
    estimator->digests[worker->index] = digest_of(*size, cache);
    struct gv_cache_size sum = {.weight = size->weight + sums->cache_size.weight,
                                .level = size->level + sums->cache_size.level,
                                .off_weight = size->off_weight + sums->cache_size.off_weight};
    uint64_t capacity = capacity_of(sum, told, belief);
    belief->trust_permille = (uint32_t)((double)capacity * GV_TRUST_FULL / (double)told + 0.5);
    belief->is_uncached = gv_cache_size_is_off(sum);
    belief->memory_bytes = memory_of(worker, belief);
    estimate->told_blocks = told;
    bool is_default = device == 0 && capacity == told;
    belief->is_size_open = size->open_count + sums->cache_size.open_count >= node_count(sums);
    belief->is_sized = !is_default && !belief->is_uncached;
    uint32_t listeners = sums->listeners[GV_EVENTS_DECISIVE];
    gv_tries_set_capacity(options->tries, worker->index, is_default ? 0 : capacity);
    gv_tries_widen_ghosts(options->tries, worker->index,
                          size->open_count + sums->cache_size.open_count > 0);
    gv_tries_set_tiers(options->tries, worker->index,
                       listeners > 0 ? gv_tier_ends_heard(sums->tiers, blocks_per_token / listeners)
                                     : gv_tier_ends_told(device, host, capacity, tiers.farthest));
}

/* The sums of other nodes arrive late, so a node fades its own only a little at a time. */
static void fade_reuse(struct gv_estimator *estimator, const struct gv_reuse_sums *sums,
                       struct gv_estimate *estimate)
{
    uint32_t index = estimate->worker->index;
    double blocks = (double)sums->of[GV_REUSE_FRESH] + (double)sums->of[GV_REUSE_AGAIN];
    double memory =
        (double)gv_tries_worker_capacity(estimator->options.tries, index) * GV_REUSE_MEMORY;
    if (blocks > memory) {
        gv_load_fade_reuse(estimator->options.load, index, REUSE_FADE);
        estimate->has_faded = true;
    }
}

static void set_worker(struct gv_estimator *estimator, const struct gv_worker *worker,
                       const struct gv_load_prompts *model)
{
    const struct gv_estimator_options *options = &estimator->options;
    struct gv_load_prompts own = prompts_of(estimator, worker->index);
    struct gv_estimate estimate = {.worker = worker,
                                   .before = gv_load_belief(options->load, worker->index),
                                   .after = {.bytes_per_token = bytes_per_token(*model),
                                             .reuse = gv_reuse_of(&model->reuse),
                                             .events = events_state(&own)}};
    set_service(estimator, &own, model, &estimate);
    set_cache(estimator, &own, model, &estimate);
    fade_reuse(estimator, &own.reuse, &estimate);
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
        .lives = gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof estimator->lives[0]),
        .registry_version = UINT64_MAX}; /* none: the first update sets all */
    return estimator->sizes != NULL && estimator->digests != NULL && estimator->lives != NULL
               ? GV_OK
               : GV_ENOMEM;
}

void gv_estimator_deinit(struct gv_estimator *estimator)
{
    gv_mem_free(GV_MEM_GOSSIP, estimator->sizes);
    gv_mem_free(GV_MEM_GOSSIP, estimator->digests);
    gv_mem_free(GV_MEM_GOSSIP, estimator->lives);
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

/*
 * worker.c - names of pools and states, the composite key, and the id of a worker.
 */
#include "grapevine/routing/workers/worker.h"

#include "grapevine/base/assert.h"

#include <stdio.h>
#include <xxhash.h>

static const char *const pool_names[GV_POOL_COUNT] = {
    [GV_POOL_REGULAR] = "regular",
    [GV_POOL_PREFILL] = "prefill",
    [GV_POOL_DECODE] = "decode",
};

static const char *const state_names[GV_WORKER_STATE_COUNT] = {
    [GV_WORKER_PENDING] = "pending",     [GV_WORKER_READY] = "ready",
    [GV_WORKER_NOT_READY] = "not_ready", [GV_WORKER_DRAINING] = "draining",
    [GV_WORKER_REFUSED] = "refused",
};

static const char *const source_names[GV_SOURCE_COUNT] = {
    [GV_SOURCE_FLAG] = "flag",
    [GV_SOURCE_API] = "api",
    [GV_SOURCE_MESH] = "mesh",
};

struct gv_slice gv_worker_engine_url(const char *url)
{
    const char *at = strrchr(url, '@');
    return at == NULL ? gv_slice_text(url) : gv_slice_of(url, (size_t)(at - url));
}

int32_t gv_worker_url_rank(const char *url)
{
    const char *at = strrchr(url, '@');
    uint64_t rank = 0;
    return at != NULL && gv_slice_to_u64(gv_slice_text(at + 1), &rank) && rank <= INT32_MAX
               ? (int32_t)rank
               : -1;
}

const char *gv_pool_name(enum gv_pool pool)
{
    GV_ASSERT(pool < GV_POOL_COUNT);
    return pool_names[pool];
}

bool gv_pool_parse(struct gv_slice text, enum gv_pool *pool)
{
    for (int i = 0; i < GV_POOL_COUNT; i++) {
        if (gv_slice_is(text, pool_names[i])) {
            *pool = (enum gv_pool)i;
            return true;
        }
    }
    return false;
}

const char *gv_worker_state_name(enum gv_worker_state state)
{
    GV_ASSERT(state < GV_WORKER_STATE_COUNT);
    return state_names[state];
}

const char *gv_worker_source_name(enum gv_worker_source source)
{
    GV_ASSERT(source < GV_SOURCE_COUNT);
    return source_names[source];
}

static const struct {
    const char *name, *reason;
} rank_routings[GV_RANK_ROUTING_COUNT] = {
    [GV_RANK_ROUTING_NONE] = {"none", "the node cannot address them"},
    [GV_RANK_ROUTING_ON] = {"on", "the node chooses among them"},
    [GV_RANK_ROUTING_OFF] = {"off", "the node has --rank-routing off"},
    [GV_RANK_ROUTING_POLICY] = {"policy", "the policy of its pool does not look at prompts"},
    [GV_RANK_ROUTING_CLUSTER] = {"cluster", "another node does not route to ranks"},
    [GV_RANK_ROUTING_IGNORED] = {"ignored",
                                 "the engine, or a proxy in front of it, ignores the choice"},
    [GV_RANK_ROUTING_LIMIT] = {"limit", "it has more ranks than a node tells apart"}};

const char *gv_rank_routing_name(enum gv_rank_routing routing)
{
    GV_ASSERT(routing < GV_RANK_ROUTING_COUNT);
    return rank_routings[routing].name;
}

const char *gv_rank_routing_reason(enum gv_rank_routing routing)
{
    GV_ASSERT(routing < GV_RANK_ROUTING_COUNT);
    return rank_routings[routing].reason;
}

void gv_worker_blank(struct gv_worker *worker)
{
    *worker = (struct gv_worker){.pool = GV_POOL_REGULAR,
                                 .state = GV_WORKER_PENDING,
                                 .bootstrap_port = -1,
                                 .priority = GV_WORKER_PRIORITY_USUAL,
                                 .cost = GV_WORKER_COST_USUAL};
}

/* Replace a value that is out of range by 0. Returns how many were: 0 or 1. */
static uint32_t check_health_setting(uint32_t *value, uint32_t unit)
{
    bool fits = *value == 0 || (*value >= unit && *value / unit <= GV_WORKER_HEALTH_MAX);
    *value = fits ? *value : 0;
    return !fits;
}

uint32_t gv_worker_hold(struct gv_worker *worker)
{
    struct gv_worker_health *health = &worker->health;
    uint32_t beyond = 0;
    if (worker->bootstrap_port != -1 &&
        (worker->bootstrap_port < 1 || worker->bootstrap_port > GV_WORKER_PORT_MAX)) {
        worker->bootstrap_port = -1;
        beyond += 1;
    }
    if (worker->priority < 0 || worker->priority > GV_WORKER_PRIORITY_MAX) {
        worker->priority = GV_WORKER_PRIORITY_USUAL;
        beyond += 1;
    }
    if (!(worker->cost >= 0 && worker->cost <= GV_WORKER_COST_MAX)) { /* this also catches NaN */
        worker->cost = GV_WORKER_COST_USUAL;
        beyond += 1;
    }
    if (worker->capacity_tokens > GV_WORKER_CAPACITY_MAX) {
        worker->capacity_tokens = 0;
        beyond += 1;
    }
    beyond += check_health_setting(&health->timeout_ms, 1000);
    beyond += check_health_setting(&health->interval_ms, 1000);
    beyond += check_health_setting(&health->drain_settle_ms, 1000);
    beyond += check_health_setting(&health->success_threshold, 1);
    beyond += check_health_setting(&health->failure_threshold, 1);
    return beyond;
}

uint32_t gv_model_hash(struct gv_slice model)
{
    return (uint32_t)XXH3_64bits(model.data, model.len);
}

bool gv_worker_serves(const struct gv_worker *worker, struct gv_slice model)
{
    GV_ASSERT(worker->model_count <= GV_WORKER_MODELS_MAX);
    if (worker->model_count == 0 || model.len == 0 || gv_slice_is(model, GV_MODEL_UNKNOWN)) {
        return true;
    }
    const char *text = (const char *)model.data;
    const uint32_t *hashes = worker->model_hashes;
    uint32_t hash = hashes != NULL ? gv_model_hash(model) : 0;
    for (uint32_t i = 0; i < worker->model_count; i++) {
        if ((hashes == NULL || hashes[i] == hash) &&
            strncmp(worker->models[i], text, model.len) == 0 &&
            worker->models[i][model.len] == '\0') {
            return true;
        }
    }
    return false;
}

bool gv_worker_has_adapter(const struct gv_worker *worker, struct gv_slice name)
{
    for (uint32_t i = worker->first_adapter; i > 0 && i <= worker->model_count; i++) {
        if (gv_slice_is(name, worker->models[i - 1])) {
            return true;
        }
    }
    return false;
}

enum gv_err gv_key_compose(enum gv_pool pool, struct gv_slice model, char key[GV_KEY_MAX])
{
    const char *pool_name = gv_pool_name(pool);
    struct gv_slice shown = model.len > 0 ? model : gv_slice_text(GV_MODEL_UNKNOWN);
    size_t head = strlen(pool_name) + 2;
    if (head + shown.len + 1 > GV_KEY_MAX) {
        return GV_ETOOBIG;
    }
    memcpy(key, pool_name, head - 2);
    memcpy(key + head - 2, "::", 2);
    memcpy(key + head, shown.data, shown.len);
    key[head + shown.len] = '\0';
    return GV_OK;
}

enum gv_err gv_key_split(struct gv_slice key, enum gv_pool *pool, struct gv_slice *model)
{
    for (int i = 0; i < GV_POOL_COUNT; i++) {
        size_t len = strlen(pool_names[i]);
        if (key.len > len + 2 && memcmp(key.data, pool_names[i], len) == 0 &&
            memcmp(key.data + len, "::", 2) == 0) {
            *pool = (enum gv_pool)i;
            *model = gv_slice_of(key.data + len + 2, key.len - len - 2);
            return GV_OK;
        }
    }
    return GV_EINVAL;
}

/* UUID version 8 is for custom formats (RFC 9562). Every node derives the same one from the URL. */
void gv_worker_identify(struct gv_worker *worker)
{
    XXH128_hash_t hash =
        XXH3_128bits_withSeed(worker->url, strlen(worker->url), UINT64_C(0x67726170657631));
    worker->url_hash = (uint32_t)hash.low64;
    uint64_t high = (hash.high64 & ~UINT64_C(0xF000)) | UINT64_C(0x8000);
    uint64_t low = (hash.low64 & ~(UINT64_C(3) << 62)) | (UINT64_C(2) << 62);
    snprintf(worker->id, sizeof worker->id, "%08x-%04x-%04x-%04x-%012llx", (unsigned)(high >> 32),
             (unsigned)(high >> 16 & 0xFFFF), (unsigned)(high & 0xFFFF), (unsigned)(low >> 48),
             (unsigned long long)(low & UINT64_C(0xFFFFFFFFFFFF)));
}

size_t gv_worker_models_bytes(const struct gv_worker *worker)
{
    size_t bytes = worker->model_count * sizeof(char *);
    for (uint32_t i = 0; i < worker->model_count; i++) {
        bytes += strlen(worker->models[i]) + 1;
    }
    return bytes;
}

void gv_worker_copy(struct gv_worker *into, const char **models, const struct gv_worker *worker)
{
    char *text = (char *)(models + worker->model_count);
    for (uint32_t i = 0; i < worker->model_count; i++) {
        size_t bytes = strlen(worker->models[i]) + 1;
        models[i] = memcpy(text, worker->models[i], bytes);
        text += bytes;
    }
    *into = *worker;
    into->models = models;
    into->model_hashes = NULL;
    into->ranks = NULL;
    into->rank_count = 0;
}

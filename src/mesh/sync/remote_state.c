/*
 * remote_state.c - loads and health of workers, as other nodes report them.
 *
 * Loads are kept by node and summed by worker for the load table, which policies read. Opinions of
 * a worker's health are kept for gv_mesh_opinions(). Both are dropped when their node is dead or
 * has left.
 */
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/health/not_now.h"
#include "mesh/mesh_internal.h"

#include "mesh/sync/admission_sync.h"
#include "mesh/sync/residency_sync.h"
#include <stdio.h>
#include <string.h>

#define PAIR_BYTES (GV_NODE_NAME_MAX + GV_WORKER_URL_MAX)

/* Higher numbers of one node are taken as these. So the sum over as many nodes as a mesh can have
 * never wraps, and a node that lies cannot hide the loads of the others. */
#define BELIEVED_COUNT_MAX (UINT32_C(1) << 20)
#define BELIEVED_SUM_MAX   (UINT64_C(1) << 48)

struct in_flight {
    uint32_t count, extra_sequences;
    uint64_t bytes, watched_bytes, kv_bytes;
};

/* The load of one worker from one node. */
struct remote_load {
    uint32_t index;
    struct in_flight in_flight;
    struct gv_load_prompts prompts;
    struct gv_swap_record swap;
    struct gv_residency_record *residency; /* owned; NULL: it has none */
};

static struct gv_slice pair(char text[PAIR_BYTES], const char *node, struct gv_slice url)
{
    int len = snprintf(text, PAIR_BYTES, "%s\n%.*s", node, (int)url.len, (const char *)url.data);
    GV_ASSERT(len > 0 && len < PAIR_BYTES);
    return gv_slice_of(text, (size_t)len);
}

static uint64_t limit_sum(uint64_t value)
{
    return value < BELIEVED_SUM_MAX ? value : BELIEVED_SUM_MAX;
}

/* Only this thread writes the sums in the load table. Unsigned differences may wrap; the sums are
 * right again after the addition. */
static void add_load(struct gv_mesh *mesh, struct remote_load *load, struct in_flight now,
                     struct gv_load_prompts prompts)
{
    const struct in_flight *before = &load->in_flight;
    struct gv_load sum = gv_load_get(mesh->options.load, load->index);
    gv_load_set_remote(mesh->options.load, load->index,
                       sum.remote_count + now.count - before->count,
                       sum.remote_bytes + now.bytes - before->bytes);
    gv_load_set_remote_parts(mesh->options.load, load->index,
                             sum.remote_watched_bytes + now.watched_bytes - before->watched_bytes,
                             sum.remote_kv_bytes + now.kv_bytes - before->kv_bytes);
    gv_load_add_sequences(mesh->options.load, load->index,
                          (int32_t)now.extra_sequences - (int32_t)before->extra_sequences, false);
    gv_load_prompts_add(&mesh->remote_state.prompts[load->index], &load->prompts, -1);
    gv_load_prompts_add(&mesh->remote_state.prompts[load->index], &prompts, 1);
    load->in_flight = now;
    load->prompts = prompts;
}

static void hear_admission(struct gv_mesh *mesh, struct remote_load *load,
                           const Mesh__Admission *from)
{
    const struct gv_swapper swapper = gv_mesh_swapper(mesh);
    struct gv_swap_record record = gv_admission_sync_read(from);
    gv_swap_apply_record(&swapper, load->index, &record, &load->swap, gv_mesh_now().wall_ms);
}

static void drop_load(struct gv_mesh *mesh, struct gv_slice key, struct remote_load *load)
{
    add_load(mesh, load, (struct in_flight){.count = 0}, (struct gv_load_prompts){.bytes = 0});
    hear_admission(mesh, load, NULL);
    gv_residency_receive(mesh->options.load, load->index, NULL, &load->residency);
    gv_mem_free(GV_MEM_GOSSIP, gv_map_take(&mesh->remote_state.loads, key));
}

static void forward_report(struct gv_mesh *mesh, uint32_t index, const Mesh__EngineReport *from,
                           uint64_t record_age_ms)
{
    uint64_t now_ms = gv_mesh_now().now_ms, age_ms = record_age_ms + from->age_ms;
    bool has_usage = from->has_usage && from->usage_permille <= 1000;
    struct gv_load_report report = {.at_ms = now_ms > age_ms ? now_ms - age_ms : 1,
                                    .running = from->running,
                                    .waiting = from->waiting,
                                    .deferred = from->deferred,
                                    .has_store = from->has_store,
                                    .foreign = from->foreign,
                                    .usage_permille =
                                        has_usage ? from->usage_permille : GV_LOAD_USAGE_UNKNOWN,
                                    .progress = from->progress,
                                    .queried_tokens = from->queried_tokens,
                                    .prefilled_tokens = from->prefilled_tokens,
                                    .generated_tokens = from->generated_tokens,
                                    .used_tokens = from->used_tokens};
    gv_load_hear(mesh->options.load, index, &report);
}

/* The load of this pair, made when missing; NULL: no room. */
static struct remote_load *load_of(struct gv_mesh *mesh, struct gv_slice key, struct gv_slice url)
{
    struct remote_load *load = gv_map_find(&mesh->remote_state.loads, key);
    uint32_t index;
    if (load != NULL || gv_registry_index(mesh->options.registry, url, &index) != GV_OK) {
        return load;
    }
    load = gv_mem_new(GV_MEM_GOSSIP, sizeof *load);
    if (load != NULL) {
        load->index = index;
        if (gv_map_put(&mesh->remote_state.loads, key, load) != GV_OK) {
            gv_mem_free(GV_MEM_GOSSIP, load);
            load = NULL;
        }
    }
    return load;
}

/* A node that lies counts at most as one that hears the engine's events. An estimate without a fill
 * takes templates and sliding windows for eviction. */
static struct gv_cache_size size_of(const Mesh__CacheEstimate *cache)
{
    if (cache->fill_tokens == 0 && cache->events != MESH__CACHE_EVENTS__EVENTS_DECISIVE) {
        return (struct gv_cache_size){.weight = 0};
    }
    uint64_t weight = cache->weight < GV_CACHE_SURE ? cache->weight : GV_CACHE_SURE;
    uint64_t level = cache->level < GV_CACHE_LEVEL_MAX ? cache->level : GV_CACHE_LEVEL_MAX;
    return level > 0 ? (struct gv_cache_size){.weight = weight, .level = weight * level}
                     : (struct gv_cache_size){.off_weight = weight};
}

static struct gv_tier_sums sums_of(const Mesh__CacheEstimate__Tier *given)
{
    const Mesh__CacheEstimate__Tier *tier = gv_record_or_zeros(given);
    return (struct gv_tier_sums){.loaded_bytes = limit_sum(tier->loaded_bytes),
                                 .loaded_us = limit_sum(tier->loaded_us),
                                 .held_tokens = limit_sum(tier->held_tokens)};
}

static struct gv_load_prompts measurements_of(const Mesh__Load *from)
{
    const Mesh__DecodeTimes *decode = gv_record_or_zeros(from->decode);
    const Mesh__CacheEstimate *cache = gv_record_or_zeros(from->cache);
    struct gv_load_prompts prompts = {
        .bytes = limit_sum(from->prompt_bytes),
        .tokens = limit_sum(from->prompt_tokens),
        .prefill_bytes = limit_sum(from->prefill_bytes),
        .prefill_us = limit_sum(from->prefill_us),
        .service.of = {[GV_SERVICE_ANSWERS] = limit_sum(decode->responses),
                       [GV_SERVICE_TOKENS] = limit_sum(decode->tokens),
                       [GV_SERVICE_US] = limit_sum(decode->us),
                       [GV_SERVICE_BESIDE] = limit_sum(decode->beside),
                       [GV_SERVICE_BESIDE_SQUARED] = limit_sum(decode->beside_squared),
                       [GV_SERVICE_BESIDE_US] = limit_sum(decode->beside_us)},
        .tiers = {[GV_TIER_DEVICE] = sums_of(cache->device),
                  [GV_TIER_HOST] = sums_of(cache->host),
                  [GV_TIER_DISK] = sums_of(cache->disk)},
        .cache_size = size_of(cache),
        .cache_fill = {.bytes = limit_sum(cache->fill_bytes),
                       .tokens = limit_sum(cache->fill_tokens)}};
    const Mesh__ContextSums *contexts = gv_record_or_zeros(from->contexts);
#define READ_SUM(name, field) prompts.contexts.of[GV_CONTEXT_##name] = limit_sum(contexts->field);
    GV_CONTEXT_SUM_LIST(READ_SUM)
#undef READ_SUM
    if ((uint32_t)cache->events < GV_EVENTS_STATE_COUNT) {
        prompts.listeners[cache->events] = 1;
    }
    return prompts;
}

void gv_mesh_on_load(struct gv_mesh *mesh, const char *node, const struct gv_node_record *record)
{
    const Mesh__Load *from = record->load;
    char text[PAIR_BYTES];
    struct gv_slice key = pair(text, node, record->key);
    if (record->packed.len == 0) {
        struct remote_load *known = gv_map_find(&mesh->remote_state.loads, key);
        if (known != NULL) {
            drop_load(mesh, key, known);
        }
        return;
    }
    struct remote_load *load = load_of(mesh, key, record->key);
    if (load == NULL) {
        mesh->counters.loads_dropped += 1;
        return;
    }
    uint32_t count = from->requests < BELIEVED_COUNT_MAX ? from->requests : BELIEVED_COUNT_MAX;
    uint32_t extra =
        from->extra_sequences < BELIEVED_COUNT_MAX ? from->extra_sequences : BELIEVED_COUNT_MAX;
    add_load(mesh, load,
             (struct in_flight){count, extra, limit_sum(from->queued_bytes),
                                limit_sum(from->streamed_bytes), limit_sum(from->kv_bytes)},
             measurements_of(from));
    hear_admission(mesh, load, from->admission);
    uint64_t now_ms = from->residency != NULL ? gv_mesh_now().now_ms : 0;
    gv_residency_sync_read(mesh->options.load, load->index, from->residency,
                           now_ms > record->age_ms ? now_ms - record->age_ms : 0, &load->residency);
    gv_batch_limit_adopt(mesh->options.load, load->index, from->batch_limit);
    if (from->report != NULL) {
        forward_report(mesh, load->index, from->report, record->age_ms);
    }
}

/* ---- opinions of a worker's health -------------------------------------------------------------
 *
 * Only the mesh thread changes the map, so it reads without the lock and takes it to write.
 */

static void drop_opinion(struct gv_remote_state *remote_state, struct gv_slice key)
{
    gv_mutex_lock(&remote_state->opinions_lock);
    void *opinion = gv_map_take(&remote_state->opinions, key);
    gv_mutex_unlock(&remote_state->opinions_lock);
    gv_mem_free(GV_MEM_GOSSIP, opinion);
}

static enum gv_err put_opinion(struct gv_remote_state *remote_state, struct gv_slice key,
                               const struct gv_mesh_opinion *opinion)
{
    struct gv_mesh_opinion *known = gv_map_find(&remote_state->opinions, key);
    struct gv_mesh_opinion *made = known == NULL ? gv_mem_new(GV_MEM_GOSSIP, sizeof *made) : NULL;
    if (known == NULL && made == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err = GV_OK;
    gv_mutex_lock(&remote_state->opinions_lock);
    if (known != NULL) {
        *known = *opinion;
    } else {
        *made = *opinion;
        err = gv_map_put(&remote_state->opinions, key, made);
    }
    gv_mutex_unlock(&remote_state->opinions_lock);
    if (err != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, made);
    }
    return err;
}

/* Each node judges for itself, but does so now: the other one may have seen what only a poll of the
 * load shows, such as an engine that has fallen asleep. While nodes take turns, that holds for
 * every difference, since this node's next routine check may be far off. */
static void check_soon(struct gv_mesh *mesh, struct gv_slice url, const Mesh__Health *from,
                       bool is_new)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    const struct gv_worker *worker = gv_registry_find(view, url);
    enum gv_worker_state own = worker != NULL ? worker->state : GV_WORKER_PENDING;
    bool is_ready_there = from->state == MESH__WORKER_STATE__READY;
    bool has_fallen =
        is_new && own == GV_WORKER_READY && from->state == MESH__WORKER_STATE__NOT_READY;
    bool differs = is_ready_there ? own == GV_WORKER_NOT_READY || own == GV_WORKER_REFUSED
                                  : own == GV_WORKER_READY;
    if (has_fallen || (differs && gv_turns_are_taken(mesh->remote_state.turns))) {
        gv_load_suspect(mesh->options.load, worker->index);
    }
    if (worker != NULL) {
        gv_not_now_merge_order(mesh->options.load, worker->index,
                               (struct gv_order){from->ordered_at_ms, from->halts});
        gv_not_now_adopt_limit(mesh->options.load, worker->index, is_new ? from->queue_limit : 0,
                               gv_mesh_now().now_ms);
    }
    gv_registry_release(mesh->options.registry, view);
}

void gv_mesh_on_health(struct gv_mesh *mesh, const char *node, const struct gv_node_record *record)
{
    const Mesh__Health *from = record->health;
    struct gv_remote_state *remote_state = &mesh->remote_state;
    if ((uint32_t)from->state >= GV_WORKER_STATE_COUNT) {
        return;
    }
    char text[PAIR_BYTES];
    struct gv_slice key = pair(text, node, record->key);
    if (from->since_ms == 0 || gv_worker_records_is_removed(mesh, record->key)) {
        drop_opinion(remote_state, key);
        return;
    }
    const struct gv_mesh_opinion *known = gv_map_find(&remote_state->opinions, key);
    check_soon(mesh, record->key, from, known == NULL || known->since_ms != from->since_ms);
    struct gv_mesh_opinion opinion = {.state = (enum gv_worker_state)from->state,
                                      .since_ms = from->since_ms};
    gv_slice_copy_text(gv_slice_text(node), opinion.node, sizeof opinion.node);
    gv_slice_copy_text(record->key, opinion.worker, sizeof opinion.worker);
    gv_slice_copy_text(gv_slice_text(from->reason), opinion.reason, sizeof opinion.reason);
    if (put_opinion(remote_state, key, &opinion) != GV_OK) {
        mesh->counters.loads_dropped += 1;
    }
}

uint32_t gv_mesh_opinions(struct gv_mesh *mesh, struct gv_mesh_opinion *opinions, uint32_t room)
{
    struct gv_remote_state *remote_state = &mesh->remote_state;
    struct gv_slice key;
    void *value;
    uint32_t copied = 0;
    gv_mutex_lock(&remote_state->opinions_lock);
    uint32_t count = (uint32_t)remote_state->opinions.count;
    for (size_t at = 0; copied < room && gv_map_next(&remote_state->opinions, &at, &key, &value);) {
        opinions[copied++] = *(const struct gv_mesh_opinion *)value;
    }
    gv_mutex_unlock(&remote_state->opinions_lock);
    return count;
}

bool gv_mesh_is_ready_at_its_host(struct gv_mesh *mesh, const struct gv_worker *worker)
{
    struct gv_remote_state *remote_state = &mesh->remote_state;
    char node[GV_NODE_NAME_MAX];
    char text[PAIR_BYTES];
    if (!gv_mesh_find_host_node(mesh, worker, node)) {
        return false;
    }
    gv_mutex_lock(&remote_state->opinions_lock);
    const struct gv_mesh_opinion *opinion =
        gv_map_find(&remote_state->opinions, pair(text, node, gv_slice_text(worker->url)));
    bool is_ready = opinion != NULL && opinion->state == GV_WORKER_READY;
    gv_mutex_unlock(&remote_state->opinions_lock);
    return is_ready;
}

bool gv_mesh_has_unchecked_worker(struct gv_mesh *mesh)
{
    struct gv_remote_state *remote_state = &mesh->remote_state;
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    struct gv_slice key;
    void *value;
    bool has_one = false;
    gv_mutex_lock(&remote_state->opinions_lock);
    for (size_t at = 0; !has_one && gv_map_next(&remote_state->opinions, &at, &key, &value);) {
        const struct gv_mesh_opinion *opinion = value;
        const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(opinion->worker));
        has_one = opinion->state == GV_WORKER_READY && worker != NULL &&
                  worker->state == GV_WORKER_PENDING;
    }
    gv_mutex_unlock(&remote_state->opinions_lock);
    gv_registry_release(mesh->options.registry, view);
    return has_one;
}

/* ---- turns at health checks ---- */

/* A member without an address is an observer, which checks nothing. */
void gv_remote_state_count_turns(struct gv_mesh *mesh)
{
    const struct gv_mesh_view *view = gv_view_last(mesh);
    struct gv_turns turns = {.count = 0};
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        if (member->status <= GV_MEMBER_SUSPECT && member->gossip_addr.family != 0) {
            turns.place += strcmp(member->name, mesh->node) < 0;
            turns.count += 1;
        }
    }
    gv_mutex_lock(&mesh->remote_state.opinions_lock);
    mesh->remote_state.turns = turns;
    gv_mutex_unlock(&mesh->remote_state.opinions_lock);
}

struct gv_turns gv_mesh_turns(struct gv_mesh *mesh)
{
    gv_mutex_lock(&mesh->remote_state.opinions_lock);
    struct gv_turns turns = mesh->remote_state.turns;
    gv_mutex_unlock(&mesh->remote_state.opinions_lock);
    return turns;
}

/* ---- workers that are gone ---- */

void gv_remote_state_remove_worker(struct gv_mesh *mesh, struct gv_slice url)
{
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&mesh->remote_state.opinions, &at, &key, &value);) {
        const struct gv_mesh_opinion *opinion = value;
        if (gv_slice_is(url, opinion->worker)) {
            drop_opinion(&mesh->remote_state, key);
        }
    }
}

void gv_remote_state_remove_indexes(struct gv_mesh *mesh, const bool *is_gone, uint32_t end)
{
    struct gv_slice key;
    void *value;
    for (size_t at = 0; gv_map_next(&mesh->remote_state.loads, &at, &key, &value);) {
        const struct remote_load *load = value;
        if (load->index < end && is_gone[load->index]) {
            drop_load(mesh, key, value);
        }
    }
    gv_map_shrink(&mesh->remote_state.loads);
    gv_map_shrink(&mesh->remote_state.opinions);
}

enum gv_err gv_remote_state_open(struct gv_mesh *mesh)
{
    struct gv_remote_state *remote_state = &mesh->remote_state;
    uint64_t secret[2];
    gv_random_bytes(secret, sizeof secret);
    remote_state->is_open = true;
    gv_mutex_init(&remote_state->opinions_lock);
    gv_map_init(&remote_state->loads, GV_MEM_GOSSIP, GV_MESH_REMOTE_MAX, secret);
    gv_map_init(&remote_state->opinions, GV_MEM_GOSSIP, GV_MESH_REMOTE_MAX, secret);
    remote_state->prompts =
        gv_mem_new(GV_MEM_GOSSIP, GV_WORKERS_MAX * sizeof remote_state->prompts[0]);
    return remote_state->prompts != NULL ? GV_OK : GV_ENOMEM;
}

void gv_remote_state_free(struct gv_mesh *mesh)
{
    struct gv_remote_state *remote_state = &mesh->remote_state;
    if (!remote_state->is_open) {
        return;
    }
    remote_state->is_open = false;
    gv_mutex_deinit(&remote_state->opinions_lock);
    struct gv_slice key;
    void *load;
    for (size_t at = 0; gv_map_next(&remote_state->loads, &at, &key, &load);) {
        gv_mem_free(GV_MEM_REGISTRY, ((struct remote_load *)load)->residency);
    }
    gv_map_deinit_with_values(&remote_state->loads, GV_MEM_GOSSIP);
    gv_map_deinit_with_values(&remote_state->opinions, GV_MEM_GOSSIP);
    gv_mem_free(GV_MEM_GOSSIP, remote_state->prompts);
}

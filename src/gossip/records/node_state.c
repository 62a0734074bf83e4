/*
 * node_state.c - see node_state.h.
 */
#include "gossip/records/node_state.h"

#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/text.h"

/* ---- the table ---------------------------------------------------------------------------------
 */

void gv_node_state_init(struct gv_node_state *state)
{
    *state = (struct gv_node_state){0};
}

static void free_row(struct gv_node_state_row *row)
{
    gv_mem_free(GV_MEM_GOSSIP, row->url);
    gv_mem_free(GV_MEM_GOSSIP, row);
}

void gv_node_state_deinit(struct gv_node_state *state)
{
    for (uint32_t i = 0; i < state->count; i++) {
        free_row(state->rows[i]);
    }
    gv_mem_free(GV_MEM_GOSSIP, state->rows);
    *state = (struct gv_node_state){0};
}

static struct gv_node_state_row *make_row(struct gv_slice url)
{
    struct gv_node_state_row *row = gv_mem_new(GV_MEM_GOSSIP, sizeof *row);
    if (row == NULL) {
        return NULL;
    }
    row->url = gv_mem_new(GV_MEM_GOSSIP, url.len + 1);
    if (row->url == NULL) {
        gv_mem_free(GV_MEM_GOSSIP, row);
        return NULL;
    }
    memcpy(row->url, url.data, url.len);
    return row;
}

static int compare_url(const void *item, const void *url)
{
    const struct gv_node_state_row *const *row = item;
    return gv_text_compare(gv_slice_text((*row)->url), *(const struct gv_slice *)url);
}

static uint32_t search(const struct gv_node_state *state, struct gv_slice url, bool *found)
{
    return gv_array_search(state->rows, state->count, sizeof(void *), compare_url, &url, found);
}

struct gv_node_state_row *gv_node_state_find(const struct gv_node_state *state, struct gv_slice url)
{
    bool found;
    uint32_t at = search(state, url, &found);
    return found ? state->rows[at] : NULL;
}

static bool grow(struct gv_node_state *state)
{
    uint32_t room = state->room == 0 ? 8 : state->room * 2;
    struct gv_node_state_row **grown =
        gv_mem_resize(GV_MEM_GOSSIP, state->rows, room * sizeof *grown);
    if (grown == NULL) {
        return false;
    }
    state->rows = grown;
    state->room = room;
    return true;
}

struct gv_node_state_row *gv_node_state_open(struct gv_node_state *state, struct gv_slice url)
{
    if (url.len == 0 || url.len > GV_GOSSIP_URL_MAX) {
        return NULL;
    }
    bool found;
    uint32_t at = search(state, url, &found);
    if (found) {
        return state->rows[at];
    }
    if (state->count == GV_RECORDS_MAX || (state->count == state->room && !grow(state))) {
        return NULL;
    }
    struct gv_node_state_row *row = make_row(url);
    if (row == NULL) {
        return NULL;
    }
    gv_array_insert(state->rows, &state->count, sizeof(void *), at, &row);
    return row;
}

void gv_node_state_remove(struct gv_node_state *state, uint32_t at)
{
    GV_ASSERT(at < state->count);
    free_row(state->rows[at]);
    gv_array_remove(state->rows, &state->count, sizeof(void *), at);
}

bool gv_node_state_remove_url(struct gv_node_state *state, struct gv_slice url)
{
    bool found;
    uint32_t at = search(state, url, &found);
    if (found) {
        gv_node_state_remove(state, at);
    }
    return found;
}

/* ---- messages ----------------------------------------------------------------------------------
 */

/* NULL: there is no report, or no memory for it. */
static Mesh__EngineReport *encode_report(struct gv_arena *arena,
                                         const struct gv_gossip_report *from, uint64_t now_ms)
{
    Mesh__EngineReport *report = from->at_ms == 0 ? NULL : gv_arena_take(arena, sizeof *report);
    if (report == NULL) {
        return NULL;
    }
    uint64_t age_ms = now_ms > from->at_ms ? now_ms - from->at_ms : 0;
    mesh__engine_report__init(report);
    report->age_ms = age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX;
    report->running = from->running;
    report->waiting = from->waiting;
    report->foreign = from->foreign;
    report->usage = from->usage_permille <= 1000 ? from->usage_permille + 1 : 0;
    report->used_tokens = from->used_tokens;
    report->progress = from->progress;
    report->prefilled_tokens = from->prefilled_tokens;
    report->generated_tokens = from->generated_tokens;
    return report;
}

static struct gv_gossip_report decode_report(const Mesh__EngineReport *from, uint64_t now_ms)
{
    struct gv_gossip_report report = {.usage_permille = GV_GOSSIP_USAGE_UNKNOWN};
    if (from == NULL) {
        return report;
    }
    report.at_ms = now_ms > from->age_ms ? now_ms - from->age_ms : 1;
    report.running = from->running;
    report.waiting = from->waiting;
    report.foreign = from->foreign;
    report.usage_permille =
        from->usage >= 1 && from->usage <= 1001 ? from->usage - 1 : GV_GOSSIP_USAGE_UNKNOWN;
    report.used_tokens = from->used_tokens;
    report.progress = from->progress;
    report.prefilled_tokens = from->prefilled_tokens;
    report.generated_tokens = from->generated_tokens;
    return report;
}

static bool has_learned(const struct gv_gossip_learned *learned)
{
    return learned->prefill_bytes > 0 || learned->forecasts > 0 || learned->trust > 0 ||
           learned->cache_weight > 0 || learned->events > 0 || learned->service[0] > 0 ||
           learned->fill_tokens > 0;
}

/* NULL: nothing was learned, or no memory for it. */
static Mesh__Learned *encode_learned(struct gv_arena *arena, struct gv_gossip_learned *from)
{
    Mesh__Learned *learned = has_learned(from) ? gv_arena_take(arena, sizeof *learned) : NULL;
    if (learned == NULL) {
        return NULL;
    }
    mesh__learned__init(learned);
    learned->prefill_bytes = from->prefill_bytes;
    learned->prefill_us = from->prefill_us;
    learned->forecasts = from->forecasts;
    learned->predicted = from->predicted;
    learned->reported = from->reported;
    learned->trust = from->trust;
    learned->cache_weight = from->cache_weight;
    learned->cache_level = from->cache_level;
    learned->cache_is_open = from->cache_is_open;
    learned->fill_bytes = from->fill_bytes;
    learned->fill_tokens = from->fill_tokens;
    learned->events = from->events;
    learned->tiers = from->tiers;
    for (size_t i = 0; i < GV_GOSSIP_TIERS_COUNT; i++) {
        learned->n_tiers = from->tiers[i] > 0 ? i + 1 : learned->n_tiers;
    }
    if (from->service[0] > 0) {
        learned->service = from->service;
        learned->n_service = GV_GOSSIP_SERVICE_COUNT;
    }
    return learned;
}

static struct gv_gossip_learned decode_learned(const Mesh__Learned *from)
{
    if (from == NULL) {
        return (struct gv_gossip_learned){.trust = 0};
    }
    struct gv_gossip_learned learned = {.prefill_bytes = from->prefill_bytes,
                                        .prefill_us = from->prefill_us,
                                        .forecasts = from->forecasts,
                                        .predicted = from->predicted,
                                        .reported = from->reported,
                                        .trust = from->trust,
                                        .cache_weight = from->cache_weight,
                                        .cache_level = from->cache_level,
                                        .cache_is_open = from->cache_is_open,
                                        .fill_bytes = from->fill_bytes,
                                        .fill_tokens = from->fill_tokens,
                                        .events = from->events};
    for (size_t i = 0; i < GV_GOSSIP_TIERS_COUNT && i < from->n_tiers; i++) {
        learned.tiers[i] = from->tiers[i];
    }
    for (size_t i = 0; i < GV_GOSSIP_SERVICE_COUNT && from->n_service >= GV_GOSSIP_SERVICE_COUNT;
         i++) {
        learned.service[i] = from->service[i];
    }
    return learned;
}

/* Times travel as ages. NULL: out of memory. */
static Mesh__Load *encode_load(struct gv_arena *arena, struct gv_node_state_row *row,
                               uint64_t now_ms)
{
    Mesh__Load *load = gv_arena_take(arena, sizeof *load);
    if (load != NULL) {
        mesh__load__init(load);
        load->worker = row->url;
        load->count = row->count;
        load->bytes = row->bytes;
        load->watched_bytes = row->watched_bytes;
        load->kv_bytes = row->kv_bytes;
        load->window = row->admission.window;
        load->correction_blocks = row->admission.correction;
        load->traffic = row->admission.traffic;
        load->n_traffic = row->admission.traffic[0] > 0 ? GV_GOSSIP_TRAFFIC_COUNT : 0;
        load->prompt_bytes = row->prompt_bytes;
        load->prompt_tokens = row->prompt_tokens;
        load->report = encode_report(arena, &row->report, now_ms);
        load->learned = encode_learned(arena, &row->learned);
    }
    return load;
}

bool gv_node_state_decode_load(const Mesh__Load *load, uint64_t now_ms,
                               struct gv_node_state_row *row)
{
    struct gv_gossip_admission admission = {.window = load->window,
                                            .correction = load->correction_blocks};
    for (size_t i = 0; i < load->n_traffic && i < GV_GOSSIP_TRAFFIC_COUNT; i++) {
        admission.traffic[i] = load->traffic[i];
    }
    bool is_same = row->has_load && memcmp(&row->admission, &admission, sizeof admission) == 0 &&
                   row->count == load->count && row->bytes == load->bytes &&
                   row->watched_bytes == load->watched_bytes && row->kv_bytes == load->kv_bytes &&
                   row->prompt_bytes == load->prompt_bytes &&
                   row->prompt_tokens == load->prompt_tokens && load->report == NULL &&
                   load->learned == NULL && !has_learned(&row->learned);
    row->has_load = true;
    row->count = load->count;
    row->bytes = load->bytes;
    row->watched_bytes = load->watched_bytes;
    row->kv_bytes = load->kv_bytes;
    row->admission = admission;
    row->prompt_bytes = load->prompt_bytes;
    row->prompt_tokens = load->prompt_tokens;
    row->report = decode_report(load->report, now_ms);
    row->learned = decode_learned(load->learned);
    return !is_same;
}

static Mesh__Health *encode_health(struct gv_arena *arena, struct gv_node_state_row *row)
{
    Mesh__Health *health = gv_arena_take(arena, sizeof *health);
    if (health != NULL) {
        mesh__health__init(health);
        health->worker = row->url;
        health->state = row->state;
        health->since_ms = row->since_ms;
        health->reason = row->reason;
    }
    return health;
}

bool gv_node_state_begin(struct gv_arena *arena, Mesh__NodeState *message)
{
    gv_arena_reset(arena);
    mesh__node_state__init(message);
    message->loads = gv_arena_take_raw(arena, GV_NODE_STATE_MAX * sizeof(Mesh__Load *));
    message->healths = gv_arena_take_raw(arena, GV_NODE_STATE_MAX * sizeof(Mesh__Health *));
    return message->loads != NULL && message->healths != NULL;
}

bool gv_node_state_has_room(const Mesh__NodeState *message, size_t bytes)
{
    return message->n_loads < GV_NODE_STATE_MAX && message->n_healths < GV_NODE_STATE_MAX &&
           bytes < GV_WORKERS_BYTES;
}

bool gv_node_state_add_load(struct gv_arena *arena, Mesh__NodeState *message,
                            struct gv_node_state_row *row, uint64_t now_ms, size_t *bytes)
{
    Mesh__Load *load = encode_load(arena, row, now_ms);
    if (load == NULL) {
        return false;
    }
    message->loads[message->n_loads++] = load;
    *bytes += strlen(row->url) + (load->learned != NULL ? 224 : 144);
    return true;
}

bool gv_node_state_add_health(struct gv_arena *arena, Mesh__NodeState *message,
                              struct gv_node_state_row *row, size_t *bytes)
{
    Mesh__Health *health = encode_health(arena, row);
    if (health == NULL) {
        return false;
    }
    message->healths[message->n_healths++] = health;
    *bytes += strlen(row->url) + strlen(row->reason) + 20;
    return true;
}

bool gv_node_state_add_rows(struct gv_arena *arena, Mesh__NodeState *message,
                            const struct gv_node_state *from, uint64_t now_ms, uint32_t *next)
{
    size_t bytes = 0;
    for (; *next < from->count && gv_node_state_has_room(message, bytes); (*next)++) {
        struct gv_node_state_row *row = from->rows[*next];
        if ((row->has_load && !gv_node_state_add_load(arena, message, row, now_ms, &bytes)) ||
            (row->has_health && !gv_node_state_add_health(arena, message, row, &bytes))) {
            return false;
        }
    }
    return true;
}

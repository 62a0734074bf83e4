/*
 * node_forms.c - the old forms of node records; see forms.h.
 *
 * Loads, health, lists and queues have fields of their own in an old NodeState. Kept places are a
 * notice for the queue "places". The rest are loads of workers that do not exist, and a release
 * that does not know one takes it for the demand of a tenant without a limit:
 *
 *     kind             worker          count   bytes          other fields
 *     RateDemand       tenant:KEY              millirequests
 *     TokenAccount     tenant:#KEY     claim   spent          kv_bytes: risk; prompt_bytes: origin;
 *                                                             prompt_tokens: expiries
 *     DepartedAccount  tenant:%1:KEY           spent          the last two of those
 *     DailyTokens      tenant:@1:KEY   serial  tokens         watched_bytes: is_own
 *     ProviderPause    tenant:!1:KEY   reason  resumes_at_ms
 *
 * An old node has no deletions: an empty value is a load or an opinion of zeros.
 */
#include "gossip/legacy/forms.h"

#include <stdio.h>

#define OLD_ROWS_MAX 512 /* loads, or opinions, in one message */
#define PLACES_KEY   "places"
#define NEVER        UINT32_MAX

/* The lengths of the lists of numbers. */
#define TRAFFIC_COUNT 11
#define NEWER_COUNT   6 /* the last of them, which are left out while they are 0 */
#define SERVICE_COUNT 6
#define TIERS_COUNT   9
#define CLASS_COUNT   4

/* Fields that only nodes of 0.3.0 have, and that they need to get through newer relays. The typed
 * messages reserve the same numbers. */
#define REUSE_FIELD      15
#define URGENT_DUE_FIELD 9

/* The longer prefixes come first. */
static const struct {
    const char *prefix;
    uint32_t kind;
} subjects[] = {{"tenant:%1:", GV_KIND_DEPARTED_ACCOUNT}, {"tenant:@1:", GV_KIND_DAILY_TOKENS},
                {"tenant:!1:", GV_KIND_PROVIDER_PAUSE},   {"tenant:#", GV_KIND_TOKEN_ACCOUNT},
                {"tenant:", GV_KIND_RATE_DEMAND},         {"", GV_KIND_LOAD}};

static void carry_field(const ProtobufCMessage *from, uint32_t number, ProtobufCMessage *to)
{
    for (unsigned i = 0; i < from->n_unknown_fields; i++) {
        if (from->unknown_fields[i].tag == number) {
            to->unknown_fields = &from->unknown_fields[i];
            to->n_unknown_fields = 1;
        }
    }
}

/* ---- from an old node ---- */

struct reading {
    struct gv_arena *arena;
    Mesh__NodeState *to;
};

static bool add_packed(const struct reading *reading, uint32_t kind, const char *key,
                       struct gv_slice packed)
{
    Mesh__NodeRecord *record = gv_arena_take(reading->arena, sizeof *record);
    if (record == NULL) {
        return false;
    }
    mesh__node_record__init(record);
    record->kind = (Mesh__Kind)kind;
    record->key = gv_record_text(key);
    record->value = gv_codec_bytes_out(packed);
    record->lifetime_ms = gv_kind_of(kind, false)->lifetime_ms;
    reading->to->records[reading->to->n_records++] = record;
    return true;
}

static bool add(const struct reading *reading, uint32_t kind, const char *key, const void *value)
{
    struct gv_slice packed;
    return gv_kind_pack(reading->arena, value, &packed) && add_packed(reading, kind, key, packed);
}

static uint64_t item(const uint64_t *list, size_t count, size_t i)
{
    return i < count ? list[i] : 0;
}

static void read_report(const Legacy__EngineReport *old, Mesh__EngineReport *report)
{
    report->age_ms = old->age_ms;
    report->running = old->running;
    report->waiting = old->waiting;
    report->foreign = old->foreign;
    report->has_usage = old->usage > 0;
    report->usage_permille = old->usage > 0 ? old->usage - 1 : 0;
    report->used_tokens = old->used_tokens;
    report->progress = old->progress;
    report->prefilled_tokens = old->prefilled_tokens;
    report->queried_tokens = old->queried_tokens;
    report->generated_tokens = old->generated_tokens;
}

static void read_admission(const Legacy__Load *old, Mesh__Admission *admission)
{
    admission->fell_at = (uint32_t)(old->window >> 32);
    admission->limit_blocks = (uint32_t)old->window;
    admission->correction_blocks = old->correction_blocks;
    admission->sent_blocks = item(old->traffic, old->n_traffic, 0);
    admission->computed_blocks = item(old->traffic, old->n_traffic, 1);
    admission->reused_blocks = item(old->traffic, old->n_traffic, 2);
    admission->contested_blocks = item(old->traffic, old->n_traffic, 3);
    admission->cycle_seconds = item(old->traffic, old->n_traffic, 4);
    admission->within_blocks = item(old->traffic, old->n_traffic, 5);
    admission->within_missed_blocks = item(old->traffic, old->n_traffic, 6);
    admission->beyond_blocks = item(old->traffic, old->n_traffic, 7);
    admission->beyond_missed_blocks = item(old->traffic, old->n_traffic, 8);
    admission->idle_block_seconds = item(old->traffic, old->n_traffic, 9);
    admission->passed_blocks = item(old->traffic, old->n_traffic, 10);
    admission->backoff_until = old->backoff_until;
    admission->store_reading = old->store_reading;
    admission->n_samples = old->n_samples;
    admission->samples = old->samples;
    admission->sample_total = old->sample_total;
}

static Mesh__CacheEstimate__Tier *read_tier(const Legacy__Learned *old, size_t number,
                                            Mesh__CacheEstimate__Tier tiers[3])
{
    Mesh__CacheEstimate__Tier *tier = &tiers[number];
    mesh__cache_estimate__tier__init(tier);
    tier->loaded_bytes = item(old->tiers, old->n_tiers, 3 * number);
    tier->loaded_us = item(old->tiers, old->n_tiers, 3 * number + 1);
    tier->held_tokens = item(old->tiers, old->n_tiers, 3 * number + 2);
    return gv_record_part(tier);
}

/* The parts of a load that an old node has in `learned`. */
struct learned_parts {
    Mesh__DecodeTimes decode;
    Mesh__CacheEstimate cache;
    Mesh__CacheEstimate__Tier tiers[3];
    Mesh__Predictions predictions;
};

static void read_learned(const Legacy__Learned *old, struct learned_parts *parts, Mesh__Load *load)
{
    *parts = (struct learned_parts){.decode = MESH__DECODE_TIMES__INIT,
                                    .cache = MESH__CACHE_ESTIMATE__INIT,
                                    .predictions = MESH__PREDICTIONS__INIT};
    if (old->n_service >= SERVICE_COUNT) {
        parts->decode.responses = old->service[0];
        parts->decode.tokens = old->service[1];
        parts->decode.us = old->service[2];
        parts->decode.beside = old->service[3];
        parts->decode.beside_squared = old->service[4];
        parts->decode.beside_us = old->service[5];
    }
    parts->cache.weight = old->cache_weight;
    parts->cache.level = old->cache_level;
    parts->cache.is_open = old->cache_is_open;
    parts->cache.fill_bytes = old->fill_bytes;
    parts->cache.fill_tokens = old->fill_tokens;
    parts->cache.events = (Mesh__CacheEvents)old->events;
    parts->cache.device = read_tier(old, 0, parts->tiers);
    parts->cache.host = read_tier(old, 1, parts->tiers);
    parts->cache.disk = read_tier(old, 2, parts->tiers);
    parts->predictions.count = old->forecasts;
    parts->predictions.predicted_tokens = old->predicted;
    parts->predictions.reported_tokens = old->reported;
    parts->predictions.trust_permille = old->trust;
    load->prefill_bytes = old->prefill_bytes;
    load->prefill_us = old->prefill_us;
    load->decode = gv_record_part(&parts->decode);
    load->cache = gv_record_part(&parts->cache);
    load->predictions = gv_record_part(&parts->predictions);
    carry_field(&old->base, REUSE_FIELD, &load->base);
}

static bool read_worker_load(const struct reading *reading, const Legacy__Load *old)
{
    Mesh__Load load = MESH__LOAD__INIT;
    Mesh__EngineReport report = MESH__ENGINE_REPORT__INIT;
    Mesh__Admission admission = MESH__ADMISSION__INIT;
    struct learned_parts parts;
    load.requests = old->count;
    load.queued_bytes = old->bytes;
    load.streamed_bytes = old->watched_bytes;
    load.kv_bytes = old->kv_bytes;
    load.residency = old->residency;
    load.prompt_bytes = old->prompt_bytes;
    load.prompt_tokens = old->prompt_tokens;
    load.batch_limit = old->batch_limit;
    load.extra_sequences = old->extra_sequences;
    read_admission(old, &admission);
    load.admission = gv_record_part(&admission);
    if (old->report != NULL) {
        read_report(old->report, &report);
        report.serial = (uint32_t)reading->to->sequence;
        load.report = &report;
    }
    if (old->learned != NULL) {
        read_learned(old->learned, &parts, &load);
    }
    return add(reading, GV_KIND_LOAD, old->worker, &load);
}

static bool read_load(const struct reading *reading, const Legacy__Load *old)
{
    size_t at = 0;
    while (strncmp(old->worker, subjects[at].prefix, strlen(subjects[at].prefix)) != 0) {
        at += 1;
    }
    uint32_t kind = subjects[at].kind;
    const char *key = old->worker + strlen(subjects[at].prefix);
    if (kind == GV_KIND_RATE_DEMAND) {
        Mesh__RateDemand demand = MESH__RATE_DEMAND__INIT;
        demand.millirequests_per_second = old->bytes;
        return add(reading, kind, key, &demand);
    }
    if (kind == GV_KIND_TOKEN_ACCOUNT) {
        Mesh__TokenAccount account = MESH__TOKEN_ACCOUNT__INIT;
        account.spent = old->bytes;
        account.claim = old->count;
        account.risk = old->kv_bytes;
        account.origin = old->prompt_bytes;
        account.expiries = old->prompt_tokens;
        return add(reading, kind, key, &account);
    }
    if (kind == GV_KIND_DEPARTED_ACCOUNT) {
        Mesh__DepartedAccount account = MESH__DEPARTED_ACCOUNT__INIT;
        account.spent = old->bytes;
        account.origin = old->prompt_bytes;
        account.expiries = old->prompt_tokens;
        return add(reading, kind, key, &account);
    }
    if (kind == GV_KIND_DAILY_TOKENS) {
        Mesh__DailyTokens daily = MESH__DAILY_TOKENS__INIT;
        daily.tokens = old->bytes;
        daily.serial = old->count;
        daily.is_own = old->watched_bytes > 0;
        return add(reading, kind, key, &daily);
    }
    if (kind == GV_KIND_PROVIDER_PAUSE) {
        Mesh__ProviderPause pause = MESH__PROVIDER_PAUSE__INIT;
        pause.reason = (Mesh__PauseReason)old->count;
        pause.resumes_at_ms = old->bytes;
        return add(reading, kind, key, &pause);
    }
    return key[0] != '\0' && read_worker_load(reading, old);
}

static bool read_health(const struct reading *reading, const Legacy__Health *old)
{
    Mesh__Health health = MESH__HEALTH__INIT;
    health.state = (Mesh__WorkerState)old->state;
    health.since_ms = old->since_ms;
    health.reason = old->reason;
    return old->worker[0] != '\0' && add(reading, GV_KIND_HEALTH, old->worker, &health);
}

static bool read_places(const struct reading *reading, const Legacy__QueueNotice *old)
{
    Mesh__KeptPlaces kept = MESH__KEPT_PLACES__INIT;
    Mesh__KeptPlaces__Place places[GV_NOTICE_ITEMS_MAX], *list[GV_NOTICE_ITEMS_MAX];
    for (size_t i = 0; i < old->n_places; i++) {
        mesh__kept_places__place__init(&places[i]);
        places[i].id = old->places[i];
        places[i].age_ms = old->place_ages_ms[i];
        list[i] = &places[i];
    }
    kept.places = list;
    kept.n_places = old->n_places;
    return add(reading, GV_KIND_KEPT_PLACES, "", &kept);
}

static bool read_notice(const struct reading *reading, const Legacy__QueueNotice *old)
{
    Mesh__Queue queue = MESH__QUEUE__INIT;
    Mesh__Queue__Flow flows[GV_NOTICE_ITEMS_MAX], *list[GV_NOTICE_ITEMS_MAX];
    if (old->key[0] == '\0' || old->n_waiting != CLASS_COUNT ||
        old->n_flows > GV_NOTICE_ITEMS_MAX || old->n_services != old->n_flows ||
        old->n_release_ages_ms != old->n_flows || old->n_places > GV_NOTICE_ITEMS_MAX ||
        old->n_place_ages_ms != old->n_places) {
        return false;
    }
    reading->to->sent_ms = old->sent_ms;
    if (strcmp(old->key, PLACES_KEY) == 0) {
        return read_places(reading, old);
    }
    queue.waiting_system = old->waiting[0];
    queue.waiting_interactive = old->waiting[1];
    queue.waiting_default = old->waiting[2];
    queue.waiting_bulk = old->waiting[3];
    queue.first_flow = old->first_flow;
    queue.first_age_ms = old->first_age_ms;
    queue.first_passed_ms = old->first_passed_ms;
    queue.reason = (Mesh__HoldReason)old->reason;
    queue.oldest_age_ms = old->oldest_age_ms;
    queue.due_in_ms = old->due_in_ms;
    queue.releases_per_hour = old->releases_per_hour;
    queue.first_lane = (Mesh__Queue__Lane)old->first_lane;
    queue.first_target_ms = old->first_target_ms;
    queue.swap_share_ppm = old->swap_share_ppm;
    queue.share_covers_all = old->share_covers_all;
    queue.target_ms = old->target_ms;
    queue.attainable_ms = old->attainable_ms;
    queue.prefill_ms = old->prefill_ms;
    for (size_t i = 0; i < old->n_flows; i++) {
        mesh__queue__flow__init(&flows[i]);
        flows[i].id = old->flows[i];
        flows[i].service = old->services[i];
        flows[i].release_age_ms = old->release_ages_ms[i];
        flows[i].bytes = i < old->n_flow_bytes ? old->flow_bytes[i] : 0;
        flows[i].weight_permille = i < old->n_weights_permille ? old->weights_permille[i] : 0;
        list[i] = &flows[i];
    }
    queue.flows = list;
    queue.n_flows = old->n_flows;
    carry_field(&old->base, URGENT_DUE_FIELD, &queue.base);
    return add(reading, GV_KIND_QUEUE, old->key, &queue);
}

bool gv_legacy_read_state(struct gv_arena *arena, const Legacy__NodeState *from,
                          Mesh__NodeState *to)
{
    const struct reading reading = {arena, to};
    to->sequence = from->sequence;
    to->node = from->node;
    to->boot_id = from->boot_id;
    to->whole = from->whole;
    to->records = gv_arena_take(arena, (from->n_loads + from->n_healths + 2) * sizeof(void *));
    bool is_read =
        to->records != NULL && from->n_loads <= OLD_ROWS_MAX && from->n_healths <= OLD_ROWS_MAX;
    if (is_read && from->list.len > 0) {
        is_read = add_packed(&reading, GV_KIND_WORKER_LIST, "", gv_codec_bytes_in(from->list));
    }
    for (size_t i = 0; is_read && i < from->n_loads; i++) {
        is_read = read_load(&reading, from->loads[i]);
    }
    for (size_t i = 0; is_read && i < from->n_healths; i++) {
        is_read = read_health(&reading, from->healths[i]);
    }
    return is_read && (from->notice == NULL || read_notice(&reading, from->notice));
}

/* ---- to an old node ---- */

/* A load, with the memory that it points to. */
struct old_load {
    Legacy__Load load;
    Legacy__EngineReport report;
    Legacy__Learned learned;
    uint64_t traffic[TRAFFIC_COUNT], service[SERVICE_COUNT], tiers[TIERS_COUNT];
    char subject[sizeof "tenant:%1:" + GV_RECORD_KEY_MAX];
};

static void write_report(const Mesh__EngineReport *report, uint64_t record_age_ms,
                         Legacy__EngineReport *old)
{
    uint64_t age_ms = report->age_ms + record_age_ms;
    legacy__engine_report__init(old);
    old->age_ms = age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX;
    old->running = report->running;
    old->waiting = report->waiting;
    old->foreign = report->foreign;
    old->usage = report->has_usage ? report->usage_permille + 1 : 0;
    old->used_tokens = report->used_tokens;
    old->progress = report->progress;
    old->prefilled_tokens = report->prefilled_tokens;
    old->queried_tokens = report->queried_tokens;
    old->generated_tokens = report->generated_tokens;
}

static void write_learned(const Mesh__Load *load, struct old_load *old)
{
    const Mesh__DecodeTimes *decode = gv_record_or_zeros(load->decode);
    const Mesh__CacheEstimate *cache = gv_record_or_zeros(load->cache);
    const Mesh__Predictions *predictions = gv_record_or_zeros(load->predictions);
    const Mesh__CacheEstimate__Tier *tiers[] = {cache->device, cache->host, cache->disk};
    const uint64_t service[] = {decode->responses, decode->tokens,         decode->us,
                                decode->beside,    decode->beside_squared, decode->beside_us};
    Legacy__Learned *learned = &old->learned;
    legacy__learned__init(learned);
    learned->prefill_bytes = load->prefill_bytes;
    learned->prefill_us = load->prefill_us;
    learned->forecasts = predictions->count;
    learned->predicted = predictions->predicted_tokens;
    learned->reported = predictions->reported_tokens;
    learned->trust = predictions->trust_permille;
    learned->service = memcpy(old->service, service, sizeof service);
    learned->n_service = decode->responses > 0 ? SERVICE_COUNT : 0;
    learned->cache_weight = cache->weight;
    learned->cache_level = cache->level;
    learned->cache_is_open = cache->is_open;
    learned->fill_bytes = cache->fill_bytes;
    learned->fill_tokens = cache->fill_tokens;
    learned->events = (uint32_t)cache->events;
    learned->tiers = old->tiers;
    for (size_t i = 0; i < sizeof tiers / sizeof tiers[0]; i++) {
        if (tiers[i] != NULL) {
            old->tiers[3 * i] = tiers[i]->loaded_bytes;
            old->tiers[3 * i + 1] = tiers[i]->loaded_us;
            old->tiers[3 * i + 2] = tiers[i]->held_tokens;
            learned->n_tiers = 3 * i + 3;
        }
    }
    carry_field(&load->base, REUSE_FIELD, &learned->base);
    old->load.learned = gv_record_part(learned);
}

static void write_worker_load(const struct gv_node_record *record, struct old_load *old)
{
    const Mesh__Load *load = record->load;
    const Mesh__Admission *admission = gv_record_or_zeros(load->admission);
    const uint64_t traffic[] = {admission->sent_blocks,          admission->computed_blocks,
                                admission->reused_blocks,        admission->contested_blocks,
                                admission->cycle_seconds,        admission->within_blocks,
                                admission->within_missed_blocks, admission->beyond_blocks,
                                admission->beyond_missed_blocks, admission->idle_block_seconds,
                                admission->passed_blocks};
    old->load.count = load->requests;
    old->load.bytes = load->queued_bytes;
    old->load.watched_bytes = load->streamed_bytes;
    old->load.kv_bytes = load->kv_bytes;
    old->load.prompt_bytes = load->prompt_bytes;
    old->load.prompt_tokens = load->prompt_tokens;
    old->load.window = (uint64_t)admission->fell_at << 32 | admission->limit_blocks;
    old->load.correction_blocks = admission->correction_blocks;
    old->load.backoff_until = admission->backoff_until;
    old->load.store_reading = admission->store_reading;
    old->load.residency = load->residency;
    old->load.n_samples = admission->n_samples;
    old->load.samples = admission->samples;
    old->load.sample_total = admission->sample_total;
    old->load.batch_limit = load->batch_limit;
    old->load.extra_sequences = load->extra_sequences;
    old->load.traffic = memcpy(old->traffic, traffic, sizeof traffic);
    bool has_newer = admission->idle_block_seconds > 0 || admission->passed_blocks > 0 ||
                     admission->within_blocks > 0 || admission->beyond_blocks > 0;
    old->load.n_traffic =
        admission->sent_blocks > 0 ? TRAFFIC_COUNT - (has_newer ? 0 : NEWER_COUNT) : 0;
    if (load->report != NULL) {
        write_report(load->report, record->age_ms, &old->report);
        old->load.report = &old->report;
    }
    write_learned(load, old);
}

static void fill_load(const struct gv_node_record *record, struct old_load *old)
{
    Legacy__Load *load = &old->load;
    if (record->kind == GV_KIND_RATE_DEMAND) {
        load->bytes = record->rate_demand->millirequests_per_second;
    } else if (record->kind == GV_KIND_TOKEN_ACCOUNT) {
        load->bytes = record->token_account->spent;
        load->count = record->token_account->claim;
        load->kv_bytes = record->token_account->risk;
        load->prompt_bytes = record->token_account->origin;
        load->prompt_tokens = record->token_account->expiries;
    } else if (record->kind == GV_KIND_DEPARTED_ACCOUNT) {
        load->bytes = record->departed_account->spent;
        load->prompt_bytes = record->departed_account->origin;
        load->prompt_tokens = record->departed_account->expiries;
    } else if (record->kind == GV_KIND_DAILY_TOKENS) {
        load->bytes = record->daily_tokens->tokens;
        load->count = record->daily_tokens->serial;
        load->watched_bytes = record->daily_tokens->is_own ? 1 : 0;
    } else if (record->kind == GV_KIND_PROVIDER_PAUSE) {
        load->count = (uint32_t)record->provider_pause->reason;
        load->bytes = record->provider_pause->resumes_at_ms;
    } else {
        write_worker_load(record, old);
    }
}

/* It does nothing for a kind that has no such form. */
static bool write_load(struct gv_arena *arena, const struct gv_node_record *record,
                       Legacy__NodeState *to)
{
    for (size_t at = 0; at < sizeof subjects / sizeof subjects[0]; at++) {
        if (subjects[at].kind != record->kind || record->key.len == 0) {
            continue;
        }
        struct old_load *old = gv_arena_take(arena, sizeof *old);
        if (old == NULL) {
            return false;
        }
        legacy__load__init(&old->load);
        (void)snprintf(old->subject, sizeof old->subject, "%s%s", subjects[at].prefix,
                       (const char *)record->key.data);
        old->load.worker = old->subject;
        fill_load(record, old);
        to->loads[to->n_loads++] = &old->load;
    }
    return true;
}

static bool write_health(struct gv_arena *arena, const struct gv_node_record *record,
                         Legacy__NodeState *to)
{
    Legacy__Health *old = gv_arena_take(arena, sizeof *old);
    if (old != NULL && record->key.len > 0 && (uint32_t)record->health->state <= UINT8_MAX) {
        legacy__health__init(old);
        old->worker = gv_record_text((const char *)record->key.data);
        old->state = (uint32_t)record->health->state;
        old->since_ms = record->health->since_ms;
        old->reason = record->health->reason;
        to->healths[to->n_healths++] = old;
    }
    return old != NULL;
}

/* A notice, with the memory that it points to. It has flows or places. */
struct old_notice {
    Legacy__QueueNotice notice;
    uint64_t bytes[GV_NOTICE_ITEMS_MAX];
    uint32_t weights[GV_NOTICE_ITEMS_MAX];
    uint32_t waiting[CLASS_COUNT];
    uint64_t ids[GV_NOTICE_ITEMS_MAX], services[GV_NOTICE_ITEMS_MAX];
    uint32_t ages_ms[GV_NOTICE_ITEMS_MAX];
};

static void write_places(const Mesh__KeptPlaces *kept, struct old_notice *old)
{
    Legacy__QueueNotice *notice = &old->notice;
    for (size_t i = 0; i < kept->n_places; i++) {
        old->ids[i] = kept->places[i]->id;
        old->ages_ms[i] = kept->places[i]->age_ms;
    }
    notice->key = gv_record_text(PLACES_KEY);
    notice->first_age_ms = notice->first_passed_ms = notice->oldest_age_ms = NEVER;
    notice->due_in_ms = -INT32_MAX;
    notice->places = old->ids;
    notice->place_ages_ms = old->ages_ms;
    notice->n_places = notice->n_place_ages_ms = kept->n_places;
}

static void write_queue(const struct gv_node_record *record, struct old_notice *old)
{
    const Mesh__Queue *queue = record->queue;
    Legacy__QueueNotice *notice = &old->notice;
    old->waiting[0] = queue->waiting_system;
    old->waiting[1] = queue->waiting_interactive;
    old->waiting[2] = queue->waiting_default;
    old->waiting[3] = queue->waiting_bulk;
    for (size_t i = 0; i < queue->n_flows; i++) {
        old->ids[i] = queue->flows[i]->id;
        old->services[i] = queue->flows[i]->service;
        old->ages_ms[i] = queue->flows[i]->release_age_ms;
        old->bytes[i] = queue->flows[i]->bytes;
        old->weights[i] = queue->flows[i]->weight_permille;
        notice->n_flow_bytes = old->bytes[i] > 0 ? i + 1 : notice->n_flow_bytes;
        notice->n_weights_permille = old->weights[i] > 0 ? i + 1 : notice->n_weights_permille;
    }
    notice->key = gv_record_text((const char *)record->key.data);
    notice->first_flow = queue->first_flow;
    notice->first_age_ms = queue->first_age_ms;
    notice->first_passed_ms = queue->first_passed_ms;
    notice->oldest_age_ms = queue->oldest_age_ms;
    notice->reason = (uint32_t)queue->reason;
    notice->due_in_ms = queue->due_in_ms;
    notice->releases_per_hour = queue->releases_per_hour;
    notice->first_lane = (uint32_t)queue->first_lane;
    notice->first_target_ms = queue->first_target_ms;
    notice->swap_share_ppm = queue->swap_share_ppm;
    notice->share_covers_all = queue->share_covers_all;
    notice->target_ms = queue->target_ms;
    notice->attainable_ms = queue->attainable_ms;
    notice->prefill_ms = queue->prefill_ms;
    notice->flow_bytes = old->bytes;
    notice->weights_permille = old->weights;
    notice->flows = old->ids;
    notice->services = old->services;
    notice->release_ages_ms = old->ages_ms;
    notice->n_flows = notice->n_services = notice->n_release_ages_ms = queue->n_flows;
    carry_field(&queue->base, URGENT_DUE_FIELD, &notice->base);
}

/* An old node takes a notice only as news, with the time at which it was sent. */
static bool write_notice(struct gv_arena *arena, const struct gv_node_record *record,
                         uint64_t sent_ms, Legacy__NodeState *to)
{
    bool is_queue = record->kind == GV_KIND_QUEUE;
    if (sent_ms == 0 || record->packed.len == 0 || (is_queue && record->key.len == 0)) {
        return true;
    }
    struct old_notice *old = gv_arena_take(arena, sizeof *old);
    if (old == NULL) {
        return false;
    }
    legacy__queue_notice__init(&old->notice);
    old->notice.sent_ms = sent_ms;
    old->notice.waiting = old->waiting;
    old->notice.n_waiting = CLASS_COUNT;
    if (is_queue) {
        write_queue(record, old);
    } else {
        write_places(record->kept_places, old);
    }
    to->notice = &old->notice;
    return true;
}

/* A relayed message may have records that this node has refused. They are left out, as are new
 * kinds. The message is sent even if none is left, since its number counts. */
bool gv_legacy_write_state(struct gv_arena *arena, const Mesh__NodeState *from,
                           Legacy__NodeState *to)
{
    to->sequence = from->sequence;
    to->node = from->node;
    to->boot_id = from->boot_id;
    to->whole = from->whole;
    to->loads = gv_arena_take_raw(arena, from->n_records * sizeof(void *));
    to->healths = gv_arena_take_raw(arena, from->n_records * sizeof(void *));
    bool is_written = to->loads != NULL && to->healths != NULL;
    for (size_t i = 0; is_written && i < from->n_records; i++) {
        const Mesh__NodeRecord *typed = from->records[i];
        struct gv_node_record record = {.kind = (uint32_t)typed->kind,
                                        .key = gv_slice_text(typed->key),
                                        .packed = gv_codec_bytes_in(typed->value),
                                        .age_ms = typed->age_ms};
        if (!gv_kind_unpack(gv_kind_of(record.kind, false), arena, record.key, record.packed,
                            &record.value) ||
            record.value == NULL) {
            continue;
        }
        if (record.kind == GV_KIND_WORKER_LIST) {
            to->list = typed->value;
        } else if (record.kind == GV_KIND_QUEUE || record.kind == GV_KIND_KEPT_PLACES) {
            is_written = write_notice(arena, &record, from->sent_ms, to);
        } else if (record.kind == GV_KIND_HEALTH) {
            is_written = to->n_healths == OLD_ROWS_MAX || write_health(arena, &record, to);
        } else {
            is_written = to->n_loads == OLD_ROWS_MAX || write_load(arena, &record, to);
        }
    }
    return is_written;
}

/*
 * shared_forms.c - the old forms of shared records; see forms.h.
 *
 *     Worker         a Worker, with the models after the first 16 in `more_models`
 *     Drain          a Worker of pool 255 with the URL "drained:URL"
 *     Removal        the same with "removed:URL"
 *     DepartedModel  the same with "departed:pool::model"
 *     ModelRule      a Worker in `rules`, with the name in `url`, the targets in `models`, their
 *                    weights in `labels` ("90 10"), the fallbacks in `more_models`, and the wait in
 *                    `capacity_tokens`
 *     Setting        a Setting
 *
 * An old node has the first four in one table, with one hash and one limit of tombstones.
 */
#include "gossip/legacy/forms.h"
#include "grapevine/gossip/legacy_names.h"

#include <stdio.h>
#include <stdlib.h>

#define NO_POOL       255
#define FIRST_MODELS  16
#define WEIGHTS_BYTES (GV_RULE_NAMES_MAX * sizeof "4294967295")

static_assert(GV_RULE_NAMES_MAX <= FIRST_MODELS, "the targets of a rule fit into `models`");

/* ---- names ---- */

static const char *const prefixes[] = {[GV_KIND_DRAIN] = "drained:",
                                       [GV_KIND_REMOVAL] = "removed:",
                                       [GV_KIND_DEPARTED_MODEL] = "departed:"};

static const char *prefix_of(uint32_t kind)
{
    return kind < sizeof prefixes / sizeof prefixes[0] ? prefixes[kind] : NULL;
}

uint32_t gv_legacy_name(const struct gv_shared_record *record, char name[GV_LEGACY_NAME_BYTES])
{
    const char *prefix = prefix_of(record->kind);
    size_t len = prefix != NULL ? strlen(prefix) : 0;
    memcpy(name, prefix != NULL ? prefix : "", len + 1);
    (void)gv_slice_copy_text(record->key, name + len, GV_LEGACY_NAME_BYTES - len);
    if (record->kind == GV_KIND_WORKER) {
        return (uint32_t)record->worker->pool;
    }
    return prefix != NULL ? NO_POOL : 0;
}

uint32_t gv_legacy_parse_name(struct gv_slice name, struct gv_slice *key)
{
    for (uint32_t kind = 0; kind < sizeof prefixes / sizeof prefixes[0]; kind++) {
        size_t len = prefixes[kind] != NULL ? strlen(prefixes[kind]) : 0;
        if (len > 0 && name.len > len && gv_slice_starts_with(name, prefixes[kind])) {
            *key = gv_slice_of(name.data + len, name.len - len);
            return kind;
        }
    }
    *key = name;
    return GV_KIND_WORKER;
}

/* The name and the pool. false: no old node takes the record. */
static bool has_old_form(const struct gv_shared_record *record, char name[GV_LEGACY_NAME_BYTES],
                         uint32_t *pool)
{
    *pool = gv_legacy_name(record, name);
    return gv_legacy_knows(record->kind) && strlen(name) <= GV_GOSSIP_URL_MAX && *pool <= NO_POOL;
}

/* The fields that both forms of a worker have under one name. */
#define COPY_WORKER(to, from)                                                                      \
    do {                                                                                           \
        (to)->runtime = (from)->runtime;                                                           \
        (to)->labels = (from)->labels;                                                             \
        (to)->bootstrap_port = (from)->bootstrap_port;                                             \
        (to)->priority = (from)->priority;                                                         \
        (to)->cost = (from)->cost;                                                                 \
        (to)->capacity_tokens = (from)->capacity_tokens;                                           \
        (to)->health_timeout_ms = (from)->health_timeout_ms;                                       \
        (to)->health_interval_ms = (from)->health_interval_ms;                                     \
        (to)->health_successes = (from)->health_successes;                                         \
        (to)->health_failures = (from)->health_failures;                                           \
        (to)->drain_settle_ms = (from)->drain_settle_ms;                                           \
        (to)->unprobed = (from)->unprobed;                                                         \
        (to)->by_operator = (from)->by_operator;                                                   \
        (to)->listed_as = (from)->listed_as;                                                       \
    } while (0)

/* ---- from an old node ---- */

static bool begin_records(struct gv_arena *arena, size_t count, Mesh__SharedRecords *to)
{
    to->records = gv_arena_take(arena, count * sizeof(void *));
    return count <= GV_MESSAGE_RECORDS_MAX && to->records != NULL;
}

/* The key and the origin of `from` end with a NUL. */
static bool add_record(struct gv_arena *arena, struct gv_shared_record from,
                       Mesh__SharedRecords *to)
{
    Mesh__SharedRecord *record = gv_arena_take(arena, sizeof *record);
    if (record == NULL || !gv_kind_pack(arena, from.value, &from.packed)) {
        return false;
    }
    gv_shared_store_encode(&from, record);
    to->records[to->n_records++] = record;
    return true;
}

static struct gv_shared_record stamp_of(const Legacy__Worker *old)
{
    return (struct gv_shared_record){.key = gv_slice_text(old->url),
                                     .deleted = old->deleted != 0,
                                     .version_ms = old->version_ms,
                                     .origin = gv_slice_text(old->origin)};
}

bool gv_legacy_marks_operators(const struct gv_peer *peer)
{
    return peer == NULL || strcmp(peer->member.version, "0.1.0") != 0;
}

bool gv_legacy_publishes_list(const struct gv_peer *peer)
{
    return strcmp(peer->member.version, "0.1.0") != 0 && strcmp(peer->member.version, "0.2.0") != 0;
}

/* A node that does not mark operators deletes a listed worker only when one has asked for that. */
static bool is_deleted_by_operator(const struct gv_gossip *gossip, const Legacy__Worker *old)
{
    return old->by_operator ||
           (!gv_legacy_marks_operators(gv_members_find(gossip, old->origin)) &&
            gv_reconciler_deletes_listed(gossip, gv_slice_text(old->url), old->version_ms));
}

/* Relays up to 0.2.0 drop `listed_as`. Without it, the listers behind such a relay would outvote
 * the record and write it anew, and so would those on the other side, for ever. The writer's list
 * still tells it, unless the record is from before the writer's start, when its incarnation began.
 */
static uint32_t description_of(const struct gv_gossip *gossip, const Legacy__Worker *old)
{
    const struct gv_peer *origin = gv_members_find(gossip, old->origin);
    if (old->listed_as != 0 || old->by_operator || origin == NULL ||
        old->version_ms < origin->member.incarnation) {
        return old->listed_as;
    }
    return gv_worker_list_find(&origin->list, gv_worker_list_key(gv_slice_text(old->url)));
}

static bool read_worker(const struct gv_gossip *gossip, struct gv_arena *arena,
                        const Legacy__Worker *old, Mesh__SharedRecords *to)
{
    struct gv_shared_record record = stamp_of(old);
    Mesh__Worker worker = MESH__WORKER__INIT;
    record.kind = gv_legacy_parse_name(record.key, &record.key);
    record.worker = record.kind == GV_KIND_WORKER ? &worker : NULL;
    worker.pool = (Mesh__Pool)old->pool;
    if (old->deleted) {
        worker.by_operator = is_deleted_by_operator(gossip, old);
        return add_record(arena, record, to);
    }
    COPY_WORKER(&worker, old);
    worker.listed_as = description_of(gossip, old);
    worker.n_models = old->n_models + old->n_more_models;
    worker.models = gv_arena_take(arena, worker.n_models * sizeof(char *));
    for (size_t i = 0; worker.models != NULL && i < worker.n_models; i++) {
        worker.models[i] = i < old->n_models ? old->models[i] : old->more_models[i - old->n_models];
    }
    return worker.models != NULL && add_record(arena, record, to);
}

static uint32_t clamp(uint64_t number)
{
    return number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
}

/* Take the next number off "90 10". One that is missing is 0. */
static uint32_t take_weight(const char **weights)
{
    uint32_t weight = 0;
    for (; **weights >= '0' && **weights <= '9'; (*weights)++) {
        weight = clamp((uint64_t)weight * 10 + (uint64_t)(**weights - '0'));
    }
    *weights += **weights == ' ';
    return weight;
}

static bool read_rule(struct gv_arena *arena, const Legacy__Worker *old, Mesh__SharedRecords *to)
{
    struct gv_shared_record record = stamp_of(old);
    Mesh__ModelRule rule = MESH__MODEL_RULE__INIT;
    Mesh__ModelRule__Target targets[FIRST_MODELS], *list[FIRST_MODELS];
    const char *weights = old->labels;
    if (old->n_models > FIRST_MODELS) {
        return false;
    }
    for (size_t i = 0; i < old->n_models; i++) {
        mesh__model_rule__target__init(&targets[i]);
        targets[i].model = old->models[i];
        targets[i].weight = take_weight(&weights);
        list[i] = &targets[i];
    }
    rule.targets = list;
    rule.n_targets = old->n_models;
    rule.fallbacks = old->more_models;
    rule.n_fallbacks = old->n_more_models;
    rule.fallback_wait_ms = clamp(old->capacity_tokens);
    record.kind = GV_KIND_MODEL_RULE;
    record.model_rule = old->deleted ? NULL : &rule;
    return add_record(arena, record, to);
}

bool gv_legacy_read_workers(const struct gv_gossip *gossip, struct gv_arena *arena,
                            const Legacy__Workers *from, Mesh__SharedRecords *to)
{
    bool is_read = begin_records(arena, from->n_rules + from->n_workers, to);
    for (size_t i = 0; is_read && i < from->n_rules; i++) {
        is_read = read_rule(arena, from->rules[i], to);
    }
    for (size_t i = 0; is_read && i < from->n_workers; i++) {
        is_read = read_worker(gossip, arena, from->workers[i], to);
    }
    return is_read;
}

bool gv_legacy_read_settings(struct gv_arena *arena, const Legacy__Settings *from,
                             Mesh__SharedRecords *to)
{
    bool is_read = begin_records(arena, from->n_settings, to);
    for (size_t i = 0; is_read && i < from->n_settings; i++) {
        const Legacy__Setting *old = from->settings[i];
        Mesh__Setting setting = MESH__SETTING__INIT;
        setting.value = old->value;
        is_read = add_record(arena,
                             (struct gv_shared_record){.kind = GV_KIND_SETTING,
                                                       .key = gv_slice_text(old->name),
                                                       .deleted = old->deleted != 0,
                                                       .version_ms = old->version_ms,
                                                       .origin = gv_slice_text(old->origin),
                                                       .setting = old->deleted ? NULL : &setting},
                             to);
    }
    return is_read;
}

/* ---- to an old node ---- */

/* One record, with the memory that it points to. */
struct old_record {
    Legacy__Worker worker;
    Legacy__Setting setting;
    char name[GV_LEGACY_NAME_BYTES];
    char weights[WEIGHTS_BYTES];
    char *targets[FIRST_MODELS];
};

struct old_records {
    Legacy__Workers workers;
    Legacy__Settings settings;
    Legacy__Worker *worker_list[GV_SETTINGS_MAX];
    Legacy__Setting *setting_list[GV_SETTINGS_MAX];
};

static void write_worker(const Mesh__Worker *worker, Legacy__Worker *old)
{
    COPY_WORKER(old, worker);
    old->models = worker->models;
    old->n_models = worker->n_models < FIRST_MODELS ? worker->n_models : FIRST_MODELS;
    old->n_more_models = worker->n_models - old->n_models;
    old->more_models = old->n_more_models > 0 ? worker->models + FIRST_MODELS : NULL;
}

static void write_rule(const Mesh__ModelRule *rule, struct old_record *old)
{
    size_t len = 0;
    for (size_t i = 0; i < rule->n_targets; i++) {
        old->targets[i] = rule->targets[i]->model;
        len += (size_t)snprintf(old->weights + len, sizeof old->weights - len, "%s%u",
                                i > 0 ? " " : "", rule->targets[i]->weight);
    }
    old->worker.models = old->targets;
    old->worker.n_models = rule->n_targets;
    old->worker.labels = old->weights;
    old->worker.more_models = rule->fallbacks;
    old->worker.n_more_models = rule->n_fallbacks;
    old->worker.capacity_tokens = rule->fallback_wait_ms;
}

static void write_record(const Mesh__SharedRecord *from, const struct gv_shared_record *record,
                         struct old_record *old, struct old_records *all)
{
    legacy__worker__init(&old->worker);
    if (!has_old_form(record, old->name, &old->worker.pool)) {
        return;
    }
    if (record->kind == GV_KIND_SETTING) {
        legacy__setting__init(&old->setting);
        old->setting.name = from->key;
        old->setting.value = record->setting->value;
        old->setting.deleted = from->deleted;
        old->setting.version_ms = from->version_ms;
        old->setting.origin = from->origin;
        all->setting_list[all->settings.n_settings++] = &old->setting;
        return;
    }
    old->worker.url = old->name;
    old->worker.deleted = from->deleted;
    old->worker.version_ms = from->version_ms;
    old->worker.origin = from->origin;
    all->worker_list[all->workers.n_workers + all->workers.n_rules] = &old->worker;
    if (record->kind == GV_KIND_MODEL_RULE) {
        write_rule(record->model_rule, old);
    } else if (record->kind == GV_KIND_WORKER) {
        write_worker(record->worker, &old->worker);
    }
    if (from->deleted || prefix_of(record->kind) != NULL) {
        old->worker.bootstrap_port = -1;
    }
    *(record->kind == GV_KIND_MODEL_RULE ? &all->workers.n_rules : &all->workers.n_workers) += 1;
}

bool gv_legacy_write_shared(struct gv_arena *arena, const Mesh__SharedRecords *from,
                            Legacy__Message *to)
{
    struct old_records *all = gv_arena_take(arena, sizeof *all);
    struct old_record *olds = gv_arena_take(arena, from->n_records * sizeof *olds);
    if (all == NULL || olds == NULL || from->n_records > GV_SETTINGS_MAX) {
        return false;
    }
    legacy__workers__init(&all->workers);
    legacy__settings__init(&all->settings);
    for (size_t i = 0; i < from->n_records; i++) {
        const Mesh__SharedRecord *typed = from->records[i];
        struct gv_shared_record record = {.kind = (uint32_t)typed->kind,
                                          .key = gv_slice_text(typed->key)};
        if (gv_kind_unpack(gv_kind_of(record.kind, true), arena, record.key,
                           gv_codec_bytes_in(typed->value), &record.value) &&
            record.value != NULL) {
            write_record(typed, &record, &olds[i], all);
        }
    }
    all->workers.workers = all->worker_list;
    all->workers.rules = all->worker_list;
    all->settings.settings = all->setting_list;
    if (all->settings.n_settings > 0) {
        to->body_case = LEGACY__MESSAGE__BODY_SETTINGS;
        to->settings = &all->settings;
    } else if (all->workers.n_workers + all->workers.n_rules > 0) {
        to->body_case = LEGACY__MESSAGE__BODY_WORKERS;
        to->workers = &all->workers;
    }
    return true;
}

/* ---- hashes ---- */

/* 0: no old node has the record. */
static uint64_t hash_of(const struct gv_shared_record *record)
{
    char name[GV_LEGACY_NAME_BYTES];
    uint32_t pool;
    if (!has_old_form(record, name, &pool)) {
        return 0;
    }
    bool is_setting = record->kind == GV_KIND_SETTING;
    uint64_t secret[2] = {record->version_ms, is_setting ? 0x73657474 : 0x776f726b6572};
    uint64_t hash = gv_siphash(secret, gv_slice_text(name));
    secret[1] = is_setting ? secret[1] ^ hash : hash;
    return gv_siphash(secret, record->origin);
}

static int compare_age(const void *one, const void *other)
{
    const struct gv_shared_record *a = *(const struct gv_shared_record *const *)one;
    const struct gv_shared_record *b = *(const struct gv_shared_record *const *)other;
    if (a->version_ms != b->version_ms) {
        return a->version_ms < b->version_ms ? -1 : 1;
    }
    char a_name[GV_LEGACY_NAME_BYTES], b_name[GV_LEGACY_NAME_BYTES];
    (void)gv_legacy_name(a, a_name);
    (void)gv_legacy_name(b, b_name);
    return strcmp(a_name, b_name);
}

/* The hashes of those tombstones for which an old node's one table has no room. */
static uint64_t hash_of_forgotten(const struct gv_shared_record **tombstones, size_t count)
{
    uint64_t sum = 0;
    if (count > GV_TOMBSTONES_MAX) {
        qsort((void *)tombstones, count, sizeof(void *), compare_age);
    }
    for (size_t i = GV_TOMBSTONES_MAX; i < count; i++) {
        sum += hash_of(tombstones[i - GV_TOMBSTONES_MAX]);
    }
    return sum;
}

struct gv_legacy_hashes gv_legacy_hash(const struct gv_gossip *gossip)
{
    struct gv_legacy_hashes hashes = {.workers = 0};
    size_t room = 1, count = 0;
    for (uint32_t at = 0; at < gossip->shared.count; at++) {
        room += gossip->shared.tables[at].tombstone_count;
    }
    const struct gv_shared_record **tombstones = gv_mem_new(GV_MEM_GOSSIP, room * sizeof(void *));
    for (uint32_t at = 0; at < gossip->shared.count; at++) {
        const struct gv_lww_table *table = &gossip->shared.tables[at];
        uint64_t expiry_ms = gv_shared_store_expiry_ms(gossip, table);
        bool shares_table = table->number == GV_KIND_WORKER || prefix_of(table->number) != NULL;
        for (uint32_t i = 0; table->kind->type != NULL && i < table->count; i++) {
            const struct gv_shared_record *record = gv_lww_table_at(table, i);
            uint64_t hash = record->deleted && record->version_ms < expiry_ms ? 0 : hash_of(record);
            *(record->kind == GV_KIND_MODEL_RULE ? &hashes.rules : &hashes.workers) += hash;
            if (hash != 0 && record->deleted && shares_table && tombstones != NULL) {
                tombstones[count++] = record;
            }
        }
    }
    hashes.workers -= hash_of_forgotten(tombstones, count);
    hashes.rules |= 1;
    gv_mem_free(GV_MEM_GOSSIP, (void *)tombstones);
    return hashes;
}

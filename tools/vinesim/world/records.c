/*
 * records.c - see records.h.
 */
#include "records.h"

#include "gossip/records/kinds.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"

#include <stdlib.h>
#include <string.h>

#define CHECK_MS       50
#define DELETES_ONE_IN 4
#define SHARED_ONE_IN  4
#define ARRIVAL_MS     1500 /* a minor change waits for a second */
#define EXPIRY_MS      1100 /* nodes look for expired records once a second */
#define VALUE_BYTES    65536

/* The hashes of the records of one node, as it wrote them or another received them. 0: none. */
struct node_values {
    uint16_t hashes[RECORD_NODE_KINDS][RECORD_KEYS];
};

/* The version of a shared record that a node has. */
struct version {
    uint64_t version_ms, origin, value; /* hashes */
    bool deleted;
};

struct registers {
    struct version versions[RECORD_SHARED_KINDS][RECORD_KEYS];
};

struct slot {
    struct node_values written;
    uint64_t ends_at_us[RECORD_NODE_KINDS][RECORD_KEYS]; /* 0: no lifetime */
    uint64_t list_version;
    struct registers shared;
};

struct records {
    struct world *world;          /* borrowed */
    struct slot *slots;           /* owned */
    struct node_values *received; /* owned; by slot, then by number in the name */
    struct gv_arena value;
};

struct records *records_new(struct world *world)
{
    struct records *records = calloc(1, sizeof *records);
    size_t slots = world_slots(world);
    if (records == NULL) {
        return NULL;
    }
    records->world = world;
    records->slots = calloc(slots, sizeof *records->slots);
    records->received = calloc(slots * world->options.node_count, sizeof *records->received);
    gv_arena_init(&records->value, GV_MEM_GOSSIP, VALUE_BYTES);
    if (records->slots == NULL || records->received == NULL) {
        records_free(records);
        return NULL;
    }
    world->records = records;
    return records;
}

void records_free(struct records *records)
{
    if (records != NULL) {
        gv_arena_deinit(&records->value);
        free(records->slots);
        free(records->received);
        free(records);
    }
}

static struct node_values *received_from(struct records *records, uint32_t i, uint32_t about)
{
    return &records->received[(size_t)i * records->world->options.node_count + about];
}

void records_start(struct records *records, uint32_t i)
{
    records->slots[i] = (struct slot){.list_version = 0};
    memset(received_from(records, i, 0), 0,
           records->world->options.node_count * sizeof *records->received);
}

/* ---- writing ---- */

static bool can_write(const struct world *world, uint32_t i)
{
    const struct world_node *node = &world->nodes[i];
    return node->engine != NULL && node->paused_until_us <= world->now_us;
}

static void write_shared(struct records *records, struct gv_prng *prng, uint32_t i, uint32_t row,
                         bool deletes)
{
    struct world *world = records->world;
    const struct record_kind *kind = &record_shared_kinds[row];
    if (!can_write(world, i)) {
        return;
    }
    gv_arena_reset(&records->value);
    struct gv_shared_record record = {
        .kind = kind->number,
        .key = record_key(kind, (uint32_t)gv_prng_below(prng, RECORD_KEYS)),
        .deleted = deletes};
    record.value = deletes ? NULL : record_value_random(kind, &records->value, prng);
    if (gv_gossip_put_shared(world->nodes[i].engine, &record, world_now(world, i)) != GV_OK) {
        world_fail(world, "%s could not write a %s", world->nodes[i].name, kind->name);
    }
    world_settle(world, i);
}

/* `prng` draws the value; NULL: the record is deleted. */
static void write_own(struct records *records, uint32_t i, uint32_t row, uint32_t key_number,
                      struct gv_prng *prng)
{
    struct world *world = records->world;
    struct slot *slot = &records->slots[i];
    const struct record_kind *kind = &record_node_kinds[row];
    bool is_list = kind->number == GV_KIND_WORKER_LIST; /* a node never takes its list back */
    if (!can_write(world, i) || (is_list && prng == NULL)) {
        return;
    }
    gv_arena_reset(&records->value);
    struct gv_node_record record = {.kind = kind->number,
                                    .key = record_key(kind, key_number),
                                    .lifetime_ms = record_lifetime_ms(kind)};
    void *value = prng != NULL ? record_value_random(kind, &records->value, prng) : NULL;
    if (is_list) {
        ((Mesh__WorkerList *)value)->version = ++slot->list_version;
    }
    record.value = value;
    struct gv_slice packed;
    bool is_packed = gv_kind_pack(&records->value, record.value, &packed);
    GV_ASSERT(is_packed);
    uint32_t key = record_key_number(record.key);
    slot->written.hashes[row][key] = record_value_hash(packed);
    slot->ends_at_us[row][key] =
        record.lifetime_ms != 0 ? world->now_us + (uint64_t)record.lifetime_ms * 1000 : 0;
    gv_gossip_put_own(world->nodes[i].engine, &record, world_now(world, i));
    world_settle(world, i);
}

void records_change_random(struct records *records, struct gv_prng *prng, uint32_t i)
{
    bool deletes = gv_prng_below(prng, DELETES_ONE_IN) == 0;
    if (gv_prng_below(prng, SHARED_ONE_IN) == 0) {
        write_shared(records, prng, i, (uint32_t)gv_prng_below(prng, RECORD_SHARED_KINDS), deletes);
    } else {
        uint32_t row = (uint32_t)gv_prng_below(prng, RECORD_NODE_KINDS);
        write_own(records, i, row, (uint32_t)gv_prng_below(prng, RECORD_KEYS),
                  deletes ? NULL : prng);
    }
}

void records_write_each_kind(struct records *records, struct gv_prng *prng, uint32_t i)
{
    for (uint32_t row = 0; row < RECORD_SHARED_KINDS; row++) {
        write_shared(records, prng, i, row, false);
    }
    for (uint32_t row = 0; row < RECORD_NODE_KINDS; row++) {
        write_own(records, i, row, (uint32_t)gv_prng_below(prng, RECORD_KEYS), prng);
    }
}

/* ---- receiving ---- */

static uint32_t row_of(const struct record_kind *kinds, uint32_t count, uint32_t number)
{
    uint32_t row = 0;
    while (row < count && kinds[row].number != number) {
        row += 1;
    }
    return row;
}

/* false: nobody writes such a record. */
static bool is_expected(struct records *records, uint32_t i, const struct record_kind *kind,
                        uint32_t key)
{
    const struct world_node *node = &records->world->nodes[i];
    if (kind == NULL || key >= RECORD_KEYS) {
        world_fail(records->world, "%s got a record that nobody writes", node->name);
        return false;
    }
    return true;
}

void records_receive_node(struct records *records, uint32_t i, uint32_t about,
                          const struct gv_node_record *record)
{
    uint32_t row = row_of(record_node_kinds, RECORD_NODE_KINDS, record->kind);
    uint32_t key = record_key_number(record->key);
    if (is_expected(records, i, row < RECORD_NODE_KINDS ? &record_node_kinds[row] : NULL, key)) {
        received_from(records, i, about)->hashes[row][key] = record_value_hash(record->packed);
    }
}

/* A node whose clock was wrong may date its records anew, and then an older one may win. */
void records_receive_shared(struct records *records, uint32_t i,
                            const struct gv_shared_record *record)
{
    static const uint64_t secret[2] = {17, 19};
    uint32_t row = row_of(record_shared_kinds, RECORD_SHARED_KINDS, record->kind);
    uint32_t key = record_key_number(record->key);
    if (!is_expected(records, i, row < RECORD_SHARED_KINDS ? &record_shared_kinds[row] : NULL,
                     key)) {
        return;
    }
    struct version *known = &records->slots[i].shared.versions[row][key];
    struct version received = {.version_ms = record->version_ms,
                               .origin = gv_siphash(secret, record->origin),
                               .value = gv_siphash(secret, record->packed),
                               .deleted = record->deleted};
    bool is_newer = received.version_ms > known->version_ms ||
                    (received.version_ms == known->version_ms && received.origin != known->origin);
    if (!is_newer && !records->world->clocks_were_wrong) {
        world_fail(records->world, "%s took an older record of %s %u",
                   records->world->nodes[i].name, record_shared_kinds[row].name, key);
    }
    *known = received;
}

/* ---- checking node records ---- */

static void end_lifetimes(struct slot *slot, uint64_t now_us)
{
    for (uint32_t row = 0; row < RECORD_NODE_KINDS; row++) {
        for (uint32_t key = 0; key < RECORD_KEYS; key++) {
            if (slot->ends_at_us[row][key] != 0 && now_us >= slot->ends_at_us[row][key]) {
                slot->written.hashes[row][key] = 0;
            }
        }
    }
}

/* Does node `i` have the records of node `about` as they were written? */
static bool has_heard(struct records *records, uint32_t i, uint32_t about, bool reports)
{
    static const struct node_values nothing = {.hashes = {{0}}};
    struct world *world = records->world;
    uint32_t slot;
    bool is_held = world_holders(world, about, &slot) > 0;
    const struct node_values *written = is_held ? &records->slots[slot].written : &nothing;
    const struct node_values *received = received_from(records, i, about);
    for (uint32_t row = 0; row < RECORD_NODE_KINDS; row++) {
        const struct record_kind *kind = &record_node_kinds[row];
        if (memcmp(written->hashes[row], received->hashes[row], sizeof written->hashes[row]) != 0) {
            if (reports) {
                world_fail(world, "%s has not heard what %s says: %s", world->nodes[i].name,
                           world->nodes[about].name, kind->name);
            }
            return false;
        }
    }
    return true;
}

/* With `reports` the first difference is a violation. */
static bool has_node_records(struct records *records, bool reports)
{
    struct world *world = records->world;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        end_lifetimes(&records->slots[i], world->now_us);
    }
    for (uint32_t i = 0; i < world_slots(world); i++) {
        for (uint32_t j = 0; world_is_up(world, i) && j < world->options.node_count; j++) {
            bool is_own = strcmp(world->nodes[i].name, world->nodes[j].name) == 0;
            if (!is_own && !has_heard(records, i, j, reports)) {
                return false;
            }
        }
    }
    return true;
}

/* ---- checking shared records ---- */

/* Deleted records are garbage collected, at different times when clocks differ, so a deleted record
 * equals one that does not exist. */
static bool are_absent(const struct version *a, const struct version *b)
{
    return (a->deleted || a->version_ms == 0) && (b->deleted || b->version_ms == 0);
}

static bool is_same(const struct version *a, const struct version *b)
{
    return are_absent(a, b) || (a->deleted == b->deleted && a->version_ms == b->version_ms &&
                                a->origin == b->origin && a->value == b->value);
}

/* Does node `i` have the records of one kind that node `other` has? */
static bool has_kind(struct records *records, uint32_t i, uint32_t other, uint32_t row,
                     bool reports)
{
    struct world *world = records->world;
    for (uint32_t key = 0; key < RECORD_KEYS; key++) {
        if (!is_same(&records->slots[i].shared.versions[row][key],
                     &records->slots[other].shared.versions[row][key])) {
            if (reports) {
                world_fail(world, "%s and %s differ in shared records: %s %u",
                           world->nodes[other].name, world->nodes[i].name,
                           record_shared_kinds[row].name, key);
            }
            return false;
        }
    }
    return true;
}

static bool has_shared_records(struct records *records, bool reports)
{
    struct world *world = records->world;
    uint32_t first = UINT32_MAX;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        first = first == UINT32_MAX && world_is_up(world, i) ? i : first;
        for (uint32_t row = 0; world_is_up(world, i) && row < RECORD_SHARED_KINDS; row++) {
            if (!has_kind(records, i, first, row, reports)) {
                return false;
            }
        }
    }
    return true;
}

bool records_check(struct records *records, uint64_t within_ms)
{
    struct world *world = records->world;
    uint64_t end_us = world->now_us + within_ms * 1000;
    for (;;) {
        bool is_late = world->now_us >= end_us;
        if (has_shared_records(records, is_late) && has_node_records(records, is_late)) {
            return true;
        }
        if (is_late) {
            return false;
        }
        world_run(world, CHECK_MS);
    }
}

bool records_check_lifetimes(struct records *records)
{
    world_run(records->world, ARRIVAL_MS);
    if (!has_node_records(records, true)) {
        return false;
    }
    world_run(records->world, GV_NOTICE_LIFETIME_MS - ARRIVAL_MS + EXPIRY_MS);
    return has_node_records(records, true);
}

/* The table of worker records, and the order of member records: merging them is a join. */
#include "support/gossip_peer.h"

#include "gossip/codec.h"
#include "gossip/limits.h"
#include "gossip/membership/member.h"
#include "gossip/records/lww_register.h"
#include "grapevine/base/mem.h"

#include <stdio.h>
#include <string.h>

#define WORKERS_MAX 16384

static void init(struct gv_lww_table *table)
{
    *table =
        (struct gv_lww_table){.number = GV_KIND_WORKER, .kind = gv_kind_of(GV_KIND_WORKER, true)};
}

static struct gv_shared_record record(const char *url, uint64_t version_ms, const char *origin)
{
    static char runtime[] = "sglang", model[] = "llama", *models[] = {model};
    static Mesh__Worker worker = MESH__WORKER__INIT;
    worker.runtime = runtime;
    worker.models = models;
    worker.n_models = 1;
    return (struct gv_shared_record){.kind = GV_KIND_WORKER,
                                     .key = gv_slice_text(url),
                                     .version_ms = version_ms,
                                     .origin = gv_slice_text(origin),
                                     .worker = &worker};
}

/* A deleted record has an empty value. */
static enum gv_err put(struct gv_lww_table *table, const struct gv_shared_record *given)
{
    struct gv_shared_record packed = *given;
    packed.packed = gv_codec_bytes_in(gv_peer_value(given->deleted ? NULL : given->value));
    return gv_lww_table_put(table, &packed);
}

static bool fits(uint32_t kind, struct gv_slice key, const void *value)
{
    struct gv_arena arena;
    const void *unpacked;
    gv_arena_init(&arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    bool does = gv_kind_unpack(gv_kind_of(kind, kind == GV_KIND_WORKER), &arena, key,
                               gv_codec_bytes_in(gv_peer_value(value)), &unpacked);
    gv_arena_deinit(&arena);
    return does;
}

static void the_newest_version_wins_and_then_the_greater_origin(void)
{
    struct gv_lww_table table;
    init(&table);
    struct gv_shared_record at = record("http://w", 5, "b");
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    CU_ASSERT_EQUAL(put(&table, &at), GV_ESTALE);
    at = record("http://w", 4, "c");
    CU_ASSERT_EQUAL(put(&table, &at), GV_ESTALE);
    at = record("http://w", 5, "a");
    CU_ASSERT_EQUAL(put(&table, &at), GV_ESTALE);
    at = record("http://w", 5, "c");
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    at = record("http://w", 6, "a");
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    const struct gv_shared_record *held = gv_lww_table_find(&table, gv_slice_text("http://w"));
    CU_ASSERT_PTR_NOT_NULL_FATAL(held);
    CU_ASSERT_EQUAL(held->version_ms, 6);
    CU_ASSERT_STRING_EQUAL(held->worker->models[0], "llama");
    CU_ASSERT_EQUAL(table.count, 1);
    gv_lww_table_deinit(&table);
}

/* Four records of one worker in all 24 orders end in the same state. */
static void records_merge_to_the_same_result_in_any_order(void)
{
    struct gv_shared_record all[4] = {record("http://w", 1, "a"), record("http://w", 2, "a"),
                                      record("http://w", 2, "b"), record("http://w", 1, "z")};
    all[2].deleted = true;
    for (uint32_t order = 0; order < 256; order++) {
        struct gv_lww_table table;
        init(&table);
        uint32_t seen = 0;
        for (uint32_t i = 0; i < 4; i++) {
            uint32_t which = (order >> (2 * i)) & 3;
            seen |= UINT32_C(1) << which;
            (void)!put(&table, &all[which]);
        }
        const struct gv_shared_record *held = gv_lww_table_find(&table, gv_slice_text("http://w"));
        if (seen == 15) {
            CU_ASSERT(held->deleted);
            CU_ASSERT_EQUAL(held->version_ms, 2);
        }
        gv_lww_table_deinit(&table);
    }
}

/* Both sides of the limit: a record of that very version is kept. */
static void only_deleted_records_expire(void)
{
    struct gv_lww_table table;
    init(&table);
    struct gv_shared_record dead = record("http://dead", 100, "a");
    struct gv_shared_record alive = record("http://alive", 1, "a");
    dead.deleted = true;
    CU_ASSERT_EQUAL(put(&table, &dead), GV_OK);
    CU_ASSERT_EQUAL(put(&table, &alive), GV_OK);
    uint64_t with = gv_lww_table_digest(&table, 100);
    uint64_t without = gv_lww_table_digest(&table, 101);
    CU_ASSERT_NOT_EQUAL(with, without);
    gv_lww_table_expire(&table, 100);
    CU_ASSERT_EQUAL(table.count, 2);
    gv_lww_table_expire(&table, 101);
    CU_ASSERT_EQUAL(table.count, 1);
    CU_ASSERT_EQUAL(gv_lww_table_digest(&table, 0), without);
    gv_lww_table_deinit(&table);
}

static void texts_over_their_limit_are_refused(void)
{
    static char text[GV_GOSSIP_URL_MAX + 2];
    char *model = text + sizeof text - 1 - GV_GOSSIP_MODEL_MAX;
    Mesh__Worker worker = MESH__WORKER__INIT;
    memset(text, 'x', sizeof text - 1);
    CU_ASSERT_TRUE(fits(GV_KIND_WORKER, gv_slice_of(text, GV_GOSSIP_URL_MAX), NULL));
    CU_ASSERT_FALSE(fits(GV_KIND_WORKER, gv_slice_of(text, GV_GOSSIP_URL_MAX + 1), NULL));
    worker.models = &model;
    worker.n_models = 1;
    CU_ASSERT_TRUE(fits(GV_KIND_WORKER, gv_slice_text("http://w"), &worker));
    model -= 1;
    CU_ASSERT_FALSE(fits(GV_KIND_WORKER, gv_slice_text("http://w"), &worker));
    CU_ASSERT_TRUE(fits(GV_KIND_LOAD, gv_slice_of(text, GV_GOSSIP_URL_MAX), NULL));
    CU_ASSERT_FALSE(fits(GV_KIND_LOAD, gv_slice_of(text, GV_GOSSIP_URL_MAX + 1), NULL));
}

static void out_of_memory_leaves_the_table_unchanged(void)
{
    struct gv_lww_table table;
    init(&table);
    struct gv_shared_record at = record("http://w", 1, "a");
    for (uint64_t nth = 1; nth <= 2; nth++) {
        gv_mem_fail_nth(nth);
        CU_ASSERT_EQUAL(put(&table, &at), GV_ENOMEM);
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(table.count, 0);
    }
    gv_lww_table_deinit(&table);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), 0);
}

/* Of any two different records exactly one replaces the other. */
static void member_records_are_totally_ordered(void)
{
    for (uint32_t a = 0; a < 8; a++) {
        for (uint32_t b = 0; b < 8; b++) {
            struct gv_member one = {.incarnation = a / 4, .status = (enum gv_member_status)(a % 4)};
            struct gv_member two = {.incarnation = b / 4, .status = (enum gv_member_status)(b % 4)};
            CU_ASSERT_EQUAL(gv_member_supersedes(&two, &one), b > a);
        }
    }
    CU_ASSERT_STRING_EQUAL(gv_member_status_name(GV_MEMBER_SUSPECT), "suspect");
}

static void a_record_with_the_most_models_is_stored_whole(void)
{
    static char *models[GV_GOSSIP_MODELS_MAX + 1];
    struct gv_lww_table table;
    Mesh__Worker worker = MESH__WORKER__INIT;
    init(&table);
    for (uint32_t i = 0; i <= GV_GOSSIP_MODELS_MAX; i++) {
        models[i] = gv_record_text(i % 2 == 0 ? "even" : "odd");
    }
    struct gv_shared_record at = record("http://w", 5, "a");
    at.worker = &worker;
    worker.models = models;
    worker.n_models = GV_GOSSIP_MODELS_MAX + 1;
    CU_ASSERT_FALSE(fits(at.kind, at.key, &worker));
    worker.n_models = GV_GOSSIP_MODELS_MAX;
    CU_ASSERT_TRUE(fits(at.kind, at.key, &worker));
    CU_ASSERT_EQUAL_FATAL(put(&table, &at), GV_OK);
    const Mesh__Worker *held = gv_lww_table_find(&table, at.key)->worker;
    CU_ASSERT_EQUAL_FATAL(held->n_models, GV_GOSSIP_MODELS_MAX);
    for (uint32_t i = 0; i < held->n_models; i++) {
        CU_ASSERT_STRING_EQUAL(held->models[i], models[i]);
    }
    gv_lww_table_deinit(&table);
}

/* Both sides of the limit. A record in the table can be deleted, and so made smaller, beyond it. */
static void the_table_has_a_limit_in_bytes_that_deletions_may_exceed(void)
{
    static char urls[WORKERS_MAX][16];
    char model[GV_GOSSIP_MODEL_MAX + 1] = "", *models[16];
    Mesh__Worker worker = MESH__WORKER__INIT;
    struct gv_lww_table table;
    init(&table);
    memset(model, 'm', GV_GOSSIP_MODEL_MAX);
    struct gv_shared_record at = record("http://w", 5, "a");
    at.worker = &worker;
    worker.models = models;
    for (; worker.n_models < 16; worker.n_models++) {
        models[worker.n_models] = model;
    }
    uint32_t count = 0;
    for (enum gv_err err = GV_OK; err == GV_OK; count += err == GV_OK) {
        (void)snprintf(urls[count], sizeof urls[count], "http://%06u", (unsigned)count);
        at.key = gv_slice_text(urls[count]);
        err = put(&table, &at);
        if (err != GV_OK) {
            CU_ASSERT_EQUAL(err, GV_EFULL);
        }
        GV_ASSERT_THAT(table.bytes, <=, GV_RECORDS_BYTES);
    }
    GV_ASSERT_THAT(count, >, 900);
    GV_ASSERT_THAT(count, <, WORKERS_MAX);
    CU_ASSERT_EQUAL(count, table.count);
    size_t full = table.bytes;
    at.deleted = true;
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK); /* a deleted record is small enough */
    at.key = gv_slice_text(urls[0]);
    at.version_ms = 6;
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    GV_ASSERT_THAT(table.bytes + 15 * GV_GOSSIP_MODEL_MAX, <, full);
    gv_lww_table_expire(&table, 7);
    CU_ASSERT_EQUAL(table.count, count - 1);
    at.deleted = false;
    at.version_ms = 8;
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    CU_ASSERT_EQUAL(table.bytes, full);
    gv_lww_table_deinit(&table);
}

/* Even when the origin of the deletion has a longer name than that of the record. */
static void a_record_can_be_deleted_when_the_table_is_full_to_the_byte(void)
{
    static char urls[WORKERS_MAX][GV_GOSSIP_URL_MAX + 1];
    struct gv_lww_table table;
    uint32_t count = 0;
    init(&table);
    struct gv_shared_record at = record("http://w", 5, "a");
    at.worker = NULL;
    while (table.bytes < GV_RECORDS_BYTES) {
        size_t left = GV_RECORDS_BYTES - table.bytes - GV_RECORD_OVERHEAD - 1;
        size_t len = left < 2 * GV_GOSSIP_URL_MAX ? left / 2 : GV_GOSSIP_URL_MAX;
        len = left <= GV_GOSSIP_URL_MAX ? left : len;
        (void)snprintf(urls[count], sizeof urls[count], "http://%0*u", (int)len - 7,
                       (unsigned)count);
        at.key = gv_slice_text(urls[count]);
        CU_ASSERT_EQUAL_FATAL(put(&table, &at), GV_OK);
        count += 1;
    }
    CU_ASSERT_EQUAL(table.bytes, GV_RECORDS_BYTES);
    at.version_ms = 6;
    at.origin = gv_slice_text("longer");
    CU_ASSERT_EQUAL(put(&table, &at), GV_EFULL);
    at.deleted = true;
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    at.key = gv_slice_text("http://another");
    CU_ASSERT_EQUAL(put(&table, &at), GV_EFULL);
    at.deleted = false;
    CU_ASSERT_EQUAL(put(&table, &at), GV_OK); /* the tombstone makes room */
    CU_ASSERT_EQUAL(table.tombstone_count, 0);
    gv_lww_table_deinit(&table);
}

/* Its version is its number, and one more when it is deleted. */
static enum gv_err put_numbered(struct gv_lww_table *table, uint32_t number, bool is_deleted)
{
    char url[32];
    (void)snprintf(url, sizeof url, "http://%06u", (unsigned)number);
    struct gv_shared_record at = record(url, number + is_deleted, "a");
    at.deleted = is_deleted;
    enum gv_err err = put(table, &at);
    gv_lww_table_expire(table, 0);
    return err;
}

static void removed_workers_do_not_count_towards_the_limit(void)
{
    struct gv_lww_table table;
    uint32_t number = 0;
    init(&table);
    for (; number <= WORKERS_MAX; number++) {
        CU_ASSERT_EQUAL_FATAL(put_numbered(&table, number, false), GV_OK);
        CU_ASSERT_EQUAL_FATAL(put_numbered(&table, number, true), GV_OK);
    }
    CU_ASSERT_EQUAL(table.count, GV_TOMBSTONES_MAX);
    for (uint32_t i = 0; i < WORKERS_MAX; i++) {
        CU_ASSERT_EQUAL_FATAL(put_numbered(&table, number++, false), GV_OK);
    }
    CU_ASSERT_EQUAL(put_numbered(&table, number, false), GV_EFULL);
    gv_lww_table_deinit(&table);
}

static void nodes_keep_the_same_tombstones_in_any_order(void)
{
    struct gv_lww_table rising, falling;
    init(&rising);
    init(&falling);
    for (uint32_t i = 0; i <= GV_TOMBSTONES_MAX; i++) {
        CU_ASSERT_EQUAL(put_numbered(&rising, i, true), GV_OK);
        CU_ASSERT_EQUAL(put_numbered(&falling, GV_TOMBSTONES_MAX - i, true),
                        i < GV_TOMBSTONES_MAX ? GV_OK : GV_ESTALE);
    }
    CU_ASSERT_EQUAL(gv_lww_table_digest(&rising, 0), gv_lww_table_digest(&falling, 0));
    CU_ASSERT_PTR_NULL(gv_lww_table_find(&rising, gv_slice_text("http://000000")));
    gv_lww_table_deinit(&rising);
    gv_lww_table_deinit(&falling);
}

static void compacting_changes_no_record_even_when_memory_runs_out(void)
{
    struct gv_lww_table table;
    char url[32];
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    init(&table);
    for (uint32_t i = 0; i < 10; i++) {
        (void)snprintf(url, sizeof url, "http://w%u", i);
        struct gv_shared_record at = record(url, 20 - i, "a");
        at.deleted = i % 2 == 0;
        CU_ASSERT_EQUAL(put(&table, &at), GV_OK);
    }
    uint64_t digest = gv_lww_table_digest(&table, 15);
    for (uint64_t round = 0; round < 3; round++) {
        uint64_t failing = round % 2;
        const struct gv_shared_record *before = gv_lww_table_at(&table, 0);
        gv_mem_fail_nth(failing);
        gv_lww_table_compact(&table);
        CU_ASSERT_EQUAL(gv_lww_table_at(&table, 0) != before, failing == 0);
        CU_ASSERT_EQUAL(gv_lww_table_digest(&table, 15), digest);
        for (uint32_t i = 0; i < 10; i++) {
            CU_ASSERT_EQUAL(gv_lww_table_at(&table, i)->version_ms, 20 - i);
        }
    }
    gv_lww_table_expire(&table, 17);
    CU_ASSERT_EQUAL(table.count, 7);
    CU_ASSERT_PTR_NOT_NULL(gv_lww_table_find(&table, gv_slice_text("http://w0")));
    gv_lww_table_deinit(&table);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
}

GV_SUITE("gossip/lww_register", GV_CASE(removed_workers_do_not_count_towards_the_limit),
         GV_CASE(nodes_keep_the_same_tombstones_in_any_order),
         GV_CASE(a_record_with_the_most_models_is_stored_whole),
         GV_CASE(the_table_has_a_limit_in_bytes_that_deletions_may_exceed),
         GV_CASE(a_record_can_be_deleted_when_the_table_is_full_to_the_byte),
         GV_CASE(the_newest_version_wins_and_then_the_greater_origin),
         GV_CASE(records_merge_to_the_same_result_in_any_order),
         GV_CASE(only_deleted_records_expire), GV_CASE(texts_over_their_limit_are_refused),
         GV_CASE(out_of_memory_leaves_the_table_unchanged),
         GV_CASE(member_records_are_totally_ordered),
         GV_CASE(compacting_changes_no_record_even_when_memory_runs_out))

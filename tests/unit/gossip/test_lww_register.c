/* The table of worker records, and the order of member records: merging them is a join. */
#include "support/suite.h"

#include "gossip/codec.h"
#include "gossip/limits.h"
#include "gossip/membership/member.h"
#include "gossip/records/lww_register.h"
#include "gossip/records/node_state.h"
#include "grapevine/base/mem.h"

#include <stdio.h>
#include <string.h>

static struct gv_gossip_worker record(const char *url, uint64_t version_ms, const char *origin)
{
    return (struct gv_gossip_worker){.url = gv_slice_text(url),
                                     .version_ms = version_ms,
                                     .origin = gv_slice_text(origin),
                                     .runtime = gv_slice_text("sglang"),
                                     .models = {gv_slice_text("llama")},
                                     .model_count = 1};
}

static void the_newest_version_wins_and_then_the_greater_origin(void)
{
    struct gv_worker_table table;
    gv_worker_table_init(&table);
    struct gv_gossip_worker at = record("http://w", 5, "b");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_ESTALE);
    at = record("http://w", 4, "c");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_ESTALE);
    at = record("http://w", 5, "a");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_ESTALE);
    at = record("http://w", 5, "c");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    at = record("http://w", 6, "a");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    const struct gv_gossip_worker *held = gv_worker_table_find(&table, gv_slice_text("http://w"));
    CU_ASSERT_PTR_NOT_NULL_FATAL(held);
    CU_ASSERT_EQUAL(held->version_ms, 6);
    CU_ASSERT(gv_slice_is(held->models[0], "llama"));
    CU_ASSERT_EQUAL(table.count, 1);
    gv_worker_table_deinit(&table);
}

/* Four records of one worker in all 24 orders end in the same state. */
static void records_merge_to_the_same_result_in_any_order(void)
{
    struct gv_gossip_worker all[4] = {record("http://w", 1, "a"), record("http://w", 2, "a"),
                                      record("http://w", 2, "b"), record("http://w", 1, "z")};
    all[2].deleted = true;
    for (uint32_t order = 0; order < 256; order++) {
        struct gv_worker_table table;
        gv_worker_table_init(&table);
        uint32_t seen = 0;
        for (uint32_t i = 0; i < 4; i++) {
            uint32_t which = (order >> (2 * i)) & 3;
            seen |= UINT32_C(1) << which;
            (void)!gv_worker_table_put(&table, &all[which]);
        }
        const struct gv_gossip_worker *held =
            gv_worker_table_find(&table, gv_slice_text("http://w"));
        CU_ASSERT(seen != 15 || (held->deleted && held->version_ms == 2));
        gv_worker_table_deinit(&table);
    }
}

/* Both sides of the limit: a record of that very version is kept. */
static void only_deleted_records_expire(void)
{
    struct gv_worker_table table;
    gv_worker_table_init(&table);
    struct gv_gossip_worker dead = record("http://dead", 100, "a");
    struct gv_gossip_worker alive = record("http://alive", 1, "a");
    dead.deleted = true;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &dead), GV_OK);
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &alive), GV_OK);
    uint64_t with = gv_worker_table_digest(&table, 100);
    uint64_t without = gv_worker_table_digest(&table, 101);
    CU_ASSERT_NOT_EQUAL(with, without);
    gv_worker_table_expire(&table, 100);
    CU_ASSERT_EQUAL(table.count, 2);
    gv_worker_table_expire(&table, 101);
    CU_ASSERT_EQUAL(table.count, 1);
    CU_ASSERT_EQUAL(gv_worker_table_digest(&table, 0), without);
    gv_worker_table_deinit(&table);
}

static void texts_over_their_limit_are_refused(void)
{
    static char text[GV_GOSSIP_URL_MAX + 1];
    struct gv_worker_table table;
    struct gv_node_state state;
    gv_worker_table_init(&table);
    gv_node_state_init(&state);
    memset(text, 'x', sizeof text);
    struct gv_gossip_worker at = record("http://w", 1, "a");
    at.url = gv_slice_of(text, GV_GOSSIP_URL_MAX);
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    at.url = gv_slice_of(text, GV_GOSSIP_URL_MAX + 1);
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_EINVAL);
    at = record("http://w", 1, "a");
    at.models[0] = gv_slice_of(text, GV_GOSSIP_MODEL_MAX + 1);
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_EINVAL);
    CU_ASSERT_PTR_NOT_NULL(gv_node_state_open(&state, gv_slice_of(text, GV_GOSSIP_URL_MAX)));
    CU_ASSERT_PTR_NULL(gv_node_state_open(&state, gv_slice_of(text, GV_GOSSIP_URL_MAX + 1)));
    CU_ASSERT_PTR_NULL(gv_node_state_open(&state, gv_slice_of(text, 0)));
    gv_worker_table_deinit(&table);
    gv_node_state_deinit(&state);
}

static void out_of_memory_leaves_the_table_unchanged(void)
{
    struct gv_worker_table table;
    gv_worker_table_init(&table);
    struct gv_gossip_worker at = record("http://w", 1, "a");
    for (uint64_t nth = 1; nth <= 2; nth++) {
        gv_mem_fail_nth(nth);
        CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_ENOMEM);
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(table.count, 0);
    }
    gv_worker_table_deinit(&table);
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

/* The first 16 models travel as they always did, so a node that does not know the others reads
 * those. */
static void a_record_with_more_than_16_models_is_stored_and_travels_whole(void)
{
    static const char *more[GV_GOSSIP_MORE_MODELS_MAX + 1];
    struct gv_worker_table table;
    struct gv_arena arena;
    struct gv_gossip_worker received;
    gv_worker_table_init(&table);
    gv_arena_init(&arena, GV_MEM_GOSSIP, 65536);
    for (uint32_t i = 0; i <= GV_GOSSIP_MORE_MODELS_MAX; i++) {
        more[i] = i % 2 == 0 ? "even" : "odd";
    }
    struct gv_gossip_worker at = record("http://w", 5, "a");
    at.more_models = more;
    at.more_model_count = GV_GOSSIP_MORE_MODELS_MAX + 1;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_EINVAL);
    at.more_model_count = GV_GOSSIP_MORE_MODELS_MAX;
    CU_ASSERT_EQUAL_FATAL(gv_worker_table_put(&table, &at), GV_OK);
    const struct gv_gossip_worker *held = gv_worker_table_find(&table, gv_slice_text("http://w"));
    const Mesh__Worker *message = gv_codec_worker_out(&arena, held);
    CU_ASSERT_PTR_NOT_NULL_FATAL(message);
    CU_ASSERT_EQUAL(message->n_models, 1);
    gv_codec_worker_in(message, &received);
    CU_ASSERT(gv_slice_is(received.models[0], "llama"));
    CU_ASSERT_EQUAL_FATAL(received.more_model_count, GV_GOSSIP_MORE_MODELS_MAX);
    for (uint32_t i = 0; i < received.more_model_count; i++) {
        CU_ASSERT_STRING_EQUAL(received.more_models[i], more[i]);
    }
    gv_arena_deinit(&arena);
    gv_worker_table_deinit(&table);
}

/* Both sides of the limit. A record in the table can be deleted, and so made smaller, beyond it. */
static void the_table_has_a_limit_in_bytes_that_deletions_may_exceed(void)
{
    static char urls[GV_RECORDS_MAX][16];
    char model[GV_GOSSIP_MODEL_MAX];
    struct gv_worker_table table;
    gv_worker_table_init(&table);
    memset(model, 'm', sizeof model);
    struct gv_gossip_worker at = record("http://w", 5, "a");
    at.model_count = GV_GOSSIP_MODELS_MAX;
    for (uint32_t i = 0; i < GV_GOSSIP_MODELS_MAX; i++) {
        at.models[i] = gv_slice_of(model, sizeof model);
    }
    uint32_t count = 0;
    for (enum gv_err err = GV_OK; err == GV_OK; count += err == GV_OK) {
        (void)snprintf(urls[count], sizeof urls[count], "http://%06u", (unsigned)count);
        at.url = gv_slice_text(urls[count]);
        err = gv_worker_table_put(&table, &at);
        CU_ASSERT(err == GV_OK || err == GV_EFULL);
        CU_ASSERT(table.bytes <= GV_RECORDS_BYTES);
    }
    CU_ASSERT(count > 900 && count < GV_RECORDS_MAX && count == table.count);
    size_t full = table.bytes;
    at.deleted = true;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK); /* a deleted record is small enough */
    at.url = gv_slice_text(urls[0]);
    at.version_ms = 6;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    CU_ASSERT(table.bytes + 15 * GV_GOSSIP_MODEL_MAX < full);
    gv_worker_table_expire(&table, 7);
    CU_ASSERT_EQUAL(table.count, count - 1);
    at.deleted = false;
    at.version_ms = 8;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    CU_ASSERT_EQUAL(table.bytes, full);
    gv_worker_table_deinit(&table);
}

/* Even when the origin of the deletion has a longer name than that of the record. */
static void a_record_can_be_deleted_when_the_table_is_full_to_the_byte(void)
{
    static char urls[GV_RECORDS_MAX][GV_GOSSIP_URL_MAX + 1];
    struct gv_worker_table table;
    uint32_t count = 0;
    gv_worker_table_init(&table);
    struct gv_gossip_worker at = record("http://w", 5, "a");
    at.model_count = 0;
    at.runtime = gv_slice_text("");
    while (table.bytes < GV_RECORDS_BYTES) {
        size_t left = GV_RECORDS_BYTES - table.bytes - GV_RECORD_OVERHEAD - 1;
        size_t len = left < 2 * GV_GOSSIP_URL_MAX ? left / 2 : GV_GOSSIP_URL_MAX;
        len = left <= GV_GOSSIP_URL_MAX ? left : len;
        (void)snprintf(urls[count], sizeof urls[count], "http://%0*u", (int)len - 7,
                       (unsigned)count);
        at.url = gv_slice_text(urls[count]);
        CU_ASSERT_EQUAL_FATAL(gv_worker_table_put(&table, &at), GV_OK);
        count += 1;
    }
    CU_ASSERT_EQUAL(table.bytes, GV_RECORDS_BYTES);
    at.version_ms = 6;
    at.origin = gv_slice_text("longer");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_EFULL);
    at.deleted = true;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    at.url = gv_slice_text("http://another");
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_EFULL);
    at.deleted = false;
    CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK); /* the tombstone makes room */
    CU_ASSERT_EQUAL(table.tombstone_count, 0);
    gv_worker_table_deinit(&table);
}

/* Its version is its number, and one more when it is deleted. */
static enum gv_err put_numbered(struct gv_worker_table *table, uint32_t number, bool is_deleted)
{
    char url[32];
    (void)snprintf(url, sizeof url, "http://%06u", (unsigned)number);
    struct gv_gossip_worker at = record(url, number + is_deleted, "a");
    at.deleted = is_deleted;
    enum gv_err err = gv_worker_table_put(table, &at);
    gv_worker_table_expire(table, 0);
    return err;
}

static void removed_workers_do_not_count_towards_the_limit(void)
{
    struct gv_worker_table table;
    uint32_t number = 0;
    gv_worker_table_init(&table);
    for (; number <= GV_RECORDS_MAX; number++) {
        CU_ASSERT_EQUAL_FATAL(put_numbered(&table, number, false), GV_OK);
        CU_ASSERT_EQUAL_FATAL(put_numbered(&table, number, true), GV_OK);
    }
    CU_ASSERT_EQUAL(table.count, GV_TOMBSTONES_MAX);
    for (uint32_t i = 0; i < GV_RECORDS_MAX; i++) {
        CU_ASSERT_EQUAL_FATAL(put_numbered(&table, number++, false), GV_OK);
    }
    CU_ASSERT_EQUAL(put_numbered(&table, number, false), GV_EFULL);
    gv_worker_table_deinit(&table);
}

static void nodes_keep_the_same_tombstones_in_any_order(void)
{
    struct gv_worker_table rising, falling;
    gv_worker_table_init(&rising);
    gv_worker_table_init(&falling);
    for (uint32_t i = 0; i <= GV_TOMBSTONES_MAX; i++) {
        CU_ASSERT_EQUAL(put_numbered(&rising, i, true), GV_OK);
        CU_ASSERT_EQUAL(put_numbered(&falling, GV_TOMBSTONES_MAX - i, true),
                        i < GV_TOMBSTONES_MAX ? GV_OK : GV_ESTALE);
    }
    CU_ASSERT_EQUAL(gv_worker_table_digest(&rising, 0), gv_worker_table_digest(&falling, 0));
    CU_ASSERT_PTR_NULL(gv_worker_table_find(&rising, gv_slice_text("http://000000")));
    gv_worker_table_deinit(&rising);
    gv_worker_table_deinit(&falling);
}

static void compacting_changes_no_record_even_when_memory_runs_out(void)
{
    struct gv_worker_table table;
    char url[32];
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    gv_worker_table_init(&table);
    for (uint32_t i = 0; i < 10; i++) {
        (void)snprintf(url, sizeof url, "http://w%u", i);
        struct gv_gossip_worker at = record(url, 20 - i, "a");
        at.deleted = i % 2 == 0;
        CU_ASSERT_EQUAL(gv_worker_table_put(&table, &at), GV_OK);
    }
    uint64_t digest = gv_worker_table_digest(&table, 15);
    for (uint64_t round = 0; round < 3; round++) {
        uint64_t failing = round % 2;
        const struct gv_gossip_worker *before = gv_worker_table_at(&table, 0);
        gv_mem_fail_nth(failing);
        gv_worker_table_compact(&table);
        CU_ASSERT_EQUAL(gv_worker_table_at(&table, 0) != before, failing == 0);
        CU_ASSERT_EQUAL(gv_worker_table_digest(&table, 15), digest);
        for (uint32_t i = 0; i < 10; i++) {
            CU_ASSERT_EQUAL(gv_worker_table_at(&table, i)->version_ms, 20 - i);
        }
    }
    gv_worker_table_expire(&table, 17);
    CU_ASSERT_EQUAL(table.count, 7);
    CU_ASSERT_PTR_NOT_NULL(gv_worker_table_find(&table, gv_slice_text("http://w0")));
    gv_worker_table_deinit(&table);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
}

GV_SUITE("gossip/lww_register", GV_CASE(removed_workers_do_not_count_towards_the_limit),
         GV_CASE(nodes_keep_the_same_tombstones_in_any_order),
         GV_CASE(a_record_with_more_than_16_models_is_stored_and_travels_whole),
         GV_CASE(the_table_has_a_limit_in_bytes_that_deletions_may_exceed),
         GV_CASE(a_record_can_be_deleted_when_the_table_is_full_to_the_byte),
         GV_CASE(the_newest_version_wins_and_then_the_greater_origin),
         GV_CASE(records_merge_to_the_same_result_in_any_order),
         GV_CASE(only_deleted_records_expire), GV_CASE(texts_over_their_limit_are_refused),
         GV_CASE(out_of_memory_leaves_the_table_unchanged),
         GV_CASE(member_records_are_totally_ordered),
         GV_CASE(compacting_changes_no_record_even_when_memory_runs_out))

/* test_state_file.c - what routing.state brings to the next run, and which files are skipped. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routing/sessions/turn_note.h"
#include "support/state_node.h"
#include "support/suite.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#define WORKERS     3
#define TABLE_BYTES 65536
#define CHAIN_MAX   1500
#define NOW         gv_stamp_from_wall_ms(STATE_WALL_MS)

static uint8_t bytes[8192];

/* The only turn of session `id`. It borrows its fingerprints until the next call. */
static struct gv_operation turn_of(struct gv_state_file *node, uint32_t id, uint32_t longest)
{
    static uint64_t chain[CHAIN_MAX];
    struct gv_prng prng;
    gv_prng_init(&prng, id);
    struct gv_operation turn = {.worker = state_node_worker(node, id % WORKERS),
                                .stamp = NOW - id,
                                .count = 1 + (uint32_t)gv_prng_below(&prng, longest),
                                .fingerprints = chain};
    (void)snprintf(turn.key, sizeof turn.key, "%s::m", gv_pool_name((enum gv_pool)(id % WORKERS)));
    for (uint32_t i = 0; i < turn.count; i++) {
        chain[i] = i < turn.count / 3 ? i + 1 : gv_prng_below(&prng, UINT64_MAX) + 1;
    }
    gv_turn_note_encode((const uint32_t[GV_NOTE_FIELD_COUNT]){[GV_NOTE_ID] = id}, 0, &turn.marks);
    return turn;
}

static struct gv_state_file *node_with(uint32_t sessions, uint32_t longest)
{
    struct gv_state_file *node = state_node_new(TABLE_BYTES);
    for (uint32_t id = 1; id <= sessions; id++) {
        struct gv_operation turn = turn_of(node, id, longest);
        CU_ASSERT_EQUAL(gv_tries_apply(node->state.swapper.tries, &turn, STATE_WALL_MS), GV_OK);
    }
    return node;
}

static bool holds(struct gv_state_file *node, uint32_t id, uint32_t longest)
{
    struct gv_operation turn = turn_of(node, id, longest);
    uint32_t depth = 0;
    gv_tries_match(node->state.swapper.tries, turn.key, turn.fingerprints, turn.count, &turn.worker,
                   1, &depth);
    return depth == turn.count;
}

/* `from` is freed. */
static void restart(struct gv_state_file *from, struct gv_state_file *to)
{
    FILE *stream = state_node_save(from);
    CU_ASSERT_PTR_NULL(gv_state_file_read(to, stream));
    (void)fclose(stream);
    state_node_free(from);
}

/* Put a file with three sessions into `bytes`. */
static size_t small_file(size_t max_bytes)
{
    struct gv_state_file *node = node_with(3, 8);
    node->max_bytes = max_bytes;
    FILE *stream = state_node_save(node);
    ssize_t len = pread(fileno(stream), bytes, sizeof bytes, 0);
    (void)fclose(stream);
    state_node_free(node);
    GV_ASSERT_THAT_FATAL(len, >, 0);
    return (size_t)len;
}

static bool is_skipped(struct gv_state_file *node, size_t len, const char *reason)
{
    const char *why = state_node_read(node, bytes, len);
    return why != NULL && strstr(why, reason) != NULL &&
           gv_registry_index_end(node->state.registry) == 0;
}

static void prompts_and_sessions_return_under_other_indexes_and_another_clock(void)
{
    for (int hours = -1; hours <= 1; hours++) {
        struct gv_state_file *node = state_node_new(TABLE_BYTES);
        node->wall_ms += (uint64_t)((int64_t)hours * 3600000);
        (void)state_node_worker(node, WORKERS);
        restart(node_with(40, CHAIN_MAX), node);
        for (uint32_t id = 1; id <= 40; id++) {
            struct gv_session session =
                gv_sessions_latest(gv_tries_sessions(node->state.swapper.tries), id);
            CU_ASSERT(holds(node, id, CHAIN_MAX));
            CU_ASSERT_EQUAL(session.worker, state_node_worker(node, id % WORKERS));
            CU_ASSERT_EQUAL(session.stamp, NOW - id - (hours < 0 ? 3600 : 0));
        }
        state_node_free(node);
    }
}

static void a_peers_eviction_wins_and_a_table_of_another_size_keeps_the_sessions(void)
{
    struct gv_state_file *node = state_node_new((size_t)TABLE_BYTES * 2);
    restart(node_with(6, 8), node);
    struct gv_operation eviction = {.kind = GV_OPERATION_REMOVE,
                                    .key = "*",
                                    .worker = state_node_worker(node, 0),
                                    .stamp = NOW};
    CU_ASSERT_EQUAL(gv_tries_apply(node->state.swapper.tries, &eviction, STATE_WALL_MS), GV_OK);
    for (uint32_t id = 1; id <= 6; id++) {
        CU_ASSERT_EQUAL(holds(node, id, 8), id % WORKERS != 0);
        CU_ASSERT_EQUAL(gv_sessions_latest(gv_tries_sessions(node->state.swapper.tries), id).id,
                        id);
    }
    state_node_free(node);
}

static void contention_and_the_measured_size_and_speed_outlast_the_downtime(void)
{
    struct gv_state_file *before = node_with(1, 8);
    struct gv_load_table *load = before->state.swapper.load;
    gv_load_note_prompt(load, 0, 30000, 10000);
    gv_load_note_served(load, 0,
                        &(struct gv_load_served){.missing_bytes = 50000,
                                                 .is_stream = true,
                                                 .first_us = 1000000,
                                                 .total_us = 2000000,
                                                 .tokens = 50});
    for (uint64_t i = 1; i <= 8; i++) {
        gv_engine_cache_note_hit(gv_load_cache(load, 0),
                                 &(struct gv_cache_sample){.distance = 100 * i});
        (void)gv_engine_cache_note_miss(gv_load_cache(load, 0),
                                        &(struct gv_cache_sample){.distance = 1000 * i});
    }
    gv_load_swap_state(load, 0)->contention = 1.5;
    struct gv_load_prompts sums = gv_load_own_prompts(load, 0);
    struct gv_cache_size size = gv_engine_cache_size(gv_load_cache(load, 0), 800, true);
    uint64_t limit = gv_engine_cache_usable(gv_load_cache(load, 0), 80000, true);
    GV_ASSERT_THAT(limit, <, 8000);
    GV_ASSERT_THAT(sums.prefill_bytes, >, 0);
    GV_ASSERT_THAT(size.weight, >, 0);

    struct gv_state_file *after = state_node_new(TABLE_BYTES);
    (void)state_node_worker(after, WORKERS);
    after->wall_ms += 600000;
    restart(before, after);
    load = after->state.swapper.load;
    (void)gv_swap_review(&after->state.swapper, 1, after->wall_ms, &(struct gv_swap_record){0});
    struct gv_load_prompts restored = gv_load_own_prompts(load, 1);
    CU_ASSERT_DOUBLE_EQUAL(gv_load_swap_state(load, 1)->contention, 1.5, 0);
    CU_ASSERT_EQUAL(gv_engine_cache_size(gv_load_cache(load, 1), 800, true).level, size.level);
    CU_ASSERT_EQUAL(gv_engine_cache_usable(gv_load_cache(load, 1), 80000, true), limit);
    CU_ASSERT_EQUAL(restored.tokens, sums.tokens);
    CU_ASSERT_EQUAL(restored.prefill_bytes, sums.prefill_bytes);
    CU_ASSERT_EQUAL(memcmp(&restored.service, &sums.service, sizeof sums.service), 0);
    state_node_free(after);
}

static void a_file_that_is_cut_or_changed_anywhere_changes_nothing(void)
{
    size_t len = small_file(sizeof bytes);
    struct gv_state_file *node = state_node_new(TABLE_BYTES);
    for (size_t at = 1; at < len; at++) {
        CU_ASSERT(is_skipped(node, at, "damaged"));
        bytes[at] ^= 1;
        CU_ASSERT(is_skipped(node, len, "damaged"));
        bytes[at] ^= 1;
    }
    CU_ASSERT_PTR_NULL(state_node_read(node, bytes, len));
    state_node_free(node);
}

static void a_foreign_stale_or_too_large_file_is_skipped(void)
{
    size_t len = small_file(sizeof bytes);
    struct gv_state_file *node = state_node_new(TABLE_BYTES);
    bytes[sizeof(struct gv_state_frame) + offsetof(struct gv_state_header, version)] += 1;
    state_node_seal(bytes, len);
    CU_ASSERT(is_skipped(node, len, "version"));
    len = small_file(sizeof bytes);
    node->state.key_id = 1;
    CU_ASSERT(is_skipped(node, len, "key ring"));
    node->state.key_id = 0;
    node->state.swapper.block_bytes *= 2;
    CU_ASSERT(is_skipped(node, len, "--block-bytes"));
    node->state.swapper.block_bytes /= 2;
    node->max_bytes = len - 1;
    CU_ASSERT(is_skipped(node, len, "too large"));
    node->max_bytes = len;
    node->wall_ms += (GV_STATE_FILE_AGE_MAX_S + 1) * UINT64_C(1000);
    CU_ASSERT(is_skipped(node, len, "stale"));
    node->wall_ms -= 1000;
    CU_ASSERT_PTR_NULL(state_node_read(node, bytes, len));
    state_node_free(node);
}

static void a_state_beyond_the_limit_is_saved_in_part(void)
{
    size_t whole = small_file(sizeof bytes);
    CU_ASSERT_EQUAL(small_file(whole), whole);
    size_t len = small_file(whole - 1);
    struct gv_state_file *node = state_node_new(TABLE_BYTES);
    GV_ASSERT_THAT(len, <, whole);
    CU_ASSERT_PTR_NULL(state_node_read(node, bytes, len));
    CU_ASSERT(holds(node, 1, 8));
    state_node_free(node);
}

static void a_full_disk_is_an_error(void)
{
    struct gv_state_file *node = node_with(3, 8);
    int fd = open("/dev/full", O_WRONLY | O_CLOEXEC);
    CU_ASSERT_FALSE(gv_state_file_write(node, fd));
    CU_ASSERT_EQUAL(errno, ENOSPC);
    (void)close(fd);
    state_node_free(node);
}

GV_SUITE("admin/state_file",
         GV_CASE(prompts_and_sessions_return_under_other_indexes_and_another_clock),
         GV_CASE(a_peers_eviction_wins_and_a_table_of_another_size_keeps_the_sessions),
         GV_CASE(contention_and_the_measured_size_and_speed_outlast_the_downtime),
         GV_CASE(a_file_that_is_cut_or_changed_anywhere_changes_nothing),
         GV_CASE(a_foreign_stale_or_too_large_file_is_skipped),
         GV_CASE(a_state_beyond_the_limit_is_saved_in_part), GV_CASE(a_full_disk_is_an_error))

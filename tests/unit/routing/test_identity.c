/* test_identity.c - the sessions of raw prompts at two nodes, and the note between them. */
#include "grapevine/base/mem.h"
#include "grapevine/base/prng.h"
#include "grapevine/routing/sessions/saved_turns.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routing/sessions/turn_note.h"
#include "routing/sessions/turn_table.h"
#include "support/suite.h"

#define BLOCK_BYTES 64u
#define TEXT_BYTES  4096u
#define KEY         "regular::m"
#define MIB         ((size_t)1 << 20)

static struct {
    struct gv_turn_table *nodes[2];
    struct gv_fingerprint_secret secret;
    uint8_t text[TEXT_BYTES];
    uint32_t stamp, worker, name, history_bytes, tenant, last;
    bool has_waited; /* the request has arrived before any earlier turn was known */
} world;

static void open_growing_world(size_t bytes, size_t max_bytes)
{
    memset(&world, 0, sizeof world);
    gv_fingerprint_secret_init(&world.secret, world.text);
    world.nodes[0] = gv_sessions_new(bytes, max_bytes, BLOCK_BYTES);
    world.nodes[1] = gv_sessions_new(bytes, max_bytes, BLOCK_BYTES);
}

static void open_world(size_t bytes)
{
    open_growing_world(bytes, 0);
}

static void close_world(void)
{
    gv_sessions_free(world.nodes[0]);
    gv_sessions_free(world.nodes[1]);
}

static uint32_t end_at(const void *owner, const struct gv_plan_leg *leg, uint32_t bytes)
{
    return (uint32_t)gv_fingerprint_prefix(&world.secret, leg->root, leg->chain,
                                           gv_slice_of(owner, bytes), BLOCK_BYTES);
}

/* Send a prompt of `bytes`, which has the text of `seed` behind `shared` bytes, to the next node.
 */
static struct gv_session send(uint32_t shared, uint32_t seed, uint32_t bytes)
{
    char key[] = KEY;
    uint64_t chain[TEXT_BYTES / BLOCK_BYTES];
    struct gv_plan plan = {.text_bytes = bytes, .legs = {{.key = key, .chain = chain}}};
    const struct gv_plan_leg *leg = &plan.legs[0];
    memset(world.text, 0, sizeof world.text);
    memcpy(world.text + shared, &seed, sizeof seed);
    plan.legs[0].root = gv_fingerprint_root(&world.secret, key);
    plan.legs[0].count = gv_fingerprint_chain(&world.secret, key, gv_slice_of(world.text, bytes),
                                              BLOCK_BYTES, chain, TEXT_BYTES / BLOCK_BYTES);
    plan.legs[0].outline.end = end_at(world.text, leg, bytes);
    plan.legs[0].outline.history_bytes = world.history_bytes;
    plan.legs[0].outline.last = world.last;
    const struct gv_session_query query = {
        &leg, 1, bytes, {.tenant = world.tenant, .name = world.name}, end_at, world.text, 0};
    struct gv_turn_table *here = world.nodes[world.stamp % 2];
    struct gv_turn_table *there = world.nodes[++world.stamp % 2];
    struct gv_operation operation = {.key = KEY,
                                     .worker = world.worker,
                                     .stamp = world.stamp,
                                     .count = leg->count,
                                     .fingerprints = chain};
    plan.session = gv_sessions_identify(world.has_waited ? NULL : there, &query);
    struct gv_plan other = plan;
    plan.session = gv_sessions_identify(world.has_waited ? NULL : here, &query);
    if (world.has_waited) {
        gv_sessions_catch_up(here, &plan);
        gv_sessions_catch_up(there, &other);
    }
    CU_ASSERT_EQUAL(other.session.id, plan.session.id);
    (void)gv_sessions_add_turn(here, &plan, world.worker, world.stamp, &operation.marks);
    gv_sessions_apply(there, &operation);
    return plan.session;
}

static void next_turn_adds_the_least_growth_to_a_prompt_of_any_length(void)
{
    open_world(MIB);
    for (uint32_t bytes = 4; bytes < 9 * BLOCK_BYTES; bytes++) {
        uint32_t id = send(0, bytes, bytes).id;
        CU_ASSERT_EQUAL(send(0, bytes, bytes + GV_SESSION_GROWTH_BYTES_MIN - 1).turns, 0);
        CU_ASSERT_EQUAL(send(0, bytes, bytes + GV_SESSION_GROWTH_BYTES_MIN).id, id);
    }
    close_world();
}

static void waiting_prompt_finds_the_earlier_turn_of_its_own_tenant(void)
{
    for (uint32_t seed = 1; seed < 200; seed++) {
        open_world(MIB);
        world.has_waited = true;
        uint32_t bytes = GV_OUTLINE_LONG_BLOCKS * BLOCK_BYTES + 7 * seed;
        world.last = 1000 + seed;
        world.tenant = seed % 3;
        uint32_t id = send(0, seed, bytes).id;
        CU_ASSERT_EQUAL(send(0, seed, bytes + 2 * BLOCK_BYTES).id, id);
        world.tenant += 1;
        CU_ASSERT_EQUAL(send(0, seed, bytes + 4 * BLOCK_BYTES).turns, 0);
        /* Another question on the same text may differ within the last block. */
        (void)send(bytes - 4, seed + 1000, bytes);
        CU_ASSERT_EQUAL(send(bytes - 4, seed + 2000, bytes + BLOCK_BYTES).turns, 0);
        close_world();
    }
}

/* All have arrived before the first was sent. */
static void overlapping_turns_keep_their_session_in_any_order(void)
{
    for (uint32_t seed = 1; seed < 100; seed++) {
        struct gv_prng prng;
        uint32_t order[12] = {0};
        gv_prng_init(&prng, seed);
        for (uint32_t i = 0; i < 12; i++) {
            uint32_t at = (uint32_t)gv_prng_below(&prng, i + 1);
            order[i] = order[at];
            order[at] = i;
        }
        open_world(MIB);
        world.has_waited = true;
        world.last = seed;
        uint32_t id = send(0, seed, 20 * BLOCK_BYTES).id;
        CU_ASSERT_EQUAL(send(0, seed, 23 * BLOCK_BYTES).id, id);
        for (uint32_t i = 0; i < 12; i++) {
            CU_ASSERT_EQUAL(send(0, seed, (26 + 3 * order[i]) * BLOCK_BYTES).id, id);
        }
        close_world();
    }
}

static void session_knows_its_worker_and_the_turns_there(void)
{
    open_world(MIB);
    (void)send(0, 1, 100);
    for (uint32_t turn = 1; turn < 100; turn++) {
        world.worker = turn / 7;
        struct gv_session session = send(0, 1, 100 + 30 * turn);
        CU_ASSERT_EQUAL(session.turns, turn);
        CU_ASSERT_EQUAL(session.stamp, turn);
        CU_ASSERT_EQUAL(session.worker, (turn - 1) / 7);
        CU_ASSERT_EQUAL(session.turns_here, (turn - 1) % 7 + 1);
    }
    close_world();
}

static void prefix_that_was_sent_alone_is_continued_once(void)
{
    open_world(MIB);
    (void)send(500, 0, 500);
    for (uint32_t seed = 1; seed < 20; seed++) {
        CU_ASSERT_EQUAL(send(500, seed, 600 + seed).turns, seed == 1);
    }
    close_world();
}

static void rollouts_of_one_prompt_are_told_apart_by_their_keys(void)
{
    uint32_t ids[8];
    open_world(MIB);
    for (uint32_t turn = 0; turn < 3; turn++) {
        for (world.name = 1; world.name < 8; world.name++) {
            struct gv_session session = send(500, world.name, 500 + 100 * turn);
            CU_ASSERT_EQUAL(session.turns, turn);
            if (turn != 0) {
                CU_ASSERT_EQUAL(session.id, ids[world.name]);
            }
            ids[world.name] = session.id;
        }
    }
    close_world();
}

/* The second line forks from the first one, or has only its name. */
static void two_lines_that_both_go_on_become_two_sessions(void)
{
    for (uint32_t name = 0; name < 2; name++) {
        open_world(MIB);
        world.name = name;
        uint32_t shared = name == 0 ? 600 : 0;
        uint32_t id = send(shared, 1, 500).id;
        (void)send(shared, 1, 600);
        for (uint32_t turn = 0; turn < 10; turn++) {
            CU_ASSERT_EQUAL(send(shared, 1, 700 + 200 * turn).id, id);
            struct gv_session second = send(shared, 2, 800 + 200 * turn);
            GV_ASSERT_THAT(second.turns, >, 0);
            CU_ASSERT_EQUAL((second.id == id), (turn == 0));
        }
        close_world();
    }
}

static void block_remembers_the_newest_ends(void)
{
    for (uint32_t count = GV_SESSION_ENDS_MAX; count <= GV_SESSION_ENDS_MAX + 1; count++) {
        open_world(MIB);
        for (uint32_t i = 0; i < GV_SESSION_ENDS_MAX + count;
             i++) { /* the anchor takes the first */
            (void)send(512, i, 520 + i);
        }
        CU_ASSERT_EQUAL(send(512, GV_SESSION_ENDS_MAX, 900).turns, count == GV_SESSION_ENDS_MAX);
        close_world();
    }
}

static void mebibyte_outlasts_two_thousand_requests_and_then_forgets(void)
{
    for (uint32_t count = 2000; count <= 40000; count *= 20) {
        uint32_t found = 0;
        open_world(MIB);
        for (uint32_t seed = 0; seed < count; seed++) {
            (void)send(0, seed, 300);
        }
        for (uint32_t seed = 0; seed < 100; seed++) {
            found += send(0, seed, 400).turns;
        }
        if (count == 2000) {
            GV_ASSERT_THAT(found, >=, 90);
        } else {
            CU_ASSERT_EQUAL(found, 0);
        }
        close_world();
    }
}

/* Send the turns `from` to `to` of `count` sessions. Returns how many had the last one counted. */
static uint32_t play(uint32_t first_seed, uint32_t count, uint32_t from, uint32_t to)
{
    uint32_t found = 0;
    for (uint32_t turn = from; turn <= to; turn++) {
        found = 0;
        for (uint32_t seed = first_seed; seed < first_seed + count; seed++) {
            found += send(0, seed, 300 + 20 * turn).turns == turn;
        }
    }
    return found;
}

static void pausing_sessions_outlast_any_flood_of_single_requests_and_of_turns(void)
{
    open_world((size_t)900 * GV_SESSION_RECORD_BYTES);
    (void)play(0, 270, 0, 1);
    (void)play(1000, 20000, 0, 0);
    (void)play(500, 30, 0, 150);
    CU_ASSERT_EQUAL(play(0, 270, 2, 2), 270);
    for (uint32_t i = 0; i < 2; i++) {
        struct gv_sessions_stats stats = gv_sessions_stats(world.nodes[i]);
        CU_ASSERT_EQUAL(stats.records[GV_RECORD_SESSION], 300);
        CU_ASSERT_EQUAL(stats.evictions[GV_RECORD_SESSION], 0);
        CU_ASSERT_EQUAL(stats.records[GV_RECORD_FIRST_TURN] + stats.evictions[GV_RECORD_FIRST_TURN],
                        20000);
    }
    close_world();
}

static void table_grows_with_the_fleet_up_to_its_memory(void)
{
    const size_t worker_bytes =
        (size_t)GV_SESSIONS_PER_WORKER * GV_RECORD_KINDS * GV_SESSION_RECORD_BYTES;
    for (uint32_t workers = 1; workers <= 8; workers *= 2) {
        uint32_t limit = GV_SESSIONS_PER_WORKER * (workers < 4 ? workers : 4);
        open_growing_world(worker_bytes / 4, worker_bytes * 4);
        world.worker = workers - 1;
        (void)play(limit + 1, 3 * limit, 0, 0);
        CU_ASSERT_EQUAL(play(0, limit - 1, 0, 2), limit - 1);
        CU_ASSERT_EQUAL(gv_sessions_stats(world.nodes[0]).evictions[GV_RECORD_SESSION], 0);
        (void)play(4 * limit + 1, limit, 0, 1);
        (void)play(5 * limit + 1, 2 * limit, 0, 0);
        struct gv_sessions_stats stats = gv_sessions_stats(world.nodes[0]);
        CU_ASSERT_DOUBLE_EQUAL(stats.records[GV_RECORD_SESSION], limit, 2);
        GV_ASSERT_THAT(stats.evictions[GV_RECORD_SESSION], >, 0);
        GV_ASSERT_THAT(stats.evicted_age_s[GV_RECORD_SESSION], >, limit);
        CU_ASSERT_EQUAL(play(0, 10, 3, 3), 0);
        close_world();
    }
}

/* Routing waits for the table's lock, so the work of one turn must not grow with the table. */
static void turn_that_doubles_the_table_changes_few_entries_and_loses_no_session(void)
{
    static struct gv_turn_entry before[16384];
    uint32_t sent = 0;
    open_growing_world(1024 * sizeof *before, 2 * sizeof before);
    world.worker = 63;
    const struct gv_turn_table *table = world.nodes[0];
    for (uint32_t room = 1024; room <= sizeof before / sizeof *before; room *= 2) {
        sent += play(sent, room - sent, 0, 0);
        CU_ASSERT_EQUAL_FATAL(table->room, room);
        CU_ASSERT_EQUAL_FATAL(table->count, room);
        memcpy(before, table->entries, room * sizeof *before);
        sent += play(sent, 1, 0, 0);
        uint32_t changed = 0;
        for (uint32_t i = 0; i < room; i++) {
            changed += memcmp(&before[i], &table->entries[i], sizeof *before) != 0;
        }
        CU_ASSERT_EQUAL(table->room, 2 * room);
        GV_ASSERT_THAT(changed, <, 100);
    }
    CU_ASSERT_EQUAL(play(0, sent, 1, 1), sent);
    close_world();
}

static void turns_and_retries_do_not_grow_the_table(void)
{
    open_growing_world(MIB / 16, MIB);
    size_t bytes = gv_mem_used(GV_MEM_GENERAL);
    for (uint32_t i = 0; i < 10; i++) {
        (void)play(0, 50, 0, 0);
    }
    CU_ASSERT_EQUAL(gv_sessions_stats(world.nodes[0]).records[GV_RECORD_SUPERSEDED], 0);
    CU_ASSERT_EQUAL(play(0, 50, 1, 100), 50);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), bytes);
    close_world();
}

static void new_sessions_begin_in_a_table_full_of_long_ones(void)
{
    open_world(MIB / 8);
    (void)play(0, 100, 0, 60);
    GV_ASSERT_THAT(play(100, 100, 0, 1), >=, 90);
    close_world();
}

static void repeated_prompt_adds_no_turn_and_knows_its_model_if_it_has_responses(void)
{
    char key[] = KEY;
    const struct gv_plan_leg leg = {.key = key};
    open_world(MIB);
    for (; world.history_bytes <= 400; world.history_bytes += 200) {
        for (uint32_t i = 0; i < 4; i++) {
            struct gv_session session = send(0, world.history_bytes, 500);
            bool is_known = i > 0 && world.history_bytes > 0;
            CU_ASSERT_EQUAL(session.turns, 0);
            CU_ASSERT_EQUAL(gv_session_was_at(&session, &leg), is_known);
            CU_ASSERT_EQUAL(session.stamp, is_known ? world.stamp - 1 : 0);
        }
    }
    close_world();
}

static void note_of_version_1_has_fixed_bytes_and_is_read_only_whole(void)
{
    const uint32_t fields[GV_NOTE_FIELD_COUNT] = {0x04030201, 0, 0, 9, 300, 5};
    const uint8_t bytes[] = {0x79, 1, 2, 3, 4, 9, 0, 0, 0, 0xac, 2, 5};
    uint32_t read[GV_NOTE_FIELD_COUNT];
    struct gv_marks marks = {.count = 0};
    uint8_t rejections = 0;
    gv_turn_note_encode(fields, 3, &marks);
    CU_ASSERT_EQUAL(marks.note_bytes, sizeof bytes + 1);
    CU_ASSERT_EQUAL(marks.note[sizeof bytes], 3);
    gv_turn_note_encode(fields, 0, &marks);
    CU_ASSERT_EQUAL(marks.note_bytes, sizeof bytes);
    CU_ASSERT_EQUAL(memcmp(marks.note, bytes, sizeof bytes), 0);
    for (uint8_t len = 0; len <= GV_MARKS_NOTE_BYTES; len++) {
        marks.note_bytes = len;
        CU_ASSERT_EQUAL(gv_turn_note_decode(&marks, read, &rejections), len >= sizeof bytes);
        CU_ASSERT_EQUAL(rejections, len > sizeof bytes ? 3 : 0);
    }
    CU_ASSERT_EQUAL(memcmp(read, fields, sizeof read), 0);
    marks.note[0] += 0x40;
    CU_ASSERT_FALSE(gv_turn_note_decode(&marks, read, &rejections));
}

static void random_notes_are_harmless(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    open_world(MIB);
    for (uint64_t print = 1; print < 5000; print++) {
        struct gv_operation operation = {.key = KEY, .count = 1, .fingerprints = &print};
        operation.marks.note_bytes = (uint8_t)(print % (GV_MARKS_NOTE_BYTES + 1));
        for (uint32_t i = 0; i < GV_MARKS_NOTE_BYTES; i++) {
            operation.marks.note[i] = (uint8_t)gv_prng_next(&prng);
        }
        gv_sessions_apply(world.nodes[print % 2], &operation);
    }
    CU_ASSERT_EQUAL(send(0, 1, 30).turns, 0);
    CU_ASSERT_EQUAL(send(0, 1, 90).turns, 1);
    close_world();
}

/* Most numbers are small, so that keys collide. The turns afterwards evict what was restored. */
static void random_saved_records_of_either_version_are_harmless(void)
{
    static const uint32_t workers[GV_WORKERS_MAX] = {1, 2, 3};
    uint16_t words[20000];
    for (uint32_t seed = 0; seed < 20; seed++) {
        struct gv_prng prng;
        struct gv_buf saved;
        gv_prng_init(&prng, seed);
        for (size_t i = 0; i < sizeof words / sizeof *words; i++) {
            words[i] = (uint16_t)gv_prng_below(&prng, i % 5 == 0 ? 65536 : 2);
        }
        struct gv_slice bytes = gv_slice_of(words, sizeof words);
        open_world(MIB / 64);
        gv_buf_init(&saved, GV_MEM_GENERAL, MIB);
        CU_ASSERT_EQUAL(
            seed % 2 ? gv_saved_turns_migrate(bytes, &saved) : gv_buf_append(&saved, bytes), GV_OK);
        gv_saved_turns_restore(world.nodes[0], &saved, workers, 0);
        gv_buf_deinit(&saved);
        for (uint32_t first = 0; first < 200; first += 10) {
            CU_ASSERT_EQUAL(play(first, 10, 0, 2), 10);
        }
        close_world();
    }
}

static void prompt_that_is_edited_far_from_its_end_keeps_its_session(void)
{
    open_world(MIB);
    uint32_t id = send(0, 0, 100).id;
    uint32_t turns = 0;
    for (uint32_t edit = 1; edit < 4; edit++) {
        for (uint32_t turn = 0; turn < 2 * GV_TURN_BRANCHES; turn++) {
            /* Only the first turn of a round ends before the text that the next round changes. */
            struct gv_session session =
                send(200 + 100 * edit, edit, 150 + 100 * edit + (turn > 0 ? 200 + 20 * turn : 0));
            CU_ASSERT_EQUAL(session.id, id);
            CU_ASSERT_EQUAL(session.turns, ++turns);
        }
    }
    close_world();
}

GV_SUITE("routing/identity", GV_CASE(next_turn_adds_the_least_growth_to_a_prompt_of_any_length),
         GV_CASE(waiting_prompt_finds_the_earlier_turn_of_its_own_tenant),
         GV_CASE(overlapping_turns_keep_their_session_in_any_order),
         GV_CASE(session_knows_its_worker_and_the_turns_there),
         GV_CASE(prefix_that_was_sent_alone_is_continued_once),
         GV_CASE(rollouts_of_one_prompt_are_told_apart_by_their_keys),
         GV_CASE(two_lines_that_both_go_on_become_two_sessions),
         GV_CASE(block_remembers_the_newest_ends),
         GV_CASE(mebibyte_outlasts_two_thousand_requests_and_then_forgets),
         GV_CASE(pausing_sessions_outlast_any_flood_of_single_requests_and_of_turns),
         GV_CASE(table_grows_with_the_fleet_up_to_its_memory),
         GV_CASE(turn_that_doubles_the_table_changes_few_entries_and_loses_no_session),
         GV_CASE(turns_and_retries_do_not_grow_the_table),
         GV_CASE(new_sessions_begin_in_a_table_full_of_long_ones),
         GV_CASE(repeated_prompt_adds_no_turn_and_knows_its_model_if_it_has_responses),
         GV_CASE(note_of_version_1_has_fixed_bytes_and_is_read_only_whole),
         GV_CASE(random_saved_records_of_either_version_are_harmless),
         GV_CASE(random_notes_are_harmless),
         GV_CASE(prompt_that_is_edited_far_from_its_end_keeps_its_session))

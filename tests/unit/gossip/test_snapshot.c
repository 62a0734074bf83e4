/* Receiving a snapshot from donors whose messages the test makes: the positions afterwards, and
 * what is refused. */
#include "fixture.h"

#define BOOT_A 70 /* boot ids of logs that only the donors know */
#define BOOT_B 71

struct position {
    uint64_t boot_id, applied;
    uint32_t stamp;
    bool refused;
};

/* The donor sends a chunk: with its positions, as the first one; or, without any, the last one,
 * which is empty. */
static enum gv_err send_chunk(uint64_t session, uint32_t part, uint64_t number,
                              const struct position *told, size_t count)
{
    char name[] = "gone";
    Mesh__Position rows[4], *positions[4];
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    for (size_t i = 0; i < count; i++) {
        mesh__position__init(&rows[i]);
        rows[i].node = name;
        rows[i].boot_id = told[i].boot_id;
        rows[i].applied = told[i].applied;
        rows[i].stamp = told[i].stamp;
        rows[i].heard = told[i].stamp;
        rows[i].refused = told[i].refused;
        positions[i] = &rows[i];
    }
    chunk.id = here->snapshot.in.donors[part].id;
    chunk.number = number;
    chunk.positions = positions;
    chunk.n_positions = count;
    chunk.last = count == 0;
    enum gv_err err = deliver(session, &GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk));
    drain();
    return err;
}

static uint64_t applied_of(uint64_t boot_id)
{
    const struct gv_origin *origin = gv_vector_find(&here->vector, "gone", boot_id);
    return origin == NULL ? 0 : origin->applied;
}

static void begin_with_two_donors(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    send_state(1, true);
    send_state(2, true);
    drain();
    CU_ASSERT_EQUAL_FATAL(here->snapshot.in.donor_count, 2);
    CU_ASSERT_EQUAL_FATAL(here->snapshot.in.donors[0].session, 1);
    CU_ASSERT_EQUAL_FATAL(here->snapshot.in.donors[1].session, 2);
}

/* Each donor sent its part as of its own beginning, so the lower position counts. */
static void after_a_snapshot_from_two_donors_the_lower_position_counts(void)
{
    static const struct position told[2][2] = {
        {{BOOT_A, 5, STAMP_NOW, false}, {BOOT_B, 4, STAMP_NOW, false}},
        {{BOOT_A, 3, STAMP_NOW, true}}};
    for (uint32_t first = 0; first < 2; first++) {
        begin_with_two_donors();
        size_t ahead = first == 0 ? 0 : 1;
        CU_ASSERT_EQUAL(send_chunk(1, 0, 0, told[ahead], ahead == 0 ? 2 : 1), GV_OK);
        CU_ASSERT_EQUAL(send_chunk(2, 1, 0, told[1 - ahead], ahead == 0 ? 1 : 2), GV_OK);
        CU_ASSERT_EQUAL(send_chunk(1, 0, 1, NULL, 0), GV_OK);
        CU_ASSERT_TRUE(gv_snapshot_is_receiving(here));
        CU_ASSERT_EQUAL(applied_of(BOOT_A), 0); /* not before both donors are done */
        CU_ASSERT_EQUAL(send_chunk(2, 1, 1, NULL, 0), GV_OK);
        CU_ASSERT_FALSE(gv_snapshot_is_receiving(here));
        CU_ASSERT_TRUE(gv_gossip_is_ready(here));
        CU_ASSERT_EQUAL(applied_of(BOOT_A), 3);
        CU_ASSERT_EQUAL(applied_of(BOOT_B), 0); /* one of the donors did not know that log */
        const struct gv_origin *a = gv_vector_find(&here->vector, "gone", BOOT_A);
        CU_ASSERT_PTR_NOT_NULL_FATAL(a);
        CU_ASSERT_EQUAL(a->refused, 1); /* a donor cannot send what it has refused itself */
        end();
    }
}

static void a_chunk_out_of_order_is_an_error_and_moves_no_position(void)
{
    static const struct position position = {BOOT_A, 5, STAMP_NOW, false};
    for (uint64_t wrong = 0; wrong < 4; wrong++) {
        begin_with_two_donors();
        CU_ASSERT_EQUAL(send_chunk(1, 0, 0, &position, 1), GV_OK);
        if (wrong == 1) {
            CU_ASSERT_EQUAL(send_chunk(1, 0, 1, &position, 1), GV_OK);
            CU_ASSERT_EQUAL(here->snapshot.in.donors[0].number, 2);
        } else {
            CU_ASSERT_EQUAL(send_chunk(1, 0, wrong, NULL, 0), GV_EPROTO);
            CU_ASSERT_EQUAL(here->snapshot.in.donors[0].number, 1);
            CU_ASSERT_FALSE(here->snapshot.in.donors[0].done);
        }
        end();
    }
}

/* Both donors close midway. What they told is dropped, and the next donor begins again. */
static void positions_of_donors_that_closed_midway_are_dropped(void)
{
    static const struct position far = {BOOT_A, 9, STAMP_NOW, false};
    static const struct position near = {BOOT_A, 2, STAMP_NOW, false};
    begin_with_two_donors();
    CU_ASSERT_EQUAL(send_chunk(1, 0, 0, &far, 1), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(2, 1, 0, &far, 1), GV_OK);
    gv_gossip_closed(here, 1, NULL, true, now);
    drain();
    CU_ASSERT_EQUAL(here->snapshot.in.donors[0].session, 0);
    gv_gossip_closed(here, 2, NULL, true, now);
    drain();
    CU_ASSERT_FALSE(gv_gossip_is_ready(here));
    connect_peer("z", 4, 40, 3);
    send_state(3, true);
    drain();
    CU_ASSERT_EQUAL_FATAL(here->snapshot.in.donors[0].session, 3);
    CU_ASSERT_EQUAL(send_chunk(3, 0, 0, &near, 1), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(3, 0, 1, NULL, 0), GV_OK);
    CU_ASSERT_EQUAL_FATAL(here->snapshot.in.donors[1].session,
                          3); /* a single donor sends the parts one after the other */
    CU_ASSERT_EQUAL(send_chunk(3, 1, 0, &near, 1), GV_OK);
    CU_ASSERT_FALSE(gv_gossip_is_ready(here));
    CU_ASSERT_EQUAL(send_chunk(3, 1, 1, NULL, 0), GV_OK);
    CU_ASSERT_TRUE(gv_gossip_is_ready(here));
    CU_ASSERT_EQUAL(applied_of(BOOT_A), 2);
    end();
}

/* When a log's missing part may be older than the requested stamp, the snapshot does not cover it.
 * Both sides of the margin. */
static void a_partial_snapshot_moves_no_log_that_lacks_older_operations(void)
{
    static const struct position before[] = {{BOOT_A, 5, STAMP_NOW, false},
                                             {BOOT_B, 5, STAMP_NOW - 1, false}};
    static const struct position after[] = {{BOOT_A, 9, STAMP_NOW, false},
                                            {BOOT_B, 9, STAMP_NOW, false}};
    begin();
    connect_peer("x", 2, 20, 1);
    send_state(1, true);
    CU_ASSERT_EQUAL(send_chunk(1, 0, 0, before, 2), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(1, 0, 1, NULL, 0), GV_OK);
    CU_ASSERT_EQUAL(applied_of(BOOT_B), 5);
    advance(2000);
    gv_snapshot_request(here, gv_sessions_find(here, 1), STAMP_NOW - 120);
    drain();
    CU_ASSERT_TRUE_FATAL(gv_snapshot_is_receiving(here));
    CU_ASSERT_EQUAL(send_chunk(1, 0, 0, after, 2), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(1, 0, 1, NULL, 0), GV_OK);
    CU_ASSERT_EQUAL(applied_of(BOOT_A), 9);
    CU_ASSERT_EQUAL(applied_of(BOOT_B), 5);
    end();
}

/* A range of y's log is missing while a snapshot comes that may bring it: nothing is due all the
 * while. */
static void missing_ranges_are_not_requested_while_a_snapshot_comes(void)
{
    static const struct position position = {BOOT_A, 5, STAMP_NOW, false};
    begin_with_two_donors();
    struct gv_origin *log = gv_vector_open(&here->vector, "y", 30);
    CU_ASSERT_PTR_NOT_NULL_FATAL(log);
    gv_pull_log(here, log, 7, gv_sessions_find(here, 2), true);
    for (uint32_t i = 0; i < 10; i++) {
        advance(200);
        drain();
        CU_ASSERT_TRUE(gv_snapshot_is_receiving(here));
        GV_ASSERT_THAT(here->pull.logs_at_ms, >, now.now_ms);
    }
    CU_ASSERT_EQUAL(log->pull.ask_count, 0);
    CU_ASSERT_EQUAL(send_chunk(1, 0, 0, &position, 1), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(2, 1, 0, &position, 1), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(1, 0, 1, NULL, 0), GV_OK);
    CU_ASSERT_EQUAL(send_chunk(2, 1, 1, NULL, 0), GV_OK);
    CU_ASSERT_FALSE(gv_snapshot_is_receiving(here));
    advance(200);
    CU_ASSERT_EQUAL(log->pull.ask_count, 1); /* the snapshot did not bring it */
    drain();
    end();
}

GV_SUITE("gossip/snapshot", GV_CASE(after_a_snapshot_from_two_donors_the_lower_position_counts),
         GV_CASE(a_chunk_out_of_order_is_an_error_and_moves_no_position),
         GV_CASE(positions_of_donors_that_closed_midway_are_dropped),
         GV_CASE(a_partial_snapshot_moves_no_log_that_lacks_older_operations),
         GV_CASE(missing_ranges_are_not_requested_while_a_snapshot_comes))

/* test_forks.c - conversations that fork from one history, in any order and at any node, and
 * those that only share a task. */
#include "grapevine/base/prng.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routing/sessions/turn_table.h"
#include "support/suite.h"

#define BLOCK_BYTES 64u
#define TEXT_BYTES  8192u
#define KEY         "regular::m"
#define NODES       3u
#define FORKS_MAX   24u
#define SEEDS       400u

/* A conversation, and the session of its latest turn. */
struct line {
    uint8_t text[TEXT_BYTES];
    uint32_t bytes, history_bytes, responses;
    uint32_t digests; /* of its tools and system prompt */
    struct gv_session_sender sender;
    struct gv_session session;
};

/* A turn that the other nodes have not heard of yet. */
struct news {
    uint32_t node;
    uint64_t chain[TEXT_BYTES / BLOCK_BYTES];
    struct gv_operation operation;
};

static struct {
    struct gv_turn_table *nodes[NODES];
    struct gv_fingerprint_secret secret;
    struct gv_prng prng;
    struct news news[FORKS_MAX];
    uint32_t news_count, stamp;
    bool is_raw; /* the prompts have no messages */
    struct line parent, forks[FORKS_MAX];
} world;

static uint32_t draw(uint32_t least, uint32_t most)
{
    return least + (uint32_t)gv_prng_below(&world.prng, most - least + 1);
}

static uint32_t end_at(const void *owner, const struct gv_plan_leg *leg, uint32_t bytes)
{
    return (uint32_t)gv_fingerprint_prefix(&world.secret, leg->root, leg->chain,
                                           gv_slice_of(owner, bytes), BLOCK_BYTES);
}

static void outline(const struct line *line, struct gv_plan_leg *leg)
{
    leg->outline.end = end_at(line->text, leg, line->bytes);
    if (world.is_raw) {
        return;
    }
    leg->outline.last = leg->outline.end;
    leg->outline.position =
        end_at(line->text, leg, BLOCK_BYTES) * GV_OUTLINE_POSITIONS + line->responses;
    leg->outline.digests = line->digests;
    if (line->history_bytes > 0) {
        leg->outline.history_bytes = line->history_bytes;
        leg->outline.history_end = end_at(line->text, leg, line->history_bytes);
        leg->outline.previous = leg->outline.history_end;
    }
}

/* Send the prompt of `line` to any node. The others learn of it in gossip(). */
static void send(struct line *line)
{
    char key[] = KEY;
    struct news *news = &world.news[world.news_count++];
    struct gv_plan plan = {.text_bytes = line->bytes, .legs = {{.key = key, .chain = news->chain}}};
    const struct gv_plan_leg *leg = &plan.legs[0];
    plan.legs[0].root = gv_fingerprint_root(&world.secret, key);
    plan.legs[0].count =
        gv_fingerprint_chain(&world.secret, key, gv_slice_of(line->text, line->bytes), BLOCK_BYTES,
                             news->chain, TEXT_BYTES / BLOCK_BYTES);
    outline(line, &plan.legs[0]);
    const struct gv_session_query query = {.legs = &leg,
                                           .leg_count = 1,
                                           .text_bytes = line->bytes,
                                           .sender = line->sender,
                                           .end_at = end_at,
                                           .owner = line->text,
                                           .stamp = world.stamp};
    news->node = draw(0, NODES - 1);
    news->operation = (struct gv_operation){
        .key = KEY, .stamp = world.stamp, .count = leg->count, .fingerprints = news->chain};
    line->session = plan.session = gv_sessions_identify(world.nodes[news->node], &query);
    (void)gv_sessions_add_turn(world.nodes[news->node], &plan, 0, world.stamp,
                               &news->operation.marks);
}

static void gossip(void)
{
    for (uint32_t node = 0; node < NODES; node++) {
        for (uint32_t i = 0; i < world.news_count; i++) {
            if (world.news[i].node != node) {
                gv_sessions_apply(world.nodes[node], &world.news[i].operation);
            }
        }
    }
    world.news_count = 0;
    world.stamp += draw(0, 1);
}

static void begin_turn(struct line *line)
{
    line->responses += line->bytes > 0;
    line->history_bytes = line->bytes;
    for (uint32_t left = draw(BLOCK_BYTES, 4 * BLOCK_BYTES); left > 0; left--) {
        line->text[line->bytes++] = (uint8_t)draw(0, UINT8_MAX);
    }
    send(line);
}

static void take_turn(struct line *line)
{
    begin_turn(line);
    gossip();
}

/* The parent takes `turns`, and all forks get its history. */
static void open_world(uint32_t seed, bool is_raw, uint32_t turns)
{
    memset(&world, 0, sizeof world);
    gv_prng_init(&world.prng, seed);
    gv_fingerprint_secret_init(&world.secret, world.parent.text);
    world.is_raw = is_raw;
    world.stamp = 1;
    for (uint32_t i = 0; i < NODES; i++) {
        world.nodes[i] = gv_sessions_new((size_t)1 << 17, 0, BLOCK_BYTES);
    }
    for (uint32_t i = 0; i < turns; i++) {
        take_turn(&world.parent);
    }
    for (uint32_t i = 0; i < FORKS_MAX; i++) {
        world.forks[i] = world.parent;
    }
}

static void close_world(void)
{
    for (uint32_t i = 0; i < NODES; i++) {
        gv_sessions_free(world.nodes[i]);
    }
}

static uint32_t count_sessions(uint32_t forks)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < forks; i++) {
        uint32_t first = 0;
        while (world.forks[first].session.id != world.forks[i].session.id) {
            first += 1;
        }
        count += first == i;
    }
    return count;
}

/* Each of the forks takes a turn, in any order. With `races`, some go before the others are known.
 */
static void play_round(uint32_t forks, bool races)
{
    uint32_t order[FORKS_MAX] = {0};
    for (uint32_t i = 0; i < forks; i++) {
        uint32_t at = draw(0, i);
        order[i] = order[at];
        order[at] = i;
    }
    for (uint32_t i = 0; i < forks; i++) {
        begin_turn(&world.forks[order[i]]);
        GV_ASSERT_THAT(world.forks[order[i]].session.turns, >, 0);
        CU_ASSERT(world.forks[order[i]].session.is_begun);
        if (!races || i + 1 == forks) {
            gossip();
        }
    }
}

static void forks_are_begun_at_once_and_sessions_of_their_own_from_their_second_turn(void)
{
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        open_world(seed, false, 1 + seed % 4);
        uint32_t forks = draw(2, 8);
        uint32_t turns[FORKS_MAX] = {0};
        uint32_t at = 0;
        for (uint32_t left = 3 * forks; left > 0; left--) {
            /* With some seeds, each fork ends before the next one begins. */
            at = seed % 5 == 0 ? at : draw(0, forks - 1);
            while (turns[at] == 3) {
                at = (at + 1) % forks;
            }
            struct line *fork = &world.forks[at];
            uint32_t id = fork->session.id;
            take_turn(fork);
            GV_ASSERT_THAT(fork->session.turns, >, 0);
            CU_ASSERT(fork->session.is_begun);
            if (++turns[at] == 3) {
                CU_ASSERT_EQUAL(fork->session.id, id);
            }
        }
        CU_ASSERT_EQUAL(count_sessions(forks), forks);
        close_world();
    }
}

static void any_number_of_forks_in_step_have_their_sessions_after_two_rounds(void)
{
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        open_world(seed, seed % 2 == 0, 2 + seed % 3);
        uint32_t forks = draw(2, FORKS_MAX);
        play_round(forks, false);
        play_round(forks, false);
        CU_ASSERT_EQUAL(count_sessions(forks), forks);
        close_world();
    }
}

static void forks_that_race_at_several_nodes_have_their_sessions_after_three_or_four_rounds(void)
{
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        open_world(seed, seed % 2 == 0, 2 + seed % 3);
        uint32_t forks = draw(2, 8);
        play_round(forks, true);
        play_round(forks, draw(0, 1) == 0);
        bool races_on = draw(0, 1) == 0;
        play_round(forks, races_on);
        if (races_on) {
            play_round(forks, true);
        }
        CU_ASSERT_EQUAL(count_sessions(forks), forks);
        close_world();
    }
}

static void side_questions_and_retries_leave_a_session_its_id(void)
{
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        open_world(seed, seed % 2 == 0, 2);
        uint32_t id = world.parent.session.id;
        for (uint32_t turn = 0; turn < 10; turn++) {
            struct line before = world.parent;
            uint32_t count = draw(1, 3);
            uint32_t own = draw(0, count - 1);
            for (uint32_t i = 0; i < count; i++) {
                struct line side = before;
                take_turn(i == own ? &world.parent : &side);
            }
            if (draw(0, 2) == 0) {
                send(&world.parent);
                gossip();
            }
            CU_ASSERT_EQUAL(world.parent.session.id, id);
        }
        close_world();
    }
}

static void session_counts_only_so_many_turns_after_one_history(void)
{
    open_world(1, false, 2);
    for (uint32_t i = 0; i <= GV_TURN_UNORDERED; i++) {
        take_turn(&world.forks[i]);
        CU_ASSERT_EQUAL((world.forks[i].session.id == world.parent.session.id),
                        (i < GV_TURN_UNORDERED));
    }
    close_world();
}

static void first_request_is_begun_if_its_header_or_its_parents_has_had_turns_lately(void)
{
    enum {
        AGENT = 7,
        OTHER
    };
    static const struct {
        uint32_t turns, pause_s;
        struct gv_session_sender sender;
        bool is_begun;
    } rows[] = {
        {1, 0, {.name = OTHER, .parent = AGENT, .is_header = true}, true},
        {3, GV_SESSION_TASK_S, {.name = OTHER, .parent = AGENT, .is_header = true}, true},
        {3, GV_SESSION_TASK_S + 1, {.name = OTHER, .parent = AGENT, .is_header = true}, false},
        {0, 0, {.name = OTHER, .parent = AGENT, .is_header = true}, false},
        {2, GV_SESSION_TASK_S, {.name = AGENT, .is_header = true}, true},
        {2, GV_SESSION_TASK_S + 1, {.name = AGENT, .is_header = true}, false},
        {1, 0, {.name = AGENT, .is_header = true}, false},
        {3, 0, {.name = AGENT}, false},
        {3, 0, {.name = OTHER, .is_header = true}, false}};
    for (uint32_t seed = 0; seed < SEEDS; seed++) {
        size_t row = seed % (sizeof rows / sizeof rows[0]);
        uint32_t stamp = 0;
        open_world(seed, false, 0);
        world.parent.sender = (struct gv_session_sender){.name = AGENT, .is_header = true};
        for (uint32_t i = 0; i < rows[row].turns; i++) {
            stamp = world.stamp;
            take_turn(&world.parent);
        }
        world.stamp = stamp + rows[row].pause_s;
        for (uint32_t i = 0; i < 3; i++) { /* one does not take the task from the next */
            world.forks[i].sender = rows[row].sender;
            world.forks[i].digests = 1 + i;
            uint32_t now = world.stamp;
            take_turn(&world.forks[i]);
            world.stamp = now;
            CU_ASSERT_EQUAL(world.forks[i].session.turns, 0);
            CU_ASSERT_EQUAL(world.forks[i].session.is_begun, rows[row].is_begun);
        }
        close_world();
    }
}

GV_SUITE("routing/forks",
         GV_CASE(forks_are_begun_at_once_and_sessions_of_their_own_from_their_second_turn),
         GV_CASE(any_number_of_forks_in_step_have_their_sessions_after_two_rounds),
         GV_CASE(forks_that_race_at_several_nodes_have_their_sessions_after_three_or_four_rounds),
         GV_CASE(side_questions_and_retries_leave_a_session_its_id),
         GV_CASE(session_counts_only_so_many_turns_after_one_history),
         GV_CASE(first_request_is_begun_if_its_header_or_its_parents_has_had_turns_lately))

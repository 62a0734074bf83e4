/*
 * test_standby.c - either attempt of a move can win, on every path and beside queues and limits.
 * The test marks engines as frozen itself, and says when each attempt responds.
 */
#include "api/formats/format.h"
#include "grapevine/routing/health/outlier.h"
#include "proxy/migration/standby.h"

#undef POST /* the rig has its own */
#include "waiting_fixture.h"

#define WORD                                                                                       \
    "data: {\"id\":\"a\",\"choices\":[{\"index\":0,\"text\":\" w\",\"finish_reason\":null}]}\n\n"
#define STOP                                                                                       \
    "data: "                                                                                       \
    "{\"id\":\"a\",\"choices\":[{\"index\":0,\"text\":\"\",\"finish_reason\":\"stop\"}]}\n\ndata:" \
    " [DONE]\n\n"

static atomic_int attempt_count;
static atomic_int aborted_count;
static atomic_int released; /* a bit for each attempt that may respond */
static atomic_int word_count;
static _Atomic(struct gv_fake *) first_engine;

static int note_attempt(struct gv_fake *fake)
{
    if (attempt_count == 0) {
        first_engine = fake;
    }
    return atomic_fetch_add(&attempt_count, 1);
}

static bool await_release(int attempt, int fd)
{
    while ((released & 1 << attempt) == 0) {
        if (gv_talk_is_closed(fd)) {
            aborted_count += 1;
            return false;
        }
        gv_test_pause();
    }
    return true;
}

static bool reply_when_released(struct gv_fake *fake, int fd)
{
    int attempt = note_attempt(fake);
    char body[100];
    (void)snprintf(body, sizeof body, "{\"attempt\":%d}", attempt);
    bool responds = await_release(attempt, fd);
    if (responds) {
        gv_fake_answer(fd, 200, body);
    }
    return responds;
}

static void begin(gv_fake_fn reply)
{
    init(0);
    for (int i = 0; i < 2; i++) {
        (void)gv_rig_add_fake_as(&rig, reply, GV_POOL_REGULAR, GV_WORKER_READY);
    }
}

static void set_frozen(const struct gv_fake *engine, bool is_frozen)
{
    gv_outlier_set(rig.load, gv_rig_index(&rig, engine->url),
                   (struct gv_outlier){.is_frozen = is_frozen, .is_ejected = is_frozen});
}

static int send_first_attempt(const char *path, const char *body)
{
    attempt_count = aborted_count = released = 0;
    int fd = gv_talk_post(rig.port, path, body);
    GV_AWAIT_THAT(attempt_count, ==, 1);
    return fd;
}

static void check_race(const char *path, int winner)
{
    int fd = send_first_attempt(
        path, "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"a\"}],\"prompt\":"
              "\"a\",\"text\":\"a\",\"input\":\"a\",\"query\":\"a\",\"documents\":[\"a\"]}");
    set_frozen(first_engine, true);
    GV_AWAIT_THAT(attempt_count, ==, 2);
    CU_ASSERT_EQUAL_FATAL(aborted_count, 0);
    released = 1 << winner;
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(gv_reply_number(&reply, "attempt"), winner);
    GV_AWAIT(aborted_count == 1 && gv_rig_is_unloaded(&rig));
    set_frozen(first_engine, false);
}

static void the_first_response_wins_on_every_path(void)
{
    begin(reply_when_released);
    start();
    for (enum gv_api api = 0; api < GV_API_COUNT; api++) {
        for (const struct gv_api_path *row = gv_api_get(api)->paths; row->path != NULL; row++) {
            if ((row->tenant_methods & 1U << GV_METHOD_POST) != 0 &&
                strchr(row->path, '{') == NULL) {
                check_race(row->path, 0);
                check_race(row->path, 1);
            }
        }
    }
    stop();
}

static bool stream_when_released(struct gv_fake *fake, int fd)
{
    int attempt = note_attempt(fake);
    char event[100];
    (void)snprintf(event, sizeof event, "data: {\"attempt\":%d}\n\n", attempt);
    return await_release(attempt, fd) &&
           gv_engine_play(fake, fd, (struct gv_script){.events = event});
}

static void a_stream_whose_events_the_node_does_not_know_can_win(void)
{
    begin(stream_when_released);
    start();
    for (int winner = 0; winner < 2; winner++) {
        check_race("/infill", winner);
        check_race("/v1/audio/speech", winner);
    }
    stop();
}

/* With a time limit, the move leaves the queue by itself, and the client must not get that 429. */
static void a_move_that_waits_for_room_ends_when_the_engine_responds(void)
{
    for (int has_limit = 0; has_limit < 2; has_limit++) {
        init(2);
        limit_concurrent_requests(1);
        start();
        long refused = exits("refused");
        deeds[1] = DEED_HOLD;
        int fd =
            gv_talk_post_with(rig.port, CHAT, has_limit ? "x-llm-d-inference-ttl: 1ms\r\n" : "",
                              body_of((struct ask){.user = 1}));
        GV_AWAIT_THAT(arrival_count, ==, 1);
        close_queue();
        set_frozen(last_engine[1], true);
        GV_AWAIT(has_limit ? exits("refused") > refused : waiting() == 1);
        deeds[1] = DEED_ANSWER;
        CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
        CU_ASSERT_EQUAL(arrival_count, 1);
        CU_ASSERT_EQUAL(waiting(), 0);
        stop();
    }
}

/* The first attempt sends one word, and the rest once it is released. The second one refuses. */
static bool stream_or_refuse(struct gv_fake *fake, int fd)
{
    if (!gv_fake_was_sent(fake, "POST /v1/completions ")) {
        gv_fake_answer(fd, 404, "{}");
        return true;
    }
    int attempt = note_attempt(fake);
    if (attempt > 0) {
        (void)await_release(attempt, fd);
        gv_fake_answer(fd, 400, "{}");
        return false;
    }
    gv_fake_say(fd, GV_FAKE_STREAM_HEAD);
    for (int i = 0; i < word_count && (i == 0 || await_release(attempt, fd)); i++) {
        (void)gv_talk_send_chunk(fd, WORD, strlen(WORD));
    }
    (void)gv_talk_send_chunk(fd, STOP, strlen(STOP));
    gv_fake_say(fd, "0\r\n\r\n");
    return true;
}

static void output_of_a_draining_engine_is_kept_on_both_sides_of_the_buffer_limit(void)
{
    static char on[] = "on";
    for (int is_beyond = 0; is_beyond < 2; is_beyond++) {
        begin(stream_or_refuse);
        rig.config.stream_continuation = on;
        rig.config.drain_timeout_ms = 0;
        start();
        word_count =
            (int)((size_t)GV_STANDBY_BUFFER_BYTES / strlen(WORD)) * (is_beyond ? 2 : 1) - 2;
        int fd = send_first_attempt(
            "/v1/completions",
            "{\"model\":\"m\",\"prompt\":\"a\",\"stream\":true,\"max_tokens\":99999}");
        GV_AWAIT_THAT(gv_talk_count_arrived(fd, "\" w\""), ==, 1);
        CU_ASSERT_EQUAL(gv_registry_set_state(rig.registry,
                                              gv_slice_text(atomic_load(&first_engine)->url),
                                              GV_WORKER_DRAINING, "", 1),
                        GV_OK);
        GV_AWAIT_THAT(attempt_count, ==, 2);
        released = 1;
        if (is_beyond) { /* the node does not read as far as the end, so that cannot win */
            gv_test_outlast_ms(500);
            CU_ASSERT_EQUAL(gv_talk_count_arrived(fd, "\" w\""), 1);
            released = 3;
        }
        struct gv_reply reply = gv_talk_finish(fd);
        CU_ASSERT(reply.whole);
        CU_ASSERT_EQUAL(gv_test_count(reply.body, "\" w\""), word_count);
        stop();
    }
}

GV_SUITE("integration/standby", GV_CASE(the_first_response_wins_on_every_path),
         GV_CASE(a_stream_whose_events_the_node_does_not_know_can_win),
         GV_CASE(a_move_that_waits_for_room_ends_when_the_engine_responds),
         GV_CASE(output_of_a_draining_engine_is_kept_on_both_sides_of_the_buffer_limit))

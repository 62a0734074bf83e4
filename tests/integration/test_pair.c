/*
 * test_pair.c - prefill/decode requests over one proxy and two fake workers.
 */
#include "support/harness.h"
#include "support/log_capture.h"

#define ROOM "\"bootstrap_room\":"

static struct gv_fake *prefill; /* of the rig */
static struct gv_fake *decode;

static void init_pair(gv_fake_fn prefill_reply, gv_fake_fn decode_reply)
{
    gv_rig_init(&rig);
    prefill = gv_rig_add_fake_as(&rig, prefill_reply, GV_POOL_PREFILL, GV_WORKER_READY);
    decode = gv_rig_add_fake_as(&rig, decode_reply, GV_POOL_DECODE, GV_WORKER_READY);
    rig.config.pd_disaggregation = 1;
}

/* Like an engine: wait until prefill has the request. */
static bool reply_stream_after_prefill(struct gv_fake *fake, int fd)
{
    while (atomic_load(&prefill->request_count) < atomic_load(&fake->request_count)) {
        gv_test_pause();
    }
    return gv_fake_stream(fake, fd);
}

static void both_legs_get_the_same_new_bootstrap_room_and_decode_answers(void)
{
    char rooms[2][2][32];
    init_pair(gv_fake_hello, reply_stream_after_prefill);
    gv_rig_start(&rig);
    for (int i = 0; i < 2; i++) {
        struct gv_reply reply =
            gv_talk_ask(rig.port, "POST", CHAT, NULL,
                        "{\"bootstrap_room\":7,\"bootstrap_host\":\"evil\",\"model\":\"m\","
                        "\"messages\":[{\"role\":\"user\",\"content\":\"hello there\"}]}");
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_STRING_EQUAL(reply.body, GV_FAKE_EVENTS);
        gv_fake_number(prefill, ROOM, rooms[i][0], sizeof rooms[i][0]);
        gv_fake_number(decode, ROOM, rooms[i][1], sizeof rooms[i][1]);
        CU_ASSERT_STRING_EQUAL(rooms[i][0], rooms[i][1]);
        GV_ASSERT_THAT(strlen(rooms[i][0]), >, 1);
    }
    CU_ASSERT_STRING_NOT_EQUAL(rooms[0][0], rooms[1][0]);
    CU_ASSERT_FALSE(gv_fake_was_sent(decode, "evil"));
    CU_ASSERT(gv_fake_was_sent(decode, "\"bootstrap_host\":\"127.0.0.1\""));
    CU_ASSERT(gv_fake_was_sent(prefill, "\"bootstrap_port\":8998"));
    CU_ASSERT_EQUAL(atomic_load(&rig.published),
                    2); /* one per pool; the repeated prompt publishes nothing new */
    gv_rig_stop(&rig);
}

static void failed_prefill_cancels_decode_and_gets_prefill_failed(void)
{
    init_pair(gv_fake_busy, gv_fake_never);
    rig.config.disable_retries = 1;
    gv_rig_start(&rig);
    struct gv_reply reply = gv_rig_chat(&rig);
    GV_ASSERT_REPLY(reply, 502, "prefill_failed");
    GV_AWAIT(gv_fake_saw_the_end(decode));
    gv_rig_stop(&rig);
}

static void response_400_of_prefill_is_relayed(void)
{
    init_pair(gv_fake_bad_request, gv_fake_never);
    gv_rig_start(&rig);
    struct gv_reply reply = gv_rig_chat(&rig);
    CU_ASSERT_EQUAL(reply.status, 400);
    CU_ASSERT_STRING_EQUAL(reply.body, "not that!");
    GV_AWAIT(gv_fake_saw_the_end(decode));
    gv_rig_stop(&rig);
}

static void response_400_of_decode_is_relayed_and_cancels_prefill(void)
{
    init_pair(gv_fake_never, gv_fake_bad_request);
    gv_rig_start(&rig);
    struct gv_reply reply = gv_rig_chat(&rig);
    CU_ASSERT_EQUAL(reply.status, 400);
    CU_ASSERT_STRING_EQUAL(reply.body, "not that!");
    GV_AWAIT(gv_fake_saw_the_end(prefill));
    gv_rig_stop(&rig);
}

/* ---- what a pair cannot serve ---- */

static void start_pair(const char *protocol, gv_fake_fn answer)
{
    init_pair(answer, gv_fake_hello);
    rig.config.pd_protocol = (char *)(uintptr_t)protocol;
    gv_rig_start(&rig);
}

static void several_samples_of_a_prompt_are_refused_by_sglang_pairs(void)
{
    static const struct {
        const char *path;
        const char *body;
        int status;
    } rows[] = {
        {CHAT, "{\"model\":\"m\",\"n\":2,\"messages\":[]}", 400},
        {"/generate", "{\"text\":\"a\",\"sampling_params\":{\"n\":3}}", 400},
        {"/generate", "{\"text\":[\"a\",\"b\"],\"sampling_params\":[{\"n\":2},{\"n\":2}]}", 400},
        {"/generate", "{\"text\":[\"a\",\"b\"],\"sampling_params\":[{\"n\":1},null]}", 200},
        {"/v1/completions", "{\"prompt\":\"a\",\"n\":\"2\"}", 400},
        {CHAT, "{\"model\":\"m\",\"n\":1,\"messages\":[]}", 200},
        {CHAT, "{\"model\":\"m\",\"n\":null,\"messages\":[]}", 200},
    };
    start_pair("sglang", gv_fake_hello);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", rows[i].path, NULL, rows[i].body);
        CU_ASSERT_EQUAL(reply.status, rows[i].status);
        CU_ASSERT_EQUAL(strstr(reply.body, "'n' must be 1") != NULL, rows[i].status == 400);
    }
    gv_rig_stop(&rig);
}

GV_FAKE_REPLY(reply_unfinished,
              "HTTP/1.1 200 OK\r\nContent-Length: 66\r\n\r\n"
              "{\"choices\":[{\"finish_reason\":\"length\"}],\"kv_transfer_params\":null}")

GV_FAKE_REPLY(reply_finished, "HTTP/1.1 200 OK\r\nContent-Length: 38\r\n\r\n"
                              "{\"choices\":[{\"finish_reason\":\"stop\"}]}")

/* Decode may have to compute the prompt a second time, which nobody would notice. Where the first
 * token ends the answer there is nothing to hand over, and workers with a common store need no
 * parameters. */
static void prefill_that_hands_nothing_over_is_logged(void)
{
    static const struct {
        const char *protocol;
        gv_fake_fn prefill;
        int logged;
    } rows[] = {
        {"vllm", reply_finished, 0},
        {"vllm-store", reply_unfinished, 0},
        {"vllm", reply_unfinished, 1},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        gv_capture_open();
        start_pair(rows[i].protocol, rows[i].prefill);
        struct gv_reply reply = gv_rig_chat(&rig);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_EQUAL(atomic_load(&decode->request_count), 1);
        gv_rig_stop(&rig);
        GV_AWAIT_THAT(gv_capture_lines("pair.lost_prefill", "vllm-store", ""), ==, rows[i].logged);
        gv_capture_close();
    }
}

/* ---- Mooncake ---- */

GV_FAKE_REPLY(reply_engines, "HTTP/1.1 200 OK\r\nContent-Length: 47\r\n\r\n"
                             "{\"0\":{\"engine_id\":\"engine-7\",\"worker_addr\":{}}}")

/* Returns the bootstrap service. */
static struct gv_fake *start_mooncake(gv_fake_fn answer)
{
    static char protocol[] = "vllm-mooncake";
    gv_rig_init(&rig);
    prefill = gv_fake_start(reply_unfinished);
    struct gv_fake *bootstrap = gv_fake_start(answer);
    gv_rig_add_prefill(&rig, prefill->url, bootstrap->port);
    decode = gv_rig_add_fake_as(&rig, gv_fake_hello, GV_POOL_DECODE, GV_WORKER_READY);
    rig.config.pd_disaggregation = 1;
    rig.config.pd_protocol = protocol;
    gv_rig_start(&rig);
    return bootstrap;
}

static void mooncake_decode_learns_which_engine_has_the_cache(void)
{
    char text[400];
    struct gv_fake *bootstrap = start_mooncake(reply_engines);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(gv_rig_chat_status(&rig), 200);
        CU_ASSERT(gv_fake_was_sent(bootstrap, "GET /query HTTP/1.1"));
        pthread_mutex_lock(&prefill->lock);
        const char *id = strstr(prefill->request, "\"transfer_id\":\"gv-");
        snprintf(text, sizeof text, "%.34s", id != NULL ? id : "no transfer id");
        pthread_mutex_unlock(&prefill->lock);
        CU_ASSERT(gv_fake_was_sent(prefill, "\"do_remote_decode\":true"));
        CU_ASSERT(gv_fake_was_sent(decode, text));
        CU_ASSERT(gv_fake_was_sent(decode, "\"do_remote_prefill\":true"));
        CU_ASSERT(gv_fake_was_sent(decode, "\"remote_engine_id\":\"engine-7\""));
        snprintf(text, sizeof text, "\"remote_bootstrap_addr\":\"%s\"", bootstrap->url);
        CU_ASSERT(gv_fake_was_sent(decode, text));
    }
    gv_rig_stop(&rig);
}

static void silent_mooncake_bootstrap_service_is_named_in_the_error(void)
{
    start_mooncake(gv_fake_busy);
    struct gv_reply reply = gv_rig_chat(&rig);
    GV_ASSERT_REPLY(reply, 502, "bootstrap service of worker");
    CU_ASSERT_EQUAL(atomic_load(&decode->request_count), 0);
    gv_rig_stop(&rig);
}

static void disconnect_while_the_bootstrap_service_is_asked_leaves_nothing(void)
{
    struct gv_fake *bootstrap = start_mooncake(gv_fake_never);
    int fd = gv_talk_post(rig.port, CHAT, GV_RIG_BODY);
    GV_AWAIT_THAT(atomic_load(&bootstrap->request_count), >, 0);
    close(fd);
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    gv_rig_stop(&rig);
}

GV_SUITE("integration/pair", GV_CASE(both_legs_get_the_same_new_bootstrap_room_and_decode_answers),
         GV_CASE(failed_prefill_cancels_decode_and_gets_prefill_failed),
         GV_CASE(response_400_of_prefill_is_relayed),
         GV_CASE(several_samples_of_a_prompt_are_refused_by_sglang_pairs),
         GV_CASE(prefill_that_hands_nothing_over_is_logged),
         GV_CASE(mooncake_decode_learns_which_engine_has_the_cache),
         GV_CASE(silent_mooncake_bootstrap_service_is_named_in_the_error),
         GV_CASE(disconnect_while_the_bootstrap_service_is_asked_leaves_nothing),
         GV_CASE(response_400_of_decode_is_relayed_and_cancels_prefill))

/*
 * test_continuation_workers.c - streamed answers leave a worker that is being removed, and go on
 * when the decode worker of a pair dies.
 */
#include "continuation_fixture.h"

#define WORDS 6

static void set_state(const char *url, enum gv_worker_state state)
{
    CU_ASSERT_EQUAL(gv_registry_set_state(rig.registry, gv_slice_text(url), state, "", 1), GV_OK);
}

/* The engine stalls after two words, and its worker is removed meanwhile. */
static void stream_leaves_a_worker_that_is_removed_after_the_drain_timeout(void)
{
    static const struct failure stall = {.after = 3, .stalls = true};
    char seen[BODY_BYTES];
    begin(ENGINE_CHAT);
    rig.config.drain_timeout_ms = 300;
    gv_rig_start(&rig);
    expect_failures(&stall, 1);
    int fd = open_stream(100);
    uint64_t began_ms = gv_test_now_ms();
    set_state(gv_fakes[atomic_load(&first_engine)].url, GV_WORKER_DRAINING);
    GV_AWAIT_THAT(atomic_load(&request_count), ==, 2);
    GV_ASSERT_THAT(gv_test_now_ms() - began_ms, >=, 300);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "[DONE]", seen, sizeof seen));
    GV_ASSERT_CONTAINS(seen, " w2");
    GV_ASSERT_CONTAINS(seen, " w5");
    GV_ASSERT_LACKS(seen, "\"role\"");
    close(fd);
    gv_rig_stop(&rig);
}

static void stream_stays_at_a_removed_worker_while_there_is_no_other(void)
{
    static const struct failure stall = {.after = 3, .stalls = true};
    char seen[BODY_BYTES];
    begin(ENGINE_CHAT);
    rig.config.drain_timeout_ms = 0;
    gv_rig_start(&rig);
    expect_failures(&stall, 1);
    int fd = open_stream(100);
    int first = atomic_load(&first_engine);
    set_state(gv_fakes[1 - first].url, GV_WORKER_NOT_READY);
    set_state(gv_fakes[first].url, GV_WORKER_DRAINING);
    gv_test_outlast_ms(400);
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    set_state(gv_fakes[1 - first].url, GV_WORKER_READY);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "[DONE]", seen, sizeof seen));
    GV_ASSERT_CONTAINS(seen, " w5");
    close(fd);
    gv_rig_stop(&rig);
}

/* ---- pairs ---- */

static bool prefill_reply(struct gv_fake *fake, int fd)
{
    static const char answer[] = "{\"choices\":[{\"finish_reason\":\"length\"}],"
                                 "\"kv_transfer_params\":{\"do_remote_prefill\":true}}";
    (void)fake;
    gv_fake_answer(fd, 200, answer);
    return true;
}

/* The engines are decode workers, and `prefill` serves both. */
static void check_pair(const char *protocol, bool skips_prefill)
{
    static char undisturbed[BODY_BYTES];
    static char copy[32];
    begin(ENGINE_CHAT);
    struct gv_fake *prefill = gv_fake_start(prefill_reply);
    for (int i = 0; i < ENGINES; i++) {
        replace_engine(i, "sglang", GV_POOL_DECODE);
    }
    add_engine(prefill->url, "sglang", GV_POOL_PREFILL);
    snprintf(copy, sizeof copy, "%s", protocol);
    rig.config.pd_disaggregation = 1;
    rig.config.pd_protocol = copy;
    rig.config.pd_skip_prefill_tokens = skips_prefill ? 2048 : 0;
    gv_rig_start(&rig);
    for (int after = 2; after <= 1 + WORDS; after++) {
        struct failure failure = {.after = after, .partial_bytes = 50};
        expect_failures(&failure, 1);
        struct gv_reply reply =
            ask(WORDS,
                "\"stream_options\":{\"include_usage\":true},\"cache_salt\":\"to fill a block\",");
        put_undisturbed(atomic_load(&first_engine), WORDS, true, undisturbed);
        CU_ASSERT_TRUE(reply.whole);
        CU_ASSERT_STRING_EQUAL(reply.body, undisturbed);
        GV_AWAIT(gv_rig_is_unloaded(&rig));
        CU_ASSERT_EQUAL(atomic_load(&request_count), 2);
    }
    if (strcmp(protocol, "vllm") == 0) { /* else decode may be done before prefill has read */
        CU_ASSERT_EQUAL(atomic_load(&prefill->request_count),
                        skips_prefill ? 1 + WORDS : 2 * WORDS);
        CU_ASSERT_TRUE(gv_fake_was_sent(prefill, "continue_final_message"));
    }
    gv_rig_stop(&rig);
}

static void pair_of_sglang_continues_when_its_decode_worker_dies(void)
{
    check_pair("sglang", false);
}

static void pair_of_vllm_continues_when_its_decode_worker_dies(void)
{
    check_pair("vllm", false);
}

static void pair_of_vllm_continues_what_a_decode_worker_began_alone(void)
{
    check_pair("vllm", true);
}

GV_SUITE("integration/continuation_workers",
         GV_CASE(stream_leaves_a_worker_that_is_removed_after_the_drain_timeout),
         GV_CASE(stream_stays_at_a_removed_worker_while_there_is_no_other),
         GV_CASE(pair_of_sglang_continues_when_its_decode_worker_dies),
         GV_CASE(pair_of_vllm_continues_what_a_decode_worker_began_alone),
         GV_CASE(pair_of_vllm_continues_when_its_decode_worker_dies))

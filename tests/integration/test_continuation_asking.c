/*
 * test_continuation_asking.c - the questions to the next worker (inquiry_calls.h), when that worker
 * is slow, refuses or knows nothing of them.
 */
#include "continuation_fixture.h"

#define WORDS     6
#define REASONING DELTA("\"reasoning\":\"hm\"")
#define REQUEST                                                                                    \
    "{\"model\":\"m\",\"stream\":true,\"temperature\":0,\"max_tokens\":6,\"messages\":[{\"role\":" \
    "\"user\",\"content\":\"talk\"}]}"

static void begin_as(const char *runtime, enum tokenizer behaviour)
{
    begin(ENGINE_CHAT);
    tokenizer = behaviour;
    for (int i = 0; i < ENGINES; i++) {
        replace_engine(i, runtime, GV_POOL_REGULAR);
    }
}

static struct gv_fake *next_engine(void)
{
    return &gv_fakes[1 - atomic_load(&first_engine)];
}

static void worker_that_has_no_way_is_not_sent_the_request_and_keeps_its_breaker_closed(void)
{
    begin_as("vllm", TOKENIZER_MISSING);
    rig.config.cb_failure_threshold = 1;
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 1, .says = REASONING}, 1);
    struct gv_reply reply =
        gv_talk_ask(rig.port, "POST", CHAT, "Authorization: Bearer of-the-client\r\n",
                    "{\"model\":\"m\",\"stream\":true,\"messages\":[{\"role\":\"user\"}]}");
    CU_ASSERT_TRUE(reply.is_cut);
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    CU_ASSERT_TRUE(gv_fake_was_sent(next_engine(), "POST /tokenize "));
    CU_ASSERT_TRUE(gv_fake_was_sent(next_engine(), "Bearer of-the-client"));
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, next_engine()->url), GV_BREAKER_CLOSED);
    GV_ASSERT_REPLY(reply, 200, "(reason: reasoning)");
    gv_rig_stop(&rig);
}

static void question_that_is_not_answered_in_time_is_a_failure_of_its_worker(void)
{
    begin_as("vllm", TOKENIZER_STALLS);
    rig.config.first_byte_timeout_ms = 700;
    rig.config.retry_max = 2;
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 1, .says = REASONING}, 1);
    struct gv_reply reply = ask(WORDS, "");
    CU_ASSERT_TRUE(reply.is_cut);
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    GV_AWAIT(gv_fake_saw_the_end(next_engine()) && gv_rig_is_unloaded(&rig));
    gv_rig_stop(&rig);
}

static int questions_until_the_cut(enum tokenizer behaviour)
{
    begin_as("vllm", behaviour);
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 1, .says = REASONING}, 1);
    CU_ASSERT_TRUE(ask(WORDS, "").is_cut);
    gv_rig_stop(&rig);
    return atomic_load(&tokenize_count);
}

static void question_that_gets_a_500_is_tried_as_often_as_a_request(void)
{
    int once = questions_until_the_cut(TOKENIZER_MISSING);
    int repeated = questions_until_the_cut(TOKENIZER_FAILS);
    GV_ASSERT_THAT(once, >, 0);
    CU_ASSERT_EQUAL(repeated, once * (int)rig.config.retry_max);
}

static void question_ends_when_its_client_leaves(void)
{
    begin_as("vllm", TOKENIZER_STALLS);
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 1, .says = REASONING}, 1);
    int fd = gv_talk_post(rig.port, CHAT, REQUEST);
    GV_AWAIT_THAT(atomic_load(&tokenize_count), ==, 1);
    gv_talk_reset(fd);
    GV_AWAIT(gv_fake_saw_the_end(next_engine()) && gv_rig_is_unloaded(&rig));
    gv_rig_stop(&rig);
}

static void worker_that_refuses_a_way_is_asked_in_the_next(void)
{
    static char undisturbed[BODY_BYTES];
    begin_as("dynamo", TOKENIZER_MISSING);
    gv_rig_start(&rig);
    expect_failures((const struct failure[]){{.after = 3}, {.status = "400 Bad Request"}}, 2);
    struct gv_reply reply = ask(WORDS, "\"temperature\":0,");
    put_undisturbed(atomic_load(&first_engine), WORDS, false, undisturbed);
    CU_ASSERT_STRING_EQUAL(reply.body, undisturbed);
    CU_ASSERT_EQUAL(atomic_load(&request_count), 3);
    CU_ASSERT_FALSE(gv_fake_was_sent(next_engine(), "continue_final_message"));
    gv_rig_stop(&rig);
}

/* A replay might differ, and the drained worker may still end the answer. */
static void answer_stays_at_a_drained_worker_if_the_trial_fails(void)
{
    char text[1024];
    begin_as("vllm", TOKENIZER_MISSING);
    rig.config.drain_timeout_ms = 0;
    gv_rig_start(&rig);
    expect_failures(&(struct failure){.after = 1, .says = REASONING, .stalls = true}, 1);
    int fd = gv_talk_post(rig.port, CHAT, REQUEST);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "hm", text, sizeof text));
    struct gv_fake *first = &gv_fakes[atomic_load(&first_engine)];
    CU_ASSERT_EQUAL(gv_registry_remove(rig.registry, gv_slice_text(first->url)), GV_OK);
    GV_AWAIT_THAT(atomic_load(&tokenize_count), ==, 1);
    CU_ASSERT_FALSE(gv_test_await(gv_fake_saw_the_end, first, 1300)); /* beyond the next try */
    CU_ASSERT_EQUAL(atomic_load(&request_count), 1);
    CU_ASSERT_EQUAL(atomic_load(&tokenize_count), 1);
    close(fd);
    gv_rig_stop(&rig);
}

GV_SUITE("continuation/asking",
         GV_CASE(worker_that_has_no_way_is_not_sent_the_request_and_keeps_its_breaker_closed),
         GV_CASE(question_that_is_not_answered_in_time_is_a_failure_of_its_worker),
         GV_CASE(question_that_gets_a_500_is_tried_as_often_as_a_request),
         GV_CASE(question_ends_when_its_client_leaves),
         GV_CASE(worker_that_refuses_a_way_is_asked_in_the_next),
         GV_CASE(answer_stays_at_a_drained_worker_if_the_trial_fails))

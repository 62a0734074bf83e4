/*
 * test_pair_blame.c - pairs in which a KV cache cannot be handed over, and the other worker says
 * so. One proxy, and pools of fake workers.
 */
#include "grapevine/base/prng.h"
#include "proxy/pd/blame_rules.h"
#include "support/harness.h"

#define FIRST_PORT  1000 /* the bootstrap port of a prefill worker is this and its place */
#define WORKERS_MAX 5
#define THRESHOLD   3
#define NONE        (-1)

static atomic_int broken; /* place among the fakes of the rig */
static atomic_int failure_count;
static bool is_streamed;

static int place_of(const struct gv_fake *fake)
{
    return (int)(fake - gv_fakes);
}

static bool reply_prefill(struct gv_fake *fake, int fd)
{
    char body[96];
    snprintf(body, sizeof body, "{\"kv_transfer_params\":{\"bootstrap_port\":%d}}",
             FIRST_PORT + place_of(fake));
    gv_fake_answer_json(fd, body);
    return true;
}

/* As SGLang does; a stream has status 200. */
static bool fail(struct gv_fake *fake, int fd)
{
    if (gv_fake_body_has(fake, "hang")) {
        return gv_fake_never(fake, fd);
    }
    if (gv_fake_was_sent(fake, "\"stream\":true")) {
        gv_fake_say(fd, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"
                        "data: {\"error\": {\"message\": \"Decode handshake failed\", "
                        "\"code\": 500}}\n\ndata: [DONE]\n\n");
        return false;
    }
    gv_fake_answer(fd, 500, "{\"message\":\"Decode handshake failed\"}");
    return true;
}

static bool reply_decode(struct gv_fake *fake, int fd)
{
    char port[16];
    gv_fake_number(fake, "\"bootstrap_port\":", port, sizeof port);
    int at = atomic_load(&broken);
    if (at == place_of(fake) || at == strtol(port, NULL, 10) - FIRST_PORT ||
        gv_fake_was_sent(fake, "poison")) {
        atomic_fetch_add(&failure_count, 1);
        return fail(fake, fd);
    }
    return gv_fake_hello(fake, fd);
}

static void init(const char *protocol, int prefills, int decodes, int broken_place)
{
    gv_rig_init(&rig);
    for (int i = 0; i < prefills; i++) {
        gv_rig_add_prefill(&rig, gv_fake_start(reply_prefill)->url, FIRST_PORT + i);
    }
    for (int i = 0; i < decodes; i++) {
        gv_rig_add_fake_as(&rig, reply_decode, GV_POOL_DECODE, GV_WORKER_READY);
    }
    rig.config.pd_disaggregation = 1;
    rig.config.pd_protocol = (char *)(uintptr_t)protocol;
    rig.config.cb_failure_threshold = THRESHOLD;
    atomic_store(&broken, broken_place);
    atomic_store(&failure_count, 0);
    is_streamed = false;
}

static int ask(const char *text, int number)
{
    char body[128];
    snprintf(body, sizeof body, "{\"model\":\"m\",\"stream\":%s,\"prompt\":\"%d %s\"}",
             is_streamed ? "true" : "false", number, text);
    struct gv_reply reply = gv_talk_ask(rig.port, "POST", "/v1/completions", NULL, body);
    return strstr(reply.body, "handshake failed") != NULL ? 500 : reply.status;
}

static bool is_open(int place)
{
    return gv_rig_breaker(&rig, gv_fakes[place].url) == GV_BREAKER_OPEN;
}

static void only_this_breaker_is_open(int place)
{
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    for (int i = 0; i < (int)gv_fake_count; i++) {
        CU_ASSERT_EQUAL(is_open(i), i == place);
    }
}

/* Which worker a prompt gets depends on the ports of the fakes, so the number of requests varies.
 */
static void the_worker_that_prevents_the_handover_is_avoided_and_its_partner_is_not(void)
{
    for (uint64_t seed = 0; seed < 16; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        bool is_prefill = seed % 2 == 0;
        int own = 2 + (int)(gv_prng_next(&prng) % 3);
        int others = 1 + (int)(gv_prng_next(&prng) % (uint64_t)(WORKERS_MAX - own));
        int place = (int)(gv_prng_next(&prng) % (uint64_t)own) + (is_prefill ? 0 : others);
        init(seed % 4 < 2 ? "sglang" : "vllm", is_prefill ? own : others, is_prefill ? others : own,
             place);
        is_streamed = seed % 8 >= 4;
        gv_rig_start(&rig);
        int number = 0;
        while (!is_open(place) && number < 500) {
            CU_ASSERT_EQUAL_FATAL(ask("hello", number++), 200);
        }
        int failures = atomic_load(&failure_count);
        /* Three may be put down to nobody: the first, and both of a request that meets the same
         * pair again and tells the two apart. From then on the broken worker has failed more often
         * than any partner. While it has a partner that it has not met, a failure may also be put
         * down to different versions, until gv_blame_may_excuse() ends that. */
        GV_ASSERT_THAT(failures, <=, THRESHOLD + (others == 1 ? 3 : GV_BLAME_WEIGHT_MAX - 1));
        for (int i = 0; i < 8; i++) {
            CU_ASSERT_EQUAL(ask("hello", number++), 200);
        }
        CU_ASSERT_EQUAL(atomic_load(&failure_count), failures);
        only_this_breaker_is_open(place);
        gv_rig_stop(&rig);
    }
}

static void a_decode_worker_that_waits_in_vain_is_not_blamed(void)
{
    init("sglang", 2, 1, 0);
    rig.config.decode_first_byte_ms = 1000;
    rig.config.cb_failure_threshold = 1;
    gv_rig_start(&rig);
    for (int number = 0; atomic_load(&failure_count) == 0 && number < 500; number++) {
        CU_ASSERT_EQUAL(ask("hang", number), 200);
    }
    only_this_breaker_is_open(0);
    gv_rig_stop(&rig);
}

static void without_retries_the_prefill_worker_is_avoided_too(void)
{
    init("vllm", 2, 1, 0);
    rig.config.disable_retries = 1;
    gv_rig_start(&rig);
    for (int number = 0; !is_open(0) && number < 500; number++) {
        (void)ask("hello", number);
    }
    CU_ASSERT_EQUAL(atomic_load(&failure_count), THRESHOLD);
    only_this_breaker_is_open(0);
    gv_rig_stop(&rig);
}

/* The prefill worker answers its trial requests well; only decode knows better. */
static void a_prefill_worker_on_trial_is_judged_by_the_handover(void)
{
    init("vllm", 2, 1, 0);
    rig.config.cb_timeout_ms = 1;
    rig.config.cb_success_threshold = 1;
    gv_rig_start(&rig);
    int number = 0;
    while (atomic_load(&failure_count) < THRESHOLD + 4 && number < 100000) {
        CU_ASSERT_EQUAL_FATAL(ask("hello", number++), 200);
    }
    only_this_breaker_is_open(0);
    atomic_store(&broken, NONE);
    GV_AWAIT(ask("hello", number++) == 200 &&
             gv_rig_breaker(&rig, gv_fakes[0].url) == GV_BREAKER_CLOSED);
    gv_rig_stop(&rig);
}

static void requests_that_fail_at_every_pair_open_no_breaker(void)
{
    init("sglang", 2, 2, NONE);
    rig.config.retry_max = 100;
    rig.config.retry_budget_ratio = 4;
    gv_rig_start(&rig);
    for (int i = 0; i < 2 * THRESHOLD; i++) {
        CU_ASSERT_EQUAL(ask("poison", i), 500);
        CU_ASSERT_EQUAL(atomic_load(&failure_count), 4 * (i + 1)); /* each pair once */
    }
    only_this_breaker_is_open(NONE);
    gv_rig_stop(&rig);
}

GV_SUITE("integration/pair_blame",
         GV_CASE(the_worker_that_prevents_the_handover_is_avoided_and_its_partner_is_not),
         GV_CASE(a_decode_worker_that_waits_in_vain_is_not_blamed),
         GV_CASE(without_retries_the_prefill_worker_is_avoided_too),
         GV_CASE(a_prefill_worker_on_trial_is_judged_by_the_handover),
         GV_CASE(requests_that_fail_at_every_pair_open_no_breaker))

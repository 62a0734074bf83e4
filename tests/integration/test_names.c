/*
 * test_names.c - what engines get when a rule applies to the name of a model, and when a request
 * moves to another model.
 */
#include "grapevine/proxy/explain.h"
#include "grapevine/proxy/unserved.h"
#include "grapevine/routing/names/names.h"
#include "support/packing.h"
#include "waiting_fixture.h"

#define LONG "a-model-with-a-long-name"

static struct gv_fake *serve(struct gv_fake *fake, const char *model)
{
    CU_ASSERT_EQUAL(gv_registry_set_models(rig.registry, gv_slice_text(fake->url), &model, 1),
                    GV_OK);
    gv_rig_set_state(&rig, fake->url, GV_WORKER_READY);
    return fake;
}

static struct gv_fake *add_model(const char *model)
{
    return serve(add_engine(GV_POOL_REGULAR), model);
}

static void set_rule(struct gv_name_rule rule)
{
    struct gv_names *names;
    CU_ASSERT_EQUAL_FATAL(gv_names_new(&rule, 1, &names), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_names(rig.registry, names), GV_OK);
}

static void set_split(uint32_t first, uint32_t second)
{
    set_rule((struct gv_name_rule){"m", 2, 0, 0, {{"a", first}, {LONG, second}}, {NULL}});
}

static void set_fallback(uint32_t wait_ms)
{
    set_rule((struct gv_name_rule){"m", 0, 1, wait_ms, {{NULL, 0}}, {LONG}});
}

static long fallbacks(void)
{
    return metric("gv_model_name_requests_total", 3, "true");
}

static bool arrives_as(struct gv_fake *fake, const char *path, const char *body, const char *sent)
{
    return gv_talk_status(rig.port, "POST", path, NULL, body) == 200 &&
           gv_fake_was_sent(fake, sent);
}

static void the_engine_gets_the_name_of_its_model_in_every_api(void)
{
    init(0);
    struct gv_fake *other = add_model("m");
    struct gv_fake *fake = add_model(LONG);
    set_split(0, 1);
    start();
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        CU_ASSERT(is_answered(
            POST(.user = i + 1, .api = (enum gv_answers_api)(i / 2), .is_stream = i % 2)));
        CU_ASSERT(gv_fake_was_sent(fake, "\",\"model\":\"" LONG "\",\"stream\":"));
    }
    const char *const paths[] = {"/tokenize", "/v1/messages/count_tokens", "/v1/embeddings",
                                 "/v1/rerank", "/v1/audio/speech"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        CU_ASSERT(arrives_as(fake, paths[i], "{\"model\":\"m\"}", "{\"model\":\"" LONG "\"}"));
    }
    CU_ASSERT(arrives_as(fake, CHAT, "{\"mod\\u0065l\" : \"\\u006d\" }", "l\" : \"" LONG "\" }"));
    CU_ASSERT_EQUAL(
        gv_registry_set_metadata(rig.registry, gv_slice_text(fake->url), NULL, "sglang", 0), GV_OK);
    CU_ASSERT(arrives_as(fake, CHAT, "{\"model\":\"m:x\\\"y\"}", LONG ":x\\u0022y\"}"));
    CU_ASSERT_EQUAL(other->request_count, 0);
    stop();
}

static void an_alias_shares_the_trie_of_its_model(void)
{
    static struct gv_explain explain;
    enum gv_api api = 0;
    init(0);
    (void)add_model("m");
    start();
    CU_ASSERT(is_answered(POST(.user = 1)));
    set_rule((struct gv_name_rule){"x", 2, 0, 0, {{"m", 1}, {"gone", 1000000}}, {NULL}});
    char *body = strdup(body_of((struct ask){.user = 1}));
    strstr(body, "\"m\"")[1] = 'x';
    CU_ASSERT(gv_api_find(gv_slice_text(CHAT), &api));
    CU_ASSERT_EQUAL_FATAL(gv_explain_init(&explain, &rig.shared, api, gv_slice_text(body),
                                          (struct gv_explain_headers){.target = {NULL, 0}}),
                          GV_OK);
    CU_ASSERT_STRING_EQUAL(explain.legs[0].key, "regular::m");
    GV_ASSERT_THAT(explain.legs[0].decision.depth, >=, COLD_BYTES / rig.config.block_bytes);
    CU_ASSERT_STRING_EQUAL(explain.asked_model, "x");
    CU_ASSERT(explain.is_fallback);
    CU_ASSERT_STRING_EQUAL(explain.preferred_model, "gone");
    gv_explain_deinit(&explain);
    free(body);
    stop();
}

static void a_compressed_body_gets_the_name_too(void)
{
    struct gv_buf packed;
    char head[200];
    init(0);
    rig.config.max_unpacked_bytes = 1000;
    struct gv_fake *fake = add_model(LONG);
    set_split(0, 1);
    start();
    gv_buf_init(&packed, GV_MEM_GENERAL, 1000);
    pack(PACK_GZIP, gv_slice_text("{\"model\":\"m\"}"), &packed);
    snprintf(head, sizeof head,
             "POST " CHAT " HTTP/1.1\r\nHost: a\r\nContent-Encoding: gzip\r\n"
             "Content-Length: %zu\r\n\r\n",
             packed.len);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, head) && gv_talk_send(fd, packed.data, packed.len));
    CU_ASSERT(is_answered(fd) && gv_fake_was_sent(fake, "{\"model\":\"" LONG "\"}"));
    gv_buf_deinit(&packed);
    stop();
}

/* Larger ones are passed on while they arrive. */
static void a_form_keeps_its_framing_with_the_new_name(void)
{
    static const char fields[] = "--x\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\nm"
                                 "\r\n--x\r\n";
    static char body[200000];
    init(0);
    rig.config.max_payload_bytes = sizeof body;
    struct gv_fake *fake = serve(gv_rig_add_fake(&rig, gv_fake_ok), LONG);
    set_split(0, 1);
    start();
    for (size_t bytes = 200; bytes < sizeof body; bytes *= 30) {
        char length[64];
        memset(body, 'z', bytes);
        memcpy(body, fields, sizeof fields - 1);
        memcpy(body + bytes - 3, "end", 4);
        CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", "/v1/audio/transcriptions",
                                       "Content-Type: multipart/form-data; boundary=x\r\n", body),
                        200);
        snprintf(length, sizeof length, ": %zu\r\n", bytes - 1 + strlen(LONG));
        CU_ASSERT(gv_fake_was_sent(fake, length) && gv_fake_was_sent(fake, "zend"));
        CU_ASSERT(gv_fake_was_sent(fake, "\r\n\r\n" LONG "\r\n--x"));
    }
    stop();
}

static void a_side_without_workers_loses_nothing_unless_the_other_has_weight_0(void)
{
    init(0);
    struct gv_fake *first = add_model("a");
    struct gv_fake *second = add_model(LONG);
    set_split(1, 1);
    start();
    gv_rig_set_state(&rig, first->url, GV_WORKER_DRAINING);
    for (int user = 1; user <= 12; user++) {
        CU_ASSERT(is_answered(POST(.user = user)));
    }
    set_split(1, 0);
    CU_ASSERT_EQUAL(gv_talk_finish(POST(.user = 13)).status, 503);
    CU_ASSERT_EQUAL(second->request_count, 12);
    stop();
}

static void a_routing_key_keeps_different_prompts_on_one_side(void)
{
    init(0);
    struct gv_fake *first = add_model("a");
    (void)add_model(LONG);
    set_split(1, 1);
    start();
    for (int user = 1; user <= 16; user++) {
        CU_ASSERT(is_answered(POST(.user = user, .headers = "X-SMG-Routing-Key: s\r\n")));
    }
    CU_ASSERT_EQUAL(first->request_count % 16, 0);
    stop();
}

static void a_fallback_takes_over_when_the_last_worker_dies_before_output(void)
{
    init(0);
    struct gv_fake *first = add_model("m");
    struct gv_fake *second = add_model(LONG);
    long before = fallbacks();
    CU_ASSERT_EQUAL(gv_metric_register(gv_unserved_family), GV_OK);
    const struct gv_metric *unserved = gv_metric_get(gv_unserved_family, (const char *[]){"m"});
    set_fallback(0);
    start();
    CU_ASSERT(is_answered(POST(.user = 1)));
    CU_ASSERT_EQUAL(last_engine[1], first);
    deeds[2] = DEED_DIE_ONCE;
    CU_ASSERT(is_answered(POST(.user = 2)));
    CU_ASSERT_EQUAL(last_engine[2], second);
    CU_ASSERT(gv_fake_was_sent(second, "\"model\":\"" LONG "\","));
    GV_AWAIT_THAT(fallbacks(), ==, before + 1);
    CU_ASSERT_EQUAL(gv_metric_value(unserved), 1);
    stop();
}

static void a_waiting_request_moves_when_its_model_loses_its_workers(void)
{
    init(0);
    struct gv_fake *first = add_model("m");
    struct gv_fake *second = add_model(LONG);
    limit_concurrent_requests(1);
    set_fallback(GV_NAMES_WAIT_MAX_MS);
    start();
    close_queue();
    int fd = ENQUEUE(.user = 1);
    gv_rig_set_state(&rig, first->url, GV_WORKER_NOT_READY);
    CU_ASSERT(is_answered(fd));
    CU_ASSERT_EQUAL(last_engine[1], second);
    CU_ASSERT_EQUAL(waiting(), 0);
    stop();
}

static void a_fallback_relieves_a_queue_that_is_older_than_its_wait(void)
{
    init(0);
    struct gv_fake *first = add_model("m");
    struct gv_fake *second = add_model(LONG);
    set_fallback(10 * GV_QUEUE_PERIOD_MS + 300); /* a little more than close_queue() has */
    start();
    close_queue();
    CU_ASSERT(is_answered(POST(.user = 1)));
    CU_ASSERT_EQUAL(last_engine[1], second);
    set_fallback(1000);
    close_queue();
    CU_ASSERT(is_answered(POST(.user = 2)));
    CU_ASSERT_EQUAL(last_engine[2], second);
    open_queue();
    CU_ASSERT(is_answered(POST(.user = 3)));
    CU_ASSERT_EQUAL(last_engine[3], first);
    stop();
}

/* With the protocol of vLLM, "stream" is among the members that are taken out for a pair. */
static void a_request_moves_between_a_pair_and_a_single_worker(void)
{
    for (int i = 0; i < 4; i++) {
        bool is_pair_first = i % 2 == 0;
        init(0);
        rig.config.pd_protocol = i < 2 ? "vllm" : "sglang";
        struct gv_fake *prefill =
            serve(gv_rig_add_fake_as(&rig, gv_fake_ok, GV_POOL_PREFILL, GV_WORKER_READY),
                  is_pair_first ? "m" : LONG);
        struct gv_fake *decode = serve(add_engine(GV_POOL_DECODE), is_pair_first ? "m" : LONG);
        struct gv_fake *single = add_model(is_pair_first ? LONG : "m");
        set_fallback(0);
        start();
        deeds[1] = DEED_DIE_ONCE;
        CU_ASSERT(is_answered(POST(.user = 1, .is_stream = true)));
        struct gv_fake *last = is_pair_first ? single : decode;
        CU_ASSERT_EQUAL(last_engine[1], last);
        CU_ASSERT(gv_fake_was_sent(last, "\"model\":\"" LONG "\""));
        CU_ASSERT(gv_fake_was_sent(last, "\"stream\":true"));
        /* With the protocol of SGLang, the answer can come before the prefill worker has read. */
        GV_AWAIT(is_pair_first || gv_fake_was_sent(prefill, "\"model\":\"" LONG "\""));
        stop();
    }
}

GV_SUITE("names", GV_CASE(the_engine_gets_the_name_of_its_model_in_every_api),
         GV_CASE(an_alias_shares_the_trie_of_its_model),
         GV_CASE(a_compressed_body_gets_the_name_too),
         GV_CASE(a_form_keeps_its_framing_with_the_new_name),
         GV_CASE(a_side_without_workers_loses_nothing_unless_the_other_has_weight_0),
         GV_CASE(a_routing_key_keeps_different_prompts_on_one_side),
         GV_CASE(a_fallback_takes_over_when_the_last_worker_dies_before_output),
         GV_CASE(a_waiting_request_moves_when_its_model_loses_its_workers),
         GV_CASE(a_fallback_relieves_a_queue_that_is_older_than_its_wait),
         GV_CASE(a_request_moves_between_a_pair_and_a_single_worker))

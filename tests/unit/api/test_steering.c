/*
 * Fields and headers that steer engines are found in every spelling, and nothing else is changed.
 */
#include "grapevine/api/prompt.h"
#include "grapevine/api/steering.h"
#include "grapevine/base/prng.h"
#include "grapevine/http/escape.h"
#include "support/suite.h"
#include <stdio.h>

static const char *const of_pairs[] = {
    "kv_transfer_params",      "ec_transfer_params", "kv_cache_report_mode",   "bootstrap_host",
    "bootstrap_port",          "bootstrap_room",     "bootstrap_pair_key",     "decode_tp_size",
    "data_parallel_rank",      "routed_dp_rank",     "disagg_prefill_dp_rank", "kv_hints",
    "supernode_peer",          "http_worker_ipc",    "encoder_urls",           "encoder_handoff",
    "need_wait_for_mm_inputs", "num_items_assigned", "disaggregated_params"};
#define OF_PAIRS_COUNT (sizeof of_pairs / sizeof of_pairs[0])

/* Is `wanted` left of `body`? NULL: it is refused. The reader of prompts must notice each body that
 * is changed, since only those are cleaned. */
static void expect_left(enum gv_steering steering, const char *body, const char *wanted)
{
    struct gv_buf buf;
    struct gv_buf text;
    struct gv_prompt_reader *reader = NULL;
    struct gv_prompt prompt;
    enum gv_problem problem;
    gv_buf_init(&buf, GV_MEM_BUFFER, 65536);
    gv_buf_init(&text, GV_MEM_BUFFER, 65536);
    CU_ASSERT_EQUAL_FATAL(gv_buf_append_text(&buf, body), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_prompt_reader_new(&reader), GV_OK);
    CU_ASSERT_EQUAL_FATAL(
        gv_prompt_read(reader, GV_API_OTHER, gv_buf_slice(&buf), &text, &prompt, &problem), GV_OK);
    bool is_taken = gv_steering_remove(steering, &buf);
    struct gv_slice left = gv_buf_slice(&buf);
    static uint8_t normal[65536]; /* without blanks and needless escapes */
    size_t len = is_taken ? gv_escape_normalise_value(left, normal, sizeof normal) : 0;
    bool is_right = wanted == NULL ? !is_taken : gv_slice_is(gv_slice_of(normal, len), wanted);
    if (!is_right) {
        printf("%s\nbecame %.*s\n", body, (int)left.len, (const char *)left.data);
    }
    CU_ASSERT_TRUE(is_right);
    if (!prompt.may_steer) {
        CU_ASSERT_PTR_NOT_NULL(left.data);
        CU_ASSERT(gv_slice_is(left, body));
    }
    gv_prompt_reader_free(reader);
    gv_buf_deinit(&text);
    gv_buf_deinit(&buf);
}

static void a_tenant_loses_more_than_the_client_of_a_pair(void)
{
    static const char body[] = "{\"rid\":\"a\",\"id_slot\":0,\"keep_alive\":0,\"kv_hints\":1}";
    expect_left(GV_STEERING_PAIRS, body, "{\"rid\":\"a\",\"id_slot\":0,\"keep_alive\":0}");
    expect_left(GV_STEERING_TENANT, body, "{}");
}

static void names_are_compared_as_go_does(void)
{
    expect_left(GV_STEERING_TENANT,
                "{\"Keep_ALIVE\":0,\"\xe2\x84\xaa"
                "eep_alive\":0,\"\\u212aeep_alive\":0}",
                "{}");
    expect_left(GV_STEERING_TENANT, "{\"id_\xc5\xbflot\":0,\"keep_alive2\":0,\"\":1}",
                "{\"keep_alive2\":0,\"\":1}");
}

static void fields_are_found_where_engines_look_and_nowhere_else(void)
{
    static const char of_a_tool[] =
        "{\"tools\":[{\"parameters\":{\"kv_hints\":1}}],\"prompt\":\"\\\"kv_hints\\\":1\"}";
    expect_left(GV_STEERING_PAIRS, of_a_tool, of_a_tool);
    expect_left(GV_STEERING_PAIRS,
                "{\"parameters\":{\"sampling_params\":[{\"custom_params\":{\"supernode_peer\":1}},"
                "2,[],{}]}}",
                "{\"parameters\":{\"sampling_params\":[{\"custom_params\":{}},2,[],{}]}}");
    static const char deeper[] =
        "{\"parameters\":{\"parameters\":{\"parameters\":{\"parameters\":{\"kv_hints\":1}}}}}";
    expect_left(GV_STEERING_PAIRS, deeper, deeper);
}

static void what_is_not_one_object_is_refused(void)
{
    static const char *const bodies[] = {
        "", " ", "[]", "{", "{\"kv_hints\":1,}", "{\"a\":NaN}", "{} {}", "{\"kv_hints\"}"};
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        expect_left(GV_STEERING_PAIRS, bodies[i], NULL);
    }
}

static void say(struct gv_buf *out, const char *text)
{
    CU_ASSERT_EQUAL_FATAL(gv_buf_append_text(out, text), GV_OK);
}

/* A name with random escapes, and its colon. */
static void say_name(struct gv_prng *prng, const char *name, struct gv_buf *out)
{
    uint64_t escaped_quarters = gv_prng_below(prng, 5);
    say(out, " \"");
    for (; *name != '\0'; name++) {
        bool is_escaped = gv_prng_below(prng, 4) < escaped_quarters;
        CU_ASSERT_EQUAL_FATAL(gv_buf_append_format(out, is_escaped ? "\\u%04X" : "%c", *name),
                              GV_OK);
    }
    say(out, "\"\n: ");
}

/* Write a random object to `body`, and what must be left of it to `left`. */
static void draw_object(struct gv_prng *prng, int depth, struct gv_buf *body, struct gv_buf *left)
{
    static const char *const inner[] = {"sampling_params", "extra_args", "vllm_xargs",
                                        "custom_params"};
    static const char *const values[] = {"1", "\"},\"", "{\"a\":[{}]}", "null"};
    const char *comma = "";
    say(body, "{");
    say(left, "{");
    for (uint64_t i = 0, count = gv_prng_below(prng, 5); i < count; i++) {
        uint64_t kind = gv_prng_below(prng, depth < 3 ? 3 : 2);
        const char *value = values[gv_prng_below(prng, 4)];
        const char *name = kind == 0   ? of_pairs[gv_prng_below(prng, OF_PAIRS_COUNT)]
                           : kind == 1 ? "kept"
                                       : inner[i];
        say(body, i > 0 ? " ," : "");
        say_name(prng, name, body);
        if (kind > 0) {
            CU_ASSERT_EQUAL_FATAL(
                gv_buf_append_format(left, "%s\"%s\":%s", comma, name, kind == 1 ? value : ""),
                GV_OK);
            comma = ",";
        }
        if (kind == 2) {
            draw_object(prng, depth + 1, body, left);
        } else {
            say(body, value);
        }
    }
    say(body, " }");
    say(left, "}");
}

static void random_bodies_lose_their_steering_fields_and_nothing_else(void)
{
    for (uint64_t seed = 1; seed <= 1000; seed++) {
        struct gv_prng prng;
        struct gv_buf both[2];
        gv_prng_init(&prng, seed);
        gv_buf_init(&both[0], GV_MEM_BUFFER, 65536);
        gv_buf_init(&both[1], GV_MEM_BUFFER, 65536);
        draw_object(&prng, 0, &both[0], &both[1]);
        static char texts[2][65536];
        for (size_t i = 0; i < 2; i++) {
            CU_ASSERT_TRUE(gv_slice_copy_text(gv_buf_slice(&both[i]), texts[i], sizeof texts[i]));
        }
        expect_left(GV_STEERING_PAIRS, texts[0], texts[1]);
        gv_buf_deinit(&both[0]);
        gv_buf_deinit(&both[1]);
    }
}

static void headers_are_known_by_their_beginning(void)
{
    static const char *const names[] = {"X-Override-Rid",       "x-override-of-a-later-version",
                                        "X-Data-Parallel-Rank", "x-sgl-supernode-peer",
                                        "x-body-compressed",    "x-prefiller-host-port"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        CU_ASSERT_TRUE(gv_steering_has_header(GV_STEERING_PAIRS, gv_slice_text(names[i])));
        CU_ASSERT_FALSE(gv_steering_has_header(GV_STEERING_NONE, gv_slice_text(names[i])));
    }
    CU_ASSERT_FALSE(gv_steering_has_header(GV_STEERING_TENANT, gv_slice_text("x-override")));
    CU_ASSERT_FALSE(gv_steering_has_header(GV_STEERING_TENANT, gv_slice_text("x-smg-routing-key")));
}

static void an_object_is_suspected_in_every_encoding(void)
{
    CU_ASSERT_TRUE(gv_steering_may_be_object(gv_slice_of("\0\0\xfe\xff\0\0\0 \0\0\0{", 12)));
    CU_ASSERT_TRUE(gv_steering_may_be_object(gv_slice_text("\r\n\t ")));
    CU_ASSERT_FALSE(gv_steering_may_be_object(gv_slice_text("")));
    CU_ASSERT_FALSE(gv_steering_may_be_object(gv_slice_text("--{")));
    CU_ASSERT_FALSE(gv_steering_may_be_object(gv_slice_of("\0\0\0\0{", 5)));
    CU_ASSERT_FALSE(gv_steering_may_be_object(gv_slice_of("\0\0\0 ftyp", 8)));
}

static void the_field_of_a_form_is_found_wherever_it_is_cut(void)
{
    static const char *const forms[] = {"vllm_xarg v vllm_xar_s", "vllm_vvllm_xargs\""};
    for (size_t i = 0; i < 2; i++) {
        for (size_t cut = 0; cut <= strlen(forms[i]); cut++) {
            uint8_t matched = 0;
            (void)gv_steering_is_in_form(gv_slice_of(forms[i], cut), &matched);
            CU_ASSERT_EQUAL(gv_steering_is_in_form(gv_slice_text(forms[i] + cut), &matched),
                            i == 1);
        }
    }
}

GV_SUITE("api/steering", GV_CASE(a_tenant_loses_more_than_the_client_of_a_pair),
         GV_CASE(names_are_compared_as_go_does),
         GV_CASE(fields_are_found_where_engines_look_and_nowhere_else),
         GV_CASE(what_is_not_one_object_is_refused),
         GV_CASE(random_bodies_lose_their_steering_fields_and_nothing_else),
         GV_CASE(headers_are_known_by_their_beginning),
         GV_CASE(an_object_is_suspected_in_every_encoding),
         GV_CASE(the_field_of_a_form_is_found_wherever_it_is_cut))

/*
 * Extraction of model, options and canonical prompt from request bodies.
 */
#include "unit/api/prompt_fixture.h"

static void refuses(enum gv_api api, const char *body, enum gv_problem problem)
{
    struct fixture f = fixture_new(4096);
    read_bytes(&f, api, gv_slice_text(body));
    if (f.err != GV_EINVAL || f.problem != problem) {
        printf("got %s (%s): %s\n", gv_problem_code(f.problem), gv_err_name(f.err), body);
    }
    CU_ASSERT_EQUAL(f.err, GV_EINVAL);
    CU_ASSERT_EQUAL(f.problem, problem);
    CU_ASSERT_EQUAL(f.text.len, 0);
    fixture_free(&f);
}

static void a_chat_is_in_the_order_of_its_template(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"model\":\"m\",\"messages\":[{\"role\":\"system\",\"content\":\"be brief\"},"
              "{\"role\":\"user\",\"content\":\"hi\\n\\\"you\\\"\"}],\"stream\":true,"
              "\"max_tokens\":7}");
    expect(&f, "GsystemNbe briefGuserNhi\\n\\\"you\\\"");
    CU_ASSERT(gv_slice_is(f.prompt.model, "m"));
    CU_ASSERT(f.prompt.stream);
    CU_ASSERT(f.prompt.records);
    CU_ASSERT_FALSE(f.prompt.logprobs);
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    CU_ASSERT_EQUAL(f.prompt.max_tokens, 7);
    fixture_free(&f);
}

static void the_order_of_fields_does_not_matter(void)
{
    static const char canonical[] = "A/l"
                                    "Bs"
                                    "C[{\"t\":1}]"
                                    "GuserNhi"
                                    "GassistantShmNyo"
                                    "T[1]";
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"lora_path\":\"/l\",\"cache_salt\":\"s\",\"tools\":[{\"t\": 1}],\"messages\":["
              "{\"role\":\"user\",\"content\":\"hi\"},{\"role\":\"assistant\",\"content\":\"yo\","
              "\"reasoning_content\":\"hm\",\"tool_calls\":[1]}]}");
    expect(&f, canonical);
    read_text(
        &f, GV_API_CHAT,
        "{ \"messages\" : [ {\"content\": \"hi\" , \"role\": \"user\"}, {\"tool_calls\": [1] ,"
        "\"content\":\"yo\",\"reasoning_content\":\"hm\",\"role\":\"assistant\"} ] , "
        "\"tools\": [{\"t\": 1}] , \"cache_salt\":\"s\",\"lora_path\":\"/l\"}");
    expect(&f, canonical);
    fixture_free(&f);
}

static void content_parts_keep_their_order(void)
{
    struct fixture f = fixture_new(1 << 16);
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[{\"role\":\"user\",\"content\":["
              "{\"type\":\"text\",\"text\":\"a\"},"
              "{\"type\":\"image_url\",\"image_url\":{\"detail\":\"low\",\"url\":\"http://i\"}},"
              "{\"image_url\":\"http://j\",\"type\":\"image_url\"},"
              "{\"type\":\"input_audio\",\"input_audio\":{\"data\":\"xy\"}},"
              "{\"type\":\"video_url\",\"video_url\":{\"url\":\"v\"}},\"b\"]}]}");
    expect(&f, "GuserNaOhttp://iOhttp://jP{\"data\":\"xy\"}Qvideo_urlR{\"url\":\"v\"}Nb");
    fixture_free(&f);
}

static void a_message_without_content_still_counts(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[{\"role\":\"assistant\",\"content\":null,\"tool_calls\":[{}]},"
              "{\"role\":\"tool\",\"tool_call_id\":\"c\",\"name\":\"n\",\"content\":\"42\"},{}]}");
    expect(&f, "GassistantT[{}]GtoolN42UcVnG");
    fixture_free(&f);
}

static void different_requests_have_different_canonical_prompts(void)
{
    static const char *const bodies[] = {
        "{\"messages\":[{\"role\":\"user\",\"content\":\"ab\"}]}",
        "{\"messages\":[{\"role\":\"user\",\"content\":[\"a\",\"b\"]}]}",
        "{\"messages\":[{\"role\":\"usera\",\"content\":\"b\"}]}",
        "{\"messages\":[{\"role\":\"user\",\"content\":\"a\"},{\"role\":\"b\"}]}",
        "{\"messages\":[{\"role\":\"user\"},{\"role\":\"ab\"}]}",
        "{\"messages\":[{\"role\":\"user\",\"name\":\"ab\"}]}",
        "{\"messages\":[{\"role\":\"user\",\"content\":[{\"image_url\":\"ab\"}]}]}",
        "{\"messages\":[{\"role\":\"user\",\"content\":\"ab\"}],\"cache_salt\":\"x\"}",
        "{\"messages\":[{\"role\":\"user\",\"content\":\"ab\"}],\"lora_path\":\"x\"}",
        "{\"messages\":[{\"role\":\"user\",\"content\":\"ab\"}],\"tools\":\"x\"}",
    };
    enum {
        COUNT = sizeof bodies / sizeof bodies[0]
    };
    static char seen[COUNT][2 * GV_CANONICAL_MEDIA_BYTES];
    struct fixture f = fixture_new(1 << 16);
    for (size_t i = 0; i < COUNT; i++) {
        read_text(&f, GV_API_CHAT, bodies[i]);
        GV_ASSERT_THAT_FATAL(f.prompt.canonical.len, <, sizeof seen[i]);
        memcpy(seen[i], f.prompt.canonical.data, f.prompt.canonical.len);
        for (size_t k = 0; k < i; k++) {
            CU_ASSERT_STRING_NOT_EQUAL(seen[i], seen[k]);
        }
    }
    fixture_free(&f);
}

static void a_longer_conversation_has_the_shorter_one_as_prefix(void)
{
    struct fixture f = fixture_new(4096);
    char first[256];
    read_text(&f, GV_API_CHAT, "{\"messages\":[{\"role\":\"user\",\"content\":\"a\"}]}");
    size_t len = f.prompt.canonical.len;
    memcpy(first, f.prompt.canonical.data, len);
    read_text(&f, GV_API_CHAT,
              "{\"messages\":[{\"role\":\"user\",\"content\":\"a\"},"
              "{\"role\":\"assistant\",\"content\":\"b\"},{\"role\":\"user\",\"content\":\"c\"}]}");
    GV_ASSERT_THAT_FATAL(f.prompt.canonical.len, >, len);
    CU_ASSERT_EQUAL(memcmp(first, f.prompt.canonical.data, len), 0);
    fixture_free(&f);
}

static void a_plain_prompt_is_text_or_tokens(void)
{
    struct fixture f = fixture_new(1 << 16);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"once\",\"logprobs\":5}");
    expect(&f, "Eonce");
    CU_ASSERT(f.prompt.records);
    CU_ASSERT(f.prompt.logprobs);
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[1, 2,3] ,\"n\":1}");
    expect(&f, "F[1,2,3]");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    read_text(&f, GV_API_GENERATE,
              "{\"text\":\"once\",\"sampling_params\":{\"max_new_tokens\":9},"
              "\"return_logprob\":true,\"input_ids\":null}");
    expect(&f, "Eonce");
    CU_ASSERT_EQUAL(f.prompt.max_tokens, 9);
    CU_ASSERT(f.prompt.logprobs);
    read_text(&f, GV_API_GENERATE, "{\"text\":null,\"input_ids\":[7],\"image_data\":\"i\"}");
    expect(&f, "F[DiF7]");
    fixture_free(&f);
}

static void a_batch_is_represented_by_its_longest_prompt(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[\"a\",\"ccc\",\"bb\"]}");
    expect(&f, "Eccc");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 3);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[\"a\"],\"n\":4}");
    expect(&f, "Ea");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 1);
    read_text(&f, GV_API_GENERATE, "{\"input_ids\":[[1],[2,3]]}");
    expect(&f, "F[2,3]");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 2);
    read_text(&f, GV_API_CHAT, "{\"messages\":[],\"n\":2}");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 2);
    read_text(&f, GV_API_CHAT, "{\"messages\":[],\"n\":1}");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[]}");
    expect(&f, "");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    fixture_free(&f);
}

static void apis_without_a_kv_cache_are_not_recorded(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_EMBEDDINGS, "{\"input\":[\"a\",\"bc\"],\"model\":\"e\"}");
    expect(&f, "Ebc");
    CU_ASSERT_FALSE(f.prompt.records);
    read_text(&f, GV_API_RERANK, "{\"query\":\"q\",\"documents\":[\"d\"]}");
    expect(&f, "Eq");
    CU_ASSERT_FALSE(f.prompt.records);
    read_text(&f, GV_API_CLASSIFY, "{\"input\":\"c\"}");
    expect(&f, "Ec");
    CU_ASSERT_FALSE(f.prompt.records);
    fixture_free(&f);
}

static void embeddings_accept_objects_and_classify_accepts_tokens(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_EMBEDDINGS,
              "{\"input\":[{\"text\":\"a\"},{\"text\":\"bc\",\"image\":\"i\"}]}");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 2);
    read_text(&f, GV_API_CLASSIFY, "{\"input_ids\":[[1,2],[3]]}");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 2);
    fixture_free(&f);
}

static void the_last_of_duplicate_keys_counts(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"model\":\"a\",\"stream\":true,\"messages\":[{\"role\":\"x\"}],\"model\":\"b\","
              "\"stream\":false,\"messages\":[{\"role\":\"y\"}]}");
    CU_ASSERT(gv_slice_is(f.prompt.model, "b"));
    CU_ASSERT_FALSE(f.prompt.stream);
    expect(&f, "Gy");
    read_text(&f, GV_API_CHAT, "{\"messages\":[],\"model\":\"a\",\"mod\\u0065l\":\"c\"}");
    CU_ASSERT(gv_slice_is(f.prompt.model, "c"));
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[\"a\",\"b\"],\"prompt\":\"c\"}");
    expect(&f, "Ec");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    fixture_free(&f);
}

static void a_missing_model_is_an_empty_slice(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT, "{\"messages\":[]}");
    CU_ASSERT_EQUAL(f.prompt.model.len, 0);
    read_text(&f, GV_API_CHAT, "{\"model\":null,\"messages\":[],\"stream\":null}");
    CU_ASSERT_EQUAL(f.prompt.model.len, 0);
    CU_ASSERT_FALSE(f.prompt.stream);
    read_text(&f, GV_API_CHAT, "{}");
    CU_ASSERT_EQUAL(f.prompt.canonical.len, 0);
    fixture_free(&f);
}

static void invalid_json_is_rejected(void)
{
    static const char *const bodies[] = {
        "",
        " ",
        "x",
        "{",
        "}",
        "{\"model\"",
        "{\"model\":",
        "{\"model\":}",
        "{\"model\":\"a",
        "{\"model\":\"a\"",
        "{\"model\":\"a\",}",
        "{\"model\" \"a\"}",
        "{model:\"a\"}",
        "{\"model\":\"a\"} x",
        "{\"model\":\"a\"}{}",
        "{\"a\":1 \"model\":\"a\"}",
        "\xef\xbb\xbf{}",
        "{\"model\":\"\xff\"}",
        "{\"model\":\"\xc0\xaf\"}",
        "{\"messages\":[{\"role\":\"user\"]}",
        "{\"messages\":[{]}}",
        "{\"stream\":tru}",
        "{\"model\":\"\x01\"}",
        "{\"messages\":[}",
        "{\"model\":\"a\"]",
    };
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        refuses(GV_API_CHAT, bodies[i], GV_PROBLEM_BAD_JSON);
    }
}

/* The error names the field, its value and the type that it must have. */
static void what_the_router_cannot_route_by_is_named(void)
{
    static const char *const rows[][2] = {
        {"[]", "it is the array [], not an object"},
        {" \"x\" ", "it is the string \"x\", not an object"},
        {"5", "it is the number 5, not an object"},
        {"null", "it is null, not an object"},
        {"\r\n\t 5", "it is the number 5, not an object"},
        {"{\"model\":5}", "\"model\" is the number 5, not a string"},
        {"{\"model\":false}", "\"model\" is the boolean false, not a string"},
        {"{\"model\":{\"a\": 1}}", "\"model\" is the object {\"a\": 1}, not a string"},
        {"{\"model\":[1111111111,2222222222,3333333333,4444444444,5555555555,6666666666]}",
         "\"model\" is the array "
         "[1111111111,2222222222,3333333333,4444444444,5555555555,66666666..., "
         "not a string"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        refuses(GV_API_CHAT, rows[i][0], GV_PROBLEM_BAD_FIELD);
        struct fixture f = fixture_new(4096);
        read_bytes(&f, GV_API_CHAT, gv_slice_text(rows[i][0]));
        CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), rows[i][1]);
        fixture_free(&f);
    }
}

static void an_error_says_what_is_wrong_with_the_json(void)
{
    struct fixture f = fixture_new(4096);
    read_bytes(&f, GV_API_CHAT, gv_slice_text("{\"model\":\"gr\xfcn\"}"));
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), "it is not UTF-8");
    read_bytes(&f, GV_API_CHAT, gv_slice_text(""));
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), "it is empty");
    read_bytes(&f, GV_API_CHAT, gv_slice_text("{\"model\":\"a}"));
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader),
                           "the quote that ends a string is missing");
    read_bytes(&f, GV_API_CHAT, gv_slice_text("{\"messages\":[],\n  \"model\":\"a\",}"));
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), "line 2, byte 15: }");
    read_bytes(&f, GV_API_CHAT, gv_slice_text("{\"model\":\"a\"} // mine"));
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), "line 1, byte 15: // mine");
    read_bytes(&f, GV_API_CHAT, gv_slice_text("{\"model\":\"a\""));
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), "it ends too early");
    read_text(&f, GV_API_CHAT, "{}");
    CU_ASSERT_STRING_EQUAL(gv_prompt_reader_detail(f.reader), "");
    fixture_free(&f);
}

static void other_fields_of_a_wrong_type_are_left_to_the_engine(void)
{
    static const char *const rows[][2] = {
        {"{\"messages\":\"x\"}", "Nx"},        {"{\"messages\":{}}", "N{}"},
        {"{\"messages\":null}", ""},           {"{\"messages\":[5]}", "N5"},
        {"{\"messages\":[\"x\",null]}", "Nx"},
    };
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        read_text(&f, GV_API_CHAT, rows[i][0]);
        expect(&f, rows[i][1]);
    }
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":5}");
    expect(&f, "F5");
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":{}}");
    expect(&f, "F{}");
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":[\"a\",22]}");
    expect(&f, "F22");
    fixture_free(&f);
}

static void counts_are_read_as_engines_read_them(void)
{
    static const struct {
        const char *value;
        uint32_t count;
    } rows[] = {{"7", 7},   {"7.0", 7},   {"\"7\"", 7}, {"7.5", 0},
                {"-7", 0},  {"\"x\"", 0}, {"null", 0},  {"4294967296", UINT32_MAX},
                {"[7]", 0}, {"\"\"", 0}};
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char body[64];
        snprintf(body, sizeof body, "{\"max_tokens\":%s}", rows[i].value);
        read_text(&f, GV_API_CHAT, body);
        CU_ASSERT_EQUAL(f.prompt.max_tokens, rows[i].count);
    }
    fixture_free(&f);
}

static void stream_is_read_as_engines_read_a_boolean(void)
{
    static const struct {
        const char *value;
        bool stream;
    } rows[] = {{"true", true},         {"1", true},      {"\"true\"", true}, {"\"True\"", true},
                {"\"yes\"", true},      {"false", false}, {"0", false},       {"\"false\"", false},
                {"\"perhaps\"", false}, {"null", false},  {"[]", false}};
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char body[64];
        snprintf(body, sizeof body, "{\"stream\":%s}", rows[i].value);
        read_text(&f, GV_API_CHAT, body);
        CU_ASSERT_EQUAL(f.prompt.stream, rows[i].stream);
    }
    fixture_free(&f);
}

static void fields_that_a_router_would_add_are_noticed(void)
{
    static const struct {
        enum gv_api api;
        const char *body;
        bool has_router_fields;
        bool several_answers;
    } rows[] = {
        {GV_API_CHAT, "{\"messages\":[],\"n\":1}", false, false},
        {GV_API_CHAT, "{\"n\":2}", false, true},
        {GV_API_CHAT, "{\"rid\":\"a\"}", true, false},
        {GV_API_GENERATE, "{\"r\\u0069d\":null}", true, false},
        {GV_API_GENERATE, "{\"sampling_params\":{\"n\":1,\"rid\":1}}", false, false},
        {GV_API_GENERATE, "{\"sampling_params\":{\"n\":3}}", false, true},
        {GV_API_COMPLETIONS, "{\"bootstrap_room\":1}", true, false},
        {GV_API_EMBEDDINGS, "{\"routed_dp_rank\":1}", true, false},
    };
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        read_text(&f, rows[i].api, rows[i].body);
        CU_ASSERT_EQUAL(f.prompt.has_router_fields, rows[i].has_router_fields);
        CU_ASSERT_EQUAL(f.prompt.several_answers, rows[i].several_answers);
    }
    fixture_free(&f);
}

static void fields_that_routing_does_not_use_are_not_validated(void)
{
    struct fixture f = fixture_new(4096);
    read_text(&f, GV_API_CHAT,
              "{\"temperature\":1e999999,\"messages\":[{\"role\":\"user\",\"content\":"
              "\"\\ud800 \\u0000\"}],\"n\":-1,\"max_tokens\":99999999999,\"x\":\"\\q\"}");
    expect(&f, "GuserN\\ud800 \\u0000");
    CU_ASSERT_EQUAL(f.prompt.batch_size, 0);
    CU_ASSERT_EQUAL(f.prompt.max_tokens, UINT32_MAX);
    fixture_free(&f);
}

/* `depth` times `open`, then `middle`, then `depth` times `close`, inside `before` and `after`. */
static char *nested(size_t depth, const char *before, const char *open, const char *close)
{
    char *text = malloc(depth * (strlen(open) + strlen(close)) + strlen(before) + 8);
    CU_ASSERT_PTR_NOT_NULL_FATAL(text);
    char *at = stpcpy(text, before);
    for (size_t i = 0; i < depth; i++) {
        at = stpcpy(at, open);
    }
    at = stpcpy(at, "1");
    for (size_t i = 0; i < depth; i++) {
        at = stpcpy(at, close);
    }
    (void)stpcpy(at, "}");
    return text;
}

static void deep_nesting_does_not_overflow_the_stack(void)
{
    static const char *const befores[] = {
        "{\"x\":", "{\"messages\":", "{\"tools\":", "{\"messages\":[{\"content\":"};
    struct fixture f = fixture_new(4096);
    for (size_t i = 0; i < sizeof befores / sizeof befores[0]; i++) {
        char *text = nested(100000, befores[i], "[", "]");
        read_bytes(&f, GV_API_CHAT, gv_slice_text(text));
        if (f.err != GV_OK) {
            CU_ASSERT_EQUAL(f.err, GV_EINVAL);
        }
        free(text);
        text = nested(100000, befores[i], "{\"a\":", "}");
        read_bytes(&f, GV_API_CHAT, gv_slice_text(text));
        if (f.err != GV_OK) {
            CU_ASSERT_EQUAL(f.err, GV_EINVAL);
        }
        free(text);
    }
    fixture_free(&f);
}

static void a_canonical_prompt_is_cut_at_its_limit(void)
{
    struct fixture f = fixture_new(8);
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"1234567\"}");
    expect(&f, "E1234567");
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"12345678\"}");
    expect(&f, "E1234567");
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"12345678\",\"cache_salt\":\"ab\"}");
    expect(&f, "BabE1234");
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"1\",\"cache_salt\":\"abcdefghij\"}");
    expect(&f, "Babcdefg");
    read_text(&f, GV_API_COMPLETIONS,
              "{\"prompt\":\"\\u0031\\u0032\\u0033\\u0034\\u0035\\u0036\\u0037\"}");
    expect(&f, "E1234567");
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"12345\\u0036\\u00fc\"}");
    expect(&f, "E123456\xc3");
    fixture_free(&f);
}

static void a_body_of_many_megabytes_is_read(void)
{
    size_t bytes = (size_t)20 << 20;
    char *text = malloc(bytes + 64);
    CU_ASSERT_PTR_NOT_NULL_FATAL(text);
    char *at = stpcpy(text, "{\"prompt\":\"");
    memset(at, 'a', bytes);
    (void)stpcpy(at + bytes, "\",\"model\":\"m\"}");
    struct fixture f = fixture_new(TEXT_BYTES_MAX);
    read_bytes(&f, GV_API_COMPLETIONS, gv_slice_text(text));
    CU_ASSERT_EQUAL(f.err, GV_OK);
    CU_ASSERT_EQUAL(f.prompt.canonical.len, bytes + 1);
    CU_ASSERT(gv_slice_is(f.prompt.model, "m"));
    read_text(&f, GV_API_COMPLETIONS, "{\"prompt\":\"small again\"}");
    expect(&f, "Esmall again");
    free(text);
    fixture_free(&f);
}

static void reading_that_runs_out_of_memory_leaks_nothing(void)
{
    static const char body[] = "{\"messages\":[{\"role\":\"user\",\"content\":\"hi\"}]}";
    int refused = 0;
    for (uint64_t n = 1; n < 20; n++) {
        struct gv_prompt_reader *reader = NULL;
        struct gv_buf text;
        struct gv_prompt prompt;
        enum gv_problem problem;
        gv_buf_init(&text, GV_MEM_BUFFER, 4096);
        gv_mem_fail_nth(n);
        enum gv_err err = gv_prompt_reader_new(&reader);
        if (err == GV_OK) {
            err =
                gv_prompt_read(reader, GV_API_CHAT, gv_slice_text(body), &text, &prompt, &problem);
        }
        gv_mem_fail_nth(0);
        if (err != GV_OK) {
            CU_ASSERT_EQUAL(err, GV_ENOMEM);
        }
        refused += err == GV_ENOMEM ? 1 : 0;
        gv_prompt_reader_free(reader);
        gv_buf_deinit(&text);
    }
    GV_ASSERT_THAT(refused, >=, 3);
    GV_ASSERT_THAT(refused, <, 19);
}

static void every_engine_path_has_its_api(void)
{
    static const struct {
        const char *path;
        enum gv_api api;
        const char *name;
    } rows[] = {
        {"/v1/chat/completions", GV_API_CHAT, "chat"},
        {"/v1/completions", GV_API_COMPLETIONS, "completions"},
        {"/generate", GV_API_GENERATE, "generate"},
        {"/v1/embeddings", GV_API_EMBEDDINGS, "embeddings"},
        {"/rerank", GV_API_RERANK, "rerank"},
        {"/v1/rerank", GV_API_RERANK, "rerank"},
        {"/v1/classify", GV_API_CLASSIFY, "classify"},
        {"/v1/responses", GV_API_RESPONSES, "responses"},
        {"/v1/responses/resp_1", GV_API_OTHER, "other"},
        {"/v1/responses/resp_1/cancel", GV_API_OTHER, "other"},
        {"/v1/messages", GV_API_MESSAGES, "messages"},
        {"/v1/messages/count_tokens", GV_API_OTHER, "other"},
        {"/v1/chat/completions/batch", GV_API_CHAT, "chat"},
        {"/v2/rerank", GV_API_RERANK, "rerank"},
        {"/completion", GV_API_COMPLETIONS, "completions"},
        {"/v1/audio/transcriptions", GV_API_OTHER, "other"},
        {"/version", GV_API_OTHER, "other"},
    };
    enum gv_api api;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT(gv_api_find(gv_slice_text(rows[i].path), &api));
        CU_ASSERT_EQUAL(api, rows[i].api);
        CU_ASSERT_STRING_EQUAL(gv_api_get(api)->name, rows[i].name);
    }
    CU_ASSERT_FALSE(gv_api_find(gv_slice_text("/v1/models"), &api));
    CU_ASSERT_FALSE(gv_api_find(gv_slice_text("/generate/"), &api));
    CU_ASSERT_FALSE(gv_api_find(gv_slice_text(""), &api));
}

GV_SUITE("api/prompt", GV_CASE(a_chat_is_in_the_order_of_its_template),
         GV_CASE(the_order_of_fields_does_not_matter), GV_CASE(content_parts_keep_their_order),
         GV_CASE(a_message_without_content_still_counts),
         GV_CASE(different_requests_have_different_canonical_prompts),
         GV_CASE(a_longer_conversation_has_the_shorter_one_as_prefix),
         GV_CASE(a_plain_prompt_is_text_or_tokens),
         GV_CASE(a_batch_is_represented_by_its_longest_prompt),
         GV_CASE(apis_without_a_kv_cache_are_not_recorded),
         GV_CASE(embeddings_accept_objects_and_classify_accepts_tokens),
         GV_CASE(the_last_of_duplicate_keys_counts), GV_CASE(a_missing_model_is_an_empty_slice),
         GV_CASE(invalid_json_is_rejected), GV_CASE(what_the_router_cannot_route_by_is_named),
         GV_CASE(an_error_says_what_is_wrong_with_the_json),
         GV_CASE(other_fields_of_a_wrong_type_are_left_to_the_engine),
         GV_CASE(counts_are_read_as_engines_read_them),
         GV_CASE(stream_is_read_as_engines_read_a_boolean),
         GV_CASE(fields_that_a_router_would_add_are_noticed),
         GV_CASE(fields_that_routing_does_not_use_are_not_validated),
         GV_CASE(deep_nesting_does_not_overflow_the_stack),
         GV_CASE(a_canonical_prompt_is_cut_at_its_limit), GV_CASE(a_body_of_many_megabytes_is_read),
         GV_CASE(reading_that_runs_out_of_memory_leaks_nothing),
         GV_CASE(every_engine_path_has_its_api))

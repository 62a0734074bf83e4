/*
 * Images, sounds and videos count at their place in the prompt, as in an engine's KV cache.
 */
#include "unit/api/prompt_fixture.h"

static void image_stands_where_the_text_has_its_placeholder(void)
{
    static const char *const rows[][2] = {
        {"{\"text\":\"be brief <image> why?\",\"image_data\":\"i\"}", "Ebe brief DiE<image> why?"},
        {"{\"image_data\":[\"i\",\"j\"],\"text\":\"a <|image_pad|> b <|image_pad|> c\"}",
         "Ea DiE<|image_pad|> b DjE<|image_pad|> c"},
        {"{\"text\":\"a [IMG] <|audio|>\",\"image_data\":[\"i\"],\"audio_data\":[\"s\"]}",
         "Ea DsE[IMG] DiE<|audio|>"},
        {"{\"text\":\"no place\",\"image_data\":[\"i\",{\"url\": \"x]\"}]}",
         "Eno placeDiD{\"url\":\"x]\"}"},
        {"{\"text\":\"a << <image>\",\"image_data\":\"i\"}", "Ea << DiE<image>"},
        {"{\"text\":\"two <image>\",\"image_data\":[\"i\",\"j\"]}", "Etwo <image>DiDj"},
        {"{\"text\":\"none <image>\",\"image_data\":[]}", "Enone <image>"},
        {"{\"text\":\"none <image>\",\"image_data\":null}", "Enone <image>"},
    };
    struct fixture f = fixture_new(1 << 16);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        read_text(&f, GV_API_GENERATE, rows[i][0]);
        expect(&f, rows[i][1]);
    }
    fixture_free(&f);
}

/* 151655 is Qwen's <|image_pad|>; 151644 and 151645 begin and end each message. */
static void image_stands_where_the_tokens_have_its_placeholder(void)
{
    static const char *const rows[][2] = {
        {"{\"input_ids\":[151644,7,8,151645,151644,9,151655,5,151645],\"image_data\":\"i\"}",
         "F[151644,7,8,151645,151644,9,DiF151655,5,151645]"},
        {"{\"input_ids\":[7, 151655, 151655, 151655, 9, 151655, 151655],\"image_data\":[\"i\","
         "\"j\"]}",
         "F[7,DiF151655,151655,151655,9,DjF151655,151655]"},
        {"{\"input_ids\":[7,7,5,7],\"image_data\":[\"i\",\"j\",\"k\"]}", "F[7,7,5,7]DiDjDk"},
        {"{\"input_ids\":[],\"image_data\":\"i\"}", "Di"},
    };
    struct fixture f = fixture_new(1 << 16);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        read_text(&f, GV_API_GENERATE, rows[i][0]);
        expect(&f, rows[i][1]);
    }
    fixture_free(&f);
}

static void each_prompt_of_a_batch_has_its_own_images(void)
{
    struct fixture f = fixture_new(1 << 16);
    read_text(&f, GV_API_GENERATE,
              "{\"text\":[\"a\",\"bc <image> <image>\"],\"image_data\":[null,[\"i\",\"j\"]]}");
    expect(&f, "Ebc DiE<image> DjE<image>");
    read_text(&f, GV_API_GENERATE, "{\"text\":[\"a\",\"bc\"],\"image_data\":[\"i\"]}");
    expect(&f, "Ebc");
    read_text(&f, GV_API_GENERATE, "{\"text\":[\"a\",\"bc\"],\"image_data\":\"i\"}");
    expect(&f, "EbcDi");
    fixture_free(&f);
}

/* What two sessions with one system prompt and other images share, and what two turns share. */
static void prompts_share_what_comes_before_their_first_different_image(void)
{
    enum {
        SYSTEM_TOKENS = 2304
    };
    static char system[SYSTEM_TOKENS * 6 + 1];
    static char body[sizeof system + 256];
    static uint8_t first[sizeof body];
    for (int i = 0; i < SYSTEM_TOKENS; i++) {
        snprintf(system + strlen(system), 7, "%d,", 1000 + i * 3);
    }
    struct fixture f = fixture_new(sizeof body);
    size_t len = 0;
    for (int session = 0; session < 2; session++) {
        snprintf(body, sizeof body,
                 "{\"input_ids\":[%s151652,151655,151653,%d],\"image_data\":[\"image %d\"]}",
                 system, 5 + session, session);
        read_text(&f, GV_API_GENERATE, body);
        if (session == 0) {
            len = f.prompt.canonical.len;
            memcpy(first, f.prompt.canonical.data, len);
        }
    }
    size_t shared = 0;
    while (shared < len && first[shared] == f.prompt.canonical.data[shared]) {
        shared += 1;
    }
    GV_ASSERT_THAT(shared, >, strlen(system));
    GV_ASSERT_THAT(shared, <, len - 8);
    fixture_free(&f);
}

/* A file of a megabyte takes no more of the KV cache than one of 10 KiB. Both sides of the limit.
 */
static void long_image_counts_as_much_as_engines_keep_of_it(void)
{
    enum {
        WEIGHT = 4096
    };
    static char body[3 * WEIGHT];
    static uint8_t first[2 * WEIGHT];
    size_t len = 0;
    struct fixture f = fixture_new(sizeof body);
    for (int i = 0; i < 3; i++) {
        int bytes = i == 0 ? WEIGHT : WEIGHT + 1;
        snprintf(body, sizeof body,
                 "{\"messages\":[{\"role\":\"user\",\"content\":[{\"type\":\"image_url\","
                 "\"image_url\":{\"url\":\"%0*d\"}},{\"type\":\"text\",\"text\":\"why?\"}]}]}",
                 bytes, i);
        read_text(&f, GV_API_CHAT, body);
        CU_ASSERT_EQUAL(f.prompt.canonical.len, strlen("GuserON") + WEIGHT + strlen("why?"));
        CU_ASSERT_EQUAL(memcmp(f.prompt.canonical.data + 6, "0000", 4) == 0, i == 0);
        CU_ASSERT_FALSE(gv_slice_equal(f.prompt.canonical, gv_slice_of(first, len)));
        len = f.prompt.canonical.len;
        memcpy(first, f.prompt.canonical.data, len);
    }
    fixture_free(&f);
}

/* Screenshots of an agent, in /v1/messages. */
static void images_that_a_tool_returns_are_no_longer_than_others(void)
{
    static char body[32768];
    struct fixture f = fixture_new(sizeof body);
    snprintf(
        body, sizeof body,
        "{\"messages\":[{\"role\":\"user\",\"content\":[{\"type\":\"tool_result\",\"content\":["
        "{\"type\":\"text\",\"text\":\"done\"},{\"type\":\"image\",\"source\":{\"data\":\"%"
        "020000d\"}}"
        "]}]}]}",
        1);
    read_text(&f, GV_API_MESSAGES, body);
    CU_ASSERT_EQUAL(f.prompt.canonical.len, strlen("GuserQcontentNdoneQsourceR") + 4096);
    fixture_free(&f);
}

/* Read a prompt with `count` images, each of which is `bytes` long, and return its canonical
 * length. */
static size_t length_with_images(struct fixture *f, enum gv_api api, uint32_t count, int bytes)
{
    struct gv_buf body;
    bool is_chat = api == GV_API_CHAT;
    gv_buf_init(&body, GV_MEM_GENERAL, TEXT_BYTES_MAX);
    enum gv_err err = gv_buf_append_text(&body, is_chat ? "{\"messages\":[{\"content\":["
                                                        : "{\"text\":\"a\",\"image_data\":[");
    for (uint32_t i = 0; i < count && err == GV_OK; i++) {
        err = gv_buf_append_format(&body, "%s%s\"%0*d\"%s", i > 0 ? "," : "",
                                   is_chat ? "{\"image_url\":" : "", bytes, 1, is_chat ? "}" : "");
    }
    CU_ASSERT_EQUAL(err, GV_OK);
    CU_ASSERT_EQUAL(gv_buf_append_text(&body, is_chat ? "]}]}" : "]}"), GV_OK);
    read_bytes(f, api, gv_buf_slice(&body));
    gv_buf_deinit(&body);
    return f->prompt.canonical.len;
}

static void image_costs_the_same_by_its_address_as_by_its_content(void)
{
    static const int lengths[] = {1, 60, GV_CANONICAL_MEDIA_BYTES - 1, GV_CANONICAL_MEDIA_BYTES,
                                  GV_CANONICAL_MEDIA_BYTES + 1};
    const uint32_t most = GV_CANONICAL_PADDED_MAX;
    struct fixture f = fixture_new(TEXT_BYTES_MAX);
    for (int is_chat = 0; is_chat < 2; is_chat++) {
        enum gv_api api = is_chat ? GV_API_CHAT : GV_API_GENERATE;
        size_t wanted = length_with_images(&f, api, most, 9000);
        struct gv_input_size size = f.prompt.size.input;
        for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
            CU_ASSERT_EQUAL(length_with_images(&f, api, most, lengths[i]), wanted);
            CU_ASSERT_EQUAL(f.prompt.size.input.text_bytes, size.text_bytes);
            CU_ASSERT_EQUAL(f.prompt.size.input.tokens, size.tokens);
        }
        /* Beyond the limit, an address is not padded, but token limits still count it in full. */
        (void)length_with_images(&f, api, most + 1, 9000);
        size = f.prompt.size.input;
        CU_ASSERT_EQUAL(length_with_images(&f, api, most + 1, 60), wanted + 1 + 60);
        CU_ASSERT_EQUAL(f.prompt.size.input.text_bytes, size.text_bytes);
        CU_ASSERT_EQUAL(f.prompt.size.input.tokens, size.tokens);
    }
    fixture_free(&f);
}

GV_SUITE("api/media", GV_CASE(images_that_a_tool_returns_are_no_longer_than_others),
         GV_CASE(image_stands_where_the_text_has_its_placeholder),
         GV_CASE(image_stands_where_the_tokens_have_its_placeholder),
         GV_CASE(each_prompt_of_a_batch_has_its_own_images),
         GV_CASE(prompts_share_what_comes_before_their_first_different_image),
         GV_CASE(image_costs_the_same_by_its_address_as_by_its_content),
         GV_CASE(long_image_counts_as_much_as_engines_keep_of_it))

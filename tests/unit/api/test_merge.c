/* test_merge.c - merging the input log-probabilities of prefill and decode. */
#include "grapevine/api/merge.h"
#include "grapevine/base/mem.h"
#include "support/suite.h"
#include <string.h>

static bool echoes;

/* Feed both responses in reads of every size up to 64 bytes: the result must be `expected`. */
static void merges(bool stream, const char *prefill, const char *decode, const char *expected)
{
    for (size_t piece = 1; piece <= 64; piece++) {
        struct gv_merge merge;
        struct gv_buf out;
        gv_merge_init(&merge);
        gv_buf_init(&out, GV_MEM_BUFFER, 1 << 20);
        merge.stream = stream;
        merge.echoes = echoes;
        for (size_t at = 0; at < strlen(prefill); at += piece) {
            size_t left = strlen(prefill) - at;
            gv_merge_prefill(&merge, gv_slice_of(prefill + at, left < piece ? left : piece));
        }
        gv_merge_prefill_end(&merge);
        for (size_t at = 0; at < strlen(decode); at += piece) {
            size_t left = strlen(decode) - at;
            CU_ASSERT_EQUAL(
                gv_merge_feed(&merge, gv_slice_of(decode + at, left < piece ? left : piece), &out),
                GV_OK);
        }
        CU_ASSERT_EQUAL(gv_merge_end(&merge, &out), GV_OK);
        bool same = gv_slice_is(gv_buf_slice(&out), expected);
        CU_ASSERT_TRUE_FATAL(same);
        gv_buf_deinit(&out);
        gv_merge_deinit(&merge);
    }
}

#define WITH(list)                                                                                 \
    "{\"text\" : \"a\\\"]\",\"meta_info\":{\"id\":1, \"input_token_logprobs\": " list              \
    ",\"x\":[1]},\"z\":{}}"

static void prefill_logprobs_are_put_before_those_of_decode(void)
{
    merges(false, WITH("[[null,1],[-0.5,2]]"), WITH("[[-1,3]]"),
           WITH("[[null,1],[-0.5,2],[-1,3]]"));
    merges(false, WITH("[[1]]"), WITH("[ ]"), WITH("[[1]]"));
    merges(false, WITH("[]"), WITH("[[2]]"), WITH("[[2]]"));
    merges(false, WITH("[[1]]"), WITH("null"), WITH("[[1]]"));
    merges(false, WITH("[[1]]") "\n", " " WITH("[[2]]") "\n", " " WITH("[[1],[2]]") "\n");
}

static void batch_items_are_matched_by_index(void)
{
    merges(false, "[" WITH("[[1]]") ", " WITH("[[2]]") "]",
           "[ " WITH("[[3]]") " ," WITH("[[4]]") " ]",
           "[ " WITH("[[1],[3]]") " ," WITH("[[2],[4]]") " ]");
    merges(true,
           "data: {\"index\":1,\"meta_info\":{\"input_token_logprobs\":[8]}}\n\n"
           "data: {\"index\":0,\"meta_info\":{\"input_token_logprobs\":[7]}}\n\ndata: [DONE]\n\n",
           "data: {\"meta_info\":{\"input_token_logprobs\":[1]},\"index\":0}\n\n"
           "data: {\"meta_info\":{\"input_token_logprobs\":[2]},\"index\":1}\n\n",
           "data: {\"meta_info\":{\"input_token_logprobs\":[7,1]},\"index\":0}\n\n"
           "data: {\"meta_info\":{\"input_token_logprobs\":[8,2]},\"index\":1}\n\n");
}

static void every_event_is_merged(void)
{
    merges(true, "data: " WITH("[[1]]") "\n\n",
           ": ping\r\n\r\ndata: " WITH("[[2]]") "\r\n\r\nid: 3\ndata:" WITH(
               "[[3]]") "\n\ndata: {\"no\":1}\n\ndata: [DONE]\n\n",
           ": ping\r\n\r\ndata: " WITH("[[1],[2]]") "\r\n\r\nid: 3\ndata:" WITH(
               "[[1],[3]]") "\n\ndata: {\"no\":1}\n\ndata: [DONE]\n\n");
    merges(true, WITH("[[1]]"), "data: " WITH("[[2]]"), "data: " WITH("[[1],[2]]"));
}

static void unknown_content_is_unchanged(void)
{
    static const char *const odd[] = {"",
                                      "{",
                                      "[{]",
                                      "not json",
                                      "[1,2",
                                      "{\"meta_info\":{\"input_token_logprobs\":7}}",
                                      "{\"meta_info\":[]}",
                                      "data: {\"meta_info\":\n\n",
                                      "{\"meta_info\":{\"input_token_logprobs\":[1}}",
                                      "\n\n\r\n",
                                      "data:",
                                      "[{\"meta_info\":{}},{\"meta_info\":3}]"};
    for (size_t i = 0; i < sizeof odd / sizeof odd[0]; i++) {
        merges(false, WITH("[[1]]"), odd[i], odd[i]);
        merges(true, WITH("[[1]]"), odd[i], odd[i]);
        merges(false, odd[i], WITH("[[2]]"), WITH("[[2]]"));
    }
    merges(false, "{\"index\":4096,\"meta_info\":{\"input_token_logprobs\":[1]}}", WITH("[2]"),
           WITH("[2]"));
}

#define META(members) "{\"meta_info\":{\"input_token_logprobs\":" members "}}"

static void all_that_prefill_has_of_the_prompt_is_passed_on(void)
{
    merges(false,
           META("[1],\"input_top_logprobs\":[null,[2]],\"output_top_logprobs\":[7],"
                "\"input_token_ids_logprobs\":[null,[3]]"),
           META("[],\"input_top_logprobs\":[],\"output_top_logprobs\":[7,8]"),
           META("[1],\"input_top_logprobs\":[null,[2]],\"output_top_logprobs\":[7,8],"
                "\"input_token_ids_logprobs\":[null,[3]]"));
    merges(
        false,
        META("[1],\"input_top_logprobs_shape\":[5,2],\"input_top_logprobs_val_flat_b64\":\"AA\""),
        META("[],\"input_top_logprobs_shape\":[0,2]"),
        META("[1],\"input_top_logprobs_shape\":[5,2],\"input_top_logprobs_val_flat_b64\":\"AA\""));
    merges(false, "{\"choices\":[" META("[1]") "]}", "{\"choices\":[" META("[]") "]}",
           "{\"choices\":[" META("[1]") "]}");
}

#define CHOICE(index, tokens, values)                                                              \
    "{\"index\":" #index ",\"logprobs\":{\"tokens\":[" tokens "],\"token_logprobs\":[" values      \
    "],\"top_logprobs\":[]}}"
#define WHOLE(choices) "{\"id\":1,\"choices\":[" choices "],\"usage\":{}}"
#define EVENT(choice)  "data: " WHOLE(choice) "\n\n"

static void an_echoed_prompt_has_its_logprobs_and_the_first_token_once(void)
{
    echoes = true;
    merges(false, WHOLE(CHOICE(0, "\"a\", \",\" ,\"x\"", "null,-1,-2")),
           WHOLE(CHOICE(0, "\"x\",\"y\"", "-2,-3")),
           WHOLE(CHOICE(0, "\"a\", \",\",\"x\",\"y\"", "null,-1,-2,-3")));
    merges(false, WHOLE(CHOICE(1, "\"b\",\"z\"", "null,-4") "," CHOICE(0, "\"x\"", "-2")),
           WHOLE(CHOICE(0, "\"x\"", "-2") "," CHOICE(1, "\"z\"", "-4")),
           WHOLE(CHOICE(0, "\"x\"", "-2") "," CHOICE(1, "\"b\",\"z\"", "null,-4")));
    merges(false, WHOLE(CHOICE(0, "\"a\",\"b\"", "null,-1")), WHOLE(CHOICE(0, "", "")),
           WHOLE(CHOICE(0, "\"a\",\"b\"", "null,-1")));
    merges(true, EVENT(CHOICE(0, "\"a\",\"x\"", "null,-2")) "data: [DONE]\n\n",
           EVENT(CHOICE(0, "\"x\"", "-2")) EVENT(CHOICE(0, "\"x\"", "-3")) EVENT(""),
           EVENT(CHOICE(0, "\"a\",\"x\"", "null,-2")) EVENT(CHOICE(0, "\"x\"", "-3")) EVENT(""));
    echoes = false;
    merges(false, WHOLE(CHOICE(0, "\"a\"", "-1")), WHOLE(CHOICE(0, "\"x\"", "-2")),
           WHOLE(CHOICE(0, "\"x\"", "-2")));
}

static enum gv_err merge_whole(struct gv_merge *merge, const char *prefill, struct gv_buf *out)
{
    gv_merge_prefill(merge, gv_slice_text(prefill));
    gv_merge_prefill_end(merge);
    enum gv_err err = gv_merge_feed(merge, gv_slice_text(WITH("[[2]]")), out);
    return err == GV_OK ? gv_merge_end(merge, out) : err;
}

static void a_response_that_is_too_large_is_an_error_unless_nothing_is_to_be_joined(void)
{
    const size_t bytes = strlen(WITH("[[1]]"));
    const struct {
        const char *prefill;
        size_t prefill_max;
        size_t decode_max;
        const char *expected; /* NULL: an error */
    } rows[] = {
        {WITH("[[1]]"), bytes, bytes, WITH("[[1],[2]]")},
        {WITH("[[1]]"), bytes - 1, bytes, NULL},
        {WITH("[[1]]"), bytes, bytes - 1, NULL},
        {"{}", bytes, bytes - 1, WITH("[[2]]")},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_merge merge;
        struct gv_buf out;
        gv_merge_init(&merge);
        gv_buf_init(&out, GV_MEM_GENERAL, 1 << 20);
        merge.prefill.max_bytes = rows[i].prefill_max;
        merge.decode.pending.max_bytes = rows[i].decode_max;
        CU_ASSERT_EQUAL(merge_whole(&merge, rows[i].prefill, &out),
                        rows[i].expected != NULL ? GV_OK : GV_ETOOBIG);
        CU_ASSERT(
            gv_slice_is(gv_buf_slice(&out), rows[i].expected != NULL ? rows[i].expected : ""));
        gv_buf_deinit(&out);
        gv_merge_deinit(&merge);
    }
}

static void failed_allocation_never_leaves_the_part_of_decode_alone(void)
{
    size_t before = gv_mem_used(GV_MEM_BUFFER);
    for (uint64_t n = 1; n < 12; n++) {
        struct gv_merge merge;
        struct gv_buf out;
        gv_merge_init(&merge);
        gv_buf_init(&out, GV_MEM_GENERAL, 1 << 20);
        gv_mem_fail_nth(n);
        enum gv_err err = merge_whole(&merge, WITH("[[1]]"), &out);
        gv_mem_fail_nth(0);
        if (err == GV_OK) {
            CU_ASSERT(gv_slice_is(gv_buf_slice(&out), WITH("[[1],[2]]")));
        } else {
            CU_ASSERT_EQUAL(err, GV_ENOMEM);
        }
        gv_buf_deinit(&out);
        gv_merge_deinit(&merge);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), before);
    }
}

GV_SUITE("api/merge", GV_CASE(prefill_logprobs_are_put_before_those_of_decode),
         GV_CASE(batch_items_are_matched_by_index), GV_CASE(every_event_is_merged),
         GV_CASE(unknown_content_is_unchanged),
         GV_CASE(all_that_prefill_has_of_the_prompt_is_passed_on),
         GV_CASE(an_echoed_prompt_has_its_logprobs_and_the_first_token_once),
         GV_CASE(a_response_that_is_too_large_is_an_error_unless_nothing_is_to_be_joined),
         GV_CASE(failed_allocation_never_leaves_the_part_of_decode_alone))

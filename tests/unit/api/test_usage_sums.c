/* test_usage_sums.c - counts that add up or replace each other, and the events around them. */
#include "grapevine/api/usage.h"
#include "support/suite.h"

#define EVENT(json) "data: " json "\n\n"

static struct gv_usage usage;

static void feed(enum gv_api api, const char *text)
{
    gv_usage_feed(&usage, gv_usage_format_of(api), gv_slice_text(text));
}

static void begin_with(enum gv_api api, const char *text)
{
    usage = (struct gv_usage){.is_stream = true};
    feed(api, text);
}

/* -1 stands for a count that was not reported. */
static int64_t count_of(enum gv_usage_name name)
{
    return usage.found[name] ? (int64_t)usage.tokens[name] : -1;
}

static void iterations_add_up_and_a_later_list_replaces_them(void)
{
    begin_with(GV_API_MESSAGES,
               EVENT("{\"usage\":{\"input_tokens\":1,\"iterations\":[{\"input_tokens\":10,"
                     "\"output_tokens\":2,\"cache_read_input_tokens\":100},{\"input_tokens\":20,"
                     "\"output_tokens\":3,\"cache_creation_input_tokens\":1000}]}}"));
    CU_ASSERT_EQUAL(usage.iterated[GV_USAGE_PROMPT], 1130);
    CU_ASSERT_EQUAL(usage.iterated[GV_USAGE_CACHED], 100);
    CU_ASSERT_EQUAL(usage.iterated[GV_USAGE_OUTPUT], 5);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_PROMPT), 1);
    feed(GV_API_MESSAGES, EVENT("{\"usage\":{\"iterations\":[{\"input_tokens\":7}]}}"));
    CU_ASSERT_EQUAL(usage.iterated[GV_USAGE_PROMPT], 7);
    CU_ASSERT_EQUAL(usage.iterated[GV_USAGE_OUTPUT], 0);
}

static void zeros_of_a_prompt_in_parts_are_no_report_except_for_the_cache(void)
{
    begin_with(GV_API_MESSAGES, EVENT("{\"usage\":{\"input_tokens\":0,\"output_tokens\":0,"
                                      "\"cache_read_input_tokens\":0}}"));
    CU_ASSERT_EQUAL(count_of(GV_USAGE_PROMPT), -1);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_OUTPUT), -1);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_CACHED), 0);
    feed(GV_API_MESSAGES, EVENT("{\"usage\":{\"input_tokens\":1,\"output_tokens\":1}}"));
    CU_ASSERT_EQUAL(count_of(GV_USAGE_PROMPT), 1);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_OUTPUT), 1);
}

static void a_zero_counts_unless_its_event_has_no_prompt_or_a_higher_count(void)
{
    begin_with(GV_API_CHAT, EVENT("{\"usage\":{\"prompt_tokens\":0,\"completion_tokens\":0}}"));
    CU_ASSERT(usage.has_placeholders);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_OUTPUT), -1);
    feed(GV_API_CHAT,
         EVENT("{\"usage\":{\"prompt_tokens\":5,\"completion_tokens\":0,"
               "\"cached_tokens\":0,\"prompt_tokens_details\":{\"cached_tokens\":4}}}"));
    CU_ASSERT_EQUAL(count_of(GV_USAGE_OUTPUT), 0);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_CACHED), 4);
    CU_ASSERT_EQUAL(usage.counted_events, 1);
    feed(GV_API_CHAT, EVENT("{\"usage\":{\"cached_tokens\":0}}"));
    CU_ASSERT_EQUAL(count_of(GV_USAGE_CACHED), 0);
    CU_ASSERT_EQUAL(usage.counted_events, 1);
}

static void the_counts_of_a_batch_add_up_once_a_prompt_has_ended(void)
{
    begin_with(GV_API_GENERATE, EVENT("{\"index\":0,\"meta_info\":{\"completion_tokens\":1}}"));
    feed(GV_API_GENERATE, EVENT("{\"meta_info\":{\"completion_tokens\":2,\"finish_reason\":{}}}"));
    feed(GV_API_GENERATE, EVENT("{\"index\":0,\"meta_info\":{\"completion_tokens\":3}}"));
    feed(GV_API_GENERATE,
         EVENT("{\"index\":0,\"usage\":{\"total_tokens\":9},\"meta_info\":{\"cached_tokens\":2,"
               "\"completion_tokens\":4,\"finish_reason\":{}}}"));
    CU_ASSERT_EQUAL(count_of(GV_USAGE_OUTPUT), 4);
    feed(GV_API_GENERATE, EVENT("{\"index\":1,\"usage\":{\"total_tokens\":1},\"meta_info\":{"
                                "\"cached_tokens\":0,\"completion_tokens\":10}}"));
    feed(GV_API_GENERATE, EVENT("{\"usage\":{\"total_tokens\":0}}"));
    CU_ASSERT_EQUAL(count_of(GV_USAGE_OUTPUT), 14);
    CU_ASSERT_EQUAL(count_of(GV_USAGE_CACHED), 2);
    CU_ASSERT_EQUAL(usage.total, 10);
}

static void events_are_counted_however_their_lines_end_and_their_bytes_arrive(void)
{
    static const char text[] = "data: {}\r\n\r\nevent: a\nx\ndata: {}\n\n"
                               "data: {\"usage\":{\"completion_tokens\":1}}\n\n" EVENT("{}");
    const size_t len = sizeof text - 1;
    for (size_t cut = 0; cut <= len; cut++) {
        usage = (struct gv_usage){.is_stream = true};
        gv_usage_feed(&usage, gv_usage_format_of(GV_API_CHAT), gv_slice_of(text, cut));
        feed(GV_API_CHAT, text + cut);
        CU_ASSERT_EQUAL(usage.piece_count, 2);
        CU_ASSERT_EQUAL(usage.event_count, 4);
        CU_ASSERT_EQUAL(usage.counted_events, 2);
    }
    usage = (struct gv_usage){.is_stream = true, .is_lines = true};
    feed(GV_API_OLLAMA, "{}\n{\"eval_count\":1}\n{}\n{");
    CU_ASSERT_EQUAL(usage.event_count, 3);
    CU_ASSERT_EQUAL(usage.counted_events, 1);
}

static bool can_skip(enum gv_api api, const char *text)
{
    return gv_usage_can_skip(&usage.walk, gv_usage_format_of(api), gv_slice_text(text));
}

static void only_whole_events_without_the_name_of_a_count_are_skipped(void)
{
    begin_with(GV_API_CHAT, "");
    CU_ASSERT(can_skip(GV_API_CHAT, EVENT("{\"kind\":\"kens\\\"\"}")));
    CU_ASSERT(can_skip(GV_API_CHAT, "event: a\n" EVENT("{}")));
    CU_ASSERT_FALSE(can_skip(GV_API_GENERATE, EVENT("{}")));
    CU_ASSERT_FALSE(can_skip(GV_API_CHAT, EVENT("{\"k\":1,\"tokens\":1}")));
    CU_ASSERT_FALSE(can_skip(GV_API_CHAT, EVENT("{\"to\\u006bens\":1}")));
    CU_ASSERT_FALSE(can_skip(GV_API_CHAT, "data: {}\n"));
    CU_ASSERT_FALSE(can_skip(GV_API_CHAT, "data {}\n\n"));
    CU_ASSERT_FALSE(can_skip(GV_API_CHAT, "events {}\n\n"));
    feed(GV_API_CHAT, "data: {\"a\":\"");
    CU_ASSERT_FALSE(can_skip(GV_API_CHAT, EVENT("{}")));
}

GV_SUITE("api/usage_sums", GV_CASE(iterations_add_up_and_a_later_list_replaces_them),
         GV_CASE(zeros_of_a_prompt_in_parts_are_no_report_except_for_the_cache),
         GV_CASE(a_zero_counts_unless_its_event_has_no_prompt_or_a_higher_count),
         GV_CASE(the_counts_of_a_batch_add_up_once_a_prompt_has_ended),
         GV_CASE(events_are_counted_however_their_lines_end_and_their_bytes_arrive),
         GV_CASE(only_whole_events_without_the_name_of_a_count_are_skipped))

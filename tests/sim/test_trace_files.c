/* A trace is understood in every usual spelling, or refused; it is never misread. */
#include "replay/replay.h"
#include "support/harness.h"

#define LINE(time, input, ids)                                                                     \
    "{\"timestamp\": " time ", \"input_length\": " input                                           \
    ", \"output_length\": 7, \"hash_ids\": " ids "}\n"

static struct trace trace;

static bool read_from(const char *text)
{
    char path[300];
    (void)snprintf(path, sizeof path, "%s/trace.jsonl", gv_test_folder());
    gv_test_write(path, text);
    trace_free(&trace);
    return trace_read(&trace,
                      &(struct options){.trace_file = path, .request_max = 100, .speed = 1});
}

static uint64_t first_id(size_t request)
{
    return trace.runs[trace.requests[request].first_run].first;
}

static void numbers_with_a_point_are_read_and_fine_times_are_kept(void)
{
    CU_ASSERT_TRUE_FATAL(
        read_from(LINE("0.5", "1024.0", "[1.0, 2.0]") LINE("20.75", "600", "[1, 9]")));
    CU_ASSERT_EQUAL(trace.requests[1].at_us, 20250);
    CU_ASSERT_EQUAL(trace.requests[0].prompt_tokens, 1024);
    CU_ASSERT_EQUAL(trace.requests[0].output_tokens, 7);
    CU_ASSERT_EQUAL(first_id(0), 1);
    trace_free(&trace);
}

static void texts_as_ids_are_equal_only_if_they_are(void)
{
    CU_ASSERT_TRUE_FATAL(read_from(LINE("0", "512", "[\"a1\"]") LINE("1", "512", "[\"b2\"]")
                                       LINE("2", "512", "[\"a1\"]")));
    CU_ASSERT_NOT_EQUAL(first_id(0), first_id(1));
    CU_ASSERT_EQUAL(first_id(0), first_id(2));
    trace_free(&trace);
}

static void blank_lines_and_a_byte_order_mark_are_skipped(void)
{
    CU_ASSERT_TRUE(
        read_from("\xef\xbb\xbf" LINE("0", "512", "[1]") "\r\n" LINE("1", "512", "[1]") " \n\n"));
    CU_ASSERT_EQUAL(trace.request_count, 2);
    trace_free(&trace);
}

static void what_cannot_be_understood_is_refused(void)
{
    static const char *const texts[] = {
        LINE("\"2026-01-01T00:00:00Z\"", "512", "[1]"),
        LINE("-1", "512", "[1]"),
        LINE("0", "\"512\"", "[1]"),
        LINE("0", "512.5", "[1]"),
        LINE("0", "512", "[null]"),
        LINE("0", "512", "[18446744073709551615]"),
        LINE("0", "64", "[1, 2, 3, 4]"), /* blocks of another size */
        LINE("0", "4096", "[1, 2]"),
        "{\"input_length\": 512, \"output_length\": 7, \"hash_ids\": [1]}\n",
        "{\"trace\": \"a\", \"t\": 0, \"in\": 64, \"out\": 1, \"h\": [1]}\n",
        "{\"trace\": \"a\", \"t\": \"0\", \"in\": 64, \"out\": 1, \"h\": [[1, 1]]}\n",
        "{\"prompt\": \"a\", \"session\": 5}\n",
        "{\"other\": 1}\n",
        "[\n"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        CU_ASSERT_FALSE(read_from(texts[i]));
    }
    trace_free(&trace);
}

GV_SUITE("sim/trace_files", GV_CASE(numbers_with_a_point_are_read_and_fine_times_are_kept),
         GV_CASE(texts_as_ids_are_equal_only_if_they_are),
         GV_CASE(blank_lines_and_a_byte_order_mark_are_skipped),
         GV_CASE(what_cannot_be_understood_is_refused))

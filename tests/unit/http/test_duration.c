/* test_duration.c - lengths of time in header fields. */
#include "grapevine/http/duration.h"
#include "support/suite.h"

static uint64_t ms_of(const char *text)
{
    uint64_t ms = UINT64_MAX;
    bool is_read = gv_duration_parse(gv_slice_text(text), &ms);
    CU_ASSERT_EQUAL(is_read, ms != UINT64_MAX);
    return ms;
}

static void every_unit_and_sum_of_go_is_read(void)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } cases[] = {{"30s", 30000},
                 {"30", 30000},
                 {"0.25", 250},
                 {"1.5s", 1500},
                 {".5s", 500},
                 {"5.s", 5000},
                 {"1500ms", 1500},
                 {"2m", 120000},
                 {"1h2m3.004s", 3723004},
                 {"0s", 0},
                 {"0.1h", 360000},
                 {"2000us", 2},
                 {"2000\xc2\xb5s", 2},
                 {"3000000ns", 3},
                 {"007s", 7000}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(ms_of(cases[i].text), cases[i].ms);
    }
}

static void part_of_a_millisecond_counts_as_a_whole_one(void)
{
    CU_ASSERT_EQUAL(ms_of("1ns"), 1);
    CU_ASSERT_EQUAL(ms_of("1000us"), 1);
    CU_ASSERT_EQUAL(ms_of("1001us"), 2);
}

static void more_than_a_year_counts_as_a_year(void)
{
    CU_ASSERT_EQUAL(ms_of("8759h59m59.999s"), GV_DURATION_MAX_MS - 1);
    CU_ASSERT_EQUAL(ms_of("8760h1ms"), GV_DURATION_MAX_MS);
    CU_ASSERT_EQUAL(ms_of("99999999999999999999999999999h99999999999h"), GV_DURATION_MAX_MS);
}

static void other_forms_are_not_read(void)
{
    static const char *const texts[] = {"",   "s",  ".",    ".s",    "-1s", "+1s", "1 s",
                                        "1d", "1S", "1m30", "1..5s", "1e3", "1s "};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        CU_ASSERT_EQUAL(ms_of(texts[i]), UINT64_MAX);
    }
}

GV_SUITE("http/duration", GV_CASE(every_unit_and_sum_of_go_is_read),
         GV_CASE(part_of_a_millisecond_counts_as_a_whole_one),
         GV_CASE(more_than_a_year_counts_as_a_year), GV_CASE(other_forms_are_not_read))

/* test_engine_ranks.c - which ranks exist at an address, by an engine's reports and refusals. */
#include "grapevine/engines/engine.h"
#include "grapevine/engines/engine_ranks.h"
#include "support/suite.h"

#include <stdio.h>

static void refusals_state_the_ranks_in_each_frontends_words(void)
{
    static const struct {
        const char *text;
        struct gv_rank_numbers stated; /* zeros: it states none */
    } rows[] = {
        {"{\"message\":\"data_parallel_rank 65535 is out of range [0, 2).\"}", {0, 2}},
        {"routed_dp_rank=3 out of range [0, 1)", {0, 1}},
        {"rank 0 is not connected to this frontend; connected ranks: [4, 5]", {4, 2}},
        {"connected ranks: [7]", {7, 1}},
        {"connected ranks: [6, 3]", {3, 4}},
        {"connected ranks: [65535]", {65535, 1}},
        {"connected ranks: [65536]", {}},
        {"connected ranks: []", {}},
        {"connected ranks: [4, 5", {}},
        {"connected ranks: [4, -5]", {}},
        {"out of range [0, 0)", {}},
        {"out of range [0, 99999999999999999999999)", {}},
        {"DP rank 2 is not active.", {}},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_rank_numbers stated = {};
        CU_ASSERT_EQUAL(gv_engine_ranks_read_refusal(gv_slice_text(rows[i].text), &stated),
                        rows[i].stated.count > 0);
        CU_ASSERT(gv_rank_numbers_are_equal(stated, rows[i].stated));
    }
}

static void a_statement_overrides_the_reports(void)
{
    struct gv_engine_info info = {.dp_size = 4, .first_rank = 8, .capacity_tokens = 4000};
    info.kv_ports[1].events = 7001;
    for (uint32_t first = 0; first <= 8; first += 8) {
        info.stated_ranks = (struct gv_rank_numbers){.first = first, .count = 2};
        struct gv_engine_ranks ranks = gv_engine_ranks_of(&info);
        CU_ASSERT(gv_rank_numbers_are_equal(ranks.numbers, info.stated_ranks));
        CU_ASSERT_EQUAL(ranks.report_offset + first, 8);
        CU_ASSERT_EQUAL(gv_engine_ranks_capacity(&info, -1), 2000);
        CU_ASSERT_EQUAL(gv_engine_ranks_capacity(&info, (int32_t)first), 1000);
        struct gv_cache_told second =
            gv_engine_info_cache(&info, (int32_t)first + 1, GV_POOL_REGULAR);
        CU_ASSERT_EQUAL(second.ports.events, 7001);
        CU_ASSERT_EQUAL(second.local_rank, 1);
        CU_ASSERT_EQUAL(second.first_rank + first + 1, 9);
        CU_ASSERT_EQUAL(gv_engine_info_cache(&info, -1, GV_POOL_REGULAR).first_rank, 8);
        CU_ASSERT(gv_engine_ranks_may_have(&info, first + 3));
        CU_ASSERT_FALSE(gv_engine_ranks_may_have(&info, first + 4));
    }
}

static void sglang_has_the_ranks_of_its_schedulers_or_that_of_its_port(void)
{
    static const struct {
        const char *members;
        struct gv_rank_numbers numbers;
    } rows[] = {
        {"\"dp_size\":2,\"internal_states\":[{},{},{},{}]", {0, 4}},
        {"\"attn_dp_size\":4,\"internal_states\":[{},{}]", {0, 2}},
        {"\"dp_size\":4,\"deployment_info\":{\"dp_rank\":null},\"internal_states\":[{}]", {0, 4}},
        {"\"dp_size\":4,\"deployment_info\":{\"dp_rank\":0},\"internal_states\":[{}]", {0, 1}},
        {"\"dp_size\":4,\"deployment_info\":{\"dp_rank\":3},\"internal_states\":[{},{},{},{}]",
         {3, 1}}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char text[200];
        struct gv_engine_info info = {};
        (void)snprintf(text, sizeof text, "{\"max_total_num_tokens\":100,%s}", rows[i].members);
        CU_ASSERT(gv_sglang_read_server_info(&info, gv_slice_text(text)));
        CU_ASSERT(gv_rank_numbers_are_equal(gv_engine_ranks_of(&info).numbers, rows[i].numbers));
        CU_ASSERT_EQUAL(gv_engine_ranks_capacity(&info, -1), UINT64_C(100) * rows[i].numbers.count);
    }
}

GV_SUITE("engines/engine_ranks", GV_CASE(refusals_state_the_ranks_in_each_frontends_words),
         GV_CASE(a_statement_overrides_the_reports),
         GV_CASE(sglang_has_the_ranks_of_its_schedulers_or_that_of_its_port))

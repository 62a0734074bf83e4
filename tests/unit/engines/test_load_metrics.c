/* test_load_metrics.c - how the series of an engine's /metrics add up to its load. */
#include "grapevine/engines/engine.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static struct gv_engine_load loads[GV_ENGINE_RANKS_MAX];

/* Returns the number of ranks. */
static uint32_t read_metrics(const char *runtime, const char *text)
{
    const struct gv_engine *kind = gv_engine_find(runtime);
    size_t at = 0;
    while (strcmp(kind->loads[at].path, "/metrics") != 0) {
        at += 1;
    }
    return kind->loads[at].read(gv_slice_text(text), loads);
}

static void the_requests_of_all_series_of_a_rank_are_summed(void)
{
    static const struct {
        const char *runtime, *running, *waiting, *rank;
    } kinds[] = {
        {"vllm", "vllm:num_requests_running", "vllm:num_requests_waiting", "engine"},
        {"sglang", "sglang:num_running_reqs", "sglang:num_queue_reqs", "dp_rank"},
        {"llamacpp", "llamacpp:requests_processing", "llamacpp:requests_deferred", "rank"}};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        char text[512];
        (void)snprintf(text, sizeof text,
                       "%s{model=\"a\"} 1\n%s{model=\"b\"} 2\n"
                       "%s{model=\"a\"} 10\n%s{%s=\"1\"} 40\n%s{model=\"b\"} 20\n",
                       kinds[i].running, kinds[i].running, kinds[i].waiting, kinds[i].waiting,
                       kinds[i].rank, kinds[i].waiting);
        CU_ASSERT_EQUAL_FATAL(read_metrics(kinds[i].runtime, text), 2);
        CU_ASSERT_EQUAL(loads[0].running, 3);
        CU_ASSERT_EQUAL(loads[0].waiting, 30);
        CU_ASSERT_EQUAL(loads[1].running, 0);
        CU_ASSERT_EQUAL(loads[1].waiting, 40);
    }
}

static void deferred_requests_are_told_from_those_that_wait_for_room(void)
{
    const char *text = "vllm:num_requests_waiting{engine=\"0\"} 7\n"
                       "vllm:num_requests_waiting_by_reason{engine=\"0\",reason=\"capacity\"} 2\n"
                       "vllm:num_requests_waiting_by_reason{engine=\"0\",reason=\"deferred\"} 5\n"
                       "vllm:num_requests_waiting_by{engine=\"0\",reason=\"deferred\"} 50\n";
    CU_ASSERT_EQUAL_FATAL(read_metrics("vllm", text), 1);
    CU_ASSERT_EQUAL(loads[0].waiting, 7);
    CU_ASSERT_EQUAL(loads[0].deferred, 5);
}

static void a_store_shows_with_its_first_lookup(void)
{
    const char *text = "vllm:num_requests_running{engine=\"0\"} 1\n"
                       "vllm:num_requests_running{engine=\"1\"} 1\n"
                       "vllm:external_prefix_cache_queries_total{engine=\"0\"} 0.0\n"
                       "vllm:external_prefix_cache_queries_total{engine=\"1\"} 16.0\n";
    CU_ASSERT_EQUAL_FATAL(read_metrics("vllm", text), 2);
    CU_ASSERT_FALSE(loads[0].has_store);
    CU_ASSERT(loads[1].has_store);
    CU_ASSERT_EQUAL(loads[1].queried_tokens, 0);
}

static void the_tokens_of_all_series_are_summed(void)
{
    CU_ASSERT_EQUAL_FATAL(read_metrics("vllm",
                                       "vllm:prompt_tokens_total{model=\"a\"} 1\n"
                                       "vllm:prompt_tokens_total{model=\"b\"} 2\n"
                                       "vllm:generation_tokens_total{model=\"a\"} 10\n"
                                       "vllm:generation_tokens_total{model=\"b\"} 20\n"
                                       "vllm:prefix_cache_hits_total 100\n"
                                       "vllm:external_prefix_cache_hits_total 200\n"
                                       "vllm:prefix_cache_queries_total{model=\"a\"} 1000\n"
                                       "vllm:prefix_cache_queries_total{model=\"b\"} 2000\n"),
                          1);
    CU_ASSERT_EQUAL(loads[0].prompt_tokens, 3);
    CU_ASSERT_EQUAL(loads[0].generated_tokens, 30);
    CU_ASSERT_EQUAL(loads[0].cached_tokens, 300);
    CU_ASSERT_EQUAL(loads[0].queried_tokens, 3000);
}

static void a_sum_of_requests_does_not_wrap(void)
{
    CU_ASSERT_EQUAL_FATAL(read_metrics("vllm", "vllm:num_requests_waiting{model=\"a\"} 3e9\n"
                                               "vllm:num_requests_waiting{model=\"b\"} 3e9\n"),
                          1);
    CU_ASSERT_EQUAL(loads[0].waiting, UINT32_MAX);
}

GV_SUITE("engines/load_metrics", GV_CASE(the_requests_of_all_series_of_a_rank_are_summed),
         GV_CASE(deferred_requests_are_told_from_those_that_wait_for_room),
         GV_CASE(a_store_shows_with_its_first_lookup), GV_CASE(the_tokens_of_all_series_are_summed),
         GV_CASE(a_sum_of_requests_does_not_wrap))

/* test_metrics_merge.c - one page from the metrics of several engines. */
#include "admin/api/metrics_merge.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

static void expect(const char *first, const char *second, const char *wanted)
{
    struct gv_metrics_merge merge;
    struct gv_buf out;
    gv_metrics_merge_init(&merge);
    gv_buf_init(&out, GV_MEM_BUFFER, 1 << 20);
    CU_ASSERT_EQUAL(gv_metrics_merge_add(&merge, gv_slice_text(first), "http://a:1"), GV_OK);
    CU_ASSERT_EQUAL(gv_metrics_merge_add(&merge, gv_slice_text(second), "http://b:2"), GV_OK);
    CU_ASSERT_EQUAL(gv_metrics_merge_write(&merge, &out), GV_OK);
    bool is_same = gv_slice_is(gv_buf_slice(&out), wanted);
    if (!is_same) {
        printf("\ngot:\n%.*s", (int)out.len, (const char *)gv_buf_slice(&out).data);
    }
    CU_ASSERT(is_same);
    gv_buf_deinit(&out);
    gv_metrics_merge_deinit(&merge);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), 0);
}

static void samples_of_a_metric_are_in_one_group_and_name_their_worker(void)
{
    expect("# HELP vllm:running Requests.\n# TYPE vllm:running gauge\n"
           "vllm:running{engine=\"0\"} 1.0\n# TYPE up gauge\nup 1\n",
           "# HELP vllm:running Requests.\r\n# TYPE vllm:running gauge\r\n"
           "vllm:running{engine=\"0\"} 2.0\r\n# TYPE up gauge\r\nup{} 0",
           "# HELP vllm_running Requests.\n# TYPE vllm_running gauge\n"
           "vllm_running{worker_addr=\"http://a:1\",engine=\"0\"} 1.0\n"
           "vllm_running{worker_addr=\"http://b:2\",engine=\"0\"} 2.0\n"
           "# TYPE up gauge\n"
           "up{worker_addr=\"http://a:1\"} 1\n"
           "up{worker_addr=\"http://b:2\"} 0\n");
}

static void buckets_stay_with_their_histogram(void)
{
    expect("# TYPE t histogram\nt_bucket{le=\"1\"} 2\nt_sum 1.5\nt_count 2\n", "t_count 3\n",
           "# TYPE t histogram\nt_bucket{worker_addr=\"http://a:1\",le=\"1\"} 2\n"
           "t_sum{worker_addr=\"http://a:1\"} 1.5\nt_count{worker_addr=\"http://a:1\"} 2\n"
           "t_count{worker_addr=\"http://b:2\"} 3\n");
}

static void lines_that_are_no_samples_are_dropped(void)
{
    expect("<html>\n{\"a\":1}\n# EOF\n# HELP\n# TYPE \n9x 1\nname\nname\t1\n\n", "good 1\n",
           "good{worker_addr=\"http://b:2\"} 1\n");
}

static void metrics_beyond_the_limit_are_dropped(void)
{
    struct gv_metrics_merge merge;
    gv_metrics_merge_init(&merge);
    for (unsigned i = 0; i <= GV_METRICS_MERGE_NAMES_MAX; i++) {
        char line[32];
        (void)snprintf(line, sizeof line, "m%u_ 1\n", i);
        CU_ASSERT_EQUAL(gv_metrics_merge_add(&merge, gv_slice_text(line), "w"), GV_OK);
    }
    CU_ASSERT_EQUAL(merge.count, GV_METRICS_MERGE_NAMES_MAX);
    gv_metrics_merge_deinit(&merge);
}

GV_SUITE("admin/metrics_merge", GV_CASE(samples_of_a_metric_are_in_one_group_and_name_their_worker),
         GV_CASE(buckets_stay_with_their_histogram), GV_CASE(lines_that_are_no_samples_are_dropped),
         GV_CASE(metrics_beyond_the_limit_are_dropped))

/*
 * test_worker_urls.c - as many workers as a process can have may be given at its start.
 */
#include "grapevine/routing/workers/worker.h"
#include "run.h"

/* "http://w0:1,http://w1:1,..." */
static char *list_of(uint32_t count)
{
    size_t size = (size_t)count * 20 + 1;
    size_t len = 0;
    char *list = malloc(size);
    CU_ASSERT_PTR_NOT_NULL_FATAL(list);
    for (uint32_t i = 0; i < count; i++) {
        len += (size_t)snprintf(list + len, size - len, "%shttp://w%u:1", i == 0 ? "" : ",", i);
    }
    return list;
}

static void up_to_16384_workers_may_be_given_and_more_are_one_error(void)
{
    struct run run;
    char *most = list_of(GV_WORKERS_MAX);
    char *more = list_of(GV_WORKERS_MAX + 500);
    load(&run, FLAGS("--worker-urls", most), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.worker_urls.count, GV_WORKERS_MAX);
    done(&run);
    load(&run, FLAGS("--worker-urls", more), NULL);
    CU_ASSERT_NOT_EQUAL(run.outcome, GV_CONFIG_RUN);
    const char *first = strstr(text_of(&run.err), "more than 16384 values");
    CU_ASSERT_PTR_NOT_NULL_FATAL(first);
    GV_ASSERT_LACKS(first + 1, "more than");
    done(&run);
    free(most);
    free(more);
}

GV_SUITE("config/worker_urls", GV_CASE(up_to_16384_workers_may_be_given_and_more_are_one_error))

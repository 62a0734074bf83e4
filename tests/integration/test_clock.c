/*
 * test_clock.c - the virtual time of clock.h holds in every build. A sanitizer that goes around it
 * would hold back the log of every node for as long as the test has skipped.
 */
#include "support/harness.h"

#include <pthread.h>
#include <time.h>

static atomic_bool has_waited;

static void *wait_until_now(void *unused)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    (void)pthread_mutex_lock(&mutex);
    (void)pthread_cond_timedwait(&never, &mutex, &now);
    (void)pthread_mutex_unlock(&mutex);
    has_waited = true;
    return unused;
}

static void timed_wait_is_no_longer_after_skipped_time(void)
{
    pthread_t thread;
    gv_test_skip_ms(3600000);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, wait_until_now, NULL), 0);
    (void)pthread_detach(thread); /* A join would last the whole hour. */
    GV_AWAIT(has_waited);
}

GV_SUITE("clock", GV_CASE(timed_wait_is_no_longer_after_skipped_time))

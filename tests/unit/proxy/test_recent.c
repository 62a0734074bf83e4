/*
 * test_recent.c - the ring buffers of recent requests.
 */
#include "grapevine/base/mem.h"
#include "grapevine/proxy/recent.h"
#include "proxy/telemetry/access_log.h"
#include "support/suite.h"

#include <pthread.h>
#include <string.h>

static struct gv_recent *recent_of(uint32_t room)
{
    struct gv_recent *recent = NULL;
    CU_ASSERT_EQUAL_FATAL(gv_recent_new(room, &recent), GV_OK);
    return recent;
}

static void add(struct gv_recent *recent, const char *id, uint16_t status, enum gv_outcome outcome,
                uint64_t now_ms)
{
    const struct gv_access_record record = {.request_id = id, .status = status, .outcome = outcome};
    gv_recent_add(recent, &record, now_ms);
}

/* The ids of all that are kept; that of a failed request is followed by '!'. */
static const char *ids_of(struct gv_recent *recent)
{
    static char ids[64];
    uint32_t count;
    struct gv_recent_request *requests = gv_recent_copy(recent, &count);
    ids[0] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        strcat(ids, requests[i].request_id);
        strcat(ids, requests[i].has_failed ? "!" : "");
    }
    gv_mem_free(GV_MEM_GENERAL, requests);
    return ids;
}

static void a_request_is_overwritten_after_a_second_and_not_before(void)
{
    struct gv_recent *recent = recent_of(2);
    add(recent, "a", 200, GV_OUTCOME_OK, 10);
    add(recent, "b", 200, GV_OUTCOME_OK, 20);
    add(recent, "c", 200, GV_OUTCOME_OK, 1009);
    CU_ASSERT_STRING_EQUAL(ids_of(recent), "ba");
    add(recent, "d", 200, GV_OUTCOME_OK, 1010);
    add(recent, "e", 200, GV_OUTCOME_OK, 1010);
    CU_ASSERT_STRING_EQUAL(ids_of(recent), "db");
    gv_recent_free(recent);
}

static void good_requests_do_not_push_out_failed_ones(void)
{
    struct gv_recent *recent = recent_of(2);
    add(recent, "a", 500, GV_OUTCOME_OK, 0);
    add(recent, "b", 200, GV_OUTCOME_CUT, 0);
    add(recent, "c", 200, GV_OUTCOME_OK, 2000);
    add(recent, "d", 499, GV_OUTCOME_CLIENT_GONE, 4000);
    add(recent, "e", 200, GV_OUTCOME_OK, 6000);
    CU_ASSERT_STRING_EQUAL(ids_of(recent), "edb!a!");
    gv_recent_free(recent);
}

static void without_room_nothing_is_kept(void)
{
    struct gv_recent *recent = recent_of(0);
    add(recent, "a", 200, GV_OUTCOME_OK, 0);
    CU_ASSERT_STRING_EQUAL(ids_of(recent), "");
    gv_recent_free(recent);
}

static void *add_many(void *recent)
{
    for (uint64_t i = 0; i < 2000; i++) {
        add(recent, "x", 200, GV_OUTCOME_OK, 400 * i);
    }
    return NULL;
}

static void loops_add_while_the_admin_api_copies(void)
{
    struct gv_recent *recent = recent_of(1);
    pthread_t threads[2];
    add(recent, "x", 200, GV_OUTCOME_OK, 0);
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, add_many, recent), 0);
    }
    for (size_t i = 0; i < 200; i++) {
        CU_ASSERT_STRING_EQUAL(ids_of(recent), "x");
    }
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(pthread_join(threads[i], NULL), 0);
    }
    gv_recent_free(recent);
}

GV_SUITE("proxy/recent", GV_CASE(a_request_is_overwritten_after_a_second_and_not_before),
         GV_CASE(good_requests_do_not_push_out_failed_ones), GV_CASE(without_room_nothing_is_kept),
         GV_CASE(loops_add_while_the_admin_api_copies))

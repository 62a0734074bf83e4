/*
 * test_bodies.c - bodies of the admin API: the memory that they may take.
 */
#include "fixture.h"

#include <unistd.h>

#define HOG_BYTES   (2u * 1024 * 1024)
#define SMALL_BYTES (64u * 1024)

/* Send the head of a POST with `len` bytes, and `sent` blanks of its body. */
static int send_blanks(const struct fixture *fixture, size_t len, size_t sent)
{
    static char body[HOG_BYTES];
    int fd = gv_talk_connect(fixture->port);
    memset(body, ' ', sizeof body);
    CU_ASSERT(dprintf(fd, "POST /workers HTTP/1.1\r\nHost: x\r\nContent-Length: %zu\r\n\r\n", len) >
              0);
    CU_ASSERT_TRUE(gv_talk_send(fd, body, sent));
    return fd;
}

/* Read the response, and close. */
static int status_of(int fd)
{
    struct gv_reply reply;
    gv_talk_read(fd, &reply);
    int status = reply.status;
    CU_ASSERT(status != 503 || strstr(reply.body, "--max-buffer-memory") != NULL);
    gv_reply_deinit(&reply);
    (void)close(fd);
    return status;
}

static bool is_hog_stored(void *owner)
{
    (void)owner;
    return gv_mem_used(GV_MEM_BUFFER) >= HOG_BYTES;
}

/* Blanks are no JSON, so a body that was taken gets 400. */
static void large_bodies_share_the_budget_of_the_node_and_small_ones_need_none(void)
{
    struct fixture fixture;
    char *flags[] = {"--max-buffer-memory", "1MiB", NULL};
    set_up(&fixture, flags);
    int hog = send_blanks(&fixture, HOG_BYTES + 1, HOG_BYTES);
    CU_ASSERT_TRUE_FATAL(gv_test_await(is_hog_stored, NULL, 0));
    CU_ASSERT_EQUAL(status_of(send_blanks(&fixture, SMALL_BYTES, SMALL_BYTES)), 400);
    CU_ASSERT_EQUAL(status_of(send_blanks(&fixture, SMALL_BYTES + 1, SMALL_BYTES + 1)), 503);
    CU_ASSERT_TRUE(gv_talk_send_text(hog, " "));
    CU_ASSERT_EQUAL(status_of(hog), 400);
    CU_ASSERT_EQUAL(status_of(send_blanks(&fixture, HOG_BYTES, HOG_BYTES)), 400);
    tear_down(&fixture);
}

GV_SUITE("admin/bodies",
         GV_CASE(large_bodies_share_the_budget_of_the_node_and_small_ones_need_none))

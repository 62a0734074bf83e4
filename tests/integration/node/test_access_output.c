/*
 * test_access_output.c - the access log goes to a file that can be rotated, is sampled, or is off.
 */
#include "support/harness.h"

#include <sys/stat.h>

#define PATH_BYTES 300
#define GOOD       " path=/workers status=200 "
#define FAILED     " path=/v1/embeddings status=405 "

static const char *path_of(char path[PATH_BYTES], const char *name)
{
    (void)snprintf(path, PATH_BYTES, "%s/%s", gv_test_folder(), name);
    return path;
}

static struct gv_world_node *start(const char *target, const char *flag)
{
    static struct gv_world_node node;
    char line[300];
    const char *const argv[] = {"grapevine",
                                "--host=127.0.0.1",
                                "--port=0",
                                "--prometheus-host=127.0.0.1",
                                "--prometheus-port=0",
                                "--drain-settle-secs=0",
                                "--access-log",
                                target,
                                flag,
                                NULL};
    CU_ASSERT_TRUE_FATAL(gv_process_start(&node.process, "node", argv));
    CU_ASSERT_TRUE_FATAL(gv_process_await(&node.process, " metrics=", line, sizeof line));
    node.port = (uint16_t)atoi(strchr(strstr(line, " http="), ':') + 1);
    return &node;
}

static void ask(const struct gv_world_node *node, const char *path, int count)
{
    for (int i = 0; i < count; i++) {
        (void)gv_talk_status(node->port, "GET", path, NULL, NULL);
    }
}

static void a_file_gets_the_lines_at_any_level_while_the_node_runs(void)
{
    char path[PATH_BYTES];
    struct gv_world_node *node = start(path_of(path, "levels"), "--log-level=error");
    ask(node, "/workers", 3);
    GV_AWAIT_THAT(gv_test_count_lines(path, GOOD), ==, 3);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_EQUAL(gv_test_count_lines(node->process.log, GOOD), 0);
}

static void a_rotation_loses_no_line(void)
{
    char path[PATH_BYTES];
    char rotated[PATH_BYTES];
    struct gv_world_node *node = start(path_of(path, "access"), NULL);
    ask(node, "/workers", 10);
    CU_ASSERT_EQUAL(rename(path, path_of(rotated, "access.1")), 0);
    gv_process_signal(&node->process, SIGHUP);
    ask(node, "/workers", 10);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "access_log.reopened", NULL, 0));
    ask(node, "/v1/embeddings", 1);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_EQUAL(gv_test_count_lines(rotated, GOOD) + gv_test_count_lines(path, GOOD), 20);
    CU_ASSERT_EQUAL(gv_test_count_lines(path, FAILED), 1);
}

static void the_old_file_stays_when_the_new_one_cannot_be_opened(void)
{
    char path[PATH_BYTES];
    char rotated[PATH_BYTES];
    struct gv_world_node *node = start(path_of(path, "blocked"), NULL);
    CU_ASSERT_EQUAL(rename(path, path_of(rotated, "blocked.1")), 0);
    CU_ASSERT_EQUAL(mkdir(path, 0700), 0);
    gv_process_signal(&node->process, SIGHUP);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "access_log.unusable", NULL, 0));
    ask(node, "/workers", 1);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_EQUAL(gv_test_count_lines(rotated, GOOD), 1);
    CU_ASSERT_EQUAL(rmdir(path), 0);
}

static void a_sample_has_its_share_of_successes_and_all_failures(void)
{
    struct gv_world_node *node = start("stdout", "--access-log-sample=0.25");
    ask(node, "/workers", 200);
    ask(node, "/v1/embeddings", 20);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    int count = gv_test_count_lines(node->process.log, GOOD);
    /* more than six standard deviations around 50 */
    GV_ASSERT_THAT(count, >, 10);
    GV_ASSERT_THAT(count, <, 95);
    CU_ASSERT_EQUAL(gv_test_count_lines(node->process.log, FAILED), 20);
}

static void off_writes_no_line(void)
{
    struct gv_world_node *node = start("off", NULL);
    ask(node, "/workers", 1);
    ask(node, "/v1/embeddings", 1);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_EQUAL(gv_test_count_lines(node->process.log, " access "), 0);
}

static void a_full_disk_is_reported(void)
{
    struct gv_world_node *node = start("/dev/full", NULL);
    ask(node, "/workers", 1);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "access_log.lost", NULL, 0));
    CU_ASSERT_TRUE(gv_process_has_said(&node->process, "No space left"));
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
}

static int exit_code_with(const char *target, const char *flag)
{
    struct gv_process process;
    const char *const argv[] = {"grapevine", "--access-log", target, flag, NULL};
    return gv_process_run(&process, "start", argv);
}

static void a_missing_folder_is_refused_and_the_test_creates_no_file(void)
{
    char path[PATH_BYTES];
    CU_ASSERT_EQUAL(exit_code_with(path_of(path, "none/access"), "--port=0"), 2);
    CU_ASSERT_EQUAL(exit_code_with(path, "--config-test"), 2);
    CU_ASSERT_EQUAL(exit_code_with(gv_test_folder(), "--config-test"), 2);
    CU_ASSERT_EQUAL(exit_code_with(path_of(path, "tested"), "--config-test"), 0);
    CU_ASSERT_NOT_EQUAL(access(path, F_OK), 0);
}

GV_SUITE("integration/access_output",
         GV_CASE(a_file_gets_the_lines_at_any_level_while_the_node_runs),
         GV_CASE(a_rotation_loses_no_line),
         GV_CASE(the_old_file_stays_when_the_new_one_cannot_be_opened),
         GV_CASE(a_sample_has_its_share_of_successes_and_all_failures), GV_CASE(off_writes_no_line),
         GV_CASE(a_full_disk_is_reported),
         GV_CASE(a_missing_folder_is_refused_and_the_test_creates_no_file))

/*
 * log_capture.c - see log_capture.h.
 */
#include "support/log_capture.h"

#include "grapevine/base/log.h"
#include "support/process.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static char path[64];
static int fd = -1;

void gv_capture_open(void)
{
    (void)strcpy(path, "/tmp/test_capture_XXXXXX");
    fd = mkstemp(path);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    CU_ASSERT_EQUAL_FATAL(gv_log_open((struct gv_log_options){.level = GV_LOG_INFO, .fd = fd}),
                          GV_OK);
}

void gv_capture_close(void)
{
    gv_log_close();
    (void)close(fd);
    (void)unlink(path);
}

static int count_lines(const char *one, const char *two, const char *three)
{
    FILE *file = fopen(path, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    char line[4096];
    int count = 0;
    while (fgets(line, sizeof line, file) != NULL) {
        count +=
            strstr(line, one) != NULL && strstr(line, two) != NULL && strstr(line, three) != NULL;
    }
    (void)fclose(file);
    return count;
}

static bool has_mark(void *mark)
{
    return count_lines("capture.mark", mark, "") > 0;
}

/* The log is written by a thread of its own, in order. So all earlier lines are in the file when a
 * new one is. */
int gv_capture_lines(const char *one, const char *two, const char *three)
{
    static unsigned mark_count;
    char mark[32];
    (void)snprintf(mark, sizeof mark, "m%um", ++mark_count);
    gv_log(GV_LOG_INFO, "capture.mark", GV_STR("mark", mark));
    CU_ASSERT_TRUE(gv_test_await(has_mark, mark, 0));
    return count_lines(one, two, three);
}

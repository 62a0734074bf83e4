/* files.c - see files.h. */
#include "support/files.h"

#include "support/process.h"
#include "support/suite.h"
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define PATH_BYTES 400

const char *gv_test_path(const char *name)
{
    static char paths[GV_TEST_PATHS_MAX][PATH_BYTES];
    char path[PATH_BYTES];
    (void)snprintf(path, sizeof path, "%s/%s", gv_test_folder(), name);
    size_t at = 0;
    while (at < GV_TEST_PATHS_MAX && paths[at][0] != '\0' && strcmp(paths[at], path) != 0) {
        at++;
    }
    GV_ASSERT_THAT_FATAL(at, <, GV_TEST_PATHS_MAX);
    return memcpy(paths[at], path, strlen(path) + 1);
}

void gv_test_write(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    GV_ASSERT_THAT(fputs(text, file), >=, 0);
    CU_ASSERT_EQUAL(fclose(file), 0);
}

void gv_test_replace(const char *path, const char *text)
{
    char next[PATH_BYTES];
    (void)snprintf(next, sizeof next, "%s.next", path);
    gv_test_write(next, text);
    CU_ASSERT_EQUAL(rename(next, path), 0);
}

const char *gv_test_file(const char *name, const char *text)
{
    const char *path = gv_test_path(name);
    gv_test_write(path, text);
    return path;
}

void gv_test_make_parents(const char *root, const char *path)
{
    char parent[PATH_MAX];
    for (const char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')) != NULL;) {
        (void)snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
        (void)mkdir(parent, 0700);
    }
}

void gv_test_remove_with_parents(const char *root, const char *path)
{
    char rest[PATH_MAX];
    (void)snprintf(rest, sizeof rest, "%s", path);
    while (strlen(rest) > strlen(root) && remove(rest) == 0) {
        *strrchr(rest, '/') = '\0';
    }
}

bool gv_test_read(const char *path, char *text, size_t size)
{
    FILE *file = fopen(path, "re");
    text[0] = '\0';
    if (file == NULL) {
        return false;
    }
    text[fread(text, 1, size - 1, file)] = '\0';
    (void)fclose(file);
    return true;
}

int gv_test_count_lines(const char *path, const char *needle)
{
    char line[8192];
    int count = 0;
    FILE *file = fopen(path, "re");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    while (fgets(line, sizeof line, file) != NULL) {
        count += strstr(line, needle) != NULL;
    }
    (void)fclose(file);
    return count;
}

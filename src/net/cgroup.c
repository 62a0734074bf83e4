/* cgroup.c - see cgroup.h. The files are those of cgroups(7). */
#include "grapevine/net/cgroup.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NUMBERS_BYTES 64
#define VERSION_2     "" /* its one hierarchy names no controller */

/* Returns the limit that the group in `folder` has itself. */
typedef uint64_t (*limit_fn)(const char *folder);

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static FILE *open_in(const char *folder, const char *name)
{
    char path[PATH_MAX];
    int len = snprintf(path, sizeof path, "%s/%s", folder, name);
    return (size_t)len < sizeof path ? fopen(path, "re") : NULL;
}

/* The word at `place` of a file, if it is a number above 0. "max" and "-1" mean no limit. */
static uint64_t read_number(const char *folder, const char *name, unsigned place)
{
    char line[NUMBERS_BYTES];
    FILE *file = open_in(folder, name);
    if (file == NULL) {
        return GV_CGROUP_NO_LIMIT;
    }
    const char *word = fgets(line, sizeof line, file);
    (void)fclose(file);
    for (; word != NULL && place > 0; place--) {
        word = strchr(word, ' ');
        word = word != NULL ? word + 1 : NULL;
    }
    return word != NULL && *word >= '1' && *word <= '9' ? strtoumax(word, NULL, 10)
                                                        : GV_CGROUP_NO_LIMIT;
}

static bool has_controller(const char *list, const char *controller)
{
    for (;;) {
        size_t len = strcspn(list, ",:");
        if (len == strlen(controller) && strncmp(list, controller, len) == 0) {
            return true;
        }
        if (list[len] != ',') {
            return false;
        }
        list += len + 1;
    }
}

/* Append the path of this process's group, from the line "ID:CONTROLLER,CONTROLLER:PATH". */
static void append_group(const char *root, const char *controller, char folder[PATH_MAX])
{
    char line[PATH_MAX];
    size_t top_len = strlen(folder);
    FILE *file = open_in(root, "proc/self/cgroup");
    if (file == NULL) {
        return;
    }
    while (fgets(line, sizeof line, file) != NULL) {
        const char *list = strchr(line, ':');
        const char *path = list != NULL ? strchr(list + 1, ':') : NULL;
        if (path != NULL && has_controller(list + 1, controller)) {
            (void)snprintf(folder + top_len, PATH_MAX - top_len, "%.*s",
                           (int)strcspn(path + 1, "\n"), path + 1);
        }
    }
    (void)fclose(file);
}

static uint64_t lowest_limit(const char *root, const char *controller, limit_fn limit_of)
{
    char folder[PATH_MAX];
    (void)snprintf(folder, sizeof folder, "%s/sys/fs/cgroup/%s", root, controller);
    size_t top_len = strlen(folder);
    append_group(root, controller, folder);
    uint64_t limit = limit_of(folder);
    for (char *slash; (slash = strrchr(folder + top_len, '/')) != NULL;) {
        *slash = '\0';
        limit = least(limit, limit_of(folder));
    }
    return limit;
}

static uint64_t memory_of_version_1(const char *folder)
{
    return read_number(folder, "memory.limit_in_bytes", 0);
}

/* Above memory.high a process is not killed, but slowed until it is of no use. */
static uint64_t memory_of_version_2(const char *folder)
{
    return least(read_number(folder, "memory.max", 0), read_number(folder, "memory.high", 0));
}

uint64_t gv_cgroup_memory_bytes(const char *root)
{
    return least(lowest_limit(root, "memory", memory_of_version_1),
                 lowest_limit(root, VERSION_2, memory_of_version_2));
}

static uint64_t cores_of(uint64_t quota_us, uint64_t period_us)
{
    bool has_quota = quota_us != GV_CGROUP_NO_LIMIT && period_us != GV_CGROUP_NO_LIMIT;
    return has_quota ? (quota_us - 1) / period_us + 1 : GV_CGROUP_NO_LIMIT;
}

static uint64_t cores_of_version_1(const char *folder)
{
    return cores_of(read_number(folder, "cpu.cfs_quota_us", 0),
                    read_number(folder, "cpu.cfs_period_us", 0));
}

static uint64_t cores_of_version_2(const char *folder)
{
    return cores_of(read_number(folder, "cpu.max", 0), read_number(folder, "cpu.max", 1));
}

uint64_t gv_cgroup_core_count(const char *root)
{
    return least(lowest_limit(root, "cpu", cores_of_version_1),
                 lowest_limit(root, VERSION_2, cores_of_version_2));
}

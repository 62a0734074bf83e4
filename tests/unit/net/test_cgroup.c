/* The limits of control groups, read from folders that are laid out like those of real systems. */
#include "grapevine/net/cgroup.h"
#include "support/files.h"
#include "support/suite.h"
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define TOP "sys/fs/cgroup/"

struct file {
    const char *path; /* NULL: no more follow */
    const char *text;
};

static void write_file(const char *root, const struct file *file)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", root, file->path);
    gv_test_make_parents(root, path);
    gv_test_write(path, file->text);
}

/* Also removes the folders above it that become empty. */
static void remove_file(const char *root, const struct file *file)
{
    char path[PATH_MAX];
    (void)snprintf(path, sizeof path, "%s/%s", root, file->path);
    gv_test_remove_with_parents(root, path);
}

static void expect(const struct file *files, uint64_t memory_bytes, uint64_t core_count)
{
    char root[] = "/tmp/grapevine-cgroup-XXXXXX";
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(root));
    for (const struct file *file = files; file->path != NULL; file++) {
        write_file(root, file);
    }
    CU_ASSERT_EQUAL(gv_cgroup_memory_bytes(root), memory_bytes);
    CU_ASSERT_EQUAL(gv_cgroup_core_count(root), core_count);
    for (const struct file *file = files; file->path != NULL; file++) {
        remove_file(root, file);
    }
    CU_ASSERT_EQUAL(rmdir(root), 0);
}

static void container_of_version_2_has_its_limits_at_the_top(void)
{
    expect((struct file[]){{"proc/self/cgroup", "0::/\n"},
                           {TOP "memory.max", "536870912\n"},
                           {TOP "memory.high", "max\n"},
                           {TOP "cpu.max", "200001 100000\n"},
                           {NULL, NULL}},
           536870912, 3);
}

static void container_of_version_1_is_told_a_path_that_it_cannot_see(void)
{
    expect((struct file[]){{"proc/self/cgroup", "4:memory:/docker/a\n2:cpu,cpuacct:/docker/a\n"},
                           {TOP "memory/memory.limit_in_bytes", "1000\n"},
                           {TOP "cpu/cpu.cfs_quota_us", "200000\n"},
                           {TOP "cpu/cpu.cfs_period_us", "100000\n"},
                           {NULL, NULL}},
           1000, 2);
}

static void lowest_limit_of_the_group_and_those_above_counts(void)
{
    expect((struct file[]){{"proc/self/cgroup", "1:name=systemd:/other\n0::/a.slice/b.service\n"},
                           {TOP "other/memory.max", "1\n"},
                           {TOP "a.slice/memory.high", "2000\n"},
                           {TOP "a.slice/cpu.max", "400000 100000\n"},
                           {TOP "a.slice/b.service/memory.max", "3000\n"},
                           {TOP "a.slice/b.service/cpu.max", "1000 100000\n"},
                           {NULL, NULL}},
           2000, 1);
    expect((struct file[]){{"proc/self/cgroup", "2:cpuacct,cpu:/a\n3:cpuset:/b\n"},
                           {TOP "cpu/a/cpu.cfs_quota_us", "500000\n"},
                           {TOP "cpu/a/cpu.cfs_period_us", "100000\n"},
                           {NULL, NULL}},
           GV_CGROUP_NO_LIMIT, 5);
}

static void files_that_are_missing_or_name_no_number_are_no_limit(void)
{
    expect((struct file[]){{NULL, NULL}}, GV_CGROUP_NO_LIMIT, GV_CGROUP_NO_LIMIT);
    expect((struct file[]){{"proc/self/cgroup", "nonsense"},
                           {TOP "memory.max", ""},
                           {TOP "memory.high", "0\n"},
                           {TOP "cpu.max", "50000"},
                           {TOP "cpu/cpu.cfs_quota_us", "-1\n"},
                           {TOP "cpu/cpu.cfs_period_us", "100000\n"},
                           {NULL, NULL}},
           GV_CGROUP_NO_LIMIT, GV_CGROUP_NO_LIMIT);
}

GV_SUITE("net/cgroup", GV_CASE(container_of_version_2_has_its_limits_at_the_top),
         GV_CASE(container_of_version_1_is_told_a_path_that_it_cannot_see),
         GV_CASE(lowest_limit_of_the_group_and_those_above_counts),
         GV_CASE(files_that_are_missing_or_name_no_number_are_no_limit))

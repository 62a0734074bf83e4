/* process_metrics.c - see process_metrics.h. */
#include "admin/api/process_metrics.h"

#include "grapevine/base/metric.h"
#include <dirent.h>
#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>

GV_METRIC(cpu, COUNTER, "process_cpu_seconds_total", "User and system CPU time of the process.",
          .is_fractional = true);
GV_METRIC(started, GAUGE, "process_start_time_seconds", "When the process started, Unix time.");
GV_METRIC(own_started, GAUGE, "gv_start_time_seconds", "When the process started, Unix time.");
GV_METRIC(resident, GAUGE, "process_resident_memory_bytes", "Resident memory of the process.");
GV_METRIC(own_resident, GAUGE, "gv_resident_memory_bytes", "Resident memory of the process.");
GV_METRIC(mapped, GAUGE, "process_virtual_memory_bytes", "Virtual memory of the process.");
GV_METRIC(threads, GAUGE, "process_threads", "Threads of the process.");
GV_METRIC(open_fds, GAUGE, "process_open_fds", "Open file descriptors.");
GV_METRIC(max_fds, GAUGE, "process_max_fds", "The limit on open file descriptors.");

static void set(const struct gv_metric_family *family, double value)
{
    gv_metric_set(gv_metric_get(family, NULL), value);
}

static void read_status(void)
{
    FILE *file = fopen("/proc/self/status", "re");
    if (file == NULL) {
        return;
    }
    char line[256];
    double number;
    while (fgets(line, sizeof line, file) != NULL) {
        if (sscanf(line, "VmRSS: %lf", &number) == 1) {
            set(&resident, number * 1024);
            set(&own_resident, number * 1024);
        } else if (sscanf(line, "VmSize: %lf", &number) == 1) {
            set(&mapped, number * 1024);
        } else if (sscanf(line, "Threads: %lf", &number) == 1) {
            set(&threads, number);
        }
    }
    fclose(file);
}

/* Since Linux 6.2 the size of the directory is the count, which saves listing every connection. */
static void count_fds(void)
{
    struct stat status;
    if (stat("/proc/self/fd", &status) == 0 && status.st_size > 0) {
        set(&open_fds, (double)status.st_size);
        return;
    }
    DIR *directory = opendir("/proc/self/fd");
    if (directory == NULL) {
        return;
    }
    double count = 0;
    while (readdir(directory) != NULL) {
        count += 1;
    }
    closedir(directory);
    set(&open_fds, count - 3); /* ".", ".." and the directory itself */
}

void gv_process_metrics_update(uint64_t started_wall_ms)
{
    struct rusage usage;
    struct rlimit limit;
    set(&started, (double)started_wall_ms / 1000);
    set(&own_started, (double)started_wall_ms / 1000);
    if (getrusage(RUSAGE_SELF, &usage) == 0) {
        set(&cpu, (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                      (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6);
    }
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        set(&max_fds, (double)limit.rlim_cur);
    }
    read_status();
    count_fds();
}

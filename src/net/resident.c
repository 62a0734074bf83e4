/* resident.c - see resident.h. */
#include "grapevine/net/resident.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#define STATM_BYTES 160

static int statm_fd = -1; /* open until the process ends */

void gv_resident_open(void)
{
    if (statm_fd < 0) {
        statm_fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    }
}

/* The file begins with three numbers of pages: mapped, resident, and resident of files. */
size_t gv_resident_bytes(void)
{
    char text[STATM_BYTES] = "";
    if (pread(statm_fd, text, sizeof text - 1, 0) <= 0) {
        return 0;
    }
    char *rest;
    (void)strtoul(text, &rest, 10);
    size_t resident = strtoul(rest, &rest, 10);
    size_t of_files = strtoul(rest, &rest, 10);
    return resident > of_files ? (resident - of_files) * (size_t)sysconf(_SC_PAGESIZE) : 0;
}

/* reach.h - put before each source of a survey; see reach.py. The marks are in a shared file, so
 * those of all processes add up, and stay when a test kills its node. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static volatile char *gv_reach_marks;

static inline void gv_reach(int block)
{
    if (gv_reach_marks != NULL && gv_reach_marks[block] == 0) {
        gv_reach_marks[block] = 1;
    }
}

__attribute__((constructor)) static void gv_reach_open(void)
{
    const char *path = getenv("GV_REACH_FILE");
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (fd >= 0) {
        void *marks = mmap(NULL, (size_t)lseek(fd, 0, SEEK_END), PROT_WRITE, MAP_SHARED, fd, 0);
        gv_reach_marks = marks != MAP_FAILED ? marks : NULL;
        close(fd);
    }
}

/* resident.h - how much memory the process really holds. */
#ifndef GV_NET_RESIDENT_H
#define GV_NET_RESIDENT_H

#include <stddef.h>

/** Open the file that gv_resident_bytes() reads, so that it works without a free descriptor too.
 * To be called before any other thread starts. */
void gv_resident_open(void);

/** The resident bytes that no file backs; 0: unknown. Takes one system call. Any thread. */
size_t gv_resident_bytes(void);

#endif

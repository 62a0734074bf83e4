/* state_dir.h - how files in --state-dir are written. Any thread; the calls block. */
#ifndef GV_MESH_STATE_DIR_H
#define GV_MESH_STATE_DIR_H

#include "grapevine/base/slice.h"

#define GV_STATE_PATH_BYTES 1024

/** Replace a file as a whole by what `fill` writes, with mode 0600. A crash leaves the old file or
 * the new one. false: the old one stays, and errno has the reason. */
bool gv_state_dir_replace(const char *path, bool (*fill)(void *owner, int fd), void *owner);

/** Write all of `text`. false: errno has the reason. */
bool gv_state_dir_write(int fd, struct gv_slice text);

#endif

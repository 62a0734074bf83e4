/* secret_file.h - files that only their owner may read. Any thread. */
#ifndef GV_CRYPTO_SECRET_FILE_H
#define GV_CRYPTO_SECRET_FILE_H

#include "grapevine/base/buf.h"

/**
 * Read a file into `out` that only its owner can access, or also the group of another owner. The
 * buffer is allocated once with its full size, so that growing leaves no copies of the secret in
 * the heap. Errors: GV_ENOTFOUND; GV_EREFUSED too many may read or write the file; GV_ETOOBIG it is
 *         longer than the limit of `out`; GV_EIO; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_secret_file_read(const char *path, struct gv_buf *out);

/** Replace the file atomically, with mode 0600. Errors: GV_EIO, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_secret_file_write(const char *path, struct gv_slice bytes);

#endif

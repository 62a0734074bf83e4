/*
 * text_file.h - reads a file that a user wrote.
 *
 * Any encoding that editors save is decoded to UTF-8 (base/encoding.h). Directories, FIFOs, binary
 * files and those that are too large are refused with a reason. Blocks while it reads.
 */
#ifndef GV_CONFIG_TEXT_FILE_H
#define GV_CONFIG_TEXT_FILE_H

#include "grapevine/base/buf.h"

#define GV_CONFIG_WHY_BYTES 256 /* of an error message, with its NUL */

/**
 * Read the file at `path`, with a NUL behind it. The caller frees it with gv_config_wipe_text().
 * false: nothing is to be freed, and `why` is the reason.
 */
bool gv_config_read_text(const char *path, size_t bytes_max, struct gv_buf *text,
                         char why[GV_CONFIG_WHY_BYTES]);

/** Overwrite the text, which may hold keys, and free it. */
void gv_config_wipe_text(struct gv_buf *text);

#endif

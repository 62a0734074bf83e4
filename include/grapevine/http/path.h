/*
 * path.h - which paths of engines may be forwarded to one worker, which go to all, and which are
 * closed.
 *
 * Engines serve administration on the same port as inference: profiling, weights, memory, pauses.
 * Such a path must be recognised however it is written, because an engine decodes and cleans a path
 * before it looks for a handler, and may be configured to serve all paths below a prefix. So paths
 * are compared in a normal form, and a pattern matches the end of a path below any prefix. Pure.
 */
#ifndef GV_HTTP_PATH_H
#define GV_HTTP_PATH_H

#include "grapevine/http/head.h"

#define GV_PATH_BYTES_MAX 1024 /* with the NUL; a longer path has no normal form */

enum gv_path_reach {
    GV_PATH_ONE = 0, /* any worker that serves the model can answer */
    GV_PATH_ALL,     /* changes what every worker of a model must have alike, e.g. LoRA adapters */
    GV_PATH_CLOSED   /* can harm an engine or its other clients; not forwarded unless opened */
};

/**
 * Write the normal form of `path`: percent-escapes decoded until none is left, lower case, one
 * slash between segments and none at the end, "." and ".." resolved, and nothing from a decoded '?'
 * or '#' on. false: it is longer than GV_PATH_BYTES_MAX.
 */
bool gv_path_normalise(struct gv_slice path, char normal[GV_PATH_BYTES_MAX]);

/** Is `normal` one of these `paths`, which may be written in any way? */
bool gv_path_is_any(const char *normal, char *const *paths, size_t count);

/** `normal` is a path in its normal form. */
enum gv_path_reach gv_path_reach(enum gv_method method, const char *normal);

#endif

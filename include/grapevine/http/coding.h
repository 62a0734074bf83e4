/*
 * coding.h - unpacks a body that has a Content-Encoding (RFC 9110, 8.4.1; RFC 8878), and packs one.
 *
 * A body is unpacked as a whole, into the buffer that keeps it. That buffer is also the window of
 * zstd, so the limit on the unpacked size bounds the memory, whatever window a frame asks for. The
 * time is linear in the packed size and that limit, and too long for an event loop. Pure; any
 * thread.
 */
#ifndef GV_HTTP_CODING_H
#define GV_HTTP_CODING_H

#include "grapevine/base/buf.h"

#define GV_CODING_ACCEPTED "gzip, deflate, zstd" /* for Accept-Encoding */

enum gv_coding {
    GV_CODING_IDENTITY = 0,
    GV_CODING_GZIP,
    GV_CODING_DEFLATE, /* with the wrapper of zlib, or without as some clients send it */
    GV_CODING_ZSTD,
    GV_CODING_UNKNOWN /* also several, one over the other */
};

/** The coding that a value of Content-Encoding names. */
enum gv_coding gv_coding_find(struct gv_slice value);

/**
 * Replace the content of `body`, which is in one of the three codings, by what it unpacks to. That
 * may have `max_bytes`, and no more than the limit of `body`. Members of gzip and frames of zstd
 * that follow each other are joined.
 *
 * Errors: GV_EINVAL, and the static text `*why` says what is wrong; GV_ETOOBIG; GV_ENOMEM. `body`
 * is unchanged then.
 */
GV_MUST_USE enum gv_err gv_coding_unpack(enum gv_coding coding, struct gv_buf *body,
                                         size_t max_bytes, const char **why);

/** Does this value of Accept-Encoding name gzip, with a weight above 0? */
bool gv_coding_accepts_gzip(struct gv_slice value);

/** Replace the content of `body` by its gzip form, made for speed. Errors: GV_ETOOBIG, GV_ENOMEM;
 * `body` is unchanged then. */
GV_MUST_USE enum gv_err gv_coding_pack_gzip(struct gv_buf *body);

#endif

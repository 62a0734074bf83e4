/*
 * h2_frames.h - frames of an HTTP/2 client, byte by byte: also those that no library would send.
 *
 * Each function appends one frame to `out`. A header block is written without compression, so that
 * a test can send any name and value.
 */
#ifndef GV_TESTS_SUPPORT_H2_FRAMES_H
#define GV_TESTS_SUPPORT_H2_FRAMES_H

#include "grapevine/base/buf.h"

#define GV_H2_END_STREAM  0x1u
#define GV_H2_END_HEADERS 0x4u

enum gv_h2_frame_type {
    GV_H2_FRAME_DATA = 0,
    GV_H2_FRAME_HEADERS,
    GV_H2_FRAME_PRIORITY,
    GV_H2_FRAME_RST_STREAM,
    GV_H2_FRAME_SETTINGS,
    GV_H2_FRAME_PUSH_PROMISE,
    GV_H2_FRAME_PING,
    GV_H2_FRAME_GOAWAY,
    GV_H2_FRAME_WINDOW_UPDATE,
    GV_H2_FRAME_CONTINUATION
};

/** Append the preface and empty SETTINGS. */
void gv_h2_put_preface(struct gv_buf *out);

/** Append a frame with this payload. */
void gv_h2_put(struct gv_buf *out, enum gv_h2_frame_type type, unsigned flags, uint32_t stream,
               struct gv_slice payload);

/** Append a frame whose payload is one number of 4 bytes: RST_STREAM, WINDOW_UPDATE. */
void gv_h2_put_number(struct gv_buf *out, enum gv_h2_frame_type type, uint32_t stream,
                      uint32_t number);

/** Append a field to a header block. */
void gv_h2_put_field(struct gv_buf *block, const char *name, struct gv_slice value);

/**
 * Append HEADERS with `lines`, one "name: value" after the other, each with a line end. Where they
 * do not begin with ':', :method POST, :scheme, :authority "h" and :path "/v1/chat/completions"
 * come first.
 */
void gv_h2_put_request(struct gv_buf *out, uint32_t stream, unsigned flags, const char *lines);

#endif

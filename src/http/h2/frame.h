/*
 * frame.h - finds the frames in the bytes of an HTTP/2 connection, before nghttp2 reads them.
 *
 * Only the 9 bytes in front of each frame are read (RFC 9113, 4.1). This is enough for flood.h and
 * closed_streams.h, and does not depend on what a version of nghttp2 reports. Pure. Private to
 * http/h2/.
 */
#ifndef GV_HTTP_H2_FRAME_H
#define GV_HTTP_H2_FRAME_H

#include "grapevine/base/slice.h"

#define GV_FRAME_HEADER_BYTES 9u

/* The types of frames that are told apart (RFC 9113, 6). */
enum gv_frame_type : uint8_t {
    GV_FRAME_DATA = 0,
    GV_FRAME_HEADERS = 1,
    GV_FRAME_RST_STREAM = 3,
    GV_FRAME_WINDOW_UPDATE = 8,
    GV_FRAME_CONTINUATION = 9
};

struct gv_frame {
    enum gv_frame_type type; /* may have a value that the enum does not name */
    bool ends_stream;
    int32_t stream; /* 0: the connection */
    size_t bytes;   /* behind the header */
};

struct gv_frame_reader {
    uint8_t header[GV_FRAME_HEADER_BYTES]; /* of the next frame, as far as it has arrived */
    size_t header_len;
    size_t left_bytes; /* of the current frame, or of the preface */
};

/** Begin with the preface of a connection. */
void gv_frame_reader_init(struct gv_frame_reader *reader);

/**
 * Find the next frame from `*at` on, which is then behind its header. false: none begins in `bytes`
 * any more.
 */
bool gv_frame_next(struct gv_frame_reader *reader, struct gv_slice bytes, size_t *at,
                   struct gv_frame *frame);

#endif

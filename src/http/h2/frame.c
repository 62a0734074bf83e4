/* frame.c - see frame.h. */
#include "http/h2/frame.h"

#define PREFACE_BYTES    24u
#define FLAG_ENDS_STREAM 0x1u

void gv_frame_reader_init(struct gv_frame_reader *reader)
{
    *reader = (struct gv_frame_reader){.left_bytes = PREFACE_BYTES};
}

/* Length (3 bytes), type, flags, stream (4); big-endian. */
static struct gv_frame decode(const uint8_t *header)
{
    bool can_end_stream = header[3] == GV_FRAME_DATA || header[3] == GV_FRAME_HEADERS;
    uint32_t stream = (uint32_t)(header[5] & 0x7f) << 24 | (uint32_t)header[6] << 16 |
                      (uint32_t)header[7] << 8 | header[8];
    return (struct gv_frame){
        .type = header[3],
        .ends_stream = can_end_stream && (header[4] & FLAG_ENDS_STREAM) != 0,
        .stream = (int32_t)stream,
        .bytes = (size_t)header[0] << 16 | (size_t)header[1] << 8 | header[2],
    };
}

bool gv_frame_next(struct gv_frame_reader *reader, struct gv_slice bytes, size_t *at,
                   struct gv_frame *frame)
{
    size_t rest = bytes.len - *at;
    size_t part = rest < reader->left_bytes ? rest : reader->left_bytes;
    reader->left_bytes -= part;
    *at += part;
    rest -= part;
    size_t missing = GV_FRAME_HEADER_BYTES - reader->header_len;
    part = rest < missing ? rest : missing;
    if (part > 0) {
        memcpy(reader->header + reader->header_len, bytes.data + *at, part);
    }
    reader->header_len += part;
    *at += part;
    if (reader->header_len < GV_FRAME_HEADER_BYTES) {
        return false;
    }
    *frame = decode(reader->header);
    reader->header_len = 0;
    reader->left_bytes = frame->bytes;
    return true;
}

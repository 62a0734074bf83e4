/* h2_frames.c - see h2_frames.h. */
#include "support/h2_frames.h"

#include "support/suite.h"

#define BLOCK_BYTES_MAX (4u * 1024 * 1024)

static void put(struct gv_buf *out, const void *bytes, size_t len)
{
    CU_ASSERT_EQUAL_FATAL(gv_buf_append(out, gv_slice_of(bytes, len)), GV_OK);
}

static void put_u32(struct gv_buf *out, uint32_t number)
{
    uint8_t bytes[4] = {(uint8_t)(number >> 24), (uint8_t)(number >> 16), (uint8_t)(number >> 8),
                        (uint8_t)number};
    put(out, bytes, sizeof bytes);
}

void gv_h2_put(struct gv_buf *out, enum gv_h2_frame_type type, unsigned flags, uint32_t stream,
               struct gv_slice payload)
{
    uint8_t head[5] = {(uint8_t)(payload.len >> 16), (uint8_t)(payload.len >> 8),
                       (uint8_t)payload.len, (uint8_t)type, (uint8_t)flags};
    put(out, head, sizeof head);
    put_u32(out, stream);
    put(out, payload.data, payload.len);
}

void gv_h2_put_preface(struct gv_buf *out)
{
    static const char magic[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
    put(out, magic, sizeof magic - 1);
    gv_h2_put(out, GV_H2_FRAME_SETTINGS, 0, 0, gv_slice_of(NULL, 0));
}

void gv_h2_put_number(struct gv_buf *out, enum gv_h2_frame_type type, uint32_t stream,
                      uint32_t number)
{
    uint8_t bytes[4] = {(uint8_t)(number >> 24), (uint8_t)(number >> 16), (uint8_t)(number >> 8),
                        (uint8_t)number};
    gv_h2_put(out, type, 0, stream, gv_slice_of(bytes, sizeof bytes));
}

/* A string without Huffman coding; its length has a prefix of 7 bits (RFC 7541, 5.1 and 5.2). */
static void put_string(struct gv_buf *out, struct gv_slice text)
{
    uint8_t byte = text.len < 127 ? (uint8_t)text.len : 127;
    put(out, &byte, 1);
    if (byte == 127) {
        size_t rest = text.len - 127;
        for (; rest >= 128; rest >>= 7) {
            byte = (uint8_t)(rest % 128 + 128);
            put(out, &byte, 1);
        }
        byte = (uint8_t)rest;
        put(out, &byte, 1);
    }
    put(out, text.data, text.len);
}

void gv_h2_put_field(struct gv_buf *block, const char *name, struct gv_slice value)
{
    static const uint8_t literal = 0; /* without indexing, with a new name (RFC 7541, 6.2.2) */
    put(block, &literal, 1);
    put_string(block, gv_slice_text(name));
    put_string(block, value);
}

void gv_h2_put_request(struct gv_buf *out, uint32_t stream, unsigned flags, const char *lines)
{
    struct gv_buf block;
    gv_buf_init(&block, GV_MEM_GENERAL, BLOCK_BYTES_MAX);
    if (lines[0] != ':') {
        gv_h2_put_field(&block, ":method", gv_slice_text("POST"));
        gv_h2_put_field(&block, ":scheme", gv_slice_text("http"));
        gv_h2_put_field(&block, ":authority", gv_slice_text("h"));
        gv_h2_put_field(&block, ":path", gv_slice_text("/v1/chat/completions"));
    }
    while (*lines != '\0') {
        char name[256];
        const char *colon = strchr(lines + 1, ':');
        const char *end = strchr(lines, '\n');
        CU_ASSERT_PTR_NOT_NULL_FATAL(colon);
        CU_ASSERT_PTR_NOT_NULL_FATAL(end);
        GV_ASSERT_THAT_FATAL(colon, <, end);
        CU_ASSERT_FATAL(
            gv_slice_copy_text(gv_slice_of(lines, (size_t)(colon - lines)), name, sizeof name));
        const char *value = colon[1] == ' ' ? colon + 2 : colon + 1;
        gv_h2_put_field(&block, name, gv_slice_of(value, (size_t)(end - value)));
        lines = end + 1;
    }
    gv_h2_put(out, GV_H2_FRAME_HEADERS, flags | GV_H2_END_HEADERS, stream, gv_buf_slice(&block));
    gv_buf_deinit(&block);
}

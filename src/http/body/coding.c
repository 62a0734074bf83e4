/* coding.c - implements coding.h by zlib and libzstd. */
#include "grapevine/http/coding.h"

#include "http/parser/token.h"

#define ZLIB_CONST
#include <zlib.h>
#include <zstd.h>
#include <zstd_errors.h>

#define STEP_BYTES_MIN 4096u
#define STEP_BYTES_MAX (1u << 30) /* zlib counts in 32 bits */
#define USUAL_RATIO    4u         /* of JSON to its packed form */
#define MEMORY_LEVEL   8          /* the default of zlib */
#define GZIP_BITS      (MAX_WBITS + 16)

static const char ends_early[] = "it ends too early";
static const char is_damaged[] = "it is damaged, or in another coding";

enum gv_coding gv_coding_find(struct gv_slice value)
{
    static const struct {
        struct gv_slice name;
        enum gv_coding coding;
    } rows[] = {{GV_SLICE("identity"), GV_CODING_IDENTITY},
                {GV_SLICE("gzip"), GV_CODING_GZIP},
                {GV_SLICE("x-gzip"), GV_CODING_GZIP},
                {GV_SLICE("deflate"), GV_CODING_DEFLATE},
                {GV_SLICE("zstd"), GV_CODING_ZSTD}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (gv_slice_equal_nocase(value, rows[i].name)) {
            return rows[i].coding;
        }
    }
    return value.len == 0 ? GV_CODING_IDENTITY : GV_CODING_UNKNOWN;
}

/* `parameter` is "q=0.5". Only a weight of 0 has no other digit. */
static bool has_weight(struct gv_slice parameter)
{
    for (size_t i = 0; i < parameter.len; i++) {
        if (parameter.data[i] >= '1' && parameter.data[i] <= '9') {
            return true;
        }
    }
    return false;
}

bool gv_coding_accepts_gzip(struct gv_slice value)
{
    struct gv_slice item;
    while (gv_token_list_next(&value, &item)) {
        const uint8_t *mark = gv_slice_find(item, gv_slice_text(";"));
        size_t len = mark == NULL ? item.len : (size_t)(mark - item.data);
        if (gv_coding_find(gv_slice_trim(gv_slice_of(item.data, len))) == GV_CODING_GZIP) {
            return mark == NULL || has_weight(gv_slice_of(mark, item.len - len));
        }
    }
    return false;
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* Make room for `wanted` bytes, or for as many as the limit leaves. `*room` may be more. */
static enum gv_err make_room(struct gv_buf *out, size_t wanted, uint8_t **where, size_t *room)
{
    size_t left = out->max_bytes - out->len;
    enum gv_err err = left == 0 ? GV_ETOOBIG : gv_buf_reserve(out, least(wanted, left), where);
    *room = least(out->room - out->len, left);
    return err;
}

/* ---- gzip and deflate ---- */

static voidpf allocate(voidpf owner, uInt count, uInt bytes)
{
    (void)owner;
    return gv_mem_resize(GV_MEM_BUFFER, NULL, (size_t)count * bytes);
}

static void release(voidpf owner, voidpf memory)
{
    (void)owner;
    gv_mem_free(GV_MEM_BUFFER, memory);
}

/* RFC 1950, 2.2. */
static bool has_zlib_header(struct gv_slice in)
{
    return in.len >= 2 && (in.data[0] & 0x0f) == Z_DEFLATED &&
           (in.data[0] * 256 + in.data[1]) % 31 == 0;
}

/* Unpack the member at the beginning of `*in`, and take it off. */
static enum gv_err inflate_member(z_stream *stream, struct gv_slice *in, struct gv_buf *out,
                                  const char **why)
{
    int result = Z_OK;
    while (result == Z_OK) {
        size_t room;
        enum gv_err err = make_room(out, STEP_BYTES_MIN, &stream->next_out, &room);
        if (err != GV_OK) {
            return err;
        }
        room = least(room, STEP_BYTES_MAX);
        stream->avail_out = (uInt)room;
        stream->next_in = in->data;
        stream->avail_in = (uInt)least(in->len, STEP_BYTES_MAX);
        result = inflate(stream, Z_NO_FLUSH);
        gv_buf_commit(out, room - stream->avail_out);
        *in = gv_slice_of(stream->next_in, in->len - (size_t)(stream->next_in - in->data));
    }
    *why = result == Z_BUF_ERROR ? ends_early : is_damaged;
    return result == Z_STREAM_END ? GV_OK : result == Z_MEM_ERROR ? GV_ENOMEM : GV_EINVAL;
}

static enum gv_err unpack_zlib(bool is_gzip, struct gv_slice in, struct gv_buf *out,
                               const char **why)
{
    z_stream stream = {.zalloc = allocate, .zfree = release};
    int bits = is_gzip ? GZIP_BITS : has_zlib_header(in) ? MAX_WBITS : -MAX_WBITS;
    if (inflateInit2(&stream, bits) != Z_OK) {
        return GV_ENOMEM;
    }
    enum gv_err err = inflate_member(&stream, &in, out, why);
    while (err == GV_OK && in.len > 0) {
        err = is_gzip && inflateReset(&stream) == Z_OK ? inflate_member(&stream, &in, out, why)
                                                       : GV_EINVAL;
    }
    (void)inflateEnd(&stream);
    return err;
}

enum gv_err gv_coding_pack_gzip(struct gv_buf *body)
{
    struct gv_slice in = gv_buf_slice(body);
    if (in.len > STEP_BYTES_MAX) {
        return GV_ETOOBIG;
    }
    z_stream stream = {
        .next_in = in.data, .avail_in = (uInt)in.len, .zalloc = allocate, .zfree = release};
    int result = deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, GZIP_BITS, MEMORY_LEVEL,
                              Z_DEFAULT_STRATEGY);
    struct gv_buf out;
    gv_buf_init(&out, body->kind, body->max_bytes);
    enum gv_err err = result == Z_OK ? GV_OK : GV_ENOMEM;
    while (err == GV_OK && result != Z_STREAM_END) {
        size_t room;
        err = make_room(&out, STEP_BYTES_MIN, &stream.next_out, &room);
        if (err == GV_OK) {
            room = least(room, STEP_BYTES_MAX);
            stream.avail_out = (uInt)room;
            result = deflate(&stream, Z_FINISH);
            gv_buf_commit(&out, room - stream.avail_out);
        }
    }
    (void)deflateEnd(&stream);
    gv_buf_deinit(err == GV_OK ? body : &out);
    if (err == GV_OK) {
        *body = out;
    }
    return err;
}

/* ---- zstd ---- */

/* The library would also take the formats from before RFC 8878, with decoders of their own. */
static bool begins_frame(struct gv_slice in)
{
    uint32_t magic = 0;
    for (size_t i = 0; i < sizeof magic && i < in.len; i++) {
        magic |= (uint32_t)in.data[i] << (8 * i);
    }
    return magic == ZSTD_MAGICNUMBER ||
           (magic & ZSTD_MAGIC_SKIPPABLE_MASK) == ZSTD_MAGIC_SKIPPABLE_START;
}

/* A frame that does not tell its size is unpacked again into twice the room, until that is enough.
 * All attempts together take less than three times as long as the last one. */
static enum gv_err unpack_frame(ZSTD_DCtx *context, struct gv_slice frame, struct gv_buf *out)
{
    unsigned long long told = ZSTD_getFrameContentSize(frame.data, frame.len);
    bool is_told = told != ZSTD_CONTENTSIZE_UNKNOWN;
    if (is_told && told >= out->max_bytes - out->len) {
        return told == ZSTD_CONTENTSIZE_ERROR ? GV_EINVAL : GV_ETOOBIG;
    }
    size_t wanted = is_told ? (size_t)told + 1 : frame.len * USUAL_RATIO;
    for (;;) {
        uint8_t *where;
        size_t room;
        enum gv_err err = make_room(out, wanted, &where, &room);
        if (err != GV_OK) {
            return err;
        }
        size_t result = ZSTD_decompressDCtx(context, where, room, frame.data, frame.len);
        if (!ZSTD_isError(result)) {
            gv_buf_commit(out, result);
            return GV_OK;
        }
        if (is_told || ZSTD_getErrorCode(result) != ZSTD_error_dstSize_tooSmall) {
            return GV_EINVAL;
        }
        if (room == out->max_bytes - out->len) {
            return GV_ETOOBIG;
        }
        wanted = 2 * room;
    }
}

static enum gv_err unpack_zstd(struct gv_slice in, struct gv_buf *out, const char **why)
{
    ZSTD_DCtx *context = ZSTD_createDCtx();
    enum gv_err err = context == NULL ? GV_ENOMEM : GV_OK;
    *why = is_damaged;
    while (err == GV_OK && begins_frame(in)) {
        size_t bytes = ZSTD_findFrameCompressedSize(in.data, in.len);
        if (ZSTD_isError(bytes)) {
            *why = ZSTD_getErrorCode(bytes) == ZSTD_error_srcSize_wrong ? ends_early : is_damaged;
            break;
        }
        err = unpack_frame(context, gv_slice_of(in.data, bytes), out);
        in = gv_slice_of(in.data + bytes, in.len - bytes);
    }
    (void)ZSTD_freeDCtx(context);
    return err == GV_OK && in.len > 0 ? GV_EINVAL : err;
}

/* ---- */

enum gv_err gv_coding_unpack(enum gv_coding coding, struct gv_buf *body, size_t max_bytes,
                             const char **why)
{
    GV_ASSERT(coding != GV_CODING_IDENTITY && coding != GV_CODING_UNKNOWN);
    struct gv_slice in = gv_buf_slice(body);
    struct gv_buf out;
    if (in.len == 0) {
        *why = ends_early;
        return GV_EINVAL;
    }
    max_bytes = least(least(max_bytes, body->max_bytes), SIZE_MAX / 4);
    /* Only a byte beyond the limit shows that there is more. */
    gv_buf_init(&out, body->kind, max_bytes + 1);
    enum gv_err err = coding == GV_CODING_ZSTD
                          ? unpack_zstd(in, &out, why)
                          : unpack_zlib(coding == GV_CODING_GZIP, in, &out, why);
    if (err != GV_OK || out.len > max_bytes) {
        gv_buf_deinit(&out);
        return err != GV_OK ? err : GV_ETOOBIG;
    }
    out.max_bytes = body->max_bytes;
    gv_buf_deinit(body);
    *body = out;
    return GV_OK;
}

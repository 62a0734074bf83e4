/* canonical.c - see canonical.h. */
#include "api/request/canonical.h"

#include "api/request/cache_marker.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"
#include "grapevine/http/escape.h"

/* Is the piece a JSON value, which may have spaces between its tokens, or the inside of a string?
 * Behind the latter there is a quote, behind a value never. */
static bool is_value(enum gv_tag tag, struct gv_slice piece)
{
    if (tag == GV_TAG_TOKENS || tag == GV_TAG_PROMPT || tag == GV_TAG_PART ||
        tag == GV_TAG_PADDING) {
        return tag == GV_TAG_TOKENS;
    }
    return piece.len > 0 && (piece.data[0] == '[' || piece.data[0] == '{') &&
           piece.data[piece.len] != '"';
}

static size_t normalise(enum gv_tag tag, struct gv_slice piece, uint8_t *out, size_t room)
{
    if (!is_value(tag, piece)) {
        return gv_escape_normalise(piece, out, room);
    }
    return tag == GV_TAG_TOKENS ? gv_escape_normalise_value(piece, out, room)
                                : gv_cache_marker_normalise(piece, out, room);
}

size_t gv_canonical_bytes(enum gv_tag tag, struct gv_slice piece)
{
    return 1 + normalise(tag, piece, NULL, 0);
}

/* Write a piece with its tag to `where`. Returns its length, at most `room`. */
static size_t write_piece(uint8_t *where, size_t room, enum gv_tag tag, struct gv_slice piece)
{
    where[0] = (uint8_t)tag;
    size_t bytes = 1 + normalise(tag, piece, where + 1, room - 1);
    return bytes < room ? bytes : room;
}

enum gv_err gv_canonical_append(struct gv_buf *text, enum gv_tag tag, struct gv_slice piece)
{
    size_t room = text->max_bytes - text->len;
    if (piece.data == NULL || room == 0) {
        return GV_OK;
    }
    if (room > piece.len + 1) {
        room = piece.len + 1; /* the normal form of a text is never longer than the text */
    }
    uint8_t *where;
    enum gv_err err = gv_buf_reserve(text, room, &where);
    if (err == GV_OK) {
        gv_buf_commit(text, write_piece(where, room, tag, piece));
    }
    return err;
}

/* Write `bytes` of text that follow from `digest` alone. */
static void write_digest(uint8_t *where, size_t bytes, uint64_t digest)
{
    static const char digits[] = "0123456789abcdef";
    for (size_t i = 0; i < bytes && i < 16; i++) {
        where[i] = (uint8_t)digits[digest >> (i * 4) & 0xf];
    }
    for (size_t done = 16; done < bytes; done *= 2) {
        memcpy(where + done, where, done < bytes - done ? done : bytes - done);
    }
}

static const uint64_t secret[2] = {0x6d65646961, 0x70726f6d7074}; /* equal on all nodes */

enum gv_err gv_canonical_append_named_media(struct gv_buf *text, struct gv_slice uuid)
{
    size_t from = text->len;
    enum gv_err err = gv_canonical_append(text, GV_TAG_MEDIA, uuid);
    if (err != GV_OK || text->len == from) {
        return err;
    }
    uint8_t digits[GV_CANONICAL_MEDIA_BYTES];
    struct gv_slice normal = gv_slice_of(gv_buf_slice(text).data + from, text->len - from);
    write_digest(digits, sizeof digits, gv_siphash(secret, normal));
    text->len = from;
    return gv_canonical_append(text, GV_TAG_MEDIA, gv_slice_of(digits, sizeof digits));
}

enum gv_err gv_canonical_append_media(struct gv_buf *text, enum gv_tag tag, struct gv_slice piece,
                                      uint32_t *padded_count)
{
    size_t from = text->len + 1;
    enum gv_err err = gv_canonical_append(text, tag, piece);
    if (err != GV_OK || text->len <= from) {
        return err;
    }
    uint8_t *media = text->data + text->start + from;
    size_t bytes = text->len - from;
    uint64_t digest = gv_siphash(secret, gv_slice_of(media, bytes));
    if (bytes > GV_CANONICAL_MEDIA_BYTES) {
        write_digest(media, GV_CANONICAL_MEDIA_BYTES, digest);
        text->len = from + GV_CANONICAL_MEDIA_BYTES;
    } else if (bytes < GV_CANONICAL_MEDIA_BYTES && *padded_count < GV_CANONICAL_PADDED_MAX) {
        uint8_t digits[GV_CANONICAL_MEDIA_BYTES];
        struct gv_slice padding = gv_slice_of(digits, GV_CANONICAL_MEDIA_BYTES - bytes - 1);
        write_digest(digits, padding.len, digest);
        *padded_count += 1;
        err = gv_canonical_append(text, GV_TAG_PADDING, padding);
    }
    return err;
}

enum gv_err gv_canonical_insert(struct gv_buf *text, size_t at, enum gv_tag tag,
                                struct gv_slice piece)
{
    if (at >= text->max_bytes) {
        return GV_OK; /* the text was cut off before this offset */
    }
    GV_ASSERT(at <= text->len);
    size_t bytes = gv_canonical_bytes(tag, piece);
    if (bytes > text->max_bytes - at) {
        bytes = text->max_bytes - at;
    }
    size_t room = text->max_bytes - at - bytes;
    size_t behind = text->len - at;
    if (behind > room) {
        text->len -= behind - room;
        behind = room;
    }
    uint8_t *end;
    enum gv_err err = gv_buf_reserve(text, bytes, &end);
    if (err != GV_OK) {
        return err;
    }
    uint8_t *where = end - behind;
    memmove(where + bytes, where, behind);
    (void)write_piece(where, bytes, tag, piece);
    gv_buf_commit(text, bytes);
    return GV_OK;
}

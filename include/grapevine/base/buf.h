/*
 * buf.h - a growable byte buffer with a limit.
 *
 * Bytes are appended at the end and consumed from the front. One thread.
 */
#ifndef GV_BASE_BUF_H
#define GV_BASE_BUF_H

#include "grapevine/base/assert.h"
#include "grapevine/base/err.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/slice.h"

struct gv_buf {
    uint8_t *data;         /* owned; NULL while nothing was appended */
    size_t start;          /* bytes consumed from the front of `data` */
    size_t len;            /* bytes held, from `start` on */
    size_t room;           /* bytes allocated */
    size_t max_bytes;      /* limit on len */
    enum gv_mem_kind kind; /* what the memory is counted as */
};

/** Make an empty buffer that can hold `max_bytes`. Nothing is allocated yet. */
void gv_buf_init(struct gv_buf *buf, enum gv_mem_kind kind, size_t max_bytes);

/** Free the memory. The buffer is empty afterwards and may be used again. */
void gv_buf_deinit(struct gv_buf *buf);

/** The content, borrowed until the next call that changes the buffer. */
static inline struct gv_slice gv_buf_slice(const struct gv_buf *buf)
{
    return buf->data == NULL ? gv_slice_of(NULL, 0) : gv_slice_of(buf->data + buf->start, buf->len);
}

/** Do `bytes` more fit into the allocated memory without moving the content? */
static inline bool gv_buf_has_room(const struct gv_buf *buf, size_t bytes)
{
    return bytes <= buf->room - buf->start - buf->len && bytes <= buf->max_bytes - buf->len;
}

/** The slow path of gv_buf_append(): grows the buffer first. */
GV_MUST_USE enum gv_err gv_buf_append_grown(struct gv_buf *buf, struct gv_slice bytes);

/**
 * Append a copy of `bytes`.
 * Errors: GV_ETOOBIG the buffer would exceed max_bytes; GV_ENOMEM. Nothing was appended then.
 */
GV_MUST_USE static inline enum gv_err gv_buf_append(struct gv_buf *buf, struct gv_slice bytes)
{
    /* HTTP heads are written in many small pieces, so the common case is inlined. */
    if (bytes.len > 0 && gv_buf_has_room(buf, bytes.len)) {
        memcpy(buf->data + buf->start + buf->len, bytes.data, bytes.len);
        buf->len += bytes.len;
        return GV_OK;
    }
    return gv_buf_append_grown(buf, bytes);
}

/** Append a NUL-terminated string without its NUL. Errors as gv_buf_append(). */
GV_MUST_USE static inline enum gv_err gv_buf_append_text(struct gv_buf *buf, const char *text)
{
    return gv_buf_append(buf, gv_slice_text(text));
}

/** Append formatted text. Errors as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_buf_append_format(struct gv_buf *buf, const char *format, ...)
    GV_PRINTF(2, 3);

/** Append a number in decimal. Errors as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_buf_append_u64(struct gv_buf *buf, uint64_t value);

/**
 * Allocate memory for exactly `bytes` more, instead of doubling: for content of known length.
 * Errors as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_buf_fit(struct gv_buf *buf, size_t bytes);

/** The slow path of gv_buf_reserve(): grows the buffer first. */
GV_MUST_USE enum gv_err gv_buf_reserve_grown(struct gv_buf *buf, size_t bytes, uint8_t **where);

/**
 * Make room for `bytes` more and set `*where` to it. The caller writes there and then calls
 * gv_buf_commit() with the number of bytes written. Errors as gv_buf_append().
 */
GV_MUST_USE static inline enum gv_err gv_buf_reserve(struct gv_buf *buf, size_t bytes,
                                                     uint8_t **where)
{
    if (buf->data != NULL && gv_buf_has_room(buf, bytes)) {
        *where = buf->data + buf->start + buf->len;
        return GV_OK;
    }
    return gv_buf_reserve_grown(buf, bytes, where);
}

/** Add `bytes` that were written into the reserved room to the content. */
static inline void gv_buf_commit(struct gv_buf *buf, size_t bytes)
{
    GV_ASSERT(gv_buf_has_room(buf, bytes));
    buf->len += bytes;
}

/** Remove `bytes` from the front; at most len. */
void gv_buf_consume(struct gv_buf *buf, size_t bytes);

/** Remove all bytes, keep the memory. */
void gv_buf_clear(struct gv_buf *buf);

/** Remove all bytes and free the memory. */
void gv_buf_reset(struct gv_buf *buf);

/** Give `buf`, which was assigned from another buffer, memory of its own with the same content.
 * Returns false if there is no memory; `buf` is then empty. */
GV_MUST_USE bool gv_buf_unshare(struct gv_buf *buf);

#endif

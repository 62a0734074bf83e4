/*
 * slice.h - a borrowed range of bytes: a pointer and a length.
 *
 * A slice never owns its bytes, and its text need not end with a NUL.
 */
#ifndef GV_BASE_SLICE_H
#define GV_BASE_SLICE_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct gv_slice {
    const uint8_t *data; /* borrowed; may be NULL when len is 0 */
    size_t len;          /* bytes */
};

/** A slice of `len` bytes at `data`. */
static inline struct gv_slice gv_slice_of(const void *data, size_t len)
{
    return (struct gv_slice){.data = (const uint8_t *)data, .len = len};
}

/** The initializer of a slice of a string literal, usable for static data. */
#define GV_SLICE(literal) {.data = (const uint8_t *)("" literal), .len = sizeof(literal) - 1}

/** The bytes of a NUL-terminated string, without its NUL. */
static inline struct gv_slice gv_slice_text(const char *text)
{
    return gv_slice_of(text, strlen(text));
}

/** Are the bytes equal? Not constant-time: use gv_token_equal() for secrets. */
static inline bool gv_slice_equal(struct gv_slice a, struct gv_slice b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

/** Does the slice hold exactly the characters of `text`? */
static inline bool gv_slice_is(struct gv_slice a, const char *text)
{
    return gv_slice_equal(a, gv_slice_text(text));
}

/** Are `len` bytes equal when ASCII case is ignored? */
bool gv_slice_equal_letters(const uint8_t *a, const uint8_t *b, size_t len);

/** Are the slices equal when ASCII case is ignored? */
static inline bool gv_slice_equal_nocase(struct gv_slice a, struct gv_slice b)
{
    /* Most names that differ already differ in the first byte, by more than the case bit. */
    return a.len == b.len && (a.len == 0 || ((a.data[0] ^ b.data[0]) & 0xdf) == 0) &&
           gv_slice_equal_letters(a.data, b.data, a.len);
}

/** Does the slice start with `prefix`? */
bool gv_slice_starts_with(struct gv_slice slice, const char *prefix);

/** Where `part`, which is not empty, first occurs in the slice; NULL: nowhere. */
const uint8_t *gv_slice_find(struct gv_slice slice, struct gv_slice part);

/** The slice without leading and trailing spaces and tabs. */
struct gv_slice gv_slice_trim(struct gv_slice slice);

/**
 * Parse decimal digits; no sign and no spaces are accepted.
 * false: empty, another character, or above UINT64_MAX. `*value` is unchanged then.
 */
bool gv_slice_to_u64(struct gv_slice slice, uint64_t *value);

/** Copy to `text` and add a NUL; cut at size - 1 bytes. true: nothing was cut. size >= 1. */
bool gv_slice_copy_text(struct gv_slice slice, char *text, size_t size);

#endif

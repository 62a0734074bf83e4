/*
 * edits.h - changes to an event or a request that leave all its other bytes as they are. Pure.
 */
#ifndef GV_API_EDITS_H
#define GV_API_EDITS_H

#include "grapevine/http/splice.h"

#define GV_EDITS_MAX           24u
#define GV_EDITS_NUMBER_BYTES  24u
#define GV_INSERTION_PARTS_MAX 7u

/* `old`, a part of the event, becomes `first` and then `second`. */
struct gv_edit {
    struct gv_slice old;
    struct gv_slice first;
    struct gv_slice second;
};

/* The changes to one event. A zeroed struct has none. */
struct gv_edits {
    struct gv_edit edits[GV_EDITS_MAX]; /* in the order of `old` */
    size_t count;
    char numbers[GV_EDITS_MAX][GV_EDITS_NUMBER_BYTES];
    bool is_dropped; /* the event has nothing for the client */
};

/* How the answer so far is put into a request. */
struct gv_insertion {
    const uint8_t *at;     /* the position, which points into gv_continued_body.base */
    size_t replaced_bytes; /* bytes at `at` that are replaced */
    struct gv_slice parts[GV_INSERTION_PARTS_MAX]; /* written at `at`, one after another */
    const struct gv_splice_field *options;         /* further members to set in the request */
    size_t option_count;
};

/** Replace `old`, a slice of the event, with `first` and `second`. An empty `old` inserts them. */
void gv_edits_add(struct gv_edits *edits, struct gv_slice old, struct gv_slice first,
                  struct gv_slice second);

/** Replace the value `old` with `new`. Does nothing if either is empty. */
void gv_edits_replace(struct gv_edits *edits, struct gv_slice old, struct gv_slice new);

/** Replace the value `old` with a number. Does nothing if `old` is empty. */
void gv_edits_replace_number(struct gv_edits *edits, struct gv_slice old, uint64_t value);

/** Replace the value of the member `name` of `object`, if it has one. */
void gv_edits_set_number(struct gv_edits *edits, struct gv_slice object, const char *name,
                         uint64_t value);

/** Append the changed `event`. Errors: as gv_buf_append(); nothing was appended then. */
GV_MUST_USE enum gv_err gv_edits_write(const struct gv_edits *edits, struct gv_slice event,
                                       struct gv_buf *out);

/** Make `insertion` append `text` to `value`, which must be a JSON string or an array of exactly
 * one string. Returns false for any other value. */
bool gv_insertion_extend(struct gv_insertion *insertion, struct gv_slice value,
                         struct gv_slice text);

#endif

/*
 * stored.h - the ids of what engines store, such as responses: in requests, and in answers.
 *
 * A POST to the `collection` of an API makes an item, which is then at COLLECTION/ID. Pure.
 */
#ifndef GV_API_STORED_H
#define GV_API_STORED_H

#include "grapevine/api/api.h"
#include "grapevine/api/scan.h"

/* Limit of requests, in bytes: The id of a stored response. Beyond: The node does not look for the
 * engine that has it. */
#define GV_STORED_ID_BYTES_MAX 128
#define GV_STORED_SCAN_BYTES   4096u /* of an answer: its id is among the first */

/* The id of a new item, while its answer arrives. All zero at the beginning. */
struct gv_new_id {
    char text[GV_STORED_ID_BYTES_MAX];
    struct gv_scan scan;
    uint16_t seen_bytes; /* of the answer */
    bool is_read;        /* nothing more is looked for */
};

/** Does a successful answer to this request begin with the id of something that is stored? */
bool gv_stored_is_made(enum gv_api api, const struct gv_head *head);

/** Read the next bytes of such an answer. true, once at most: `*id` is set, borrowed from `new_id`.
 * It is the value of the first member "id", also in a stream. */
bool gv_stored_read_id(struct gv_new_id *new_id, struct gv_slice bytes, struct gv_slice *id);

/** The collection of the item `*id` that a request names: by `previous` (see gv_prompt), or by its
 * `path`. NULL: it names none. */
const char *gv_stored_find(enum gv_api api, struct gv_slice path, struct gv_slice previous,
                           struct gv_slice *id);

/** Does the engine still work on the stored item that `json` is? */
bool gv_stored_is_running(struct gv_slice json);

#endif

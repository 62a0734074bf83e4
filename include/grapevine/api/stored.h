/*
 * stored.h - finds the ids of items that engines store, such as responses, in requests and answers.
 *
 * A POST to the `collection` of an API makes an item, which is then at COLLECTION/ID. Pure.
 */
#ifndef GV_API_STORED_H
#define GV_API_STORED_H

#include "grapevine/api/api.h"
#include "grapevine/api/member_walk.h"

/* Limit of requests, in bytes: The id of a stored response. Beyond: The node does not look for the
 * engine that has it. */
#define GV_STORED_ID_BYTES_MAX 1024

/* Collects the id of a new item while its answer arrives. Zero it first. */
struct gv_new_id {
    uint8_t text[GV_STORED_ID_BYTES_MAX];
    struct gv_member_walk walk;
    bool is_read; /* nothing more is looked for */
};

/** The API whose stored items are responses, which may run in the background and have items. */
enum gv_api gv_stored_response_api(void);

/** Does this request create a stored item, whose id a successful answer has? */
bool gv_stored_is_made(enum gv_api api, const struct gv_head *head);

/** Search the next `bytes` of an answer or stream for the id of its item. Returns true at most
 * once, when the id is complete; `*id` then points into `new_id`. */
bool gv_stored_read_id(struct gv_new_id *new_id, struct gv_slice bytes, struct gv_slice *id);

/** Find the stored item that a request refers to by `previous` (see gv_prompt) or by its `path`.
 * Sets `*id` and returns the path of the item's collection, or returns NULL if there is no item. */
const char *gv_stored_find(enum gv_api api, struct gv_slice path, struct gv_slice previous,
                           struct gv_slice *id);

/** Is the status of the stored item `json` "queued" or "in_progress"? */
bool gv_stored_is_running(struct gv_slice json);

#endif

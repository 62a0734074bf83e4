/* token_ids.h - validates and counts a JSON array of token ids without converting it. Pure. */
#ifndef GV_API_TOKEN_IDS_H
#define GV_API_TOKEN_IDS_H

#include "grapevine/base/slice.h"

struct gv_token_ids {
    struct gv_slice inside; /* borrowed: the text between the brackets */
    uint64_t count;         /* 0 if the value is not an array of integers, or is empty */
    uint64_t last[2];
};

/** Count the ids in `array`, a valid JSON value or empty, and keep the last two in `last`. */
struct gv_token_ids gv_token_ids_read(struct gv_slice array);

#endif

/*
 * request_size.h - how much a request asks an engine to compute, as far as its body shows.
 *
 * Routing looks only at the longest prompt of a request. Limits and bills need all of it: every
 * prompt of a batch, every document of a ranking, and pictures by what they cost and not by the
 * size of their files. Pure.
 */
#ifndef GV_API_REQUEST_SIZE_H
#define GV_API_REQUEST_SIZE_H

#include "grapevine/base/slice.h"

/* What a picture of a common size costs. Sounds and videos inside JSON are counted alike. */
#define GV_MEDIA_TOKENS 1024u
/* The encoders of Whisper and its relatives yield 25 to 50 tokens for a second of sound. */
#define GV_SOUND_TOKENS_PER_S 25u
/* By which an uploaded file is counted: a second of sound with 16-bit samples at 16 kHz has
 * 32,000 bytes. A picture of 1.3 MB then costs GV_MEDIA_TOKENS. */
#define GV_UPLOAD_BYTES_PER_TOKEN (32000u / GV_SOUND_TOKENS_PER_S)

struct gv_input_size {
    uint64_t text_bytes; /* the caller knows how many of them make a token */
    uint64_t tokens;     /* besides the text: token ids and media */
};

struct gv_request_size {
    struct gv_input_size input; /* of all prompts together */
    uint32_t answer_count; /* the prompts, times the samples of each; 0: the body is not JSON */
    uint32_t max_tokens;   /* the largest limit of an answer that is given; 0: none */
};

/** Add `raw`, the JSON value of a member `name`, to `*size`. Returns the number of
 * inputs that it has: the items of a list or the members of an object, and 1 for token ids. */
uint32_t gv_input_size_add(struct gv_input_size *size, struct gv_slice name, struct gv_slice raw);

#endif

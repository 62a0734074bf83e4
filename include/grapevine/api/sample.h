/* sample.h - the smallest request of each API, to try an engine with. Pure. */
#ifndef GV_API_SAMPLE_H
#define GV_API_SAMPLE_H

#include "grapevine/api/api.h"

struct gv_sample {
    const char *model;      /* a JSON string, with its quotes */
    struct gv_slice prompt; /* JSON-escaped text, without quotes */
    uint32_t output_tokens; /* the limit of the answer */
    bool is_stream;
};

/** Is there a sample of `api`? Every API whose streams can be continued has one. */
bool gv_sample_exists(enum gv_api api);

/** Return the path to which the sample of `api` is sent. */
const char *gv_sample_path(enum gv_api api);

/** Append a request with the temperature 0, of which the engine stores nothing. The sample must
 * exist. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_sample_write(enum gv_api api, const struct gv_sample *sample,
                                        struct gv_buf *out);

/* A request that is always the same, but for its model. */
struct gv_fixed_sample {
    const char *path;
    const char *body; /* a JSON object without the model; NULL: the request is a GET */
};

/* The least work for a model of each task. They need no chat template. */
extern const struct gv_fixed_sample gv_sample_completion, gv_sample_embedding, gv_sample_pooling;
extern const struct gv_fixed_sample gv_sample_response, gv_sample_message, gv_sample_generate;

#endif

/*
 * api.h - the table of the APIs that engines serve.
 *
 * Each API has a file in src/api/formats/ that defines its struct gv_api_spec. Other layers pass an
 * enum gv_api on and ask its row, but never name one; tools/lint/run checks that. Pure.
 */
#ifndef GV_API_API_H
#define GV_API_API_H

#include "grapevine/base/buf.h"
#include "grapevine/http/head.h"

/* X(NAME, name) stands for GV_API_NAME and its row gv_api_name. Paths are tried in this order, so
 * OTHER, which has whole folders, is the last. */
#define GV_API_LIST(X)                                                                             \
    X(CHAT, chat)                                                                                  \
    X(COMPLETIONS, completions)                                                                    \
    X(GENERATE, generate)                                                                          \
    X(EMBEDDINGS, embeddings)                                                                      \
    X(RERANK, rerank)                                                                              \
    X(CLASSIFY, classify)                                                                          \
    X(RESPONSES, responses)                                                                        \
    X(MESSAGES, messages)                                                                          \
    X(TOKENS, tokens)                                                                              \
    X(INFILL, infill)                                                                              \
    X(OTHER, other)

enum gv_api {
#define GV_API_ENUM(upper, lower) GV_API_##upper,
    GV_API_LIST(GV_API_ENUM)
#undef GV_API_ENUM
    GV_API_COUNT
};

/* How a request is served where there are only prefill and decode workers. */
enum gv_pair_use {
    GV_PAIR_USE_NONE = 0, /* it is refused */
    GV_PAIR_USE_ONE,      /* by one of them alone */
    GV_PAIR_USE_BOTH      /* by a pair */
};

/* Limit of answers, in bytes: An answer or event that the node collects in order to rewrite it.
 * Beyond: The answer fails. */
#define GV_API_REWRITTEN_BYTES_MAX (64u * 1024 * 1024)

/**
 * Append the body that the client gets for an engine's whole `answer` to `request`, which has `id`.
 * Errors: GV_EINVAL `answer` is none of this API; those of gv_buf_append().
 */
typedef enum gv_err (*gv_api_rewrite_fn)(struct gv_slice request, struct gv_slice answer,
                                         const char *id, uint64_t created_s, struct gv_buf *out);

struct gv_api_spec {
    const char *name;      /* the label in metrics and logs */
    const char *operation; /* OpenTelemetry's gen_ai.operation.name; NULL: it has none */
    const char *id_prefix; /* of the request ids that a router makes */
    bool is_prefix_added;  /* vLLM puts it in front of any id, also of one that has it */

    /* The request */
    const struct gv_api_path *paths;   /* see route.h */
    const struct gv_api_field *fields; /* where its prompt and its options are; see format.h */
    bool is_opaque; /* any method and body are forwarded, and nothing is added. Otherwise it is a
                       POST of a JSON object that is for a model, and may be repeated */
    bool passes_other_methods; /* any but POST is forwarded as opaque, and not refused */
    bool is_cached;            /* an engine keeps the prompt in its KV cache */
    bool is_model_optional;    /* without one, any worker will do, also among several models */
    enum gv_pair_use pair_use;
    bool takes_rid;               /* SGLang has the field by which it aborts a request */
    const char *alternate_engine; /* the kind of engine that serves it at `alternate_path` only;
                                     NULL: none */
    const char *alternate_path;

    /* The answer */
    bool requires_cached; /* an engine that does not tell of its cache must write 0 */
    const struct gv_answer_format *answer;   /* NULL: only the status of an answer is judged */
    const struct gv_stream_format *stream;   /* NULL: streams are relayed, and never continued */
    const struct gv_request_format *request; /* with `stream`: how the next worker is asked */
    gv_api_rewrite_fn rewrite;               /* NULL: the client gets the engine's body */
    const char *collection; /* a POST to this path makes something that the engine stores below
                               it, see stored.h; NULL: nothing is stored */
};

extern const struct gv_api_spec *const gv_api_specs[GV_API_COUNT];

static inline const struct gv_api_spec *gv_api_get(enum gv_api api)
{
    return gv_api_specs[api];
}

/** Set `*api` to the API of `path`. false: no engine is known to serve it; the API is opaque. */
bool gv_api_find(struct gv_slice path, enum gv_api *api);

/** The API of a request with `method` to a path of `api`. */
enum gv_api gv_api_of_method(enum gv_api api, enum gv_method method);

/** Is it known that this request neither changes an engine for other clients nor tells of them? */
bool gv_api_is_open_to_tenants(const struct gv_head *head);

/** The path of the first API, for those who name none. */
const char *gv_api_default_path(void);

/** The path at which this kind of engine serves the request that a client sent to `path`. */
struct gv_slice gv_api_engine_path(enum gv_api api, const char *engine, struct gv_slice path);

/** The end of a request id, behind the prefixes that engines add anyway. */
const char *gv_api_bare_id(const char *id);

#endif

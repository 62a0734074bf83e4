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

/* X(NAME, name) defines GV_API_NAME and refers to the row gv_api_name. Paths are matched in this
 * order, so OTHER comes last: it has wildcard paths. */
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
    X(OLLAMA, ollama)                                                                              \
    X(OTHER, other)

enum gv_api {
#define GV_API_ENUM(upper, lower) GV_API_##upper,
    GV_API_LIST(GV_API_ENUM)
#undef GV_API_ENUM
    GV_API_COUNT
};

/* How a request is served where there are only prefill and decode workers. */
enum gv_pair_use {
    GV_PAIR_USE_NONE = 0, /* the request is refused */
    GV_PAIR_USE_ONE,      /* by one of them alone */
    GV_PAIR_USE_BOTH      /* by a pair */
};

/* The groups of APIs in which an engine either takes the choice of a data-parallel rank, or ignores
 * it. Each is a bit. In other APIs, the engine chooses. */
enum gv_rank_api {
    GV_RANK_API_COMPLETIONS = 1, /* with chat, and the engines' own APIs for generation */
    GV_RANK_API_RESPONSES = 2,
    GV_RANK_API_MESSAGES = 4
};

/* Limit of responses, in bytes: A response or event that the node buffers in order to rewrite it.
 * Beyond: The response fails. */
#define GV_API_REWRITTEN_BYTES_MAX (64u * 1024 * 1024)

/** Convert the engine's complete `answer` to `request` into the body for the client, and append
 * that to `out`. `id` is the request id. Errors: GV_EINVAL `answer` does not have the form of this
 * API; those of gv_buf_append(). */
typedef enum gv_err (*gv_api_rewrite_fn)(struct gv_slice request, struct gv_slice answer,
                                         const char *id, uint64_t created_s, struct gv_buf *out);

struct gv_api_spec {
    const char *name;      /* the label in metrics and logs */
    const char *operation; /* OpenTelemetry's gen_ai.operation.name; NULL: it has none */
    const char *id_prefix; /* prefix of the request ids that the router generates */
    bool is_prefix_added;  /* vLLM prepends `id_prefix` even to an id that already has it */

    /* The request */
    const struct gv_api_path *paths;   /* see route.h */
    const struct gv_api_field *fields; /* members with the prompt and options; see format.h */
    /* Requests are forwarded with any method and body, and the router adds nothing. In the other
     * APIs a request is a POST of a JSON object for a model, and may be retried. */
    bool is_opaque;
    bool passes_other_methods; /* methods other than POST are forwarded as opaque requests */
    bool is_cached;            /* an engine keeps the prompt in its KV cache */
    bool is_model_optional;    /* whether a request needs a model depends on its route */
    bool streams_by_default;   /* a request without "stream" gets a stream */
    uint8_t
        samples; /* the GV_SAMPLES() of request_size.h that an engine may honor at all its paths */
    enum gv_pair_use pair_use;
    enum gv_rank_api rank_api; /* 0: it is in no group */
    bool explains_aborts;      /* SGLang's response to an aborted request has the reason */
    bool takes_rid;       /* SGLang accepts "rid" here, the id by which a request can be aborted */
    bool takes_kv_source; /* vLLM accepts a peer to pull from here; see pull.h */
    const char *alternate_engine; /* a kind of engine that needs `alternate_path`, or NULL */
    const char *alternate_path;

    /* The answer */
    bool requires_cached; /* cached tokens are mandatory, so a 0 may mean "not reported" */
    const struct gv_answer_format *answer;   /* NULL: only the status of an answer is judged */
    const struct gv_stream_format *stream;   /* NULL: streams are relayed, and never continued */
    const struct gv_request_format *request; /* how a continuation is requested; needs `stream` */
    gv_api_rewrite_fn rewrite;               /* NULL: the client gets the engine's body */
    const char *verbatim_member;             /* see gv_api_rewrites() */
    const struct gv_abort_format *aborted;   /* NULL: no finish reason tells of an abort */
    /* A POST to this path creates an item that the engine stores (stored.h). NULL if the API stores
     * nothing. */
    const char *collection;
};

extern const struct gv_api_spec *const gv_api_specs[GV_API_COUNT];

static inline const struct gv_api_spec *gv_api_get(enum gv_api api)
{
    return gv_api_specs[api];
}

/** Set `*api` to the API of `path`. For an unknown path, set the opaque API and return false. */
bool gv_api_find(struct gv_slice path, enum gv_api *api);

/** Return `api`, or the opaque API if `api` forwards requests with `method` without reading
 * them. */
enum gv_api gv_api_of_method(enum gv_api api, enum gv_method method);

/** May a tenant send this request? That is so if it is known neither to change an engine for other
 * clients nor to reveal anything about them. */
bool gv_api_is_open_to_tenants(const struct gv_head *head);

/** Return the path of chat completions, the default for callers that were given no path. */
const char *gv_api_default_path(void);

/** The path at which this kind of engine serves the request that a client sent to `path`. */
struct gv_slice gv_api_engine_path(enum gv_api api, const char *engine, struct gv_slice path);

/** Is the response of this kind of engine to `request` rewritten? A request with the API's
 * `verbatim_member` expects it unchanged, except from `alternate_engine`, which ignores that
 * member. */
bool gv_api_rewrites(enum gv_api api, const char *engine, struct gv_slice request);

/** Return the request id `id` without the prefixes that vLLM adds itself, such as "chatcmpl-". */
const char *gv_api_bare_id(const char *id);

#endif

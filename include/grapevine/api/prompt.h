/*
 * prompt.h - extracts from the JSON body of a request what routing needs.
 *
 * One pass over the body finds the model, the options that matter, and the canonical prompt: the
 * bytes that determine the content of an engine's KV cache, in the order in which a chat template
 * places them. First come the LoRA adapter, the cache salt, the options of the chat template and
 * the tool definitions (raw JSON), then the role and every text part of each message. An image or
 * audio part contributes its reference. Every piece begins with a tag byte, so that different
 * requests never have the same canonical prompt. Strings are JSON text in which only quotes,
 * backslashes and control characters are escaped: one prompt has one canonical text, however a
 * client escapes it. Pure.
 */
#ifndef GV_API_PROMPT_H
#define GV_API_PROMPT_H

#include "grapevine/api/api.h"
#include "grapevine/api/request_size.h"
#include "grapevine/http/problem.h"

/* Optional outputs and modes that a prefill/decode pair may be unable to serve (pair.h). */
struct gv_prompt_extras {
    bool echo;
    bool prompt_logprobs;
    bool beams;
    bool routed_experts;
    bool indexer_topk;
    bool hidden_states; /* the hidden states of all tokens, not only of the last */
};

/* What the member "stream_options" asks for. */
enum gv_usage_request {
    GV_ASKS_NO_OPTIONS = 0, /* the request has no "stream_options" */
    GV_ASKS_OTHER_OPTIONS,  /* it has them, but "include_usage" is absent or false */
    GV_ASKS_USAGE_LOOSELY,  /* "include_usage" is 1 or the like, which only some engines accept */
    GV_ASKS_USAGE
};

/* Where parts of the canonical prompt end. An absent part ends where the one before it does. */
struct gv_prompt_ends {
    uint32_t salt;    /* the adapter, the cache salt and the extra key */
    uint32_t options; /* of the chat template */
    uint32_t tools;
    uint32_t system; /* the leading messages of system and developer */
    /* The messages before the last answer with all its items, such as reasoning and tool calls; 0:
     * there is no answer. */
    uint32_t history;
};

struct gv_prompt {
    struct gv_slice model; /* empty when there is none. Borrowed from the body or, when its escapes
                              had to be decoded, from the reader until its next use */
    struct gv_slice adapter;  /* SGLang's "lora_path"; empty: none. Borrowed from the body */
    struct gv_slice previous; /* id of a stored response that the engine continues; empty: none.
                                 Borrowed from the body */
    bool stream;              /* the response is to be streamed */
    bool records;  /* the engine keeps the prompt in its KV cache, and it is known as a whole */
    bool logprobs; /* asks for log-probabilities, which prefill and decode each have a part of */
    uint32_t batch_size;    /* 0: a single prompt; n: n items, each needs its own bootstrap room */
    bool several_answers;   /* to one prompt: "n" is above 1 */
    bool has_router_fields; /* the client has set a field that routers add for an engine: an id, a
                               data-parallel rank or a bootstrap field */
    bool may_steer; /* the body may have steering fields, so gv_steering_remove() must see it */
    bool
        has_more_models; /* other members than one "model" may choose a model; see model_fields.h */
    bool is_background;  /* "background" is set: the engine works on after the client has left */
    struct gv_request_size size;
    enum gv_usage_request usage_request;
    struct gv_prompt_extras extras;
    uint32_t max_tokens;       /* limit on the generated tokens; 0: not given */
    struct gv_slice canonical; /* borrowed from `text` */
    size_t asked_bytes;    /* the part of `canonical` before the last assistant message, which was
                              the prompt of an earlier request; 0: there is no such message */
    size_t answered_bytes; /* the same part and this message */
    size_t opening_bytes;  /* bytes of `canonical` before the first answer, or all of them */
    uint32_t answer_count; /* among its messages, behind the first question */
    struct gv_prompt_ends ends;
    /* A user message follows the last assistant message, and ends a round of several assistant
     * messages, such as a tool loop. Some chat templates then drop the reasoning of that round. */
    bool ends_round;
    bool omits_media; /* a part has only the "uuid" of media that was sent before */
};

struct gv_prompt_reader; /* the reusable memory of the JSON parser; one per loop */

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_prompt_reader_new(struct gv_prompt_reader **reader);

/** NULL is fine. */
void gv_prompt_reader_free(struct gv_prompt_reader *reader);

/* A name with escapes is decoded up to this length. No worker serves a longer one. */
#define GV_PROMPT_MODEL_BYTES_MAX 1024

/** The padding behind a body that the JSON parser needs to read it without a copy. */
#define GV_PROMPT_SPARE_BYTES 64

/**
 * Announce that the body of the next gv_prompt_read() is the whole content of `buf`. The padding is
 * added behind it in `buf`, so that the body need not be copied. When this fails, because the
 * buffer is at its limit or memory is short, gv_prompt_read() makes a copy.
 */
void gv_prompt_reader_lend(struct gv_prompt_reader *reader, struct gv_buf *buf);

/** Announce that the caller will remove no steering fields (steering.h) from the next body. The
 * reader then does not look for them, which saves 3 % of a small request, and sets `may_steer`. */
void gv_prompt_reader_skip_steering(struct gv_prompt_reader *reader);

/**
 * Read the `body` of a request to `api`. The canonical prompt replaces the content of `text` and is
 * cut at the limit of this buffer. When a key occurs twice, the last one counts, as in the engines.
 * Fields are not validated; that is the task of the engine. Only "model" must be a string. For
 * an opaque API not even that: a body that cannot be read gives an empty prompt without a model.
 *
 * Errors: GV_EINVAL with `*problem` GV_PROBLEM_BAD_JSON or GV_PROBLEM_BAD_FIELD, and more in
 *         gv_prompt_reader_detail(), or GV_PROBLEM_THREAD; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_prompt_read(struct gv_prompt_reader *reader, enum gv_api api,
                                       struct gv_slice body, struct gv_buf *text,
                                       struct gv_prompt *prompt, enum gv_problem *problem);

#define GV_PROMPT_DETAIL_BYTES 160

/** Why the last gv_prompt_read() returned GV_EINVAL, for the client: the field, its value and the
 * type it must have. "" when no more is known than the problem. Valid until the next read. */
const char *gv_prompt_reader_detail(const struct gv_prompt_reader *reader);

#endif

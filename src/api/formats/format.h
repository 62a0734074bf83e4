/*
 * format.h - the types and macros with which each API's file lists its paths and the members of its
 * requests. Each list ends with an empty row.
 */
#ifndef GV_API_FORMAT_H
#define GV_API_FORMAT_H

#include "grapevine/api/request_size.h"
#include "grapevine/api/route.h"

/* Values of gv_api_path.tenant_methods. NO_QUERY allows the methods only without a query string. */
#define NONE      0u
#define GET       (1u << GV_METHOD_GET | 1u << GV_METHOD_HEAD)
#define POST      (1u << GV_METHOD_POST)
#define DELETE    (1u << GV_METHOD_DELETE)
#define NO_QUERY  (1u << GV_METHOD_COUNT)
#define ANY_MODEL (1u << (GV_METHOD_COUNT + 1)) /* without a model, any worker may respond */

/* The formats of token counts, which usage_formats.c defines. */
extern const struct gv_usage_format gv_usage_openai, gv_usage_responses, gv_usage_messages,
    gv_usage_sglang, gv_usage_vertex, gv_usage_llamacpp, gv_usage_ollama, gv_usage_cohere_chat,
    gv_usage_cohere_embed, gv_usage_any;

/* The responses to aborted requests, which aborted_answer.c defines. */
extern const struct gv_abort_format gv_aborted_chat, gv_aborted_completions, gv_aborted_generate,
    gv_aborted_tokens;

/* Each of these fills in `work` and `usage` of a struct gv_api_path. */
#define TEXT(usage)   GV_WORK_TEXT, &gv_usage_##usage
#define PROMPT(usage) GV_WORK_PROMPT, &gv_usage_##usage
#define MEDIA         GV_WORK_MEDIA, &gv_usage_any
#define NOTHING       GV_WORK_NONE, NULL
#define UNKNOWN_WORK  GV_WORK_UNKNOWN, &gv_usage_any

/* What a top-level member of a request means to routing. */
enum gv_field_use {
    GV_FIELD_NONE = 0,
    GV_FIELD_MODEL,
    GV_FIELD_STREAM,
    GV_FIELD_STREAM_OPTIONS,
    GV_FIELD_MESSAGES,
    GV_FIELD_INPUT,     /* messages, or the text of one */
    GV_FIELD_SYSTEM,    /* a system prompt beside the messages */
    GV_FIELD_REASONING, /* an object that has the reasoning effort */
    GV_FIELD_PREVIOUS,  /* see gv_prompt.previous */
    GV_FIELD_THREAD,    /* may refer to earlier messages, which engines do not keep */
    GV_FIELD_PROMPT,    /* a text or token ids, or a batch of them */
    GV_FIELD_SUFFIX,    /* text that follows the prompt */
    GV_FIELD_MORE,      /* further input, which costs tokens but has no part in routing */
    GV_FIELD_PAIRED,    /* like MORE, but the prompt is computed again with each item */
    GV_FIELD_BACKGROUND,
    GV_FIELD_N,
    GV_FIELD_SEQUENCES, /* for each prompt, such as "best_of"; it counts only as load */
    GV_FIELD_MAX_TOKENS,
    GV_FIELD_SAMPLING, /* an object with "n" and the limit of tokens */
    GV_FIELD_LOGPROBS,
    GV_FIELD_ROUTER, /* see gv_prompt.has_router_fields */
    GV_FIELD_ECHO,   /* this and the next five: see struct gv_prompt_extras */
    GV_FIELD_PROMPT_LOGPROBS,
    GV_FIELD_BEAMS,
    GV_FIELD_ROUTED_EXPERTS,
    GV_FIELD_INDEXER_TOPK,
    GV_FIELD_HIDDEN_STATES,
    GV_FIELD_IMAGES, /* this and the next two: media of a plain prompt, as in enum gv_media */
    GV_FIELD_AUDIO,
    GV_FIELD_VIDEO,
    /* The leading fields come before everything else in the canonical prompt, in this order. Each
     * changes the tokens at the start of the prompt, or the part of the KV cache that is used. */
    GV_FIELD_LORA,
    GV_FIELD_SALT,
    GV_FIELD_EXTRA_KEY,
    GV_FIELD_EFFORT,
    GV_FIELD_THINKING,
    GV_FIELD_TEMPLATE,
    GV_FIELD_TEMPLATE_ARGS,
    GV_FIELD_DOCUMENTS,
    GV_FIELD_SPECIAL_TOKENS,
    GV_FIELD_TRUNCATION,
    GV_FIELD_MEDIA_ARGS,
    GV_FIELD_TOOLS,
    GV_FIELD_FUNCTIONS,
    GV_FIELD_PREFIX, /* a text before the prompt */
    GV_FIELD_COUNT
};

/* Members that engines take in any API, such as "model", are listed in prompt.c. */
struct gv_api_field {
    struct gv_slice name;
    enum gv_field_use field;
};

#endif

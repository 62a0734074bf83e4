/*
 * usage_formats.c - the JSON paths at which engines report token counts (usage.h).
 *
 * Every path must lead only through objects that the engine itself writes. If a client or model
 * could choose their content, a client could forge the counts that it is charged for.
 */
#include "api/formats/format.h"
#include "grapevine/api/usage.h"

/* clang-format off */
#define PLACE(path, meaning) {GV_SLICE(path), GV_USAGE_##meaning}
#define END                  {.meaning = 0}

#define OPENAI_PLACES \
    PLACE("usage.prompt_tokens", PROMPT), \
    PLACE("usage.completion_tokens", OUTPUT), \
    PLACE("usage.total_tokens", TOTAL), \
    PLACE("usage.prompt_tokens_details.cached_tokens", CACHED), \
    PLACE("usage.cached_tokens", CACHED)

#define RESPONSES_PLACES(inside) \
    PLACE(inside "usage.input_tokens", PROMPT), \
    PLACE(inside "usage.output_tokens", OUTPUT), \
    PLACE(inside "usage.total_tokens", TOTAL), \
    PLACE(inside "usage.input_tokens_details.cached_tokens", CACHED)

#define MESSAGES_PLACES(inside) \
    PLACE(inside "usage.input_tokens", PROMPT), \
    PLACE(inside "usage.output_tokens", OUTPUT), \
    PLACE(inside "usage.cache_read_input_tokens", CACHED), \
    PLACE(inside "usage.cache_creation_input_tokens", WRITTEN), \
    PLACE(inside "usage.iterations.input_tokens", ITERATION + GV_USAGE_PROMPT), \
    PLACE(inside "usage.iterations.output_tokens", ITERATION + GV_USAGE_OUTPUT), \
    PLACE(inside "usage.iterations.cache_read_input_tokens", ITERATION + GV_USAGE_CACHED), \
    PLACE(inside "usage.iterations.cache_creation_input_tokens", ITERATION + GV_USAGE_PROMPT)

#define SGLANG_PLACES(inside) \
    PLACE(inside "meta_info.prompt_tokens", PROMPT), \
    PLACE(inside "meta_info.completion_tokens", OUTPUT), \
    PLACE(inside "meta_info.cached_tokens", CACHED), \
    PLACE(inside "meta_info.finish_reason", ITEM_END), \
    PLACE(inside "index", ITEM_INDEX)

#define COHERE_PLACES(inside) \
    PLACE(inside "usage.billed_units.input_tokens", PROMPT), \
    PLACE(inside "usage.billed_units.output_tokens", OUTPUT), \
    PLACE(inside "usage.cached_tokens", CACHED)
/* clang-format on */

static const struct gv_walk_place openai[] = {OPENAI_PLACES, END};
const struct gv_usage_format gv_usage_openai = {
    .places = openai, .is_under_usage = true, .needs_asking = true};

static const struct gv_walk_place responses[] = {RESPONSES_PLACES(""),
                                                 RESPONSES_PLACES("response."), END};
const struct gv_usage_format gv_usage_responses = {.places = responses, .is_under_usage = true};

static const struct gv_walk_place messages[] = {MESSAGES_PLACES(""), MESSAGES_PLACES("message."),
                                                END};
const struct gv_usage_format gv_usage_messages = {
    .places = messages, .is_under_usage = true, .is_in_parts = true};

/* OpenAI's places are included because other engines serve SGLang's paths with those. */
static const struct gv_walk_place sglang[] = {SGLANG_PLACES(""), OPENAI_PLACES, END};
const struct gv_usage_format gv_usage_sglang = {.places = sglang};

static const struct gv_walk_place vertex[] = {SGLANG_PLACES(""), SGLANG_PLACES("predictions."),
                                              END};
const struct gv_usage_format gv_usage_vertex = {.places = vertex};

static const struct gv_walk_place llamacpp[] = {PLACE("tokens_evaluated", PROMPT),
                                                PLACE("tokens_predicted", OUTPUT),
                                                PLACE("index", ITEM_INDEX),
                                                PLACE("stop", ITEM_END),
                                                OPENAI_PLACES,
                                                END};
const struct gv_usage_format gv_usage_llamacpp = {.places = llamacpp, .needs_asking = true};

static const struct gv_walk_place ollama[] = {PLACE("prompt_eval_count", PROMPT),
                                              PLACE("eval_count", OUTPUT), END};
const struct gv_usage_format gv_usage_ollama = {.places = ollama};

static const struct gv_walk_place cohere_chat[] = {COHERE_PLACES(""), COHERE_PLACES("delta."), END};
const struct gv_usage_format gv_usage_cohere_chat = {.places = cohere_chat, .is_under_usage = true};

static const struct gv_walk_place cohere_embed[] = {
    PLACE("meta.billed_units.input_tokens", PROMPT),
    PLACE("meta.billed_units.image_tokens", WRITTEN), END};
const struct gv_usage_format gv_usage_cohere_embed = {.places = cohere_embed, .is_in_parts = true};

/* For paths at which engines differ, and for unknown ones. */
static const struct gv_walk_place any[] = {OPENAI_PLACES, RESPONSES_PLACES(""), SGLANG_PLACES(""),
                                           PLACE("usage.seconds", SECONDS), END};
const struct gv_usage_format gv_usage_any = {.places = any};

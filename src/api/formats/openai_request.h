/*
 * openai_request.h - checks the sampling options of a request for what rules out a continuation.
 * The functions are building blocks for a struct gv_request_format. Pure.
 */
#ifndef GV_API_OPENAI_REQUEST_H
#define GV_API_OPENAI_REQUEST_H

#include "api/continuation/probing.h"

/* clang-format off */
/* The members of struct gv_token_limits that chats and completions have in common. */
#define GV_OPENAI_LIMITS \
    .max_names = {"max_completion_tokens", "max_tokens", "n_predict"}, \
    .default_name = "max_tokens", \
    .min_name = "min_tokens"
/* clang-format on */

/* Defined in chat_request.c, messages_request.c and responses_request.c. */
extern const struct gv_request_format gv_chat_request;
extern const struct gv_request_format gv_messages_request;
extern const struct gv_request_format gv_responses_request;

GV_MUST_USE enum gv_err gv_openai_take_options(struct gv_buf *body, struct gv_buf *options);
enum gv_cut_reason gv_openai_judge(struct gv_continued_body *continued);

/** Does the "tool_choice" in `options` force the model to call a tool? */
bool gv_openai_forces_tool(struct gv_slice options);

/** Return the length of the whole prompt from the "usage" object of the Messages API. */
uint64_t gv_messages_prompt_tokens(struct gv_slice usage);

#endif

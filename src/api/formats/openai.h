/*
 * openai.h - what the OpenAI-style APIs share: errors, the end of a stream, chunks with "choices",
 * and token counts. The functions are building blocks for a struct gv_stream_format. Pure.
 */
#ifndef GV_API_OPENAI_H
#define GV_API_OPENAI_H

#include "api/answer/answer_format.h"
#include "api/continuation/resumed_output.h"
#include "api/formats/format.h"
#include "api/formats/openai_request.h"
#include "grapevine/api/resumed_stream.h"

#define GV_OPENAI_END GV_SLICE("data: [DONE]\n\n")

/* The request members that chats and completions have in common. */
/* clang-format off */
#define GV_OPENAI_FIELDS \
    {GV_SLICE("stream"), GV_FIELD_STREAM}, \
    {GV_SLICE("stream_options"), GV_FIELD_STREAM_OPTIONS}, \
    {GV_SLICE("n"), GV_FIELD_N}, \
    {GV_SLICE("max_tokens"), GV_FIELD_MAX_TOKENS}, \
    {GV_SLICE("max_completion_tokens"), GV_FIELD_MAX_TOKENS}, \
    {GV_SLICE("sampling_params"), GV_FIELD_SAMPLING}, \
    {GV_SLICE("logprobs"), GV_FIELD_LOGPROBS}, \
    {GV_SLICE("return_logprob"), GV_FIELD_LOGPROBS}, \
    {GV_SLICE("extra_key"), GV_FIELD_EXTRA_KEY}, \
    {GV_SLICE("add_special_tokens"), GV_FIELD_SPECIAL_TOKENS}, \
    {GV_SLICE("truncate_prompt_tokens"), GV_FIELD_TRUNCATION}, \
    {GV_SLICE("mm_processor_kwargs"), GV_FIELD_MEDIA_ARGS}
/* clang-format on */

extern const struct gv_answer_format gv_openai_answer; /* needs the API's stream format */

/** Does the "usage" of `json` report that no token was generated? */
bool gv_openai_has_no_output(struct gv_slice json);

typedef void (*gv_openai_member_fn)(struct gv_stream_event *event, struct gv_slice name,
                                    struct gv_slice value);

/** Parse an event. This handles [DONE], "error" and the token counts, and calls `on_member` for
 * each member except "error". */
void gv_openai_read(struct gv_stream_event *event, gv_openai_member_fn on_member);

/** Read one top-level member of a chunk. `on_output` is called for the members of its choice that
 * depend on the API, such as "delta" or "text". */
void gv_openai_read_chunk(struct gv_stream_event *event, struct gv_slice name,
                          struct gv_slice value, gv_openai_member_fn on_output);

/** Set `*text` to the string `value` without quotes. Any other value rules out a continuation. */
void gv_openai_read_text(struct gv_stream_event *event, struct gv_slice value,
                         struct gv_slice *text);

/** Edit the token counts in the next worker's event so that they cover the whole answer. */
void gv_openai_edit_usage(const struct gv_resumed_stream *resumed,
                          const struct gv_stream_event *event, struct gv_edits *edits);

/** Edit the token counts and the finish reason of the next worker's chunk, and drop the chunk if it
 * has nothing new. The caller has edited its output. Errors: GV_EINVAL the worker's answer ends
 * before the client's output does, or goes on after the client's has finished. */
GV_MUST_USE enum gv_err gv_openai_edit_chunk(struct gv_resumed_stream *resumed,
                                             const struct gv_stream_event *event,
                                             bool has_new_output, struct gv_edits *edits);

/* Defined in chat_events.c, messages_events.c and responses_events.c. */
extern const struct gv_stream_format gv_chat_stream;
extern const struct gv_stream_format gv_messages_stream;
extern const struct gv_stream_format gv_responses_stream;

#endif

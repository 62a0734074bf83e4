/*
 * openai.h - what the APIs share that follow OpenAI's: the names of token counts, errors, the end
 * of a stream, chunks with "choices", and the options that engines take for sampling. The functions
 * are those of a struct gv_stream_format, or parts of them. Pure.
 */
#ifndef GV_API_OPENAI_H
#define GV_API_OPENAI_H

#include "api/answer/answer_format.h"
#include "api/continuation/resumed_output.h"
#include "api/formats/format.h"
#include "api/formats/openai_request.h"
#include "grapevine/api/resumed_stream.h"

#define GV_OPENAI_END GV_SLICE("data: [DONE]\n\n")

/* The rows of the members that a chat and a completion have alike. */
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

extern const struct gv_answer_format gv_openai_answer; /* for an API with a stream format */

/** Does the "usage" of `json` say that no token was made? */
bool gv_openai_has_no_output(struct gv_slice json);

typedef void (*gv_openai_member_fn)(struct gv_stream_event *event, struct gv_slice name,
                                    struct gv_slice value);

/** Read the end of the stream or an error; `on_member` gets all other members. */
void gv_openai_read(struct gv_stream_event *event, gv_openai_member_fn on_member);

/** Read a member of a chunk; `on_output` gets those of its choice that may have the output. */
void gv_openai_read_chunk(struct gv_stream_event *event, struct gv_slice name,
                          struct gv_slice value, gv_openai_member_fn on_output);

/** Set `*text` to the inside of `value`, which must be a string. */
void gv_openai_read_text(struct gv_stream_event *event, struct gv_slice value,
                         struct gv_slice *text);

/** Make the token counts of an event those of the whole answer. */
void gv_openai_edit_usage(const struct gv_resumed_stream *resumed,
                          const struct gv_stream_event *event, struct gv_edits *edits);

/** The same, and its finish reason; drop it if it has nothing for the client. The caller has made
 * its output fit. Errors: GV_EINVAL it ends before the output that the client has. */
GV_MUST_USE enum gv_err gv_openai_edit_chunk(struct gv_resumed_stream *resumed,
                                             const struct gv_stream_event *event,
                                             bool has_new_output, struct gv_edits *edits);

/* Each is defined in the file for the events of its API. */
extern const struct gv_stream_format gv_chat_stream;
extern const struct gv_stream_format gv_messages_stream;
extern const struct gv_stream_format gv_responses_stream;

#endif

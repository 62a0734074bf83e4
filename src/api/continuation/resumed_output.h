/*
 * resumed_output.h - the part of resumed_stream.h that chunks and blocks share. It finds the output
 * that is new to the client, and keeps ids and token counts consistent across workers. Pure.
 */
#ifndef GV_API_RESUMED_OUTPUT_H
#define GV_API_RESUMED_OUTPUT_H

#include "api/continuation/edits.h"
#include "grapevine/api/resumed_stream.h"

/** Remove what the client already has from the start of the event's reasoning and text. Returns
 * false if the worker's output differs from the client's answer. */
bool gv_resumed_output_skip_known(struct gv_resumed_stream *resumed, struct gv_stream_event *event);

/** Give the event the id, creation time and model of the first event that the client received. */
void gv_resumed_output_keep_names(const struct gv_resumed_stream *resumed,
                                  const struct gv_stream_event *event, struct gv_edits *edits);

/** Add a suffix to the `id` of a new tool call if the client already has a call with that id. This
 * happens with models that number their calls. */
void gv_resumed_output_rename_call(const struct gv_resumed_stream *resumed, struct gv_slice id,
                                   struct gv_edits *edits);

/** Return the length of the client's prompt. The worker's `prompt_tokens` include the answer so
 * far. */
uint64_t gv_resumed_output_prompt_tokens(const struct gv_resumed_stream *resumed,
                                         uint64_t prompt_tokens);

/** Return the tokens of the whole answer, of which this worker has generated `output_tokens`. */
uint64_t gv_resumed_output_tokens(const struct gv_resumed_stream *resumed, uint64_t output_tokens);

#endif

/*
 * raw_answer.h - rebuilds the text that a model generated from the parsed output that the client
 * has.
 *
 * An engine strips the markers of reasoning and tool calls from an answer, and only the chat
 * template knows them. So the engine is asked to render a sample chat of placeholders twice,
 * without an answer (the opening) and with one (the turn):
 *
 *     opening    Ask<end><assistant>
 *     turn       Ask<end><assistant><think>\nThought\n</think>\n\nText\n<call>First...<call>Last...
 *
 * The client's reasoning and text then replace the placeholders. They never pass through the
 * template, which could trim or drop them. If they have white space next to a marker, that is what
 * the model generated, and it is kept. Otherwise the template's white space is used.
 *
 * All texts here are JSON-escaped, without quotes. Pure.
 */
#ifndef GV_API_RAW_ANSWER_H
#define GV_API_RAW_ANSWER_H

#include "api/continuation/members.h"
#include "grapevine/api/inquiry.h"

/** Append the messages of the sample, as an array: a question, and with `has_turn` an answer. */
void gv_raw_answer_write_sample(const struct gv_transcript *transcript, bool has_turn,
                                struct gv_pieces *pieces);

/** Write the answer of `transcript` with its markers into the empty `raw`. After a tool call, the
 * text ends where another call would begin. Errors: GV_EUNSUPPORTED the sample does not reveal the
 * markers, or the engine's parser could not resume there; those of gv_buf_append(). */
GV_MUST_USE enum gv_err gv_raw_answer_build(struct gv_slice opening, struct gv_slice turn,
                                            const struct gv_transcript *transcript,
                                            struct gv_raw_answer *raw);

/** Return how many bytes of trailing white space to cut from `reasoning`, because the template that
 * rendered `turn` adds them again. */
size_t gv_raw_answer_doubled_space(struct gv_slice turn, struct gv_slice reasoning);

#endif

/*
 * continued_body.h - writes the request that lets another worker continue a broken answer.
 *
 * The answer so far becomes a part of the prompt, and what was made is taken off the limits on
 * tokens:
 *
 *     chat          the last message is the answer, with "continue_final_message": true and
 *                   "add_generation_prompt": false, as vLLM, SGLang and llama.cpp understand it
 *     completions   the prompt ends with the answer
 *     /generate     so does "text"; or "input_ids", with the numbers of the tokens
 *
 * Tokens of white space at the end of a chat or a completion are left out: templates may remove
 * them, and tokenizers split them differently at the end of a text. The engine makes them again,
 * and the client does not get them twice (resumed_stream.h).
 *
 * Pure. Who may call: continuation.c.
 */
#ifndef GV_API_CONTINUED_BODY_H
#define GV_API_CONTINUED_BODY_H

#include "grapevine/api/transcript.h"
#include "grapevine/base/buf.h"

struct gv_continued_body {
    struct gv_buf base;    /* owned: the client's body, where blanks take the place of `options` */
    struct gv_buf options; /* owned: an object of the members that are read or changed */
    enum gv_api api;
    bool has_no_default_limit; /* set by the caller: see struct gv_engine */
    bool is_prefilled; /* of a chat: the client's last message is the beginning of the answer */
};

/**
 * Take over `body`, which is empty afterwards. `options` has members of it that were taken out
 * before, or is empty. Returns why an answer to this request cannot be continued, or GV_CUT_NONE.
 */
enum gv_cut_reason gv_continued_body_init(struct gv_continued_body *continued, enum gv_api api,
                                          struct gv_buf *body, struct gv_slice options);
void gv_continued_body_deinit(struct gv_continued_body *continued);

/** Were as many tokens made as the request allows? Then only the end of the answer is missing. */
bool gv_continued_body_is_exhausted(const struct gv_continued_body *continued,
                                    const struct gv_transcript *transcript);

/** Does anything depend on how many tokens were made: a limit, or token counts? */
bool gv_continued_body_needs_count(const struct gv_continued_body *continued);

/** Did the client ask for the token counts in an event of their own? */
bool gv_continued_body_wants_usage(const struct gv_continued_body *continued);

/**
 * Write the request that continues `transcript`, which has been read, to the empty `out`.
 * `is_over`: nothing is missing but events that any answer has at its end, so one token is asked
 * for. Errors: GV_EINVAL nothing can be appended to this prompt; those of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_continued_body_write(const struct gv_continued_body *continued,
                                                const struct gv_transcript *transcript,
                                                bool is_over, struct gv_buf *out);

#endif

/*
 * continued_body.h - writes the request that lets another worker continue a broken answer.
 *
 * The answer so far is appended to the prompt as the API prescribes (request_format.h), and its
 * tokens are subtracted from the request's token limits.
 *
 * Tokens of white space at the end of a text are left out: templates may remove
 * them, and tokenizers split them differently at the end of a text. The engine makes them again,
 * and the client does not get them twice (resumed_stream.h).
 * Pure.
 */
#ifndef GV_API_CONTINUED_BODY_H
#define GV_API_CONTINUED_BODY_H

#include "grapevine/api/request_format.h"
#include "grapevine/api/transcript.h"
#include "grapevine/http/splice.h"

struct gv_continued_body {
    struct gv_buf base;    /* owned: the client's body, where blanks take the place of `options` */
    struct gv_buf options; /* owned: an object of the members that are read or changed */
    const struct gv_request_format *format;
    enum gv_api api;
    bool has_no_default_limit; /* set by the caller: see struct gv_engine */
    bool is_usage_hidden;      /* set by the caller if only the router has asked for token counts */
    bool wants_usage;          /* the request asks for a final event with the token counts */
    bool wants_store;          /* the request lets the engine store the response */
    bool is_greedy;            /* the temperature is 0, so a replay should give the same answer */
    bool is_seeded; /* it has a seed, so only a replay gives the answer that it asks for */
    /* The model's tokens cannot be rebuilt from the client's events, because the request hides the
     * reasoning or changes how the chat template ends the prompt. */
    bool has_unseen_tokens;
    enum gv_cut_reason obstacle; /* the result of gv_continued_body_init() */

    /* The members that affect the chat template, as borrowed raw JSON; empty if absent. */
    struct gv_slice model;
    struct gv_slice effort;
    struct gv_slice template;
    struct gv_slice template_arguments;
};

#define GV_BODY_ONE_TOKEN  UINT64_MAX
#define GV_BODY_FIELDS_MAX 4u

/* How a request differs from the client's. */
struct gv_body_changes {
    uint64_t made;     /* generated tokens to subtract from the limits, or GV_BODY_ONE_TOKEN */
    bool keeps_limits; /* ignore `made`, and leave the limits unchanged */
    const struct gv_insertion *insertion; /* what is added to the prompt, or NULL */
    /* Members to set. Each must be one that the API's `take_options` removes from the body. */
    struct gv_splice_field fields[GV_BODY_FIELDS_MAX];
    size_t field_count;
};

static inline void gv_body_changes_set(struct gv_body_changes *changes, const char *name,
                                       struct gv_slice value)
{
    GV_ASSERT(changes->field_count < GV_BODY_FIELDS_MAX);
    changes->fields[changes->field_count++] = (struct gv_splice_field){name, value};
}

/** Take over the client's `body`, which is empty afterwards. `options` is an object of members that
 * were removed from it earlier, or is empty. Returns why the request rules out continuing in the
 * middle of its answer, or GV_CUT_NONE. */
enum gv_cut_reason gv_continued_body_init(struct gv_continued_body *continued, enum gv_api api,
                                          struct gv_buf *body, struct gv_slice options);
void gv_continued_body_deinit(struct gv_continued_body *continued);

/** If the answer has ended at the request's limit, set its total to that. The last tokens may have
 * left no output, as the beginning of a tool call does. */
void gv_continued_body_count_to_limit(const struct gv_continued_body *continued,
                                      struct gv_transcript *transcript);

/** Were as many tokens made as the request allows? Then only the end of the answer is missing. */
bool gv_continued_body_is_exhausted(const struct gv_continued_body *continued,
                                    const struct gv_transcript *transcript);

/** Does anything depend on how many tokens were made: a limit, or token counts? */
bool gv_continued_body_needs_count(const struct gv_continued_body *continued);

/** Does the client have the whole answer, so that no other worker is needed? Then `*end` is the
 * closing event that it still lacks, such as "data: [DONE]", or is empty. */
bool gv_continued_body_is_answered(const struct gv_continued_body *continued,
                                   const struct gv_transcript *transcript, struct gv_slice *end);

/** Can text be appended to the prompt? Not if it is, for example, a completion's token ids. */
bool gv_continued_body_takes_text(const struct gv_continued_body *continued,
                                  const struct gv_transcript *transcript);

/** Write the client's request to the empty `out`, with `changes` and with the text of `transcript`
 * appended to the prompt. The transcript must have been read, and `changes` must have no insertion.
 * Errors: GV_EINVAL nothing can be appended to this prompt; those of gv_buf_append(). */
GV_MUST_USE enum gv_err gv_continued_body_extend(const struct gv_continued_body *continued,
                                                 const struct gv_transcript *transcript,
                                                 struct gv_body_changes changes,
                                                 struct gv_buf *out);

/** Write the client's request with `changes`. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_continued_body_change(const struct gv_continued_body *continued,
                                                 const struct gv_transcript *transcript,
                                                 const struct gv_body_changes *changes,
                                                 struct gv_buf *out);

#endif

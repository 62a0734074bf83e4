/*
 * probing.h - describes how an inquiry (inquiry.h) probes an API that has a chat template. A probe
 * is the client's request with a limit of one token. Pure.
 */
#ifndef GV_API_PROBING_H
#define GV_API_PROBING_H

#include "api/continuation/edits.h"
#include "api/continuation/members.h"
#include "grapevine/api/continued_body.h"

#define GV_TRANSLATION_VARIANTS 4u

/* What the answer to a probe reveals. */
struct gv_token_probe {
    uint64_t prompt_tokens; /* 0: not reported */
    struct gv_slice ids;    /* borrowed: the array of the prompt's ids; empty: it has none */
    bool has_text;
    bool has_reasoning;
};

struct gv_probing {
    /* The members to set in a probe; a NULL name ends a list. `ids_switch` names the flag that
     * makes vLLM return the prompt's token ids. */
    struct gv_splice_field whole[2];    /* for a probe that is not streamed */
    struct gv_splice_field streamed[2]; /* for a streamed probe */
    const char *ids_switch;
    const char *render_path; /* returns the ids if `translate` fails; not all engines have it */

    /* Read the prompt's length and token ids from a whole answer or an event, if it has them. */
    void (*read_prompt)(struct gv_slice json, struct gv_token_probe *probe);
    /* Describe in `*insertion` how the raw answer is added as a last message to be continued.
     * Returns false if this request does not allow it. NULL if the API never does. */
    bool (*wrap)(const struct gv_continued_body *continued, struct gv_slice raw,
                 struct gv_insertion *insertion);
    /* For an API that never returns token ids: append the members of a chat that /tokenize renders
     * to the same prompt. The engine's own translation depends on its template, so there are
     * several variants. Returns false if `variant` equals an earlier one, or the request cannot be
     * translated. */
    bool (*translate)(const struct gv_continued_body *continued, unsigned variant,
                      struct gv_pieces *pieces);
};

/** Append the members that make /tokenize apply the chat template as the client's request does.
 * `effort` is the reasoning effort as raw JSON, or empty. */
void gv_probing_write_template(const struct gv_continued_body *continued, struct gv_slice effort,
                               struct gv_pieces *pieces);

#endif

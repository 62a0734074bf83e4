/*
 * probing.h - what an inquiry (inquiry.h) must know of an API whose prompts a chat template makes.
 * Pure.
 */
#ifndef GV_API_PROBING_H
#define GV_API_PROBING_H

#include "api/continuation/edits.h"
#include "api/continuation/members.h"
#include "grapevine/api/continued_body.h"

#define GV_TRANSLATION_VARIANTS 4u

/* What the answer to a request for one token says. */
struct gv_token_probe {
    uint64_t prompt_tokens; /* 0: it does not */
    struct gv_slice ids;    /* borrowed: the array of the prompt's ids; empty: it has none */
    bool has_text;
    bool has_reasoning;
};

struct gv_probing {
    /* Members of every such request, and the one that makes vLLM tell the ids; NULL ends. */
    struct gv_splice_field whole[2];    /* if it is not streamed */
    struct gv_splice_field streamed[2]; /* if it is */
    const char *ids_switch;
    const char *render_path; /* with `translate`: tells the ids, where the engine has it */

    /* Add what a whole answer or the data of an event says. */
    void (*read_prompt)(struct gv_slice json, struct gv_token_probe *probe);
    /* Say how `raw` becomes a last message that is continued. false, or NULL: it cannot. */
    bool (*wrap)(const struct gv_continued_body *continued, struct gv_slice raw,
                 struct gv_insertion *insertion);
    /* Where no answer tells the ids: append the members with which /tokenize renders the same
     * prompt. Engines translate in several variants, by their template. false: this variant is
     * another's equal, or the request cannot be translated. */
    bool (*translate)(const struct gv_continued_body *continued, unsigned variant,
                      struct gv_pieces *pieces);
};

/** Append the members that a request to /tokenize needs for the same template, with the raw
 * reasoning effort `effort`, which may be empty. */
void gv_probing_write_template(const struct gv_continued_body *continued, struct gv_slice effort,
                               struct gv_pieces *pieces);

#endif

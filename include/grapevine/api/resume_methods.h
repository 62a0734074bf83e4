/*
 * resume_methods.h - selects the methods (resume_plan.h) that may continue an answer at a kind of
 * engine, and ranks them. The inquiry (inquiry.h) then tests whether one really works. Pure.
 */
#ifndef GV_API_RESUME_METHODS_H
#define GV_API_RESUME_METHODS_H

#include "grapevine/api/continued_body.h"

#define GV_RESUME_BIT(method) (1u << (method))
#define GV_RESUME_ALL         (GV_RESUME_BIT(GV_RESUME_COUNT) - 1)

/* What a worker may support. Except for `answers_alone`, see struct gv_engine for the fields. */
struct gv_abilities {
    const char *tokenize_member;
    const char *template_path;
    bool answers_alone; /* the worker is not part of a prefill/decode pair */
    bool continues_chat;
    bool continues_reasoning;
    bool takes_prompt_ids;
    bool takes_raw_answer;
    bool stores_nothing;
    bool reveals_store;
};

/** Return the methods that may continue `transcript`, as a set of GV_RESUME_BIT(). The transcript
 * must have been read. If `abilities` is NULL, return those that any engine might support. */
unsigned gv_resume_methods_find(const struct gv_continued_body *continued,
                                const struct gv_transcript *transcript,
                                const struct gv_abilities *abilities);

/** Return the method of the set `methods` to try first, or GV_RESUME_COUNT if the set is empty. */
enum gv_resume_method gv_resume_methods_best(unsigned methods,
                                             const struct gv_transcript *transcript);

/** Has the client received any reasoning, text or tool call? */
bool gv_transcript_has_output(const struct gv_transcript *transcript);

/** Return the reason to report when no method is left. It is GV_CUT_NONE for plain text, where
 * neither the request nor the answer is the obstacle. */
enum gv_cut_reason gv_resume_methods_obstacle(const struct gv_continued_body *continued,
                                              const struct gv_transcript *transcript);

/** Return the label of a method in logs and metrics: "text", "tokens" or "replay". */
const char *gv_resume_method_name(enum gv_resume_method method);

#endif

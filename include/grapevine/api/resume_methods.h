/*
 * resume_methods.h - which ways (resume_plan.h) may continue an answer at a kind of engine, and
 * which is best. Whether the engine really follows a way is found out by inquiry.h. Pure.
 */
#ifndef GV_API_RESUME_METHODS_H
#define GV_API_RESUME_METHODS_H

#include "grapevine/api/continued_body.h"

#define GV_RESUME_BIT(method) (1u << (method))
#define GV_RESUME_ALL         (GV_RESUME_BIT(GV_RESUME_COUNT) - 1)

/* What a worker is worth asking for. The other fields are those of struct gv_engine. */
struct gv_abilities {
    const char *tokenize_member;
    const char *template_path;
    bool answers_alone; /* it is not one of a pair */
    bool continues_chat;
    bool continues_reasoning;
    bool takes_prompt_ids;
    bool takes_raw_answer;
    bool stores_nothing;
    bool reveals_store;
};

/** The set of GV_RESUME_BIT() that may continue `transcript`, which has been read. `abilities`
 * NULL: at any engine. */
unsigned gv_resume_methods_find(const struct gv_continued_body *continued,
                                const struct gv_transcript *transcript,
                                const struct gv_abilities *abilities);

/** The way of the set `ways` to try first; GV_RESUME_COUNT: it is empty. */
enum gv_resume_method gv_resume_methods_best(unsigned methods,
                                             const struct gv_transcript *transcript);

/** Has the client any reasoning, text or call? Otherwise a replay has nothing to repeat. */
bool gv_transcript_has_output(const struct gv_transcript *transcript);

/** Why an answer is cut for which no way is left. GV_CUT_NONE: it is a plain text. */
enum gv_cut_reason gv_resume_methods_obstacle(const struct gv_continued_body *continued,
                                              const struct gv_transcript *transcript);

/** "tokens" for GV_RESUME_TOKENS. */
const char *gv_resume_method_name(enum gv_resume_method method);

#endif

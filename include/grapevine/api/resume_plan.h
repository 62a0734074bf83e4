/*
 * resume_plan.h - the method by which the next worker is asked for the rest of a broken answer, and
 * the token counts that follow from it.
 *
 * The inquiry (inquiry.h) makes the plan, and resumed_stream.h adjusts the events by it. Pure.
 */
#ifndef GV_API_RESUME_PLAN_H
#define GV_API_RESUME_PLAN_H

#include <stdint.h>

enum gv_resume_method {
    /* The answer so far is appended to the prompt as text, or as a last message. The worker resumes
     * after the reasoning and gv_transcript_solid(). This cannot carry tool calls. */
    GV_RESUME_TEXT = 0,
    /* The prompt and the answer so far are sent as token ids, or as a message with the model's own
     * markers. The worker resumes after the last tool call, or else as with GV_RESUME_TEXT. */
    GV_RESUME_TOKENS,
    /* The client's request is sent unchanged. The worker starts over, and its answer is used only
     * if it repeats everything that the client has. */
    GV_RESUME_REPLAY,
    GV_RESUME_COUNT
};

struct gv_resume_plan {
    enum gv_resume_method method;
    uint64_t prompt_tokens;    /* length of the client's original prompt; 0: not known */
    uint64_t answer_tokens;    /* of the answer, in this worker's prompt */
    uint64_t reasoning_tokens; /* of those */
    bool is_over;  /* only the closing events are missing, so just one token is requested */
    bool keeps_id; /* the worker stores the answer, and must give it the id that the client has */
};

#endif

/*
 * resume_plan.h - how the next worker is asked for the rest of an answer, and so where its events
 * begin.
 *
 * Whoever writes the request fills this in; resumed_stream.h reads it. Pure.
 */
#ifndef GV_API_RESUME_PLAN_H
#define GV_API_RESUME_PLAN_H

#include <stdbool.h>
#include <stdint.h>

enum gv_resume_method {
    /* The answer so far is appended to the prompt as text, or as its last message. The worker goes
     * on behind the reasoning and gv_transcript_solid(). Not for an answer with tool calls. */
    GV_RESUME_TEXT = 0,
    /* The prompt and the answer so far are sent as token ids. The worker goes on behind the last
     * call; without one, as above. */
    GV_RESUME_TOKENS,
    /* The client's request is sent as it is. The worker begins anew, and its answer counts only if
     * it repeats all that the client has. */
    GV_RESUME_REPLAY,
    GV_RESUME_COUNT
};

struct gv_resume_plan {
    enum gv_resume_method method;
    uint64_t prompt_tokens;    /* of the client's own prompt; 0: not known */
    uint64_t answer_tokens;    /* of the answer, in this worker's prompt */
    uint64_t reasoning_tokens; /* of those */
    bool is_over;  /* only the end of the answer is missing, so one token is asked for */
    bool keeps_id; /* the worker stores the answer, and must give it the id that the client has */
};

#endif

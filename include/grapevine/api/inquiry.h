/*
 * inquiry.h - asks the next worker what is needed to continue an answer, and writes its request.
 *
 * Engines ignore members that they do not know, and would then answer from the beginning. So no way
 * is believed on the word of an engine's kind or version, and nothing is remembered of a worker:
 *
 *     STORE? -> text:    COUNT -> SPACE? -> LENGTH? -> GROWTH? ---------------------+-> SEND
 *            -> tokens:  OPENING -> TURN -> ANSWER -> REASONING -> PROMPT -> PROOF -+
 *            -> replay:  -----------------------------------------------------------+
 *
 * STORE asks whether the engine would store the response. COUNT gets the tokens of a text. With
 * reasoning, SPACE shows what a template puts around it, and LENGTH and GROWTH measure the prompt
 * without and with the message.
 *
 * OPENING and TURN show how its template
 * marks reasoning and calls (raw_answer.h). ANSWER, REASONING and PROMPT get their tokens. PROOF is
 * the final request with a limit of one token: the engine must report a prompt of exactly those
 * tokens, and must go on reasoning if the client is inside the reasoning, and only then. When a
 * step fails, the next way begins (resume_methods.h).
 *
 *     while (gv_inquiry_next(inquiry, &question, body) == GV_INQUIRY_ASK)
 *         gv_inquiry_take_answer(inquiry, status, answer);
 *
 * Pure; one thread.
 */
#ifndef GV_API_INQUIRY_H
#define GV_API_INQUIRY_H

#include "grapevine/api/resume_methods.h"

#define GV_INQUIRY_QUESTIONS_MAX 20u /* in all ways together */

enum gv_inquiry_result {
    GV_INQUIRY_ASK,  /* POST the body as a question */
    GV_INQUIRY_SEND, /* the body is the request that continues the answer, in `way` */
    GV_INQUIRY_NONE  /* this worker cannot continue it */
};

struct gv_question {
    const char *path; /* NULL: that of the client's request */
    bool is_optional; /* without an answer, the way is less exact but still works */
};

/* The answer so far as the model has written it. */
struct gv_raw_answer {
    struct gv_buf text;    /* owned: the inside of a JSON string */
    size_t reasoning_from; /* in `text`: what is between the marks of the reasoning */
    size_t reasoning_to;
    size_t marks_to; /* the end of the reasoning with its marks */
    bool is_open;    /* it ends inside the reasoning */
    bool is_guessed; /* the template drops reasoning */
};

struct gv_inquiry {
    struct gv_resume_plan plan; /* with SEND */
    enum gv_cut_reason reason;  /* with NONE; GV_CUT_NONE: see gv_resume_methods_obstacle() */
    unsigned methods;           /* those that have not failed, as GV_RESUME_BIT() */
    bool
        has_ignored_ids; /* the last answer was for the client's prompt, and not for the ids sent */

    const struct gv_continued_body *continued; /* borrowed */
    struct gv_transcript *transcript;          /* borrowed; its tokens are counted anew */
    struct gv_abilities abilities;
    struct gv_transcript copy; /* owned: the answer alone, see gv_inquiry_detach() */
    unsigned step;
    unsigned variant; /* of the translation, see struct gv_probing */
    bool by_message;  /* the raw answer is sent as the last message, and not as ids */
    struct gv_raw_answer raw;
    struct gv_buf opening;    /* owned: the text of the sample's prompt */
    struct gv_buf ids;        /* owned: of the sample, then of the answer; with commas */
    struct gv_buf params;     /* owned: "kv_transfer_params" with those of prompt and answer */
    size_t reasoning_cut;     /* bytes of white space at its end that a template adds again */
    uint64_t opening_last[2]; /* the last ids of the sample's prompt */
};

/** Begin with those of `ways` that gv_resume_methods_find() allows. `transcript` has been read, and
 * does not change until the end. Allocates nothing. */
void gv_inquiry_init(struct gv_inquiry *inquiry, const struct gv_continued_body *continued,
                     struct gv_transcript *transcript, const struct gv_abilities *abilities,
                     unsigned methods);

/** Go on with a copy of the answer so far, so that the transcript may change. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_inquiry_detach(struct gv_inquiry *inquiry);

/** Free the memory; `way`, `reason` and `ways` stay. All zero is fine. */
void gv_inquiry_deinit(struct gv_inquiry *inquiry);

/** Replace the content of `body` with what the worker gets next. */
enum gv_inquiry_result gv_inquiry_next(struct gv_inquiry *inquiry, struct gv_question *question,
                                       struct gv_buf *body);

/** The worker has answered the last question; `status` 0: it has not. false: a way has failed. */
bool gv_inquiry_take_answer(struct gv_inquiry *inquiry, uint16_t status, struct gv_slice answer);

/** "proof": what the last question was for. */
const char *gv_inquiry_step_name(const struct gv_inquiry *inquiry);

#endif

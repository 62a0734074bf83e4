/*
 * inquiry.h - finds out by which method (resume_plan.h) a worker can continue a broken answer, and
 * writes the request for it. It does so with small HTTP requests, called questions.
 *
 * Engines ignore members that they do not know, and would then answer from the beginning. So an
 * engine's kind or version is not trusted, and no result is cached. Steps with "?" may be skipped:
 *
 *     STORE? -> text:    COUNT -> SPACE? -> LENGTH? -> GROWTH? ---------------------+-> SEND
 *            -> tokens:  OPENING -> TURN -> ANSWER -> REASONING -> PROMPT -> PROOF -+
 *            -> replay:  -----------------------------------------------------------+
 *
 * - STORE finds out whether the engine would store the response.
 * - COUNT tokenizes the answer so far, to correct the token limits and counts.
 * - SPACE shows which white space the chat template adds after reasoning.
 * - LENGTH and GROWTH measure the prompt without and with the answer, which shows whether the
 *   template keeps the reasoning. A worker of a pair cannot answer these alone. It gets OPENING,
 *   TURN and ANSWER instead, which count the answer with its markers. SGLang also gets REASONING,
 *   and is then sent the answer in that form.
 * - OPENING and TURN show how the template marks reasoning and tool calls (raw_answer.h).
 * - ANSWER, REASONING and PROMPT get the token ids of these three.
 * - PROOF sends the final request with a limit of one token. The engine must report exactly the
 *   expected prompt length, and may produce reasoning only if the answer broke inside it.
 *
 * When a step fails, the next method is tried (resume_methods.h). The caller does the HTTP:
 *
 *     while (gv_inquiry_next(inquiry, &question, body) == GV_INQUIRY_ASK)
 *         gv_inquiry_take_answer(inquiry, status, answer);
 *
 * Pure; one thread.
 */
#ifndef GV_API_INQUIRY_H
#define GV_API_INQUIRY_H

#include "grapevine/api/resume_methods.h"

#define GV_INQUIRY_QUESTIONS_MAX 20u /* in one inquiry, over all methods */

enum gv_inquiry_result {
    GV_INQUIRY_ASK,  /* POST the body, and pass the result to gv_inquiry_take_answer() */
    GV_INQUIRY_SEND, /* the body is the request that continues the answer; see `plan` */
    GV_INQUIRY_NONE  /* this worker cannot continue the answer */
};

struct gv_question {
    const char *path; /* NULL: use the path of the client's request */
    bool is_optional; /* if it fails, the method still works, with less exact token counts */
};

/* The answer so far as the model generated it, with markers such as <think> and </think>. */
struct gv_raw_answer {
    struct gv_buf text;    /* owned: JSON-escaped text, without quotes */
    size_t reasoning_from; /* this and the next offset enclose the reasoning without markers */
    size_t reasoning_to;
    size_t marks_to; /* offset just after the marker that closes the reasoning */
    bool is_open;    /* the answer ends inside the reasoning */
    bool is_guessed; /* the template drops reasoning, so the closing marker is a guess */
};

struct gv_inquiry {
    struct gv_resume_plan plan; /* the result, valid after GV_INQUIRY_SEND */
    /* Why the result is GV_INQUIRY_NONE. If unset, gv_resume_methods_obstacle() has the reason. */
    enum gv_cut_reason reason;
    unsigned methods;     /* the methods that have not failed, as a set of GV_RESUME_BIT() */
    bool has_ignored_ids; /* the last proof showed that the engine ignored the token ids */
    struct {
        uint64_t expected_tokens;
        uint64_t counted_tokens; /* by the engine */
    } proof;                     /* the length of the last proof's prompt */

    const struct gv_continued_body *continued; /* borrowed */
    struct gv_transcript *transcript;          /* borrowed; the inquiry corrects its token counts */
    struct gv_abilities abilities;
    unsigned step;
    unsigned variant; /* the next variant for gv_probing.translate */
    bool by_message;  /* send `raw` as a final assistant message instead of as token ids */
    struct gv_raw_answer raw;
    struct gv_buf opening;    /* owned: the sample chat rendered without its answer */
    struct gv_buf ids;        /* owned: comma-separated token ids of the sample, later of `raw` */
    struct gv_buf params;     /* owned: "kv_transfer_params" with the ids of prompt and answer */
    size_t reasoning_cut;     /* bytes of white space after the reasoning that the template adds */
    uint64_t opening_last[2]; /* the last two token ids of `opening` */
};

/** Start an inquiry with those `methods` that gv_resume_methods_find() allows. `transcript` must
 * have been read, and must not change while the inquiry uses it. Allocates nothing. */
void gv_inquiry_init(struct gv_inquiry *inquiry, const struct gv_continued_body *continued,
                     struct gv_transcript *transcript, const struct gv_abilities *abilities,
                     unsigned methods);

/** Free the buffers; `plan`, `reason` and `methods` stay valid. A zeroed inquiry is fine. */
void gv_inquiry_deinit(struct gv_inquiry *inquiry);

/** Write the next question or the final request into `body`, replacing its content. */
enum gv_inquiry_result gv_inquiry_next(struct gv_inquiry *inquiry, struct gv_question *question,
                                       struct gv_buf *body);

/** Process the worker's answer to the last question; `status` is 0 if none came. Returns false if
 * the current method has failed. gv_inquiry_next() then tries the next one. */
bool gv_inquiry_take_answer(struct gv_inquiry *inquiry, uint16_t status, struct gv_slice answer);

/** Return the name of the current step for the log, such as "proof". */
const char *gv_inquiry_step_name(const struct gv_inquiry *inquiry);

#endif

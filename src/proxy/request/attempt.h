/*
 * attempt.h - sets a running attempt aside, so that the request can make another one meanwhile.
 *
 * The phases know only one attempt, whose state is spread over struct gv_request. The attempt that
 * is set aside takes that state with it, including the memory to which its connections point. The
 * request gets new legs, and copies of what the next attempt reads and changes. One thread.
 */
#ifndef GV_PROXY_ATTEMPT_H
#define GV_PROXY_ATTEMPT_H

#include "proxy/names/model_choice.h"

struct gv_attempt {
    /* Owned, as in struct gv_request. */
    struct gv_leg *legs;
    uint32_t leg_room;
    struct gv_provider_charge *provider_charge;
    struct gv_buf body;
    struct gv_attempt_ids ids;
    struct gv_usage_option usage_option;
    struct gv_handover *handover;
    struct gv_filters filters;
    struct gv_usage usage;
    struct gv_trace *trace;
    struct gv_continuation continuation; /* both attempts share its `resumption`, */
    struct gv_resumed_stream stream;     /* but for these members */
    struct gv_resume_plan resume_plan;
    unsigned other_methods;

    /* Snapshots, which borrow all that they point to. */
    struct gv_prompt prompt;
    struct gv_plan plan;
    struct gv_model_choice model_choice;
    struct gv_stored_response stored;
};

/** Move the current attempt to `*aside`. It must not be waiting for any callback but those of its
 * legs. Returns false if there is no memory; the attempt then goes on as before. */
GV_MUST_USE bool gv_attempt_set_aside(struct gv_request *request, struct gv_attempt *aside);

/** Abort and free the current attempt, and go on with `aside`. Not from a callback of the former.
 */
void gv_attempt_restore(struct gv_request *request, struct gv_attempt *aside);

/** Abort and free `aside`. Unless `cause` is NONE, report that its leg `i` has failed by it. */
void gv_attempt_discard(struct gv_request *request, struct gv_attempt *aside, uint32_t i,
                        enum gv_cause cause);

/** End the legs of the current attempt, and free what they and their responses hold. */
void gv_attempt_release(struct gv_request *request);

#endif

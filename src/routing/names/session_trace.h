/*
 * session_trace.h - what the tries show of a session's earlier turns at one model.
 *
 * A known prefix alone proves little: all sessions share a system prompt, and all requests of an
 * application may share a dialog of examples. But the last block of a prompt is nearly always a
 * partial one, with a fingerprint of its own. So the tries also tell where a prompt has ended, and
 * with that whether a model was given exactly an earlier turn of this session.
 *
 * A changed start, such as a timestamp in the system prompt, changes every fingerprint. So the trie
 * of a provider also gets a hash of each turn's messages, as an entry of one block.
 *
 * Private to routing. Pure; any thread.
 */
#ifndef GV_ROUTING_SESSION_TRACE_H
#define GV_ROUTING_SESSION_TRACE_H

#include "grapevine/routing/names/fallback.h"

/* What the model was given; the weakest evidence first. */
enum gv_session_evidence {
    GV_EVIDENCE_NONE = 0,
    GV_EVIDENCE_PREFIX,     /* a prefix that reaches into the first answer */
    GV_EVIDENCE_FIRST_TURN, /* the session's first prompt */
    GV_EVIDENCE_MESSAGES,   /* the messages of the last turn, behind another start */
    GV_EVIDENCE_LAST_TURN   /* the prompt that the last answer was made for */
};

/* All zero without evidence. */
struct gv_session_trace {
    enum gv_session_evidence evidence;
    uint32_t depth; /* the leading blocks of the prompt that a worker of the model was given */
    uint32_t stamp; /* when the session was last there */
};

static inline const struct gv_plan *gv_fallback_plan(const struct gv_fallback_request *request,
                                                     uint32_t option)
{
    return option == request->current.option ? request->query.plan : &request->options[option].plan;
}

struct gv_session_trace gv_session_trace_find(const struct gv_fallback_request *request,
                                              uint32_t option);

/** Does `a` show a later turn of the session than `b`? */
bool gv_session_trace_is_later(struct gv_session_trace a, struct gv_session_trace b);

#endif

/*
 * cut_reason.h - why an answer that broke was not continued at another worker.
 *
 * The names are labels in logs and metrics, and rows of the table in docs/features/failover.md.
 * Pure.
 */
#ifndef GV_API_CUT_REASON_H
#define GV_API_CUT_REASON_H

#include "grapevine/base/err.h"

enum gv_cut_reason {
    GV_CUT_NONE = 0,   /* it can be continued */
    GV_CUT_OFF,        /* --stream-continuation off, or no retries are allowed */
    GV_CUT_FORMAT,     /* no stream of events that this router can read */
    GV_CUT_SAMPLES,    /* several answers, or several prompts */
    GV_CUT_LOGPROBS,   /* log-probabilities were asked for */
    GV_CUT_TOOLS,      /* it broke in or after a tool call, where no worker can resume */
    GV_CUT_STRUCTURED, /* the answer must have a certain form, which engines check from its start */
    GV_CUT_REASONING,  /* it broke inside reasoning that no worker can continue */
    GV_CUT_PROMPT,     /* nothing can be appended to this prompt: token numbers, parts, a suffix */
    GV_CUT_SIZE,       /* it needs more than --stream-continuation-max-size */
    GV_CUT_MEMORY,     /* the memory of the node was needed for other requests */
    GV_CUT_NO_WORKER,  /* no other worker can take it: none is eligible, or only other kinds */
    GV_CUT_REFUSED,    /* the next engine did not accept the request, or did not continue it */
    GV_CUT_REPEATED,   /* it broke too often without progress */
    GV_CUT_LATE,       /* --request-timeout-secs was over */
    GV_CUT_STORED,     /* the engine stores the response, and would store only a part */
    GV_CUT_SHUTDOWN,   /* this node is shutting down */
    GV_CUT_PROVIDER,   /* the answer was a provider's */
    GV_CUT_UNSUPPORTED, /* no engine of the model is of a kind that can resume this stream */
    GV_CUT_COUNT
};

/** "no_worker" for GV_CUT_NO_WORKER. */
const char *gv_cut_reason_name(enum gv_cut_reason reason);

/** Set `*first` to `reason` unless it is already set, so that the earliest reason is kept. */
static inline void gv_cut_reason_note(enum gv_cut_reason *first, enum gv_cut_reason reason)
{
    *first = *first == GV_CUT_NONE ? reason : *first;
}

/** Convert a result of gv_buf_append() to a reason; GV_OK becomes GV_CUT_NONE. */
static inline enum gv_cut_reason gv_cut_reason_of(enum gv_err err)
{
    return err == GV_OK ? GV_CUT_NONE : err == GV_ENOMEM ? GV_CUT_MEMORY : GV_CUT_SIZE;
}

#endif

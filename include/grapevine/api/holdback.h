/*
 * holdback.h - decides which events of a stream go to the client now, and which must wait.
 *
 * No engine can resume inside a tool call, so a call is held until it is complete. If the worker
 * fails meanwhile, the call is discarded and generated again. Likewise, the events that close a
 * block wait for the first output of the next block; engines send these together anyway. So
 * whenever a worker fails, the client's stream ends
 *
 *     before any output, inside reasoning or text, after a complete call, or at the end,
 *
 * and only these positions have to be continued. The last call waits for the end of the answer,
 * because a model that is asked to resume after it might add another. No event is changed. Pure.
 */
#ifndef GV_API_HOLDBACK_H
#define GV_API_HOLDBACK_H

#include "grapevine/api/member_walk.h"
#include "grapevine/api/stream_event.h"

enum gv_holdback_action {
    GV_HOLDBACK_PASS = 0,  /* send all held events, then this one */
    GV_HOLDBACK_FOLLOW,    /* send this event if none is held, and otherwise hold it too */
    GV_HOLDBACK_HOLD,      /* hold this event */
    GV_HOLDBACK_NEXT_CALL, /* send the held events, which complete a call, and hold this one */
    GV_HOLDBACK_DROP       /* the answer has failed: discard the held events, and send this one */
};

/* Zero it before the first event. */
struct gv_holdback {
    struct gv_member_walk arguments; /* of the current call, in APIs without blocks */
    uint64_t call_key; /* identifies the current call (gv_call_piece_opens()); 0: none */
    uint32_t open_blocks;
    bool has_arguments;  /* a JSON text has ended in `arguments` */
    bool has_call;       /* the answer has a tool call, whether held or sent */
    bool is_whole;       /* the current call is complete */
    bool is_interleaved; /* calls overlap, so all of them are held until the answer ends */
};

/** Decide what to do with the next complete `event` of a stream. */
enum gv_holdback_action gv_holdback_judge(struct gv_holdback *holdback,
                                          const struct gv_stream_format *format,
                                          struct gv_slice event);

#endif

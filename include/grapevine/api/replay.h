/*
 * replay.h - checks that a worker which restarts an answer repeats what the client already has.
 *
 * The repeated output is skipped. If the worker's output differs, it is a different answer, and
 * none of it may reach the client. The ids of tool calls are not compared: the client keeps those
 * that it has received. Pure.
 */
#ifndef GV_API_REPLAY_H
#define GV_API_REPLAY_H

#include "grapevine/api/transcript.h"

/* In a zeroed struct replay is off, and all output of the worker counts as new. */
struct gv_replay {
    /* Owned: the client's output. The five slices below are its parts not yet repeated. */
    struct gv_buf known;
    struct gv_slice reasoning;
    struct gv_slice text;
    struct gv_slice ids;       /* in the format of gv_transcript.ids */
    struct gv_slice calls;     /* in the format of gv_transcript.calls */
    struct gv_slice arguments; /* the rest of the current call's arguments */
    struct gv_slice all_text;  /* `text` and `ids` as they were at first */
    struct gv_slice all_ids;
    uint64_t call_key; /* identifies the worker's current call; 0: it has begun none */
    uint32_t calls_left;
    bool is_on;
    bool is_in_known_call; /* the client already has the worker's current call */
    bool has_late_text;    /* the worker has generated text after a tool call */
};

enum gv_replay_result {
    GV_REPLAY_NEW = 0,
    GV_REPLAY_KNOWN,
    GV_REPLAY_DIFFERENT
};

/** Expect the worker to repeat all output of `transcript`, which must have been read. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_replay_init(struct gv_replay *replay,
                                       const struct gv_transcript *transcript);
void gv_replay_deinit(struct gv_replay *replay);

/** Does the client have output that the worker has not repeated yet? */
bool gv_replay_is_behind(const struct gv_replay *replay);

/** Remove the repeated part from the start of the event's reasoning and text. Returns false if they
 * differ from what the client has. */
bool gv_replay_skip_text(struct gv_replay *replay, struct gv_stream_event *event);

/** The same for token ids, which are separated by commas. */
bool gv_replay_skip_ids(struct gv_replay *replay, struct gv_slice *ids);

/** Expect all text and token ids again, for an event that repeats the whole answer so far. */
void gv_replay_rewind(struct gv_replay *replay);

/** Compare the next piece of a tool call with the calls that the client has. */
enum gv_replay_result gv_replay_skip_call(struct gv_replay *replay,
                                          const struct gv_call_piece *piece);

#endif

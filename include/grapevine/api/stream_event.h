/*
 * stream_event.h - one event of a streamed answer in terms that are the same for all APIs: its
 * kind, its output and its token counts. And what the file of an API says about its streams.
 *
 * A stream is made of chunks, each of which may have any output, or of blocks. A block has one kind
 * of output, and events that open and close it:
 *
 *     BEGIN   OPEN [OPEN_PART] DELTA... [CLOSE_PART...] CLOSE   OPEN ... CLOSE   FINAL
 *
 * Few events are read, see transcript.h. Pure.
 */
#ifndef GV_API_STREAM_EVENT_H
#define GV_API_STREAM_EVENT_H

#include "grapevine/api/api.h"
#include "grapevine/api/cut_reason.h"

enum gv_event_kind {
    GV_EVENT_UNKNOWN = 0, /* it has not the members of an answer to this API */
    GV_EVENT_PART,        /* a part of the answer */
    GV_EVENT_END,         /* the mark behind the answer */
    GV_EVENT_ERROR        /* verdict.h says of what kind */
};

enum gv_block_step {
    GV_STEP_NONE = 0, /* a chunk, or an event that says nothing new */
    GV_STEP_BEGIN,
    GV_STEP_OPEN,
    GV_STEP_OPEN_PART,
    GV_STEP_DELTA,
    GV_STEP_CLOSE_PART,
    GV_STEP_CLOSE,
    GV_STEP_FINAL /* it has the reason why the answer ends, and the token counts */
};

enum gv_output_kind {
    GV_OUTPUT_NONE = 0,
    GV_OUTPUT_REASONING,
    GV_OUTPUT_TEXT,
    GV_OUTPUT_CALL
};

/* What an event has of one tool call. */
struct gv_call_piece {
    struct gv_slice json;       /* in a chunk: its element of the array of calls */
    struct gv_slice id;         /* raw JSON */
    struct gv_slice name;       /* raw JSON; as a rule only in the first piece */
    struct gv_slice name_space; /* raw JSON: the namespace of the name */
    struct gv_slice arguments;  /* the inside of the string */
    uint64_t key;               /* its index plus one; 0: it has none */
    bool is_there;
    bool is_custom; /* its arguments are any text, and not JSON */
};

/* All slices are borrowed from the event. */
struct gv_stream_event {
    enum gv_event_kind kind;
    enum gv_cut_reason limit; /* an answer with this event cannot be continued behind it */
    enum gv_block_step step;
    enum gv_output_kind output; /* of an event that opens a block, or of a delta */
    struct gv_slice json; /* the data of the event; what follows are parts of it, as raw JSON. Empty
                             where it is absent or null */
    struct gv_slice id;
    struct gv_slice created;
    struct gv_slice model;
    struct gv_slice usage;      /* the object with the token counts */
    struct gv_slice delta;      /* the object with the role and the text of a message */
    struct gv_slice finish;     /* the finish reason */
    struct gv_slice ids;        /* the array with the ids of the tokens */
    struct gv_slice calls;      /* the array with the pieces of tool calls */
    struct gv_slice index;      /* of the block */
    struct gv_slice number;     /* of the event, in the sequence of all */
    struct gv_slice item;       /* the block or part that opens or closes; at the end, all blocks */
    struct gv_slice max_tokens; /* the request's limit on tokens, where the answer repeats it */
    struct gv_slice text;       /* the inside of the string; data is NULL when there is none */
    struct gv_slice reasoning;  /* the same of the reasoning */
    struct gv_call_piece call;  /* the first, see gv_stream_event_next_call() */
    struct gv_slice more_calls;
    uint64_t prompt_tokens; /* 0: it does not say */
    uint64_t output_tokens; /* of the answer so far; 0: it does not say */
    bool has_choice;        /* it has a part of the output, maybe an empty one */
    bool has_role;
    bool is_at_limit; /* the finish reason is the limit on tokens, and not a token that stops */
    bool is_aborted;  /* it ends an answer that the engine has given up */
};

struct gv_block_format;
struct gv_edits;
struct gv_resumed_stream;
struct gv_transcript;

/* How the streams of an API are read and continued. Its functions are for this layer. */
struct gv_stream_format {
    struct gv_slice end; /* the last event of a stream, as engines write it; empty: FINAL is */
    bool is_templated;   /* the answer is continued as a message, which not every engine can do, and
                            whose white space at the end a chat template may remove */
    bool may_repeat;     /* each event may repeat the whole answer */
    const struct gv_block_format *blocks; /* NULL: it is made of chunks */

    /* Fill the zeroed `event` from its `json`. */
    void (*read)(struct gv_stream_event *event);
    /* Without reading its JSON: is it certain that this event need not be held, if no call came
     * before it? NULL: no event is ever held. */
    bool (*is_plain)(struct gv_slice event);
    /* Take the next piece off `more_calls`. NULL: an event has at most one. */
    bool (*next_call)(struct gv_stream_event *event);
    /* With `may_repeat`: keep the output of an event. Returns why it cannot be continued. */
    enum gv_cut_reason (*keep)(struct gv_transcript *transcript,
                               const struct gv_stream_event *event);
    /* Make the output and the token counts of the next worker's chunk, or of its FINAL event, fit
     * those of the client. Errors: GV_EINVAL they do not fit; those of gv_buf_append(). */
    enum gv_err (*edit)(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits);
};

/** Read an event. false: it has no data, such as a comment. */
bool gv_stream_event_read(const struct gv_stream_format *format, struct gv_slice bytes,
                          struct gv_stream_event *event);

/** Set `event->call` to the next piece of a call. false: there is none. */
bool gv_stream_event_next_call(const struct gv_stream_format *format,
                               struct gv_stream_event *event);

/** The index of the event's block; UINT64_MAX: it has none. */
static inline uint64_t gv_stream_event_index(const struct gv_stream_event *event)
{
    uint64_t index;
    return gv_slice_to_u64(event->index, &index) ? index : UINT64_MAX;
}

/** Does `piece` begin a call, behind the one with `last_key`? Some engines repeat the name. */
static inline bool gv_call_piece_opens(const struct gv_call_piece *piece, uint64_t last_key)
{
    return piece->name.len > 2 && (piece->key == 0 || piece->key != last_key);
}

/** The length of the inside of a JSON string without the white space at its end. */
size_t gv_json_trimmed_bytes(struct gv_slice text);

#endif

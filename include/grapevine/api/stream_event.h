/*
 * stream_event.h - one event of a streamed answer in a form that is common to all APIs, and the
 * functions with which each API parses and edits its events.
 *
 * A stream consists either of chunks (chat, completions, /generate), each of which may have any
 * kind of output, or of blocks (Messages, Responses). A block has one kind of output, and is
 * enclosed by events that open and close it:
 *
 *     BEGIN   OPEN [OPEN_PART] DELTA... [CLOSE_PART...] CLOSE   OPEN ... CLOSE   FINAL
 *
 * Most events are never parsed; see transcript.h. Pure.
 */
#ifndef GV_API_STREAM_EVENT_H
#define GV_API_STREAM_EVENT_H

#include "grapevine/api/api.h"
#include "grapevine/api/cut_reason.h"

enum gv_event_kind {
    GV_EVENT_UNKNOWN = 0, /* not an event of this API */
    GV_EVENT_PART,        /* a part of the answer */
    GV_EVENT_END,         /* the terminator after the answer, such as [DONE] */
    GV_EVENT_ERROR        /* an error, which verdict.h classifies */
};

enum gv_block_step {
    GV_STEP_NONE = 0, /* a chunk, or an event that says nothing new */
    GV_STEP_BEGIN,
    GV_STEP_OPEN,
    GV_STEP_OPEN_PART,
    GV_STEP_DELTA,
    GV_STEP_CLOSE_PART,
    GV_STEP_CLOSE,
    GV_STEP_FINAL /* the event with the finish reason and the token counts */
};

enum gv_output_kind {
    GV_OUTPUT_NONE = 0,
    GV_OUTPUT_REASONING,
    GV_OUTPUT_TEXT,
    GV_OUTPUT_CALL
};

/* The part of one tool call that one event carries. */
struct gv_call_piece {
    struct gv_slice json;       /* in a chunk: its element of the array of calls */
    struct gv_slice id;         /* raw JSON */
    struct gv_slice name;       /* raw JSON; as a rule only in the first piece */
    struct gv_slice name_space; /* raw JSON: the namespace of the name */
    struct gv_slice arguments;  /* a fragment of the arguments, JSON-escaped, without quotes */
    uint64_t key;               /* the call's index plus one; 0: the event gives no index */
    bool is_there;              /* the event has a piece of a call */
    bool is_custom; /* a call of a custom tool, whose arguments are free text and not JSON */
};

/* All slices are borrowed from the event. */
struct gv_stream_event {
    enum gv_event_kind kind;
    enum gv_cut_reason limit; /* an answer with this event cannot be continued behind it */
    enum gv_block_step step;
    enum gv_output_kind output; /* set in events that open a block, and in deltas */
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
    struct gv_slice index;      /* the index of the block */
    struct gv_slice number;     /* the event's sequence number */
    struct gv_slice item;       /* the block or part that opens or closes; in FINAL, all blocks */
    struct gv_slice max_tokens; /* the request's token limit, if the event echoes it */
    struct gv_slice text;       /* the inside of the string; data is NULL when there is none */
    struct gv_slice reasoning;  /* like `text`, for the reasoning */
    struct gv_call_piece call;  /* the first piece; gv_stream_event_next_call() advances it */
    struct gv_slice more_calls; /* the pieces of `calls` after `call` */
    uint64_t prompt_tokens;     /* 0: not reported */
    uint64_t output_tokens;     /* tokens of the answer so far; 0: not reported */
    bool has_choice;            /* the chunk has a choice, though its output may be empty */
    bool has_role;
    bool is_at_limit; /* the answer has ended at its token limit, not at a stop token */
    bool is_aborted;  /* the event ends an answer that the engine has aborted */
};

struct gv_block_format;
struct gv_edits;
struct gv_resumed_stream;
struct gv_transcript;

/* How the streams of an API are parsed and continued. Only the api layer calls the functions. */
struct gv_stream_format {
    struct gv_slice end; /* the terminating event; empty if the FINAL event is the last */
    /* The answer is continued as a chat message. Not every engine can do that, and a chat template
     * may trim the message's trailing white space. */
    bool is_templated;
    bool may_repeat; /* events may be cumulative: each has the whole answer so far */
    const struct gv_block_format *blocks; /* NULL if the stream consists of chunks */

    /* Fill the zeroed `event` from its `json`. */
    void (*read)(struct gv_stream_event *event);
    /* A fast test that parses no JSON. Returns true if the event certainly need not be held back
     * (holdback.h), provided that no tool call precedes it. NULL if the API never holds events. */
    bool (*is_plain)(struct gv_slice event);
    /* Move the next piece from `more_calls` to `call`. NULL if an event has at most one piece. */
    bool (*next_call)(struct gv_stream_event *event);
    /* Only with `may_repeat`: store the event's output in the transcript. Returns why the answer
     * cannot be continued, or GV_CUT_NONE. */
    enum gv_cut_reason (*keep)(struct gv_transcript *transcript,
                               const struct gv_stream_event *event);
    /* Add the `edits` that make a chunk or FINAL event of the next worker continue the client's
     * output and token counts. Errors: GV_EINVAL it does not continue them; those of
     * gv_buf_append(). */
    enum gv_err (*edit)(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits);
};

/** Parse the event in `bytes`. Returns false if it has no data, as an SSE comment has none. */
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

/** Does `piece` begin a new call after the call with `last_key`? A name alone does not show that,
 * because some engines repeat it in every piece. */
static inline bool gv_call_piece_opens(const struct gv_call_piece *piece, uint64_t last_key)
{
    return piece->name.len > 2 && (piece->key == 0 || piece->key != last_key);
}

/** Return the length of the JSON-escaped `text` without its trailing white space. */
size_t gv_json_trimmed_bytes(struct gv_slice text);

#endif

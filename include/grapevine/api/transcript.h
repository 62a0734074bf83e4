/*
 * transcript.h - records what the client has received of a streamed answer, so that another worker
 * can continue it.
 *
 * Only complete events are passed on, and some wait for later ones (holdback.h). Most events differ
 * from the previous one only in their text, which is recorded at once without parsing
 * (event_pattern.h). Any other event is parsed when the next one arrives. Events that may be
 * cumulative are parsed only when GV_TRANSCRIPT_UNREAD_BYTES have accumulated.
 *
 *     gv_transcript_add() ...   relaying; returns what the client gets
 *     gv_transcript_rewind()    the worker has failed: forget what the client did not get
 *     gv_transcript_read()      now the fields below are valid
 *
 * Pure; one thread.
 */
#ifndef GV_API_TRANSCRIPT_H
#define GV_API_TRANSCRIPT_H

#include "grapevine/api/event_pattern.h"
#include "grapevine/api/holdback.h"
#include "grapevine/api/resume_plan.h"

#define GV_TRANSCRIPT_UNREAD_BYTES (60u * 1024) /* with the next read, at most 64 KiB */

/* The block that has been opened for the client, and not yet closed. */
struct gv_open_block {
    struct gv_buf events;       /* owned: the events that opened the block, and its first delta */
    enum gv_output_kind output; /* GV_OUTPUT_NONE: no block is open */
    uint64_t index;
    size_t from_bytes; /* offset of the block's output in the transcript's reasoning or text */
    bool has_delta;
};

struct gv_transcript {
    struct gv_buf unread;   /* owned: events; the last may be incomplete */
    size_t passed_bytes;    /* of `unread`: whole events, which the client has or gets now */
    size_t held_bytes;      /* bytes of `unread` after the passed ones: events that are held back */
    uint32_t release_count; /* grows whenever the holdback lets events pass */
    /* Set by the caller. A longer tool call is passed on as it arrives, and the answer can then no
     * longer be continued. With 0, no call is held. */
    size_t held_bytes_max;
    struct gv_holdback holdback;
    struct gv_event_pattern pattern;
    const struct gv_stream_format *format; /* the stream format of `api` */
    enum gv_api api;
    bool may_repeat;          /* a copy of format->may_repeat */
    enum gv_cut_reason limit; /* why it cannot be continued; GV_CUT_NONE: it can */

    /* Valid after gv_transcript_read(): */
    struct gv_buf text;      /* owned: JSON text, the inside of a string */
    struct gv_buf reasoning; /* owned: the same of the reasoning, which precedes the text */
    struct gv_buf ids;       /* owned: comma-separated token ids, if the events have them */
    /* Owned: the tool calls, which follow the text. In every API each is stored as a comma and
     * {"id":..,"type":"function" or "custom",["namespace":..,]
     *  "function":{"name":..,"arguments":..}} */
    struct gv_buf calls;
    uint32_t call_count;
    uint64_t call_key;   /* gv_call_piece.key of the last call */
    struct gv_buf items; /* owned: the closed blocks, comma-separated, for a FINAL event */
    struct gv_open_block block;
    uint64_t block_count;
    uint64_t max_tokens; /* the request's token limit as the first event echoes it; 0: none */
    bool has_late_text;  /* text has followed a tool call */
    bool has_output_after_call; /* text or reasoning has followed one, so only a replay works */
    uint64_t next_number;       /* the sequence number of the event after those that were read */
    size_t solid_bytes;         /* of `text`, without events of only white space at its end */
    struct gv_buf names; /* owned: raw JSON: the id, `created` and the model of the first event */
    size_t id_bytes;
    size_t created_bytes;
    uint64_t solid_tokens; /* in the reasoning and solid_bytes */
    uint64_t reasoning_tokens;
    uint64_t total_tokens;   /* made in all, with those that left no text */
    uint64_t pending_tokens; /* without text so far; parts of a character, or a finish */
    uint64_t prompt_tokens;  /* 0: not known */
    bool is_cumulative;      /* with `may_repeat`: each event has the whole text so far */
    bool is_delta; /* each event has only new text; neither flag is set until that is known */
    bool has_finish;
    bool is_at_limit; /* the finish reason is the token limit */
    bool has_usage;   /* the event with the token counts alone */
    bool is_done;     /* the event that ends the stream has come */
};

/** Begin a transcript of the answer to `api`. `max_bytes` limits its text and each event. Allocates
 * nothing. */
void gv_transcript_init(struct gv_transcript *transcript, enum gv_api api, size_t max_bytes);

/** As gv_buf_unshare(), for all its buffers. After a failure, it can only be freed. */
GV_MUST_USE bool gv_transcript_unshare(struct gv_transcript *transcript);

/** Free the memory. */
void gv_transcript_deinit(struct gv_transcript *transcript);

/**
 * The next bytes of the answer have arrived. `*whole` is what the client gets now: all events that
 * are complete and need not wait, maybe none. It is valid until the next call, and borrowed from
 * `bytes` or from here.
 *
 * false: the answer cannot be continued, see `limit`, and `bytes` are not kept. The client must get
 * gv_transcript_rest(), then `bytes`, and from then on everything as it arrives.
 */
bool gv_transcript_add(struct gv_transcript *transcript, struct gv_slice bytes,
                       struct gv_slice *whole);

/**
 * For events that are written anew (resumed_stream.h): the buffer to append them to. Call
 * gv_transcript_pass() then.
 */
struct gv_buf *gv_transcript_open(struct gv_transcript *transcript);

/** Return those appended events that may go to the client now. Valid until the next call. */
struct gv_slice gv_transcript_pass(struct gv_transcript *transcript);

/** Are events of a tool call being held back? */
static inline bool gv_transcript_holds_call(const struct gv_transcript *transcript)
{
    return transcript->held_bytes > 0 && transcript->holdback.has_call;
}

/** Release and return all held bytes after the stream's normal end. Valid until the next call. */
struct gv_slice gv_transcript_flush(struct gv_transcript *transcript);

/** The bytes that were not passed on, because their events wait or are incomplete. */
struct gv_slice gv_transcript_rest(const struct gv_transcript *transcript);

/** After the worker has failed: discard the bytes that were not passed on, and read the rest. */
void gv_transcript_rewind(struct gv_transcript *transcript);

/** Read the events that were passed on. Can the answer be continued behind them? */
bool gv_transcript_read(struct gv_transcript *transcript);

/** Return the id of the answer as raw JSON; empty if no event that was read had one. */
static inline struct gv_slice gv_transcript_id(const struct gv_transcript *transcript)
{
    return gv_slice_of(gv_buf_slice(&transcript->names).data, transcript->id_bytes);
}

/** Return the model that the answer names, as raw JSON; empty if it names none. */
static inline struct gv_slice gv_transcript_model(const struct gv_transcript *transcript)
{
    struct gv_slice names = gv_buf_slice(&transcript->names);
    size_t from = transcript->id_bytes + transcript->created_bytes;
    return names.len > from ? gv_slice_of(names.data + from, names.len - from) : gv_slice_text("");
}

/** Return the "solid" text: that without trailing events of only white space. It is what the next
 * worker's prompt gets. Call gv_transcript_read() first. */
static inline struct gv_slice gv_transcript_solid(const struct gv_transcript *transcript)
{
    return gv_slice_of(gv_buf_slice(&transcript->text).data, transcript->solid_bytes);
}

/** Return a plan for GV_RESUME_TEXT with the transcript's token counts. It must have been read. */
static inline struct gv_resume_plan gv_transcript_text_plan(const struct gv_transcript *transcript,
                                                            bool is_over)
{
    return (struct gv_resume_plan){.method = GV_RESUME_TEXT,
                                   .prompt_tokens = transcript->prompt_tokens,
                                   .answer_tokens = transcript->solid_tokens,
                                   .reasoning_tokens = transcript->reasoning_tokens,
                                   .is_over = is_over};
}

/** Does the answer so far end inside its reasoning? Call gv_transcript_read() first. */
bool gv_transcript_is_reasoning(const struct gv_transcript *transcript);

/** An engine has counted `solid_tokens`: correct the counts, which assume one token an event. */
void gv_transcript_recount(struct gv_transcript *transcript, uint64_t solid_tokens);

/** The answer will not be continued, for `reason`. Free all but the names and unread events. */
void gv_transcript_forget(struct gv_transcript *transcript, enum gv_cut_reason reason);

/** Bytes of memory that it uses. */
size_t gv_transcript_room(const struct gv_transcript *transcript);

#endif

/*
 * checked.h - engines whose every byte a client can check, although they fail at any byte or hold
 * thousands of streams open.
 *
 * The bytes of a stream are a function of its id. The engines run inside loadgen's process, because
 * a verdict needs both ends of a stream and one clock: a cut answer is right only if an engine has
 * cut it, and a closed engine connection only if its client has left.
 */
#ifndef MOCKWORKER_SCRIPT_CHECKED_H
#define MOCKWORKER_SCRIPT_CHECKED_H

#include "grapevine/base/hist.h"
#include "grapevine/base/slice.h"
#include "script.h"

#define CHECKED_EVENT_MAX        320 /* bytes of an event */
#define CHECKED_VIOLATIONS_SHOWN 20

/* The events of a stream. */
struct checked_text {
    uint64_t id;
    uint32_t count;
    bool is_open; /* a held stream: more will follow */
};

/* The present stream of a client, which engines find by `id % stream_count`. */
struct checked_stream {
    struct checked_text text;
    uint32_t number, at;           /* the event that the client reads next, and the byte in it */
    struct checked_answer *answer; /* borrowed: the connection that answers; NULL: none */
    uint64_t left_ns;              /* when the client disconnected; 0: it has not */
    uint64_t held_ns;  /* when an engine last added to an answer that the router holds back */
    uint32_t attempts; /* requests for this stream that reached an engine */
    bool was_cut;      /* an engine broke off its answer */
};

/* The client sets the first group before an engine listens. */
struct checked {
    struct checked_stream *streams; /* borrowed */
    uint32_t stream_count;
    uint64_t seed;
    uint32_t pace_ms; /* between two writes of an answer; 0: none */
    bool has_faults;
    bool holds; /* answers are chat events, and all but the first wait for checked_release() */

    uint64_t events;              /* compared, byte for byte */
    uint64_t early_faults;        /* before the first byte of an answer */
    uint64_t stray_bytes;         /* sent after the end of an answer */
    uint64_t writes;              /* of engines */
    uint64_t violations;          /* of what the router guarantees */
    struct gv_hist disconnect_us; /* from a client's disconnect to that of its engine */
};

extern struct checked checked;
extern const struct script checked_script;

/* checked.c */
/** As poller_wait(), and then send what is due. It does not wait while there is more to send. */
void checked_poll(int wait_ms);
/** Let the engine of a held stream send one more event; with `is_last` also [DONE] and the end. */
void checked_release(struct checked_stream *stream, bool is_last);
/** Count a violation, and print the first ones. */
void checked_violation(const char *format, ...) GV_PRINTF(1, 2);

/* checked_text.c */
/** A random number that depends only on the seed, the stream and `purpose`. */
uint64_t checked_draw(uint64_t id, uint64_t purpose);
/** The text of a stream at its beginning. */
struct checked_text checked_text_of(uint64_t id);
/** Write event `number` of a text; returns its length, or 0 if there is no such event. */
size_t checked_event(const struct checked_text *text, uint32_t number,
                     char into[CHECKED_EVENT_MAX]);
/** Bytes of all events of a text. */
uint64_t checked_total_bytes(const struct checked_text *text);
/** Compare the next bytes that the client has received. Returns the problem; NULL: none. */
const char *checked_compare(struct checked_stream *stream, struct gv_slice bytes);
/** The client has seen the regular end of the answer. Returns the problem; NULL: none. */
const char *checked_compare_end(const struct checked_stream *stream);

#endif

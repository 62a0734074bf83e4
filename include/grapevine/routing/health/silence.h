/*
 * silence.h - tell an engine that has stopped from one that is busy computing.
 *
 * Neither sends anything while a long prompt is in prefill. But a busy engine still accepts
 * connections and answers other requests. So if a request waits for output, and nothing has
 * arrived from the engine for half of the limit, it is sent a cheap query. If GV_SILENCE_QUESTIONS
 * queries in a row get no answer and the limit is over, the engine is silent.
 *
 *     request waits, nothing arrives          any byte, on any connection, starts this again
 *     |---- limit / 2 ----|--- query ---|--- query ---| SILENT
 *
 * Two situations only look like silence. If this process itself was stopped, it could not receive
 * anything, so the time starts again. If no other engine sends anything either, the local network
 * is the likelier cause; so an engine is only declared silent if another one has been heard since.
 *
 * Pure: the caller passes the time in and sends the queries.
 */
#ifndef GV_ROUTING_SILENCE_H
#define GV_ROUTING_SILENCE_H

#include <stdint.h>

#define GV_SILENCE_QUESTIONS 2u

struct gv_silence_facts {
    bool is_awaited;            /* a request waits for output at this engine */
    uint64_t awaited_since_ms;  /* meaningful while is_awaited */
    uint64_t heard_at_ms;       /* when the last byte arrived from this engine; 0: never */
    uint64_t other_heard_at_ms; /* when the last byte arrived from any other engine; 0: never */
    uint64_t running_since_ms;  /* this process has run without interruption since then */
};

/* The state for one engine; zeroed memory is its start. */
struct gv_silence {
    uint64_t since_ms;         /* nothing has arrived since then */
    uint32_t unanswered_count; /* queries without an answer since then */
};

enum gv_silence_step {
    GV_SILENCE_NONE = 0,
    GV_SILENCE_ASK,    /* send a query; also to other engines if none was heard after since_ms */
    GV_SILENCE_DECLARE /* the engine is silent */
};

/** Decide what to do about an engine now. With a `limit_ms` of 0 nothing is ever done. */
enum gv_silence_step gv_silence_look(struct gv_silence *silence,
                                     const struct gv_silence_facts *facts, uint64_t limit_ms,
                                     uint64_t now_ms);

/** A query that was sent at `asked_at_ms` got no answer within gv_silence_question_ms(). */
void gv_silence_miss(struct gv_silence *silence, uint64_t asked_at_ms);

/** The timeout of a query. */
uint64_t gv_silence_question_ms(uint64_t limit_ms);

#endif

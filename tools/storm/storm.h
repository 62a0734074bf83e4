/*
 * storm.h - what the files of storm share.
 *
 * One process is both ends of a router that it starts itself: engines with faults at any byte
 * (engine.c) and clients that stall, read slowly and disconnect (client.c). The bytes of a stream
 * are a function of its id (text.c), so every byte can be compared, and both sides use the same
 * clock. The event loop and the router's process are in harness.c. One thread.
 */
#ifndef STORM_STORM_H
#define STORM_STORM_H

#include "harness.h"

#include <stddef.h>

#define STORM_ENGINES_MAX 16
#define STORM_CLIENTS_MAX 4096
#define STORM_EVENT_MAX   320 /* bytes of an event */
#define STORM_READ_BYTES  (64 * 1024)

struct storm_options {
    uint64_t events; /* to compare before the end */
    uint64_t seed;
    uint32_t clients; /* at most STORM_CLIENTS_MAX */
    uint32_t engines; /* at most STORM_ENGINES_MAX */
    uint32_t pace_ms; /* between two writes of an engine; 0: none */
    uint32_t threads; /* of the router */
    bool faults;      /* of engines and clients */
};

struct storm_answer;

/* The present stream of a client. Client and engine both use it, found by `id % clients`. */
struct storm_stream {
    uint64_t id;
    struct storm_answer *answer; /* borrowed: the engine connection that answers; NULL: none */
    uint64_t left_ns;            /* when the client disconnected; 0: it has not */
    uint64_t held_ns;  /* when an engine last added to an answer that the router holds back */
    uint32_t attempts; /* requests for this stream that reached an engine */
    bool was_cut;      /* an engine broke off its answer */
};

struct storm_counts {
    uint64_t events;       /* compared, byte for byte */
    uint64_t streams;      /* started */
    uint64_t whole;        /* received completely */
    uint64_t cut;          /* broken off, because an engine had done that */
    uint64_t left;         /* clients that disconnected */
    uint64_t stalled;      /* clients that stopped reading for a while */
    uint64_t early_faults; /* of engines, before the first byte of an answer */
    uint64_t stray_bytes;  /* sent by engines after the end of an answer */
    uint64_t violations;   /* of what the router guarantees; each is printed */
    uint64_t writes;       /* of engines */
    uint64_t disconnects;  /* engine connections closed because the client had disconnected */
};

extern struct storm_options storm_options;
extern struct storm_counts storm_counts;
extern struct storm_stream storm_streams[STORM_CLIENTS_MAX];
extern char storm_bytes[STORM_READ_BYTES]; /* scratch memory for one read */

/* ---- main.c ---- */

/** Count and print a violation: what happened to the stream, and a number that belongs to it. */
void storm_violation(uint64_t id, const char *what, uint64_t detail);

/** The router closed an engine's connection `ns` after the client had disconnected. */
void storm_note_disconnect(uint64_t ns);

/* ---- text.c ---- */

/** A random number that depends only on the seed, the stream and `purpose`. */
uint64_t storm_draw(uint64_t id, uint64_t purpose);

/** Number of events of a stream. */
uint32_t storm_event_count(uint64_t id);

/** Write event `number` of a stream; returns its length. */
size_t storm_event(uint64_t id, uint32_t number, char into[STORM_EVENT_MAX]);

/** Bytes of all events of a stream. */
uint64_t storm_total_bytes(uint64_t id);

/* ---- engine.c ---- */

/** Start an engine; its port. */
uint16_t storm_engine_open(void);

/** Send what is due, and free closed connections. Call it after each harness_poll(). */
void storm_engines_tick(void);

/** Number of answers under way. */
uint32_t storm_engines_busy(void);

/* ---- client.c ---- */

void storm_clients_start(void);
/** Send requests, start streams, and check for streams without progress. */
void storm_clients_tick(void);
/** Start no more streams. */
void storm_clients_stop(void);
/** True when all streams have ended; the clients' connections are closed then. */
bool storm_clients_are_done(void);

#endif

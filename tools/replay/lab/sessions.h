/*
 * sessions.h - what agents send: sessions as lists of turns, drawn from a shape or from the
 * sessions of an agentic trace.
 *
 * A turn has sizes and no text. corpus_add_session() gives it blocks that no other session has, so
 * one session of a trace can be played many times.
 *
 * Pure, but for sessions_read(). One thread.
 */
#ifndef REPLAY_LAB_SESSIONS_H
#define REPLAY_LAB_SESSIONS_H

#include "corpus.h"

#define SESSIONS_SHARED_MAX 4096 /* different shared prompts */
#define SPREAD_TEXT_BYTES   48

/* A random value: uniform from `low` to `high`, times a log-normal factor with the mean 1. */
struct spread {
    double low, high;
    double sigma; /* of the factor's logarithm; 0: no factor, 1.5: a heavy tail */
};

struct session_shape {
    uint32_t shared_tokens;      /* of the system prompt that sessions begin with */
    uint32_t shared_count;       /* different ones; 1 to SESSIONS_SHARED_MAX */
    struct spread first_tokens;  /* of the first message, behind the system prompt */
    struct spread growth_tokens; /* that a turn adds to the prompt and answer before it */
    struct spread answer_tokens;
    struct spread pause_s; /* between an answer and the next turn */
    struct spread turns;
    uint32_t context_tokens; /* a session of a shape ends before it is longer; a trace's is cut */
    double pause_max_s;
};

struct session_list {
    struct corpus_turn *turns; /* owned */
    size_t count, capacity;
};

/* The sessions of a trace, one behind the other. */
struct session_library {
    struct session_list all;
    size_t *starts; /* owned: the first turn of each session, and the end of the last */
    size_t count, capacity;
};

/* The sessions of a trace are numbered from 0 as they first appear. */
enum session_half {
    SESSIONS_ALL = 0,
    SESSIONS_TUNE, /* the even ones */
    SESSIONS_TEST  /* the odd ones */
};

/* Where sessions come from. */
struct session_source {
    struct session_shape shape;            /* with a library only its two limits count */
    const struct session_library *library; /* borrowed; NULL: sessions are drawn from the shape */
};

/* Means over the turns of many sessions. */
struct session_means {
    double own_tokens; /* of prompt and answer, without the system prompt */
    double new_tokens; /* of the prompt, which no turn before it had */
    double answer_tokens;
    double pause_s;
    double turns; /* of a session */
};

/** Read the sessions of more than three turns from an agentic trace. The agent of a session's first
 * line is the parent of its others. False: a message was printed. */
bool sessions_read(struct session_library *library, const char *file, enum session_half half);
void sessions_free(struct session_library *library);

/** Replace the turns of `list` by those of a random session. Aborts when out of memory. */
void sessions_draw(const struct session_source *source, struct gv_prng *prng,
                   struct session_list *list);

/** The same for session `number` of a list. That of a library has all its sessions in an order that
 * follows from `seed`, and then begins again; a shape draws from `prng`. */
void sessions_draw_nth(const struct session_source *source, uint64_t seed, uint32_t number,
                       struct gv_prng *prng, struct session_list *list);

/** The turns at the beginning of `list` that are no subagent's. */
size_t sessions_parent_count(const struct session_list *list);

struct session_means sessions_measure(const struct session_source *source);

/** "300", "8000-12000", "5~1.5" or "1-9~0.5": low, high and sigma. False: it is none of these. */
bool spread_parse(const char *text, struct spread *spread);

/** The inverse of spread_parse(). */
void spread_format(struct spread spread, char text[SPREAD_TEXT_BYTES]);

#endif

/*
 * clients.h - who sends which prompt when: the requests of a trace (trace_clients.c), or agents
 * that play sessions (agents.c).
 */
#ifndef REPLAY_LAB_CLIENTS_H
#define REPLAY_LAB_CLIENTS_H

#include "lab.h"

/* A request of a client. */
struct lab_turn {
    const struct corpus_prompt *prompt; /* borrowed until on_answer() */
    uint32_t client;
    uint32_t tenant; /* of lab_agents.tenants; 0 without any */
    uint32_t adapter;
    uint64_t waited_us; /* in earlier starts of its session, which the client gave up */
    bool is_start;      /* it is the first request of its session */
    bool is_chat;
    bool is_unstreamed;
    bool is_stray;    /* the engine that gets it has lost its history */
    bool is_given_up; /* set for on_answer(): no try was answered in time, so the session ends */
};

/* What the end of a request has done to its session. */
enum lab_failure {
    LAB_NO_FAILURE = 0,
    LAB_FAILED_START,
    LAB_FAILED_BEGUN /* after a turn of it had been served */
};

/* The first member of each kind of clients. */
struct lab_clients {
    /** When the next request is sent; LAB_NEVER: none is, unless an answer ends. */
    uint64_t (*due)(const struct lab_clients *clients);
    /** Take that request. */
    struct lab_turn (*take)(struct lab_clients *clients, uint64_t now_us);
    /** A request has ended, also by a failure. */
    enum lab_failure (*on_answer)(struct lab_clients *clients, const struct lab_turn *turn,
                                  uint64_t now_us);
    void (*free_clients)(struct lab_clients *clients);
    uint32_t session_count; /* of agents, that are under way */
    /* What is left of a fixed set of sessions. A failed one has ended, but keeps unserved turns. */
    uint32_t unended_sessions;
    uint64_t unserved_turns;
};

/** The prompts of `corpus`, which is borrowed, until `closes_at_us`. NULL: out of memory. */
struct lab_clients *lab_trace_clients_new(const struct corpus *corpus, uint64_t closes_at_us);

/** The agents of `options`. They add their sessions to `corpus`, which corpus_open() has made for
 * their shape. Both are borrowed. NULL: out of memory. */
struct lab_clients *lab_agents_new(const struct lab_options *options, struct corpus *corpus);

#endif

/*
 * run.h - the state of one run, which its files share.
 *
 *     run.c      the order of events, faults, the beginning and the end
 *     flights.c  the way of a request: client, router, engine
 *     pairs.c    the part of that way from a prefill to a decode engine
 *     fleet.c    engines that an autoscaler starts and stops
 *     moves.c    sessions that change their engine
 *     tally.c    what is measured of a request
 */
#ifndef REPLAY_LAB_RUN_H
#define REPLAY_LAB_RUN_H

#include "clients.h"
#include "faults.h"
#include "fleet.h"
#include "moves.h"
#include "pairs.h"
#include "provider.h"
#include "vinesim/world/queue.h"

#define LAB_BETWEEN_TRIES (LAB_HELD - 1) /* instead of an engine: the request is at its client */

/* A request in flight. */
struct flight {
    struct lab_job job;
    struct pair pair;
    struct lab_turn turn;
    struct lab_whereabouts whereabouts;
    uint64_t arrived_us, sent_us; /* its first try at a router, and its last one to an engine */
    uint64_t client_at_us; /* when its client gives up, tries again or has the provider's answer;
                              LAB_NEVER */
    uint32_t timeouts;
    uint64_t bytes;            /* that its router counts as queued; 0 from the first token on */
    uint64_t predicted_tokens; /* that the router expected to be cached */
    uint32_t router;
    uint32_t engine; /* LAB_HELD while it waits in its router */
    uint32_t next_free;
    bool in_use;
    bool has_first; /* token */
};

struct engine_totals {
    uint64_t requests, tokens;
    uint32_t running;
    uint64_t changed_us;
    double area; /* integral of `running` over time, in us */
    bool up;
    bool is_steady; /* it has run from the beginning */
};

struct engine_due {
    uint64_t at_us;
    uint32_t engine;
};

struct lab {
    const struct lab_options *options;
    const struct corpus *corpus;
    const struct lab_contender *contender;
    struct lab_result *result;
    struct lab_clients *clients; /* owned */
    struct lab_engine *engines;  /* owned */
    /* A tournament tree of the engines' next events. Its root is element 1, and its leaves begin at
     * `engine_count`. */
    struct engine_due due[2 * LAB_ENGINES_MAX];
    struct engine_totals sums[LAB_ENGINES_MAX];
    uint32_t engine_count;
    struct lab_store store;
    bool is_connected[LAB_ENGINES_MAX][LAB_ENGINES_MAX]; /* for pulls, if both engines say so */
    struct fleet fleet;
    struct moves moves;
    struct lab_provider provider;
    uint64_t demand_at_us; /* of the last sample of the demand, with a provider */
    struct lab_computed computed;
    struct fault_plan faults;
    uint32_t fault_at; /* the next of them */
    const struct lab_router_ops *ops;
    void *state; /* owned */
    bool router_up[LAB_ROUTERS_MAX];
    uint32_t next_router;
    struct flight **flights; /* owned, one by one, because engines keep pointers to them */
    uint32_t flight_count, flight_capacity, free_flight;
    uint32_t held_count; /* flights that wait in routers */
    /* number: a client_at_us or transferred_at_us, which may be outdated; node: the flight */
    struct queue client_timers;
    struct gv_prng prng;
    uint64_t now_us;
    uint64_t span_us;        /* of the arrivals */
    uint64_t counts_from_us; /* the end of the warm-up */
    uint64_t stops_at_us;    /* LAB_NEVER: when all is answered */
    uint64_t poll_at_us, poll_us;
    uint32_t poll_engine;
};

/* run.c */
void run_start_engine(struct lab *lab, uint32_t number);
void run_end_engine(struct lab *lab, uint32_t number);
/** The time of the engine's next event may have changed. */
void run_note_due(struct lab *lab, uint32_t number);

/* flights.c */
/** The next request of the clients arrives. */
void flights_arrive(struct lab *lab);
/** Send the requests that routers have released to their engines. */
void flights_take_released(struct lab *lab);
/** Handle the next event of an engine. */
void flights_run_engine(struct lab *lab, uint32_t number);
/** An engine or a router has stopped; the other number is LAB_NONE. */
void flights_fail_over(struct lab *lab, uint32_t engine, uint32_t router);
/** All routers have stopped. The clients send their requests again after a moment. */
void flights_cut_all(struct lab *lab);
/** When a client may give up a try or begin the next, or a transfer ends; LAB_NEVER. */
uint64_t flights_client_due(const struct lab *lab);
void flights_run_client(struct lab *lab);
/** The run is over: count the requests that are unfinished, and take them from their engines. */
void flights_stop(struct lab *lab);

/* tally.c. Each happens at lab->now_us. */
void tally_running(struct lab *lab, uint32_t engine, int step);
void tally_arrival(struct lab *lab);
void tally_release(struct lab *lab, const struct flight *flight, enum gv_hold_reason reason);
void tally_first_token(struct lab *lab, const struct flight *flight, uint64_t at_us);
void tally_last_token(struct lab *lab, const struct flight *flight, uint64_t at_us);
/** With a provider: the request is sent there (`answer`), or to an engine (NULL). */
void tally_overflow(struct lab *lab, const struct flight *flight,
                    const struct lab_provider_answer *answer);
void tally_transfer(struct lab *lab, const struct flight *flight, uint64_t tokens);
void tally_demand(struct lab *lab);
void tally_timeout(struct lab *lab);
void tally_failure(struct lab *lab, enum lab_failure failure);
/** A request leaves the run: answered, failed or unfinished. */
void tally_leave(struct lab *lab, const struct flight *flight);
/** Compute the result. */
void tally_summarize(struct lab *lab);

#endif

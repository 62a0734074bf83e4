/*
 * hosts.h - `vinesim --hosts`: a node on every engine host. All hosts start in the same instant
 * with the first one as their only seed, and each lists its own engine and reports its load.
 */
#ifndef VINESIM_HOSTS_H
#define VINESIM_HOSTS_H

#include "vinesim/world.h"

#define HOSTS_REQUEST_BLOCKS 12   /* new ones in each prompt */
#define HOSTS_REQUEST_MS     1000 /* for which a request is in flight */

struct hosts_options {
    uint32_t count;
    uint32_t requests_per_s; /* of the whole cluster, each from a random node to a random engine */
    uint64_t seed;
    double loss;
};

/* Of one node: the mean, and the largest. */
struct hosts_spread {
    double mean, most;
};

/* What a node sends: bytes on the wire, and messages with datagrams. */
struct hosts_traffic {
    struct hosts_spread bytes, messages;
};

struct hosts_result {
    /* Until all are ready, and have every member, worker, list and load. */
    uint64_t known_ms;
    struct hosts_traffic start;      /* in all, until the sessions that it took are closed */
    struct hosts_traffic idle, busy; /* per second */
    struct hosts_spread links;
    uint64_t visible_p99_us; /* of a request's prefix, on all nodes */
    uint64_t suspicions;
    char wrong[WORLD_LINE_BYTES]; /* the violated invariant; "": none */
};

/** Aborts when out of memory. */
void hosts_measure(const struct hosts_options *options, struct hosts_result *result);

/** Measure, and print one line per figure. False: an invariant was violated. */
bool hosts_print(const struct hosts_options *options);

#endif

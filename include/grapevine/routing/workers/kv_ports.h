/*
 * kv_ports.h - the ports at which an engine publishes KV cache events, and serves pulls.
 *
 * Those of events are written "5557", or "5557/5558" with the port of its replay socket.
 * Data-parallel rank n has both ports n higher. Pure.
 */
#ifndef GV_ROUTING_KV_PORTS_H
#define GV_ROUTING_KV_PORTS_H

#include "grapevine/routing/workers/worker.h"

struct gv_kv_ports {
    uint16_t events; /* 0: none are published */
    uint16_t replay; /* 0: none */
};

/** Parse "5557", "5557/5558", or "off" for none. */
bool gv_kv_ports_parse(struct gv_slice text, struct gv_kv_ports *ports);

#define GV_KV_PORTS_LABEL "kv_events"

/** Get the ports from the worker's label of that name. false: it has none, or one that is no port.
 */
bool gv_kv_ports_of(const struct gv_worker *worker, struct gv_kv_ports *ports);

/** The ports at which nodes ask a worker, or one of its ranks, for events; zeros: none. Its label
 * comes first, then `option` (--kv-events), and then the `reported` ports. The first two are those
 * of the engine's rank 0, and the ranks at the worker's address begin with `first_rank`. But the
 * label of a worker that names no rank has that worker's own ports. */
struct gv_kv_ports gv_kv_ports_choose(const struct gv_worker *worker, struct gv_kv_ports option,
                                      struct gv_kv_ports reported, uint32_t first_rank);

#define GV_KV_PULLS_LABEL "kv_pulls"

/** Parse "5710", or "off" for 0. false: it is neither, and `*port` is unchanged. */
bool gv_kv_pulls_parse(struct gv_slice text, uint16_t *port);

/** The port at which peers pull from this rank of a worker, by --kv-pulls (`option`, may be NULL)
 * and the worker's label. 0: it takes no part in pulls. */
uint16_t gv_kv_pulls_port(const struct gv_worker *worker, const char *option, uint32_t rank);

#endif

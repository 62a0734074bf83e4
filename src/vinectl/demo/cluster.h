/*
 * cluster.h - the nodes and simulated engines of vinectl demo: starts them, and keeps them running.
 *
 * Everything listens on 127.0.0.1, where the mesh needs no key. So the demo writes no file, and
 * runs on a read-only file system too.
 */
#ifndef GV_VINECTL_DEMO_CLUSTER_H
#define GV_VINECTL_DEMO_CLUSTER_H

#include "vinectl/demo/children.h"
#include "vinectl/vinectl.h"

#define DEMO_NODES      3
#define DEMO_ENGINES    4
#define DEMO_HOST       "127.0.0.1"
#define DEMO_URL        "http://" DEMO_HOST ":" /* a port follows */
#define DEMO_MODEL      "mock-model"
#define DEMO_PORT_BYTES sizeof "65535"

extern const char *const demo_node_names[DEMO_NODES];

/* A port is "" until its program has started for the first time. */
struct demo_node {
    char port[DEMO_PORT_BYTES];
    char admin_port[DEMO_PORT_BYTES];
    char mesh_port[DEMO_PORT_BYTES];
};

struct cluster {
    char *const *options; /* borrowed: the user's, which every node gets behind its own */
    size_t option_count;
    size_t engine_count; /* DEMO_ENGINES, or 0 if the options name the workers */
    bool has_pools; /* the first half of the engines is for prefill, and the second for decode */
    /* cluster_start() sets the rest. */
    char node_program[PATH_MAX];
    char engine_program[PATH_MAX];
    struct demo_node nodes[DEMO_NODES];
    char engine_ports[DEMO_ENGINES][DEMO_PORT_BYTES];
};

struct demo_role {
    const char *name;      /* of the pool */
    const char *node_flag; /* gives a node the engine's URL */
};

/** The role of a simulated engine. Its strings are static. */
struct demo_role cluster_role(const struct cluster *cluster, size_t index);

/** Start everything, and wait until each node knows the others and can use all workers. A failure
 * is explained on stderr. Call children_stop() afterwards in either case. */
enum outcome cluster_start(struct cluster *cluster);

/** The workers of the first node, in `scratch`. There are none if it does not list them, as when
 * the user's options demand a key. */
struct gv_report_worker_details_list cluster_fetch_workers(const struct cluster *cluster);

/** Start again what the user kills or stops. It returns only when a program has failed, and says
 * which. */
void cluster_supervise(struct cluster *cluster);

#endif

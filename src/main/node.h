/*
 * node.h - one router process: builds all parts in order, runs them, and closes them in reverse.
 *
 *     main thread    service loop: signals, health checks, admin, metrics, readiness
 *     mesh thread    gossip with the other nodes
 *     N threads      data loops, one proxy each, all on one port
 *
 *     OPENING --> RUNNING --signal--> DRAINING --requests ended--> LEAVING --> CLOSING --> GONE
 *
 * proxy/ and mesh/ do not know each other. They meet here: the node publishes the operations that
 * the proxies record.
 */
#ifndef GV_MAIN_NODE_H
#define GV_MAIN_NODE_H

#include "grapevine/config/reload.h"

/** Load the configuration from where the process has it, as gv_config_load_into() does. */
typedef enum gv_config_outcome (*gv_node_load_fn)(struct gv_config *config,
                                                  struct gv_buf *messages);

/**
 * Run a node until a signal ends it. `load_config` serves a reload. The log must be open. Returns
 * the exit code of the process: 0 after an orderly drain, 1 when the node could not start or had to
 * stop.
 */
int gv_node_run(const struct gv_config *config, gv_node_load_fn load_config);

/** Can all files be read that gv_node_run() would read? Logs what is wrong. The log must be open.
 */
bool gv_node_test(const struct gv_config *config);

/** The name by which the cluster knows this node: --node-name, or host name and port. */
void gv_node_name(const struct gv_config *config, char *name, size_t size);

#endif

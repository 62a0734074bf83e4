/*
 * departures.h - tells nodes that start later which models have lost their last worker.
 *
 * Without it, a rolling restart would make the cluster forget such a model, and answer its requests
 * with another one. Each is a DepartedModel record, whose version is the time of the departure.
 * Mesh thread.
 */
#ifndef GV_MESH_DEPARTURES_H
#define GV_MESH_DEPARTURES_H

#include "grapevine/gossip/engine.h"

/* Limit of models: Models without a worker of which a starting node is told. Beyond: Further ones
 * are known only to the nodes that were running. */
#define GV_DEPARTURES_MAX 1024

struct gv_mesh;

/** Before the first record can arrive. */
void gv_departures_open(struct gv_mesh *mesh);

/** Write the departures that this node has seen, and delete those whose time is over. */
void gv_departures_publish(struct gv_mesh *mesh, struct gv_now now);

#endif

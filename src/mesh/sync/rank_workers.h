/*
 * rank_workers.h - the workers that --dp-aware makes of an engine's data-parallel ranks.
 *
 * They follow the engine and the option. When the engine has other ranks, records are added and
 * deleted. When no member has --dp-aware any more, the engine becomes one worker again. Every node
 * may do each of these steps, since they all write the same records.
 *
 * Only workers that a split has made are touched, and never those that were given with a rank in
 * their URL. Their records have `is_split`. Those from 0.7.0 lack it, and are recognized if this
 * node lists their engine.
 *
 * Mesh thread.
 */
#ifndef GV_MESH_RANK_WORKERS_H
#define GV_MESH_RANK_WORKERS_H

#include "grapevine/routing/workers/worker.h"

struct gv_mesh;

/** See gv_mesh_split_worker(). */
void gv_rank_workers_split(struct gv_mesh *mesh, const char *url, struct gv_rank_numbers ranks);

/** Call regularly while no member has --dp-aware. Replaces split workers by their engines. */
void gv_rank_workers_join(struct gv_mesh *mesh);

#endif

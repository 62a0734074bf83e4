/*
 * adapter_loading.h - has engines load the LoRA adapters that requests name.
 *
 * With a LoRA resolver, vLLM loads an adapter when a request first names it. But requests go only
 * to workers that list their model, and nothing shows whether an engine has a resolver, or what
 * that can find. So the node names the adapter in a request to /tokenize, which computes nothing,
 * and then reads the engine's list again. No client's request is risked on an engine that may
 * refuse it, and the lists remain the only state that nodes must agree on.
 *
 * An adapter takes memory on each engine, so a request adds at most one engine in each pool. It
 * does so if fewer than two have the adapter, since failover needs a second, or if all that have it
 * are much busier than another. Nodes prefer the same engines, by rendezvous hashing.
 *
 * Thread: the service loop.
 */
#ifndef GV_ENGINES_ADAPTER_LOADING_H
#define GV_ENGINES_ADAPTER_LOADING_H

#include <stdint.h>

/* Limit of models: LoRA adapters that a node has engines load at the same time. Beyond: Further
 * ones wait. */
#define GV_ADAPTER_LOADS_MAX 16
/* Limit of models, in ms: How long a node remembers at most that an engine cannot load a LoRA
 * adapter which others have. Beyond: The engine is asked again. */
#define GV_ADAPTER_REFUSAL_MS 300000

struct gv_adapter_loading;
struct gv_health_check;
struct gv_worker;
struct gv_probe;

void gv_adapter_loading_init(struct gv_adapter_loading *loading);

/** All checks must have been cancelled. */
void gv_adapter_loading_deinit(struct gv_adapter_loading *loading);

/** The check has news of its engine. If that takes adapters, requests report their names from now
 * on. */
void gv_adapter_loading_note_engine(const struct gv_health_check *check,
                                    const struct gv_worker *worker);

/** After the checks: end the loads that are over, and begin those that requests call for. */
void gv_adapter_loading_tick(struct gv_probe *probe, uint64_t now_ms);

/** End the loads of a check that is about to be freed. */
void gv_adapter_loading_cancel(struct gv_health_check *check);

#endif

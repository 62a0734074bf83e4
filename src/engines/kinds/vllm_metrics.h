/*
 * vllm_metrics.h - reads vLLM's /metrics, which has nearly all that it reports, labelled by rank.
 *
 * Pure.
 */
#ifndef GV_ENGINES_VLLM_METRICS_H
#define GV_ENGINES_VLLM_METRICS_H

#include "grapevine/engines/info.h"

/** Read the run, the ranks and their caches. A gv_engine_read_fn. */
bool gv_vllm_read_metrics(struct gv_engine_info *info, struct gv_slice body);

/** Read the load of each rank. A gv_engine_read_loads_fn. */
uint32_t gv_vllm_read_loads(struct gv_slice body, struct gv_engine_load *loads);

/** Read the loaded LoRA adapters, and return whether the metrics have them. */
bool gv_vllm_read_residency(struct gv_slice body, struct gv_residency_report *report);

#endif

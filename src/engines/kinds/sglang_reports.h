/*
 * sglang_reports.h - reads what SGLang reports: one response describes it, and loads come by rank.
 *
 * The readers of /server_info and /model_info are declared in engine.h, because they also identify
 * an engine of unknown kind.
 *
 * Pure.
 */
#ifndef GV_ENGINES_SGLANG_REPORTS_H
#define GV_ENGINES_SGLANG_REPORTS_H

#include "grapevine/engines/engine.h"

/** Read the run from /metrics. A gv_engine_read_fn. */
bool gv_sglang_read_metrics(struct gv_engine_info *info, struct gv_slice body);

/** Read /v1/loads or /get_load. A gv_engine_read_loads_fn. */
uint32_t gv_sglang_read_loads(struct gv_slice body, struct gv_engine_load *loads);

/** Read the loads from /metrics. A gv_engine_read_loads_fn. */
uint32_t gv_sglang_read_load_metrics(struct gv_slice body, struct gv_engine_load *loads);

#endif

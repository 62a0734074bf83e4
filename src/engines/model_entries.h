/*
 * model_entries.h - what engines say about their models in /v1/models, for clients that ask.
 *
 * An entry has fields that only the engine knows: `created`, `root`, `max_model_len`, and others
 * that differ between kinds. It is kept as the engine wrote it, by the name of the model. When
 * several engines serve a model, the one that was asked last counts.
 *
 * Thread: the service loop.
 */
#ifndef GV_ENGINES_HEALTH_MODEL_ENTRIES_H
#define GV_ENGINES_HEALTH_MODEL_ENTRIES_H

#include "grapevine/base/map.h"

#define GV_MODEL_ENTRIES_MAX     4096 /* models */
#define GV_MODEL_ENTRY_BYTES_MAX 4096 /* JSON text of one, with NUL; a longer one is not kept */

struct gv_model_entries {
    struct gv_map by_model; /* of texts, which are owned */
};

void gv_model_entries_init(struct gv_model_entries *entries);
void gv_model_entries_deinit(struct gv_model_entries *entries);

/** Keep the entries of an answer to /v1/models. When there is no room for another model, all are
 * dropped, and the next health checks bring those back that are still served. */
void gv_model_entries_read(struct gv_model_entries *entries, struct gv_slice body);

/** The JSON object of a model; NULL: no engine has said anything. Borrowed until the next call of
 * another function. */
const char *gv_model_entries_find(const struct gv_model_entries *entries, const char *model);

#endif

/*
 * model_access.h - which models and workers a caller's list (config/tenant_models.h) allows.
 *
 * A list names the models that serve requests. An alias or a split needs no entry, and gives no
 * access: it leads to those of its models that the list allows. Any thread.
 */
#ifndef GV_PROXY_MODEL_ACCESS_H
#define GV_PROXY_MODEL_ACCESS_H

#include "grapevine/config/tenant_models.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/registry.h"

/* The detail of GV_PROBLEM_NO_MODEL for a caller from whom some models are hidden. */
#define GV_MODEL_ACCESS_DETAIL "it is unknown, or you may not use it"

/** May the caller use the model `name`, to which no rule is applied any more? A name of the form
 * "base:adapter" needs both parts in the list, or an entry that goes beyond the base. */
bool gv_model_access_allows(const struct gv_allowlist *list, const struct gv_registry_view *view,
                            struct gv_slice name);

/** Does an engine have a model that it takes `name` for? */
bool gv_model_access_is_served(const struct gv_registry_view *view, struct gv_slice name);

/** May `worker` get a request that names no model, and so is for the worker's first model? */
bool gv_model_access_allows_default(const struct gv_allowlist *list,
                                    const struct gv_worker *worker);

/** May the caller use all models of `worker`, and so see how its engine describes itself? */
bool gv_model_access_allows_all(const struct gv_allowlist *list, const struct gv_worker *worker);

/* A request for `name`, to which `rule` applies. Everything is borrowed. */
struct gv_ruled_name {
    const struct gv_allowlist *list;
    const struct gv_registry_view *view;
    const struct gv_name_rule *rule;
    struct gv_slice name; /* with its adapter, if it has one */
};

/** A query for gv_names_select() that keeps the models which the caller may use. It borrows
 * `ruled`. */
struct gv_names_query gv_model_access_query(const struct gv_ruled_name *ruled);

#endif

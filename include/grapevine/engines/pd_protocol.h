/*
 * pd_protocol.h - the protocol of a model's pairs: the operator's, or else that of its engines.
 *
 * A wrong one does not always fail. vLLM ignores SGLang's bootstrap fields, so both of its engines
 * compute the prompt and the whole response. Pure.
 */
#ifndef GV_ENGINES_PD_PROTOCOL_H
#define GV_ENGINES_PD_PROTOCOL_H

#include "grapevine/config/config.h"
#include "grapevine/routing/workers/registry.h"

struct gv_pd_protocol {
    const char *name; /* static: a value of --pd-protocol other than "auto" */
    bool is_given;    /* by the operator */
    bool is_assumed;  /* no engine of the model has shown its kind yet */
};

/** The protocol of the pairs whose base model is `model`. */
struct gv_pd_protocol gv_pd_protocol_of(const struct gv_config *config,
                                        const struct gv_registry_view *view, struct gv_slice model);

/** The same for the base model of a prefill or decode worker. */
struct gv_pd_protocol gv_pd_protocol_of_worker(const struct gv_config *config,
                                               const struct gv_registry_view *view,
                                               const struct gv_worker *worker);

/** Must requests name a data-parallel rank of the worker, whatever the policy? With Mooncake,
 * decode needs the engine id of the rank that has prefilled. */
bool gv_pd_protocol_needs_rank(const struct gv_config *config, const struct gv_worker *worker);

/** Is the worker known to be of a kind that does not speak the protocol `name`? */
bool gv_pd_protocol_contradicts(const char *name, const struct gv_worker *worker);

#endif

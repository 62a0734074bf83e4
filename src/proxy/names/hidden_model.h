/*
 * hidden_model.h - whether an upload must arrive whole before it is sent, for the sake of its
 * model.
 *
 * A form is routed by its first field "model", while engines read the last one, which may follow
 * the file. That matters only at a worker that has several models, if the sender may not use all,
 * and at one with a LoRA resolver (proxy/names/misreading.h). Workers that the first field does not
 * lead to have no say.
 *
 * One thread.
 */
#ifndef GV_PROXY_HIDDEN_MODEL_H
#define GV_PROXY_HIDDEN_MODEL_H

#include "proxy/proxy_internal.h"

/** Could the part of the body that has not arrived name a model that its worker must not get? */
bool gv_hidden_model_is_possible(const struct gv_client *client);

#endif

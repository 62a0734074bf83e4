/*
 * call_effects.h - tells the nodes what an operator's call does to an engine, as its kind declares
 * that (engines/admin_call.h): to its cached prefixes, its readiness and its models. The service
 * thread.
 */
#ifndef GV_ADMIN_CALL_EFFECTS_H
#define GV_ADMIN_CALL_EFFECTS_H

#include "admin/fan_out.h"

/** Make all nodes forget the prefixes of `worker`, whose engine has emptied its cache. */
void gv_call_effects_forget_cache(const struct gv_proxy_shared *shared,
                                  const struct gv_worker *worker);

/** The `on_asking` and `on_reply` of a fan-out. They concern all ranks of the worker's engine. */
void gv_call_effects_on_asking(const struct gv_fan_out_reply *reply);
void gv_call_effects_on_reply(const struct gv_fan_out_reply *reply);

#endif

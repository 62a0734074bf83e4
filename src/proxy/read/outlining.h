/*
 * outlining.h - makes the outline of a prompt (routing/sessions/outline.h) and finds its session,
 * while its text is at hand. Any thread.
 */
#ifndef GV_PROXY_OUTLINING_H
#define GV_PROXY_OUTLINING_H

#include "grapevine/proxy/plan_builder.h"

/** Hash what the head of a request says of its session. Each of the texts may be empty. */
struct gv_session_sender gv_outlining_sender(const struct gv_proxy_shared *shared,
                                             struct gv_slice tenant, struct gv_slice header,
                                             struct gv_slice parent, struct gv_slice routing_key);

/** Set the outlines and the session of all `plans` of one request, which have their fingerprints.
 * There are 1 to GV_NAMES_CHOICES_MAX. */
void gv_outlining_identify(struct gv_plan *const *plans, uint32_t count,
                           const struct gv_proxy_shared *shared, const struct gv_prompt *prompt,
                           struct gv_session_sender sender);

#endif

/*
 * outlining.h - makes the outline of a prompt (routing/attribution/outline.h) while its text is at
 * hand. The work does not grow with the length of a chat. Any thread.
 */
#ifndef GV_PROXY_OUTLINING_H
#define GV_PROXY_OUTLINING_H

#include "grapevine/proxy/plan_builder.h"

/** Set leg->outline. The leg has its fingerprints already. */
void gv_outlining_make(struct gv_plan_leg *leg, const struct gv_proxy_shared *shared,
                       const struct gv_prompt *prompt);

#endif

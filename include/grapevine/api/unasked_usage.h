/*
 * unasked_usage.h - asks for the token counts of a stream whose client has not. Pure.
 */
#ifndef GV_API_UNASKED_USAGE_H
#define GV_API_UNASKED_USAGE_H

#include "grapevine/api/api.h"

/** Do the streams of `api` have counts only if the request asks for them? */
bool gv_usage_needs_asking(enum gv_api api);

#endif

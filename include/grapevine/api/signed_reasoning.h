/*
 * signed_reasoning.h - does a request send reasoning back that its provider has signed or
 * encrypted?
 *
 * A provider refuses a history with such reasoning of another model. Engines sign their reasoning
 * too, with a value that nobody can verify. Pure.
 */
#ifndef GV_API_SIGNED_REASONING_H
#define GV_API_SIGNED_REASONING_H

#include "grapevine/base/slice.h"

/** `body` is JSON of any API. */
bool gv_signed_reasoning_is_in(struct gv_slice body);

#endif

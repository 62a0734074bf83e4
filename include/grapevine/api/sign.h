/*
 * sign.h - what an engine means when it refuses a request for now. Each kind of engine declares the
 * words by which it says so (engines/engine.h). Pure.
 */
#ifndef GV_API_SIGN_H
#define GV_API_SIGN_H

#include "grapevine/base/buf.h"

enum gv_sign {
    GV_SIGN_NONE = 0,
    GV_SIGN_FULL,   /* it has as many requests as it accepts */
    GV_SIGN_BUSY,   /* it lacks something else that comes and goes with the load */
    GV_SIGN_PAUSED, /* an operator has paused it */
    GV_SIGN_SCALING /* it is adding or removing data-parallel ranks */
};

/** Find the sign in the text of an error. */
typedef enum gv_sign (*gv_sign_read_fn)(struct gv_slice text);

#endif

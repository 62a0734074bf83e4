/* cut_reason.c - see cut_reason.h. */
#include "grapevine/api/cut_reason.h"

#include "grapevine/base/assert.h"

const char *gv_cut_reason_name(enum gv_cut_reason reason)
{
    static const char *const names[GV_CUT_COUNT] = {
        "none",      "off",    "format",   "samples",  "logprobs",   "tools",   "structured",
        "reasoning", "prompt", "size",     "memory",   "no_worker",  "refused", "repeated",
        "late",      "stored", "shutdown", "provider", "unsupported"};
    GV_ASSERT(reason < GV_CUT_COUNT);
    return names[reason];
}

/* cause.c - see cause.h. */
#include "grapevine/upstream/cause.h"

#include "grapevine/base/assert.h"

const char *gv_cause_name(enum gv_cause cause)
{
    static const char *const names[GV_CAUSE_COUNT] = {
        "none", "connect", "tls", "timeout", "closed", "bad", "silent", "status", "drained", "key"};
    GV_ASSERT(cause < GV_CAUSE_COUNT);
    return names[cause];
}

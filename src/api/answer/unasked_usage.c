/* unasked_usage.c - see unasked_usage.h. */
#include "grapevine/api/unasked_usage.h"

bool gv_usage_needs_asking(enum gv_api api)
{
    return api == GV_API_CHAT || api == GV_API_COMPLETIONS;
}

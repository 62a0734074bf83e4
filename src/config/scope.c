/* scope.c - see scope.h. */
#include "grapevine/config/scope.h"

enum gv_option_scope gv_option_scope(const char *name)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    return option != NULL ? option->scope : GV_SCOPE_CLUSTER;
}

bool gv_option_is_unordered(const char *name)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    return option != NULL &&
           (option->type == GV_OPTION_LIST || option->type == GV_OPTION_PREFILLS) &&
           !option->is_ordered;
}

/*
 * scope.h - which options should have the same value on all nodes of a cluster, and how values of
 * two nodes are compared. Any thread.
 */
#ifndef GV_CONFIG_SCOPE_H
#define GV_CONFIG_SCOPE_H

#include "grapevine/config/option.h"

/** The scope of the option `name`; GV_SCOPE_CLUSTER also for one that this version does not know.
 */
enum gv_option_scope gv_option_scope(const char *name);

/** Is the option `name` a list in which the order has no meaning? */
bool gv_option_is_unordered(const char *name);

#endif

/*
 * scope.h - which options should have the same value on all nodes of a cluster, and how values of
 * two nodes are compared. Any thread.
 */
#ifndef GV_CONFIG_SCOPE_H
#define GV_CONFIG_SCOPE_H

#include <stdbool.h>

enum gv_option_scope {
    GV_SCOPE_CLUSTER = 0, /* the same on all nodes, or clients are treated differently */
    GV_SCOPE_PRESENCE,    /* a path: it may differ, but all nodes should have one, or none */
    GV_SCOPE_WORKERS,     /* lists workers: it differs while a change is tried or rolled out */
    GV_SCOPE_NODE,        /* names the node, or fits it to its host */
    GV_SCOPE_COUNT
};

/** The scope of the option `name`; GV_SCOPE_CLUSTER also for one that this version does not know.
 */
enum gv_option_scope gv_option_scope(const char *name);

/** Is the option `name` a list in which the order has no meaning? */
bool gv_option_is_unordered(const char *name);

#endif

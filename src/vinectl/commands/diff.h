/*
 * diff.h - compares the state digests of all nodes; for `vinectl diff` and `vinectl status`.
 */
#ifndef GV_VINECTL_DIFF_H
#define GV_VINECTL_DIFF_H

#include "vinectl/ask.h"

/**
 * Ask the nodes for their digests. While they differ, ask again, up to five times 200 ms apart:
 * under traffic, nodes that answer at different instants have different digests. Returns the number
 * of different digests in the last round. `digests` then has an item for each of the answers.
 */
size_t diff_ask(const struct context *context, struct answers *answers,
                struct gv_report_node_digest_list *digests);

#endif

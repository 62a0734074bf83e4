/* transfers.h - turns a response into a sample of its store's cost (stores.h). Private to routing.
 */
#ifndef GV_ROUTING_TRANSFERS_H
#define GV_ROUTING_TRANSFERS_H

#include "grapevine/routing/placement/placement.h"

/** `is_reported`: the response's count of cached tokens is valid, also if it is 0. Any thread. */
void gv_transfers_learn(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer, bool is_reported);

#endif

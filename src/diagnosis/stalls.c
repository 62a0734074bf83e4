/* stalls.c - see stalls.h. */
#include "grapevine/diagnosis/stalls.h"

/* A lost rank is lost for all nodes, so that outweighs another node's "frozen". */
static void mark_rank(struct gv_report_rank_list *ranks, const struct gv_report_stall *stall)
{
    GV_EACH (rank, *ranks) {
        if (rank->dp_rank == stall->dp_rank.value && !gv_text_is(rank->state, "lost")) {
            rank->state = stall->lost ? "lost" : "frozen";
        }
    }
}

void gv_stalls_mark(struct gv_report_memory *memory, struct gv_report_worker *worker,
                    const struct gv_report_stall_list *stalls)
{
    GV_EACH (stall, *stalls) {
        if (stall->dp_rank.is_known) {
            mark_rank(&worker->ranks, stall);
        } else {
            worker->fault = GV_STALLS_FROZEN;
        }
    }
    size_t frozen = 0;
    size_t lost = 0;
    GV_EACH (rank, worker->ranks) {
        frozen += gv_text_is(rank->state, "frozen");
        lost += gv_text_is(rank->state, "lost");
    }
    if (worker->fault == nullptr && frozen + lost > 0) {
        const char *state = lost == 0 ? "frozen" : frozen == 0 ? "lost" : "frozen or lost";
        worker->fault = gv_report_print(memory, "%zu of %zu ranks %s", frozen + lost,
                                        worker->ranks.count, state);
    }
}

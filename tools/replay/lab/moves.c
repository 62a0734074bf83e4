/* moves.c - see moves.h. */
#include "run.h"

struct visited {
    struct gv_list link;
    uint32_t engine;
    uint32_t left; /* LAB_NONE: the session has not moved */
};

void moves_init(struct lab *lab)
{
    gv_map_init(&lab->moves.sessions, GV_MEM_GENERAL, SIZE_MAX / 2, NULL);
    gv_list_init(&lab->moves.visited);
    lab->result->moves.added_share = -1;
}

void moves_deinit(struct lab *lab)
{
    while (!gv_list_is_empty(&lab->moves.visited)) {
        struct gv_list *link = gv_list_first(&lab->moves.visited);
        gv_list_remove(link);
        gv_mem_free(GV_MEM_GENERAL, GV_CONTAINER(link, struct visited, link));
    }
    gv_map_deinit(&lab->moves.sessions);
}

void moves_on_resize(struct lab *lab)
{
    bool grows = lab->options->fleet.resize_to > lab->options->engines;
    lab->moves.round_turns = grows ? lab->clients->session_count : 0;
}

static void sample_share(struct lab *lab, uint32_t engine)
{
    struct moves *moves = &lab->moves;
    uint32_t before = lab->options->engines;
    uint32_t after = lab->options->fleet.resize_to;
    uint32_t pool = after - lab->options->pairs.prefill_engines;
    uint64_t round = moves->turns++ / moves->round_turns;
    if (round + 1 == MOVES_EARLY_ROUND && engine >= before) {
        lab->result->moves.early_share +=
            (double)pool / (after - before) / (double)moves->round_turns;
    }
    if (round < MOVES_ROUND - MOVES_ROUNDS_AROUND || round >= MOVES_ROUND + MOVES_ROUNDS_AROUND) {
        return;
    }
    moves->sampled_turns += 1;
    moves->added_turns += engine >= before;
    if (round >= MOVES_ROUND) {
        lab->result->moves.added_share =
            (double)moves->added_turns / (double)moves->sampled_turns * pool / (after - before);
    }
}

void moves_on_turn(struct lab *lab, const struct flight *flight)
{
    const struct corpus_prompt *prompt = flight->job.prompt;
    /* Each rank that routers name counts as an engine. */
    uint32_t engine = lab->engines[flight->engine].is_cacheless
                          ? flight->pair.engine + flight->pair.named_rank * LAB_ENGINES_MAX
                          : flight->engine + flight->job.named_rank * LAB_ENGINES_MAX;
    struct gv_slice key = gv_slice_of(&prompt->session, sizeof prompt->session);
    struct visited *visited = gv_map_find(&lab->moves.sessions, key);
    if (lab->moves.round_turns > 0) {
        sample_share(lab, flight->engine);
    }
    if (visited == NULL) {
        visited = gv_mem_new(GV_MEM_GENERAL, sizeof *visited);
        GV_ASSERT(visited != NULL && gv_map_put(&lab->moves.sessions, key, visited) == GV_OK);
        gv_list_init(&visited->link);
        gv_list_add(&lab->moves.visited, &visited->link);
        visited->left = LAB_NONE;
    } else if (visited->engine != engine && prompt->previous != NULL) {
        bool counts = lab->now_us >= lab->counts_from_us;
        lab->result->moves.count += counts;
        lab->result->moves.back_count += counts && engine == visited->left;
        visited->left = visited->engine;
    }
    visited->engine = engine;
}

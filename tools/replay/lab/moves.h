/*
 * moves.h - counts how sessions move between engines, and which share added engines get.
 *
 * A move is a turn at another engine than the turn before it. A move back returns to the engine
 * that the session left last. Neither counts during the warm-up. Of a pair, the decode engine
 * counts if it has a cache, and otherwise the prefill engine.
 *
 * After the fleet has grown, turns are counted in rounds, each with one turn for each session that
 * was under way then. The share is that of the rounds around MOVES_ROUND. A run that ends before
 * that round has none.
 */
#ifndef REPLAY_LAB_MOVES_H
#define REPLAY_LAB_MOVES_H

#include "lab.h"

#define MOVES_ROUND         20
#define MOVES_EARLY_ROUND   5
#define MOVES_ROUNDS_AROUND 5

struct moves {
    struct gv_map sessions;              /* corpus_prompt.session -> an item of the next */
    struct gv_list visited;              /* owned: the latest two engines of each session */
    uint64_t round_turns;                /* 0: the fleet has not grown */
    uint64_t turns;                      /* since it has */
    uint64_t sampled_turns, added_turns; /* around MOVES_ROUND: all, and those at added engines */
};

struct lab;
struct flight;

void moves_init(struct lab *lab);
void moves_deinit(struct lab *lab);
void moves_on_resize(struct lab *lab);
/** A turn is sent to its engines. */
void moves_on_turn(struct lab *lab, const struct flight *flight);

#endif

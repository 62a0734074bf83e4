/*
 * releases.h - the variation `old`: some nodes are legacy ones, which speak only the forms of
 * releases up to 0.4.0. Nodes are upgraded and rolled back, and some legacy nodes join late.
 *
 * Without that variation, these functions only start nodes, and draw no random number.
 */
#ifndef VINESIM_RELEASES_H
#define VINESIM_RELEASES_H

#include "world.h"

struct release_counts {
    uint64_t legacy_nodes; /* at the beginning */
    uint64_t late_joins, upgrades, rollbacks;
};

struct releases {
    struct world *world; /* borrowed */
    struct gv_prng prng;
    bool is_mixed;
    uint64_t joins_at_us[WORLD_NODES_MAX]; /* 0: it does not wait to join */
    struct release_counts counts;
};

/** Choose the legacy nodes of a world that has not started yet: at least one, and never all. Late
 * ones join within `late_ms`. */
void releases_mix(struct releases *releases, uint64_t seed, uint64_t late_ms);

/** Start all nodes that do not join late. */
void releases_start_first(struct releases *releases);

/** Start node `i`, unless it runs. If it has run before, it may get the other release. */
void releases_start(struct releases *releases, uint32_t i);

/** To be called every `step_ms` while there are faults: late nodes join, and now and then a running
 * node is restarted with the other release. */
void releases_step(struct releases *releases, uint32_t step_ms);

/** Upgrade the running legacy nodes one after the other. */
void releases_upgrade_all(struct releases *releases);

void releases_add_counts(struct release_counts *into, const struct release_counts *from);

#endif

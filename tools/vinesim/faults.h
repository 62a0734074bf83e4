/*
 * faults.h - random faults of a simulated cluster: their names, and how each one is injected.
 */
#ifndef VINESIM_FAULTS_H
#define VINESIM_FAULTS_H

#include "world.h"

enum sim_fault {
    SIM_FAULT_CUT = 1 << 0,       /* sessions are reset, messages on their way are lost */
    SIM_FAULT_PARTITION = 1 << 1, /* two groups of nodes cannot reach each other */
    SIM_FAULT_ONEWAY = 1 << 2,    /* one node receives nothing, or nothing of it is received */
    SIM_FAULT_CRASH = 1 << 3,     /* a process is killed, or a host disappears */
    SIM_FAULT_RESTART = 1 << 4,   /* stopped nodes start again */
    SIM_FAULT_PAUSE = 1 << 5,     /* a node executes nothing for up to 3 s */
    SIM_FAULT_DUPLICATE = 1 << 6, /* datagrams are duplicated and reordered */
    SIM_FAULT_EVICT = 1 << 7,     /* workers have a small capacity, which moves watermarks */
    SIM_FAULT_OVERRUN = 1 << 8,   /* the operation log is short, so that nodes need snapshots */
    SIM_FAULT_CORRUPT = 1 << 9,   /* bits of datagrams, frames and handshakes are flipped */
    SIM_FAULT_HOSTILE = 1 << 10,  /* packets are replayed, misdirected and forged */
    SIM_FAULT_SLOW = 1 << 11,     /* a node's sessions are slow, down to a byte a second */
    SIM_FAULT_CLOCK = 1 << 12,    /* a wall clock is an hour behind or a day ahead for a while */
    SIM_FAULT_DISK = 1 << 13,     /* a stopped node loses its state directory */
    SIM_FAULT_TWIN = 1 << 14,     /* a second process starts with the name and key of a node */
    SIM_FAULTS = (1 << 15) - 1,
    /* faults that outlast those above, so that invariants are checked while they last */
    SIM_FAULT_PAIR = 1 << 15,   /* nothing passes between two nodes */
    SIM_FAULT_LOSSY = 1 << 16,  /* one direction loses some or all of its packets */
    SIM_FAULT_NO_TCP = 1 << 17, /* TCP is blocked, and UDP is open */
    SIM_FAULT_NO_UDP = 1 << 18, /* the reverse */
    SIM_FAULT_MTU = 1 << 19,    /* large packets vanish */
    SIM_FAULT_NAT = 1 << 20,    /* a node can dial, but cannot be dialed */
    SIM_FAULT_DELAY = 1 << 21,  /* a round trip takes up to 300 ms */
    SIM_FAULT_REUSE = 1 << 22,  /* a node stops, and one of another cluster gets its address */
    SIM_LASTING = (1 << 23) - 1 - SIM_FAULTS,
    /* variations of a run that are not faults */
    SIM_RECORDS = 1 << 23,   /* records of all kinds change; prompts recur */
    SIM_FEW_SEEDS = 1 << 24, /* in half of the runs a node has two seeds, not all nodes */
    SIM_MIXED = 1 << 25,     /* each run has only some of the faults; a quarter has no loss */
    SIM_ALL = (1 << 26) - 1
};
#define SIM_FAULT_COUNT 23

struct fault_injector {
    struct world *world; /* borrowed */
    struct gv_prng prng; /* apart from the world's, so that faults do not change the network */
    struct gv_prng lasting_prng; /* so that a seed has the same other faults without these */
    uint32_t enabled;    /* enum sim_fault, or-ed; at least one bit of SIM_FAULTS to inject */
    uint32_t node_count; /* at least 2 */
    /* How often each fault, by its bit, had an effect. A fault that is a property of the whole run
     * (duplicate, evict, overrun, corrupt) counts 1 if the run has it. */
    uint64_t injected[SIM_FAULT_COUNT];
};

/** Inject one of the enabled faults of SIM_FAULTS, at random nodes. */
void faults_inject(struct fault_injector *injector);
/** The same for SIM_LASTING, of which at least one must be enabled. */
void faults_inject_lasting(struct fault_injector *injector);

/** Count a fault that is a property of the whole run. */
void faults_note_property(struct fault_injector *injector, uint32_t bit, bool has);

/** Parse "cut,partition,...", in which "all" may stand, or "none". False: an unknown name. */
bool faults_parse(const char *text, uint32_t *bits);

/** The name of the fault with bit `i`. */
const char *faults_name(uint32_t i);

#endif

/*
 * pairs.h - the way of a request through a prefill and a decode engine.
 *
 *     sequential (vLLM)     PREFILLING --> AWAITING_ROOM --> TRANSFERRING --> decoding
 *     concurrent (SGLang)   AWAITING_ROOM --> PREFILLING --> TRANSFERRING --> decoding
 *
 * A decode engine sets a slot and memory aside before it receives a KV cache, in the order of
 * arrival. It receives one cache at a time, without what it has cached itself, and goes on decoding
 * meanwhile. With concurrent dispatch it caches nothing. Each rank does all that by itself.
 */
#ifndef REPLAY_LAB_PAIRS_H
#define REPLAY_LAB_PAIRS_H

#include "lab.h"

enum pair_stage {
    PAIR_NONE = 0, /* the request decodes, or has no prefill leg */
    PAIR_PREFILLING,
    PAIR_AWAITING_ROOM,
    PAIR_TRANSFERRING
};

/* The part of a flight that comes before its decoding. */
struct pair {
    struct lab_job prefill;
    struct gv_list link; /* in lab_receiver.waiting, while AWAITING_ROOM */
    enum pair_stage stage;
    uint32_t engine;     /* that prefills */
    uint32_t named_rank; /* there, as in struct lab_job */
    uint64_t transferred_at_us;
    bool has_room;
};

struct lab;
struct flight;

/** The flight has its decode engine, and pair.engine. */
void pairs_submit(struct lab *lab, struct flight *flight);
void pairs_on_prefilled(struct lab *lab, struct flight *flight);
/** Its time `transferred_at_us` has come. */
void pairs_on_transferred(struct lab *lab, struct flight *flight);
/** The engine may have room now. Harmless if no request awaits that. */
void pairs_offer_room(struct lab *lab, uint32_t engine);
/** Give up the flight's stage, if it has one. */
void pairs_withdraw(struct lab *lab, struct flight *flight);

/** End the program if the flags combine pools with what they do not simulate. */
void pairs_check_flags(const struct lab_options *options);

#endif

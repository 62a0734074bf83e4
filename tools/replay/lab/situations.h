/* situations.h - what may befall the engines and routers of a run. faults.h plans when. */
#ifndef REPLAY_LAB_SITUATIONS_H
#define REPLAY_LAB_SITUATIONS_H

/* X(NAME, "name", "what happens") */
#define LAB_SITUATION_LIST(X)                                                                      \
    X(CALM, "calm", "nothing")                                                                     \
    X(WORKER_CHURN, "worker-churn",                                                                \
      "a third of the engines is replaced by empty ones, one by one, in the middle third")         \
    X(ROUTER_CHURN, "router-churn",                                                                \
      "every other router is killed in the middle third, and back, knowing nothing, after 10 s")   \
    X(PARTITION, "partition", "the routers are cut into halves for the middle third")              \
    X(STALL, "stall", "half the engines stand still for 30 s, from the middle on")                 \
    X(RESTART, "restart", "half the engines lose their caches in the middle, unnoticed")           \
    X(FOREIGN, "foreign", "others use half of each cache in the middle third")                     \
    X(SLOW, "slow", "half the engines compute at half speed")                                      \
    X(FRESH_ROUTERS, "fresh-routers", "all routers restart, knowing nothing, after a third")       \
    X(STORE_FAILS, "store-fails", "the shared store is down for the middle third")                 \
    X(STORE_SLOWS, "store-slows", "the shared store is as slow as prefill for the middle third")

enum lab_situation {
#define LAB_SITUATION_ENUM(name, text, meaning) LAB_##name,
    LAB_SITUATION_LIST(LAB_SITUATION_ENUM)
#undef LAB_SITUATION_ENUM
    LAB_SITUATION_COUNT
};

#endif

/*
 * pairings.h - which prefill and decode engines refuse each other's KV cache?
 *
 * During a rolling upgrade, each pool has engines of two versions, which are all healthy but accept
 * only their own kind. No engine reports its kind, so it is learnt from handovers. Engines that are
 * connected by successful handovers form a group, and an engine without any is a group by itself.
 * Failures are counted between groups, so that a few of them rule out all pairs of two versions.
 *
 *     success between two groups    They merge, and their failures are forgotten.
 *     failure between two groups    After GV_PAIRINGS_FAILURES of them, their pairs are avoided.
 *     failure within a group        An engine has changed, so the group is dissolved.
 *
 * The avoidance ends after a time, and the next failure renews it for twice as long. Each node
 * learns by itself, as it does for circuit breakers. Engines are named by gv_worker.engine.
 *
 * Any thread. While nothing fails, no call takes a lock.
 */
#ifndef GV_ROUTING_PAIRINGS_H
#define GV_ROUTING_PAIRINGS_H

#include <stdint.h>

/* Limit of routing: Failed KV transfers between two groups of prefill and decode engines, without a
 * success. Beyond: Their pairs are avoided. */
#define GV_PAIRINGS_FAILURES 3u
/* Limit of routing, in ms: How long such pairs are avoided at first. Beyond: One is tried, and a
 * failure doubles the time. */
#define GV_PAIRINGS_AVOID_MS 30000u
/* Limit of routing, in ms: The longest such time. Beyond: It does not grow. */
#define GV_PAIRINGS_AVOID_MAX_MS 600000u
/* Limit of routing: Pairs of such groups whose failures are remembered. Beyond: The one whose last
 * failure is oldest is forgotten. */
#define GV_PAIRINGS_CONFLICTS_MAX 128u

/* What is known of a pair of engines. A lower value is better. */
enum gv_pairing {
    GV_PAIRING_PROVEN = 0, /* they are in one group */
    GV_PAIRING_UNKNOWN,
    GV_PAIRING_DOUBTED, /* handovers between their groups have failed */
    GV_PAIRING_AVOIDED
};

struct gv_pairings;

/** NULL: out of memory. */
struct gv_pairings *gv_pairings_new(void);
void gv_pairings_free(struct gv_pairings *pairings);

/** Forget an engine, because another one has its index now. */
void gv_pairings_reset(struct gv_pairings *pairings, uint32_t engine);

void gv_pairings_note_success(struct gv_pairings *pairings, uint32_t prefill, uint32_t decode);

/** Note a failed handover that the request has not caused. Returns for how many ms the pairs are
 * avoided from now on; 0 if they were avoided already, or are not yet. */
uint32_t gv_pairings_note_failure(struct gv_pairings *pairings, uint32_t prefill, uint32_t decode,
                                  uint64_t now_ms);

/** Is the engine in a group with others? */
bool gv_pairings_is_proven(const struct gv_pairings *pairings, uint32_t engine);

/** false: no pair is avoided. */
bool gv_pairings_avoids_any(const struct gv_pairings *pairings, uint64_t now_ms);

/** The two engines may be given in either order. */
enum gv_pairing gv_pairings_judge(struct gv_pairings *pairings, uint32_t one, uint32_t other,
                                  uint64_t now_ms);

#endif

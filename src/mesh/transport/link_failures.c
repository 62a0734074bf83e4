/*
 * link_failures.c - a small array, searched in order.
 */
#include "mesh/transport/link_failures.h"

#include <string.h>

static bool is_of_same_peer(const struct gv_link_failure *a, const struct gv_link_failure *b)
{
    return strcmp(a->peer, b->peer) == 0 &&
           (a->peer[0] != '\0' || gv_addr_equal(&a->addr, &b->addr));
}

void gv_link_failures_add(struct gv_link_failures *failures, const struct gv_link_failure *failure)
{
    struct gv_link_failure *slots =
        failures->slots + (failure->advice != NULL ? GV_LINK_FAILURES_MAX : 0);
    struct gv_link_failure *chosen = slots;
    for (uint32_t i = 0; i < GV_LINK_FAILURES_MAX && !is_of_same_peer(chosen, failure); i++) {
        if (is_of_same_peer(&slots[i], failure) || slots[i].at_ms < chosen->at_ms) {
            chosen = &slots[i];
        }
    }
    *chosen = *failure;
}

void gv_link_failures_clear(struct gv_link_failures *failures, const char *peer,
                            const struct gv_addr *addr)
{
    for (uint32_t i = 0; i < 2 * GV_LINK_FAILURES_MAX; i++) {
        if (strcmp(failures->slots[i].peer, peer) == 0 ||
            gv_addr_equal(&failures->slots[i].addr, addr)) {
            failures->slots[i] = (struct gv_link_failure){.at_ms = 0};
        }
    }
}

uint32_t gv_link_failures_list(const struct gv_link_failures *failures, uint64_t now_ms,
                               struct gv_link_failure *list, uint32_t room)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < 2 * GV_LINK_FAILURES_MAX; i++) {
        const struct gv_link_failure *slot = &failures->slots[i];
        if (slot->at_ms == 0 || now_ms >= slot->at_ms + GV_LINK_FAILURE_KEEP_MS) {
            continue;
        }
        if (count < room) {
            list[count] = *slot;
        }
        count += 1;
    }
    return count;
}

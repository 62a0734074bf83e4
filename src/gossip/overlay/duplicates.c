/*
 * duplicates.c - see duplicates.h.
 */
#include "gossip/gossip_internal.h"

void gv_duplicates_check(struct gv_gossip *gossip, const struct gv_member *record)
{
    struct gv_duplicates *attempt = &gossip->duplicates;
    if (attempt->dialing && gossip->now.now_ms - attempt->dialed_at_ms < GV_DIAL_TIMEOUT_MS) {
        return;
    }
    *attempt = (struct gv_duplicates){.addr = record->gossip_addr,
                                      .incarnation = record->incarnation,
                                      .dialed_at_ms = gossip->now.now_ms,
                                      .dialing = true};
    gv_member_auth_note_claim(gossip->self, record);
    gv_wire_dial(gossip, &record->gossip_addr, record->name);
}

void gv_duplicates_on_attempt_ended(struct gv_gossip *gossip, const struct gv_addr *addr,
                                    const struct gv_gossip_hello *hello)
{
    struct gv_duplicates *attempt = &gossip->duplicates;
    const struct gv_member *self = &gossip->self->member;
    if (!attempt->dialing || !gv_addr_equal(&attempt->addr, addr)) {
        return;
    }
    attempt->dialing = false;
    bool is_running = hello != NULL && strcmp(hello->node, self->name) == 0;
    if (!is_running && attempt->incarnation >= self->incarnation) {
        gv_members_refute(gossip, attempt->incarnation); /* it was an earlier start of this node */
    }
}

/*
 * A newcomer never harms a node that serves. The one without the state of the cluster stops, and
 * among equals the one that started later. A node with that state stops only for its own key, or
 * any member could stop it.
 */
static bool must_stop(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello,
                      bool has_same_key)
{
    const struct gv_member *self = &gossip->self->member;
    if (gossip->synced != hello->synced) {
        return hello->synced;
    }
    uint64_t started_ms = gossip->options.incarnation;
    bool is_later = started_ms != hello->started_ms ? started_ms > hello->started_ms
                                                    : self->boot_id > hello->boot_id;
    return is_later && (has_same_key || !gossip->synced);
}

void gv_duplicates_meet(struct gv_gossip *gossip, const struct gv_gossip_hello *hello)
{
    const struct gv_member *self = &gossip->self->member;
    bool has_same_key = memcmp(hello->identity, self->identity, sizeof self->identity) == 0;
    if (must_stop(gossip, hello, has_same_key)) {
        struct gv_effect effect = {.kind = GV_EFFECT_CONFLICT,
                                   .addr = hello->gossip_addr,
                                   .reason = "node.conflict",
                                   .is_copy = has_same_key};
        memcpy(effect.node, self->name, sizeof effect.node);
        gv_wire_effect(gossip, &effect);
        gossip->stopped = true;
        return;
    }
    if (has_same_key) {
        /* Event: A copy of this node has started, with its name and its --state-dir, as on a cloned
         * machine. This node goes on, and the copy ends. */
        gv_wire_log(gossip, GV_LOG_WARN, "mesh.copied", self->name);
    }
    if (has_same_key && hello->incarnation >= self->incarnation && !gossip->leaving &&
        gv_members_is_incarnation_sane(gossip, hello->incarnation)) {
        gv_members_refute(gossip, hello->incarnation); /* some nodes may have taken the copy in */
    }
}

/*
 * seed_list.c - see seed_list.h.
 *
 * A seed rests while the node behind it is connected. A load balancer has many nodes behind it,
 * though, and may lead a node to itself, or the two halves of a new cluster each to its own half.
 * So an alias is dialed again and again, ever more rarely.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/mem.h"

#define QUICK_TRIES     3
#define OWN_ANSWERS_MAX 8 /* in a row; with two nodes behind the seed, once in 256 starts */
#define PAUSE_MIN_MS    250
#define PAUSE_MAX_MS    60000

void gv_seed_list_init(struct gv_gossip *gossip)
{
    gossip->seed_list.due_ms = GV_NEVER_MS;
}

void gv_seed_list_deinit(struct gv_gossip *gossip)
{
    gv_mem_free(GV_MEM_GOSSIP, gossip->seed_list.seeds);
}

struct gv_seed *gv_seed_list_find(const struct gv_gossip *gossip, const struct gv_addr *addr)
{
    for (uint32_t i = 0; i < gossip->seed_list.count; i++) {
        if (gv_addr_equal(&gossip->seed_list.seeds[i].given.addr, addr)) {
            return &gossip->seed_list.seeds[i];
        }
    }
    return NULL;
}

static bool is_own_address(const struct gv_gossip *gossip, const struct gv_seed *seed)
{
    return gv_addr_equal(&seed->given.addr, &gossip->self->member.gossip_addr);
}

static bool leads_to_self(const struct gv_gossip *gossip, const struct gv_seed *seed)
{
    return is_own_address(gossip, seed) || seed->own_answers == OWN_ANSWERS_MAX;
}

/* ---- attempts ---- */

/* Nodes of a cluster often start together, so the first attempts follow quickly. */
static uint64_t next_attempt(struct gv_gossip *gossip, struct gv_seed *seed)
{
    if (seed->tries == QUICK_TRIES) {
        return gv_sessions_next_attempt(gossip);
    }
    uint64_t wait_ms = gossip->options.reconnect_ms >> (QUICK_TRIES - seed->tries);
    seed->tries += 1;
    return gossip->now.now_ms + wait_ms + gv_prng_below(&gossip->prng, wait_ms / 4 + 1);
}

static bool is_connected(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    bool is_reachable = gv_neighbours_is_relaying(gossip) && gv_sessions_count(gossip) > 0 &&
                        peer->member.status <= GV_MEMBER_SUSPECT;
    return peer->session != NULL || is_reachable;
}

static bool is_wanted(const struct gv_gossip *gossip, const struct gv_seed *seed)
{
    const struct gv_peer *answered = gv_members_find(gossip, seed->node);
    if (leads_to_self(gossip, seed) || (answered != NULL && answered->session != NULL)) {
        return seed->alias_pause_ms != 0 &&
               gossip->now.now_ms >= seed->dialed_at_ms + seed->alias_pause_ms;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (gv_addr_equal(&peer->member.gossip_addr, &seed->given.addr) &&
            (is_connected(gossip, peer) || peer->manager.dialing)) {
            return false;
        }
    }
    return true;
}

static void tick_seed(struct gv_gossip *gossip, struct gv_seed *seed)
{
    uint64_t now_ms = gossip->now.now_ms;
    if (seed->dialing && now_ms - seed->dialed_at_ms >= GV_DIAL_TIMEOUT_MS) {
        seed->dialing = false;
        seed->was_tried = true;
    }
    if (!seed->dialing && now_ms >= seed->dial_at_ms) {
        seed->dial_at_ms = next_attempt(gossip, seed);
        if (is_wanted(gossip, seed)) {
            seed->dialing = true;
            seed->dialed_at_ms = now_ms;
            gv_wire_dial(gossip, &seed->given.addr, "");
        } else {
            seed->has_led_to_member = true;
        }
    }
}

static void reconsider(struct gv_gossip *gossip, const struct gv_seed *seed)
{
    uint64_t due_ms = seed->dialing ? seed->dialed_at_ms + GV_DIAL_TIMEOUT_MS : seed->dial_at_ms;
    if (due_ms < gossip->seed_list.due_ms && !is_own_address(gossip, seed)) {
        gossip->seed_list.due_ms = due_ms;
    }
}

void gv_seed_list_tick(struct gv_gossip *gossip)
{
    struct gv_seed_list *list = &gossip->seed_list;
    if (gossip->leaving || gossip->stopped || gossip->now.now_ms < list->due_ms) {
        return;
    }
    list->due_ms = GV_NEVER_MS;
    for (uint32_t i = 0; i < list->count; i++) {
        tick_seed(gossip, &list->seeds[i]);
        reconsider(gossip, &list->seeds[i]);
    }
}

uint64_t gv_seed_list_wake_at(const struct gv_gossip *gossip)
{
    return gossip->seed_list.due_ms;
}

static uint64_t next_pause_ms(uint64_t pause_ms)
{
    pause_ms = pause_ms == 0 ? PAUSE_MIN_MS : 2 * pause_ms;
    return pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS;
}

void gv_seed_list_on_stranger(struct gv_gossip *gossip, const struct gv_addr *addr)
{
    struct gv_seed *seed = gv_seed_list_find(gossip, addr);
    if (seed != NULL) {
        seed->stranger_pause_ms = next_pause_ms(seed->stranger_pause_ms);
        seed->dial_at_ms = gossip->now.now_ms + seed->stranger_pause_ms;
        reconsider(gossip, seed);
    }
}

static void note_answer(struct gv_gossip *gossip, struct gv_seed *seed,
                        const struct gv_gossip_hello *hello)
{
    memcpy(seed->node, hello->node, sizeof seed->node);
    seed->stranger_pause_ms = 0;
    seed->has_led_to_member = true;
    if (hello->boot_id != gossip->self->member.boot_id) {
        seed->own_answers = 0;
    } else if (seed->own_answers < OWN_ANSWERS_MAX && ++seed->own_answers < OWN_ANSWERS_MAX) {
        seed->dial_at_ms = gossip->now.now_ms;
        return;
    }
    seed->was_tried = true;
    bool is_alias = !gv_addr_equal(&hello->gossip_addr, &seed->given.addr);
    seed->alias_pause_ms = is_alias ? next_pause_ms(seed->alias_pause_ms) : 0;
}

void gv_seed_list_on_attempt_ended(struct gv_gossip *gossip, const struct gv_addr *addr,
                                   const struct gv_gossip_hello *hello)
{
    struct gv_seed *seed = gv_seed_list_find(gossip, addr);
    if (seed == NULL) {
        return;
    }
    seed->dialing = false;
    if (hello != NULL) {
        note_answer(gossip, seed, hello);
    } else {
        seed->was_tried = true;
        seed->node[0] = '\0';
    }
    reconsider(gossip, seed);
}

/* ---- the list ---- */

void gv_gossip_seeds(struct gv_gossip *gossip, const struct gv_gossip_seed *given, size_t count,
                     struct gv_now now)
{
    struct gv_seed_list *list = &gossip->seed_list;
    gv_wire_begin(gossip, now);
    count = count < GV_GOSSIP_SEEDS_MAX ? count : GV_GOSSIP_SEEDS_MAX;
    struct gv_seed *seeds = gv_mem_new(GV_MEM_GOSSIP, (count + 1) * sizeof *seeds);
    if (seeds == NULL) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const struct gv_seed *old = gv_seed_list_find(gossip, &given[i].addr);
        seeds[i] = old != NULL ? *old : (struct gv_seed){.dial_at_ms = now.now_ms};
        seeds[i].given = given[i];
    }
    gv_mem_free(GV_MEM_GOSSIP, list->seeds);
    *list = (struct gv_seed_list){
        .seeds = seeds, .count = (uint32_t)count, .due_ms = now.now_ms, .is_given = true};
    gv_seed_list_tick(gossip);
}

bool gv_seed_list_is_empty(const struct gv_gossip *gossip)
{
    const struct gv_seed_list *list = &gossip->seed_list;
    if (gossip->options.expects_seeds && !list->is_given) {
        return false;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        if (!leads_to_self(gossip, &list->seeds[i])) {
            return false;
        }
    }
    return true;
}

bool gv_gossip_is_alone(const struct gv_gossip *gossip)
{
    return gv_members_count(gossip) == 1 && !gv_seed_list_is_empty(gossip);
}

bool gv_seed_list_has_tried_all(const struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gossip->seed_list.count; i++) {
        const struct gv_seed *seed = &gossip->seed_list.seeds[i];
        if (!is_own_address(gossip, seed) && !seed->was_tried) {
            return false;
        }
    }
    return true;
}

bool gv_seed_list_is_only_address(const struct gv_gossip *gossip, const struct gv_seed *seed)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < gossip->seed_list.count; i++) {
        const struct gv_gossip_seed *other = &gossip->seed_list.seeds[i].given;
        count +=
            other->source != GV_SEED_REMEMBERED && other->addr.family == seed->given.addr.family;
    }
    return count == 1;
}

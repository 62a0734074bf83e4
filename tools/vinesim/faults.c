/*
 * faults.c - see faults.h.
 */
#include "faults.h"

#include "lasting_faults.h"
#include "world/sealing.h"

#include <string.h>

#define ATTACK_PACKETS 20
#define PASSING_COUNT  15 /* of SIM_FAULTS */

/* `inject` strikes node `i` (and `j`) and returns false if that had no effect. It is NULL for a
 * property of the whole run. */
struct fault {
    const char *name;
    uint32_t bit;
    bool (*inject)(struct fault_injector *injector, uint32_t i, uint32_t j);
};

static uint32_t draw(struct fault_injector *injector, uint32_t bound)
{
    return (uint32_t)gv_prng_below(&injector->prng, bound);
}

static void block_groups(struct fault_injector *injector)
{
    uint32_t count = injector->node_count;
    uint32_t group = draw(injector, 1U << (count < 16 ? count : 16)); /* a bit per node */
    world_note(injector->world, "partition %x", group);
    for (uint32_t a = 0; a < count; a++) {
        for (uint32_t b = 0; b < a; b++) {
            if (((group >> (a % 16)) & 1) != ((group >> (b % 16)) & 1)) {
                world_block(injector->world, a, b, true);
                world_block(injector->world, b, a, true);
            }
        }
    }
}

static void block_one_way(struct fault_injector *injector)
{
    uint32_t node = draw(injector, injector->node_count);
    bool hears = draw(injector, 2) == 0;
    world_note(injector->world, "n%02u %s", node, hears ? "is not heard" : "hears nothing");
    for (uint32_t i = 0; i < injector->node_count; i++) {
        if (i != node) {
            world_block(injector->world, hears ? node : i, hears ? i : node, true);
        }
    }
}

static bool inject_cut(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    world_cut(injector->world, i, j);
    return true;
}

static bool inject_partition(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)i, (void)j;
    world_heal(injector->world);
    block_groups(injector);
    return true;
}

static bool inject_one_way(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)i, (void)j;
    world_heal(injector->world);
    block_one_way(injector);
    return true;
}

static bool inject_crash(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)j;
    bool was_up = world_is_up(injector->world, i);
    if (draw(injector, 2) == 0) {
        world_kill(injector->world, i);
    } else {
        world_vanish(injector->world, i);
    }
    return was_up;
}

static bool inject_restart(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)i, (void)j;
    uint32_t before = injector->world->up_count;
    world_heal(injector->world);
    for (uint32_t at = 0; at < injector->node_count; at++) {
        world_start(injector->world, at);
    }
    return injector->world->up_count > before;
}

static bool inject_pause(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)j;
    world_pause(injector->world, i, 100 + draw(injector, 3000));
    return world_is_up(injector->world, i);
}

static bool inject_hostile_packets(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)i, (void)j;
    struct sealing *sealing = injector->world->sealing;
    for (uint32_t at = 0; sealing != NULL && at < ATTACK_PACKETS; at++) {
        sealing_attack(sealing, (enum hostile_kind)draw(injector, HOSTILE_KIND_COUNT));
    }
    return sealing != NULL;
}

static bool inject_slow_link(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    static const uint64_t rates[] = {1, 100, 2000, 50000, 0, 0};
    (void)j;
    world_set_rate(injector->world, i, rates[draw(injector, 6)]);
    return injector->world->nodes[i].bytes_per_s != 0;
}

static bool inject_wrong_clock(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    static const int32_t wrong_by_s[] = {-3600, 86400, -50, 50, 0, 0};
    (void)j;
    world_set_clock(injector->world, i, wrong_by_s[draw(injector, 6)] * 1000);
    return injector->world->nodes[i].skew_ms != injector->world->nodes[i].true_skew_ms;
}

static bool inject_lost_disk(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)j;
    return world_lose_disk(injector->world, i);
}

static bool inject_twin(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)j;
    return world_start_twin(injector->world, i);
}

static const struct fault faults[] = {{"cut", SIM_FAULT_CUT, inject_cut},
                                      {"partition", SIM_FAULT_PARTITION, inject_partition},
                                      {"oneway", SIM_FAULT_ONEWAY, inject_one_way},
                                      {"crash", SIM_FAULT_CRASH, inject_crash},
                                      {"restart", SIM_FAULT_RESTART, inject_restart},
                                      {"pause", SIM_FAULT_PAUSE, inject_pause},
                                      {"duplicate", SIM_FAULT_DUPLICATE, NULL},
                                      {"evict", SIM_FAULT_EVICT, NULL},
                                      {"overrun", SIM_FAULT_OVERRUN, NULL},
                                      {"corrupt", SIM_FAULT_CORRUPT, NULL},
                                      {"hostile", SIM_FAULT_HOSTILE, inject_hostile_packets},
                                      {"slow", SIM_FAULT_SLOW, inject_slow_link},
                                      {"clock", SIM_FAULT_CLOCK, inject_wrong_clock},
                                      {"disk", SIM_FAULT_DISK, inject_lost_disk},
                                      {"twin", SIM_FAULT_TWIN, inject_twin},
                                      {"pair", SIM_FAULT_PAIR, lasting_cut_pair},
                                      {"lossy", SIM_FAULT_LOSSY, lasting_lose_one_way},
                                      {"notcp", SIM_FAULT_NO_TCP, lasting_block_tcp},
                                      {"noudp", SIM_FAULT_NO_UDP, lasting_block_udp},
                                      {"mtu", SIM_FAULT_MTU, lasting_lower_mtu},
                                      {"nat", SIM_FAULT_NAT, lasting_add_nat},
                                      {"delay", SIM_FAULT_DELAY, lasting_delay},
                                      {"reuse", SIM_FAULT_REUSE, lasting_reuse_address},
                                      {"records", SIM_RECORDS, NULL},
                                      {"few", SIM_FEW_SEEDS, NULL},
                                      {"mixed", SIM_MIXED, NULL},
                                      {"all", SIM_ALL, NULL}};
#define NAME_COUNT (sizeof faults / sizeof faults[0])
static_assert(SIM_FAULTS == (1 << PASSING_COUNT) - 1 &&
                  (SIM_FAULTS | SIM_LASTING) == (1 << SIM_FAULT_COUNT) - 1 && NAME_COUNT == 27,
              "faults come first, each at the index of its bit");

/* One of the `count` faults from index `first` on. */
static void inject_one(struct fault_injector *injector, struct gv_prng *prng, uint32_t first,
                       uint32_t count)
{
    uint32_t nodes = injector->node_count;
    uint32_t i = (uint32_t)gv_prng_below(prng, nodes);
    uint32_t j = (i + 1 + (uint32_t)gv_prng_below(prng, nodes - 1)) % nodes;
    const struct fault *fault;
    do {
        fault = &faults[first + gv_prng_below(prng, count)];
    } while ((fault->bit & injector->enabled) == 0);
    if (fault->inject != NULL && fault->inject(injector, i, j)) {
        injector->injected[fault - faults] += 1;
    }
}

void faults_inject(struct fault_injector *injector)
{
    inject_one(injector, &injector->prng, 0, PASSING_COUNT);
}

void faults_inject_lasting(struct fault_injector *injector)
{
    inject_one(injector, &injector->lasting_prng, PASSING_COUNT, SIM_FAULT_COUNT - PASSING_COUNT);
}

void faults_note_property(struct fault_injector *injector, uint32_t bit, bool has)
{
    for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
        injector->injected[i] += has && faults[i].bit == bit;
    }
}

const char *faults_name(uint32_t i)
{
    return faults[i].name;
}

/* The bit of one name; 0: there is none. */
static uint32_t bit_of(const char *name, size_t len)
{
    for (size_t i = 0; i < NAME_COUNT; i++) {
        if (strlen(faults[i].name) == len && memcmp(faults[i].name, name, len) == 0) {
            return faults[i].bit;
        }
    }
    return 0;
}

bool faults_parse(const char *text, uint32_t *bits)
{
    uint32_t found = 0;
    if (strcmp(text, "none") == 0) {
        *bits = 0;
        return true;
    }
    while (*text != '\0') {
        size_t len = strcspn(text, ",");
        uint32_t bit = bit_of(text, len);
        if (bit == 0) {
            return false;
        }
        found |= bit;
        text += len + (text[len] == ',');
    }
    *bits = found;
    return found != 0;
}

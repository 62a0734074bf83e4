/*
 * sim_run.c - see sim_run.h.
 */
#include "sim_run.h"

#include "gossip/limits.h"
#include "gossip/overlay/neighbours.h"
#include "list_changes.h"
#include "world/paths.h"
#include "world/records.h"

#include <stdlib.h>
#include <string.h>

#define NODES_LEAST         3 /* unless the options give a number */
#define NODES_MOST          8
#define STEP_MS             20
#define FAULT_ONE_IN        25    /* steps */
#define LASTING_ONE_IN      100   /* steps */
#define MEND_ONE_IN         1000  /* steps */
#define LASTING_RUNS_ONE_IN 3     /* mixed runs have lasting faults */
#define DETOURS_MS          60000 /* until all agree although links are missing */
#define WATCHED_MS          16000 /* of writes from then on; a death is false after ten seconds */
#define CALM_MS             4000  /* without a suspicion after that */
#define WRITE_EVERY_MS      2000
#define SPREAD_MS           10000
#define UNDISTURBED_MS      11000 /* after the start; later a death counts as false */
#define CONVERGE_MS         20000
#define CONVERGE_LIVE_MS    130000 /* by a comparison of live entries, which runs every minute */
#define CLOCKS_MS           4000   /* until digests have shown whose clock is right */
#define AGREED_EVERY_MS     50
#define AGREED_STABLE_MS    500 /* interval of checks once all agree; a multiple of the one above */
#define PAUSE_MS            2000
#define PAUSE_APART_US      1000000 /* between two pauses of a node, so that they do not add up */
#define PAUSES_OPERATION_MS 200     /* time between operations in a run with pauses */
#define SEALED_ONE_IN       4       /* runs with corrupt or hostile are encrypted */
#define RESTART_SHARE_PCT   70      /* of the nodes that are down after the last fault */
#define LOSSLESS_ONE_IN     4       /* mixed runs have no loss */
#define REPEATS_ONE_IN      4       /* steps have a recurring prompt */
#define RECORDS_MS          10000   /* until all records have arrived, also over a stuck session */
#define QUIET_MS            10000   /* from agreement until the last repair */
#define LAST_WRITERS        3
#define RARE (SIM_FAULT_CLOCK | SIM_FAULT_SLOW) /* tries may differ for long after them */

struct sim {
    struct world *world;          /* owned */
    struct fault_injector faults; /* its generator draws the operations, too */
    struct gv_prng extra; /* for everything added later, so that old seeds keep their faults */
};

static uint32_t draw(struct sim *sim, uint32_t bound)
{
    return (uint32_t)gv_prng_below(&sim->faults.prng, bound);
}

/* ---- operations and faults ---------------------------------------------------------------------
 */

/* Pause each node for 2 s so often that it is paused 1 % of the time. */
static void pause_some(struct sim *sim)
{
    for (uint32_t i = 0; i < sim->faults.node_count; i++) {
        const struct world_node *node = &sim->world->nodes[i];
        bool may_pause = sim->world->now_us > node->paused_until_us + PAUSE_APART_US;
        if (draw(sim, PAUSE_MS * 100 / STEP_MS) == 0 && may_pause) {
            world_pause(sim->world, i, PAUSE_MS);
        }
    }
}

/* Change a record, and sometimes send a prompt that has been sent before. */
static void change_records(struct sim *sim)
{
    struct gv_prng *prng = &sim->extra;
    struct world *world = sim->world;
    uint32_t count = sim->faults.node_count;
    records_change_random(world->records, prng, (uint32_t)gv_prng_below(prng, count));
    if (gv_prng_below(prng, REPEATS_ONE_IN) == 0) {
        uint32_t node = (uint32_t)gv_prng_below(prng, count);
        uint32_t worker = (uint32_t)gv_prng_below(prng, WORLD_WORKERS);
        (void)world_publish_repeated(world, node, worker, (uint32_t)gv_prng_below(prng, 16));
    }
}

static void operate(struct sim *sim)
{
    struct world *world = sim->world;
    uint32_t count = sim->faults.node_count;
    uint32_t prompts = draw(sim, 4);
    for (uint32_t i = 0; i < prompts; i++) {
        uint32_t node = draw(sim, count);
        uint32_t worker = draw(sim, WORLD_WORKERS);
        (void)world_publish(world, node, worker, 1 + draw(sim, 24));
    }
    if (draw(sim, 400) == 0) {
        uint32_t worker = draw(sim, WORLD_WORKERS);
        uint32_t node = draw(sim, count);
        world_forget(world, node, worker);
    }
    if (draw(sim, 50) == 0) {
        world_sweep(world, draw(sim, count));
    }
    if (world->records != NULL) {
        change_records(sim);
    }
}

static void change_lasting_faults(struct sim *sim)
{
    struct fault_injector *faults = &sim->faults;
    if ((faults->enabled & SIM_LASTING) == 0) {
        return;
    }
    if (gv_prng_below(&faults->lasting_prng, MEND_ONE_IN) == 0) {
        paths_mend(sim->world);
    }
    if (gv_prng_below(&faults->lasting_prng, LASTING_ONE_IN) == 0) {
        faults_inject_lasting(faults);
    }
}

static void check_clocks(struct sim *sim, uint32_t ms)
{
    for (uint32_t i = 0; ms % 1000 == 0 && i < world_slots(sim->world); i++) {
        world_look_at_clock(sim->world, i);
    }
}

/* ---- from options to a world -------------------------------------------------------------------
 */

/* Three quarters of the faults in `bits`, but only a quarter of the rare ones. */
static uint32_t draw_faults(struct gv_prng *prng, uint32_t bits)
{
    uint32_t some = bits & ~(uint32_t)SIM_FAULTS;
    for (uint32_t bit = 1; (bit & SIM_FAULTS) != 0; bit <<= 1) {
        uint64_t share = (bit & RARE) != 0 ? 1 : 3;
        some |= gv_prng_below(prng, 4) < share ? bits & bit : 0;
    }
    return some;
}

/* The lasting faults that a run with `bits` does without. */
static uint32_t draw_left_out(struct gv_prng *prng, uint32_t bits)
{
    if ((bits & SIM_MIXED) == 0) {
        return 0;
    }
    bool has_some = gv_prng_below(prng, LASTING_RUNS_ONE_IN) == 0;
    return (has_some ? (uint32_t)gv_prng_next(prng) : UINT32_MAX) & SIM_LASTING;
}

static double draw_loss(const struct sim_options *options, struct sim *sim)
{
    double loss = options->loss >= 0 ? options->loss : (double)draw(sim, 100) / 1000;
    bool is_lossless = options->loss < 0 && (sim->faults.enabled & SIM_MIXED) != 0 &&
                       gv_prng_below(&sim->extra, LOSSLESS_ONE_IN) == 0;
    return is_lossless ? 0 : loss;
}

static struct world *make_world(const struct sim_options *options, struct sim *sim, uint64_t seed)
{
    struct world_options made = {.seed = seed, .trace = options->trace};
    struct fault_injector *faults = &sim->faults;
    gv_prng_init(&faults->prng, seed ^ UINT64_C(0x776561746865));
    gv_prng_init(&sim->extra, seed ^ UINT64_C(0x776f726473));
    gv_prng_init(&faults->lasting_prng, seed ^ UINT64_C(0x7061746873));
    uint32_t most = options->node_count != 0 ? options->node_count : NODES_MOST;
    uint32_t least = options->node_count != 0 ? options->node_least : NODES_LEAST;
    faults->node_count = least == 0 ? most : least + draw(sim, most - least + 1);
    faults->enabled = (options->faults & SIM_MIXED) != 0 ? draw_faults(&sim->extra, options->faults)
                                                         : options->faults;
    faults->enabled &= options->lists ? LIST_CHANGES_FAULTS : SIM_ALL;
    faults->enabled &= ~draw_left_out(&faults->lasting_prng, faults->enabled);
    faults->enabled &= options->pauses ? ~(uint32_t)SIM_LASTING : UINT32_MAX;
    uint32_t has = faults->enabled;
    made.has_named_seeds = (has & SIM_FAULT_REUSE) != 0;
    made.node_count = faults->node_count;
    made.loss = draw_loss(options, sim);
    made.is_strict = options->pauses;
    made.duplicate = (has & SIM_FAULT_DUPLICATE) != 0 ? 0.05 : 0;
    made.jitter_us = 200 + draw(sim, 4000);
    made.delay_us = 100 + draw(sim, 2000);
    made.worker_blocks = (has & SIM_FAULT_EVICT) != 0 ? 1500 : 0;
    if ((has & SIM_FAULT_OVERRUN) != 0 && draw(sim, 2) == 0) {
        made.engine.log_operations = 16 + draw(sim, 200);
    }
    made.engine.log_bytes = made.engine.log_operations != 0 ? 64 * 1024 : 0;
    made.engine.log_keep_ms = made.engine.log_operations % 2 != 0 ? 1000 : 0;
    bool may_seal = (has & (SIM_FAULT_CORRUPT | SIM_FAULT_HOSTILE)) != 0;
    made.is_sealed = may_seal && draw(sim, SEALED_ONE_IN) == 0;
    made.corrupt = (has & SIM_FAULT_CORRUPT) != 0 ? (double)draw(sim, 20) / 1000 : 0;
    made.knows_few = (has & SIM_FEW_SEEDS) != 0 && gv_prng_below(&sim->extra, 2) == 0;
    made.engine.detector = options->detector;
    faults_note_property(faults, SIM_FAULT_DUPLICATE, made.duplicate > 0);
    faults_note_property(faults, SIM_FAULT_EVICT, made.worker_blocks > 0);
    faults_note_property(faults, SIM_FAULT_OVERRUN, made.engine.log_operations > 0);
    faults_note_property(faults, SIM_FAULT_CORRUPT, made.is_sealed && made.corrupt > 0);
    struct world *world = world_new(&made);
    bool has_records = (has & SIM_RECORDS) != 0 && !options->pauses;
    faults->world = world;
    return world == NULL || (has_records && records_new(world) == NULL) ? NULL : world;
}

/* ---- after the last fault ----------------------------------------------------------------------
 */

/* End all faults but those of SIM_LASTING: loss, blocked directions, slow links, wrong clocks,
 * stopped nodes. */
static void end_faults(struct sim *sim)
{
    struct world *world = sim->world;
    world->options.loss = 0;
    world->options.duplicate = 0;
    world->options.corrupt = 0;
    world_heal(world);
    for (uint32_t i = 0; i < world_slots(world); i++) {
        const struct world_node *node = &world->nodes[i];
        if (node->bytes_per_s != 0) {
            world_set_rate(world, i, 0);
        }
        if (node->skew_ms != node->true_skew_ms) {
            world_set_clock(world, i, 0);
        }
    }
    for (uint32_t i = 0; i < sim->faults.node_count; i++) {
        bool is_down = world_holders(world, i, NULL) == 0;
        bool is_seed = world->options.knows_few && i % (sim->faults.node_count / 2) == 0;
        if (is_down && (draw(sim, 100) < RESTART_SHARE_PCT || is_seed)) {
            world_start(world, i);
        }
    }
    world_note(world, "the weather stops");
}

/* Run until every node has noticed that its clock is right again. Returns after how long all nodes
 * agreed for good; CLOCKS_MS: they do not agree yet. */
static uint64_t settle_clocks(struct sim *sim)
{
    uint64_t since_ms = 0;
    bool agreed = false;
    for (uint32_t ms = 0; ms < CLOCKS_MS;) {
        if (!agreed || ms % AGREED_STABLE_MS == 0) {
            agreed = world_agrees(sim->world);
        }
        world_run(sim->world, AGREED_EVERY_MS);
        ms += AGREED_EVERY_MS;
        since_ms = agreed ? since_ms : ms;
        check_clocks(sim, ms);
    }
    return since_ms;
}

/* Run until everything is old enough to be evicted, then evict. All nodes must agree again. */
static bool settle_watermarks(struct world *world)
{
    uint64_t took_ms;
    if (world->options.worker_blocks == 0) {
        return true;
    }
    world_run(world, WORLD_SETTLED_MS);
    for (uint32_t i = 0; i < world_slots(world); i++) {
        world_sweep(world, i);
    }
    return world_check_converges(world, CONVERGE_MS, &took_ms);
}

/* Records with a lifetime have ended by now, so that only new ones show that they arrive. */
static bool check_new_records(struct sim *sim)
{
    struct records *records = sim->world->records;
    for (uint32_t i = 0; i < LAST_WRITERS; i++) {
        uint32_t node = (uint32_t)gv_prng_below(&sim->extra, sim->faults.node_count);
        records_write_each_kind(records, &sim->extra, node);
    }
    return records_check_lifetimes(records) && records_check(records, RECORDS_MS);
}

/* A link shows that its MTU is small only when it stalls, so a node may try all of them in turn. */
static bool check_shared(struct sim *sim)
{
    struct world *world = sim->world;
    bool may_stall = (sim->faults.enabled & SIM_FAULT_MTU) != 0;
    uint64_t stalls_ms = may_stall ? (uint64_t)sim->faults.node_count * GV_STUCK_SESSION_MS : 0;
    uint64_t took_ms;
    return world_check_converges(world, SPREAD_MS + stalls_ms, &took_ms) &&
           (world->records == NULL || records_check(world->records, RECORDS_MS + stalls_ms));
}

static uint64_t count_suspicions(const struct world *world)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        count += world_counters(world, i).suspicions;
    }
    return count;
}

/* Loss and stalls come by surprise, and a mesh that relays probes members without a session. */
static bool check_no_suspicion(struct sim *sim)
{
    struct world *world = sim->world;
    if ((sim->faults.enabled & (SIM_FAULT_LOSSY | SIM_FAULT_MTU)) != 0 ||
        sim->faults.node_count > GV_DIRECT_MEMBERS_MAX) {
        return true;
    }
    uint64_t before = count_suspicions(world);
    world_run(world, CALM_MS);
    if (count_suspicions(world) != before) {
        world_fail(world, "nodes go on suspecting each other, although no path changes");
    }
    return world->wrong[0] == '\0';
}

/* Nodes that are connected, however indirectly or slowly, share all their state and go on doing so,
 * and none of them is declared dead. */
static bool check_connected(struct sim *sim, uint64_t within_ms)
{
    struct world *world = sim->world;
    struct gv_prng *prng = &sim->faults.lasting_prng;
    paths_connect_all(world);
    world_note(world, "the faults of the paths stay");
    for (uint32_t ms = SPREAD_MS; ms < within_ms && !world_agrees(world); ms += AGREED_STABLE_MS) {
        paths_renew(world);
        check_clocks(sim, ms);
        world_run(world, AGREED_STABLE_MS);
    }
    bool good = check_shared(sim);
    for (uint64_t end_us = world->now_us + WATCHED_MS * 1000; good && world->now_us < end_us;) {
        uint64_t next_us = world->now_us + WRITE_EVERY_MS * 1000;
        uint32_t node = (uint32_t)gv_prng_below(prng, sim->faults.node_count);
        for (uint32_t worker = 0; worker < 4; worker++) { /* together they exceed any small MTU */
            (void)world_publish(world, node, worker, 64);
        }
        if (world->records != NULL) {
            records_write_each_kind(world->records, prng, node);
        }
        good = check_shared(sim);
        world_run_until(world, next_us);
    }
    good = good && check_no_suspicion(sim);
    paths_mend(world);
    return good;
}

static void check_invariants(struct sim *sim, struct sim_result *result)
{
    struct world *world = sim->world;
    uint64_t within_ms = CONVERGE_MS;
    if (world->links_were_slow) {
        within_ms = CONVERGE_LIVE_MS; /* a slow node may stop in the middle of a snapshot */
    }
    uint64_t clocks_ms = 0, more_ms = 0;
    if (world->clocks_were_wrong) {
        clocks_ms = settle_clocks(sim);
        within_ms = CONVERGE_LIVE_MS;
    }
    bool good = !paths_are_faulty(world) ||
                check_connected(sim, within_ms > DETOURS_MS ? within_ms : DETOURS_MS);
    good = good && world_check_converges(world, within_ms, &more_ms);
    result->converged_ms = clocks_ms + more_ms;
    good = good && (world->records == NULL || records_check(world->records, RECORDS_MS));
    good = good && world_check_no_gap(world) && world_check_no_resurrection(world) &&
           world_check_watermarks(world) && world_check_replay(world);
    good = good && settle_watermarks(world) && world_check_caps(world) &&
           world_check_watermarks(world);
    good = good && world_check_quiet(world, QUIET_MS);
    if (good && world->records != NULL) {
        good = check_new_records(sim);
    }
    result->failed = !good || world->wrong[0] != '\0';
}

static void report(struct world *world, struct sim_result *result)
{
    result->hash = world->hash;
    result->operations = world->operation_count;
    result->deaths_false = world->false_deaths;
    result->events = world->queue.order;
    result->visible_p50_us = gv_hist_quantile(&world->visible_us, 0.5);
    result->visible_p99_us = gv_hist_quantile(&world->visible_us, 0.99);
    for (uint32_t i = 0; i < world_slots(world); i++) {
        result->repaired += world_counters(world, i).operations_mended;
    }
    memcpy(result->wrong, world->wrong, sizeof result->wrong);
    uint64_t lines = world->line_count < WORLD_TRACE_LINES ? world->line_count : WORLD_TRACE_LINES;
    for (uint64_t i = 0; i < lines; i++) {
        memcpy(result->tail[i], world->lines[(world->line_count - lines + i) % WORLD_TRACE_LINES],
               WORLD_LINE_BYTES);
    }
    result->tail_count = (uint32_t)lines;
}

static void run_operations(struct sim *sim, const struct sim_options *options)
{
    world_start_all(sim->world);
    world_run(sim->world, options->pauses ? UNDISTURBED_MS : 500);
    for (uint32_t ms = 0; ms < options->seconds * 1000; ms += STEP_MS) {
        if (!options->pauses || ms % PAUSES_OPERATION_MS == 0) {
            operate(sim);
        }
        if (options->pauses) {
            pause_some(sim);
        } else if ((sim->faults.enabled & SIM_FAULTS) != 0 && draw(sim, FAULT_ONE_IN) == 0) {
            faults_inject(&sim->faults);
        }
        change_lasting_faults(sim);
        if (ms % 1000 == 0) {
            world_renew_blocks(sim->world);
        }
        world_run(sim->world, STEP_MS);
        check_clocks(sim, ms);
    }
    end_faults(sim);
}

void sim_run(const struct sim_options *options, uint64_t seed, struct sim_result *result)
{
    struct sim sim = {0};
    memset(result, 0, sizeof *result);
    result->seed = seed;
    sim.world = make_world(options, &sim, seed);
    if (sim.world == NULL) {
        abort();
    }
    result->nodes = sim.faults.node_count;
    uint64_t change_count = 0;
    if (options->lists) {
        change_count = list_changes_run(&sim.faults, options->seconds);
    } else {
        run_operations(&sim, options);
    }
    check_invariants(&sim, result);
    memcpy(result->injected, sim.faults.injected, sizeof result->injected);
    report(sim.world, result);
    result->operations += change_count;
    world_free(sim.world);
}

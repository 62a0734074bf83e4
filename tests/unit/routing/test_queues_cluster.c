/*
 * The queues of 2 to 8 nodes, drawn from seeds. Their notices are delayed, lost, reordered and
 * mixed with nonsense, and their clocks differ and step. Throughout:
 *
 *   - a request that is first has been woken since it last saw that it was not;
 *   - the nodes never all wait for each other for longer than a notice can be old.
 *
 * With even seeds, requests have TTFT targets. With every fourth, one node is of an older version.
 *
 * When the faults are over, every request goes. A flood goes on meanwhile, so that takes ageing.
 */
#include "queues_fixture.h"

#include "grapevine/base/prng.h"

#define SEEDS        28u
#define NODES_MAX    8u
#define WAITERS      6u /* at each node; the last one floods */
#define FLIGHTS_MAX  2048u
#define STEP_MS      50u
#define DELAY_MAX_MS 1000u
#define FAULTS_MS    80000u
#define JUMP_MS      200000u /* of a clock, at most */
/* Each of the others may need a turn of its own, for which it has to rise by four classes. */
#define DRAIN_MS ((uint64_t)WAITERS * NODES_MAX * 5 * GV_QUEUE_PERIOD_MS)

struct node {
    struct gv_queues *queues;
    int64_t skew_ms;
    struct waiter waiters[WAITERS];
};

struct flight {
    uint64_t at_ms;
    uint64_t sent_wall_ms; /* by the sender's clock */
    uint32_t from, to;
    struct gv_queue_notice notice;
};

static struct {
    struct gv_prng prng;
    struct node nodes[NODES_MAX];
    struct flight flights[FLIGHTS_MAX];
    uint32_t node_count, flight_count;
    uint64_t now_ms, delay_ms;
    uint64_t first_at_ms; /* when a request was last first, or none waited */
    double loss;
    bool has_faults, has_targets;
    uint32_t old_count; /* so many of the first nodes know no targets */
} cluster;

static bool happens(double chance)
{
    return gv_prng_unit(&cluster.prng) < chance;
}

static uint64_t below(uint64_t bound)
{
    return gv_prng_below(&cluster.prng, bound);
}

static uint64_t wall_at(const struct node *node)
{
    return (uint64_t)((int64_t)(START_MS + cluster.now_ms) + node->skew_ms);
}

static void post(void *owner, const struct gv_queue_notice *notice)
{
    uint32_t from = (uint32_t)((struct node *)owner - cluster.nodes);
    for (uint32_t to = 0; to < cluster.node_count; to++) {
        if (to != from && !(cluster.has_faults && happens(cluster.loss))) {
            GV_ASSERT_THAT_FATAL(cluster.flight_count, <, FLIGHTS_MAX);
            uint64_t at_ms = cluster.now_ms + (cluster.has_faults ? below(cluster.delay_ms) : 0);
            cluster.flights[cluster.flight_count++] =
                (struct flight){at_ms, wall_at(owner), from, to, *notice};
        }
    }
}

/* The mesh sends ages, and dates them by the receiver's clock. */
static void date_anew(uint64_t *at_ms, const struct flight *flight)
{
    uint64_t age_ms = flight->sent_wall_ms > *at_ms ? flight->sent_wall_ms - *at_ms : 0;
    *at_ms = *at_ms > 0 ? wall_at(&cluster.nodes[flight->to]) - age_ms : 0;
}

static void deliver(void)
{
    for (uint32_t i = 0; i < cluster.flight_count;) {
        struct flight *flight = &cluster.flights[i];
        if (flight->at_ms > cluster.now_ms) {
            i += 1;
            continue;
        }
        struct node *node = &cluster.nodes[flight->to];
        date_anew(&flight->notice.first_since_ms, flight);
        date_anew(&flight->notice.first_passed_ms, flight);
        for (uint32_t k = 0; k < flight->notice.flow_count; k++) {
            date_anew(&flight->notice.flows[k].released_ms, flight);
        }
        for (uint32_t k = 0; k < flight->notice.place_count; k++) {
            date_anew(&flight->notice.places[k].since_ms, flight);
        }
        if (flight->from < cluster.old_count || flight->to < cluster.old_count) {
            flight->notice.first_lane = GV_LANE_UNKNOWN;
        }
        gv_queues_apply_notice(node->queues, flight->from, &flight->notice, wall_at(node));
        memmove(flight, &cluster.flights[--cluster.flight_count], sizeof *flight);
    }
}

static uint64_t any_number(void)
{
    return happens(0.3) ? below(16) - 8 : gv_prng_next(&cluster.prng);
}

static void hear_nonsense(struct node *node)
{
    struct gv_queue_notice notice = {.key = KEY};
    notice.waiting[below(GV_PRIORITY_COUNT)] = (uint32_t)any_number();
    notice.first_flow = any_number();
    notice.first_since_ms = any_number();
    notice.first_passed_ms = any_number();
    notice.oldest_since_ms = any_number();
    notice.releases_per_hour = (uint32_t)any_number();
    notice.due_ms = any_number();
    notice.first_lane = (enum gv_lane)below(GV_LANE_COUNT);
    notice.first_target_ms = (uint32_t)any_number();
    notice.flow_count = (uint32_t)below(GV_NOTICE_FLOWS_MAX + 1);
    for (uint32_t i = 0; i < notice.flow_count; i++) {
        notice.flows[i].id = any_number();
        notice.flows[i].service = any_number();
        notice.flows[i].released_ms = any_number();
        notice.flows[i].bytes = any_number();
    }
    gv_queues_apply_notice(node->queues, below(NODES_MAX + 1), &notice, wall_at(node));
    cluster.first_at_ms = cluster.now_ms; /* it may hold everybody until it is stale */
}

static void cause_faults(struct node *node)
{
    if (happens(0.0005)) {
        hear_nonsense(node);
    }
    if (happens(0.0005)) {
        node->skew_ms += (int64_t)below(2 * JUMP_MS) - JUMP_MS;
        cluster.first_at_ms = cluster.now_ms;
    }
    if (happens(0.002)) {
        gv_queues_forget(node->queues, below(NODES_MAX));
    }
    if (happens(0.005)) {
        gv_queues_leave(node->queues, &node->waiters[below(WAITERS)].queued, wall_at(node));
    }
}

static void arrive(struct node *node, struct waiter *waiter, bool is_flood)
{
    uint32_t again_ms;
    uint64_t tenant = is_flood ? 9 : cluster.has_targets ? 8 + below(2) : below(4);
    *waiter = waiter_of(tenant, is_flood ? GV_PRIORITY_INTERACTIVE
                                         : (enum gv_priority)below(GV_PRIORITY_COUNT));
    waiter->queued.sender.weight = 1 + (double)tenant;
    waiter->queued.fingerprint =
        is_flood ? 0 : below(3); /* so some are retries of those that left */
    if (cluster.has_targets && node >= &cluster.nodes[cluster.old_count] &&
        (is_flood || happens(0.5))) {
        waiter->queued.sender.asked_ms =
            1 + (uint32_t)below(happens(0.2) ? GV_TTFT_TARGET_MAX_MS : 30000);
    }
    CU_ASSERT_EQUAL(gv_queues_hold(node->queues, KEY, &waiter->queued, GV_HOLD_MEMORY,
                                   wall_at(node), &again_ms),
                    GV_OK);
    struct gv_quote quote = quote_of(1000, happens(0.5));
    gv_queues_note_quote(node->queues, &waiter->queued, &quote);
}

/* Every request looks at its status. Returns how many wait, without the flood. */
static uint32_t look(struct node *node)
{
    uint32_t waiting = 0, firsts = 0;
    struct waiter *first = NULL;
    for (uint32_t i = 0; i < WAITERS; i++) {
        struct waiter *waiter = &node->waiters[i];
        bool is_flood = i == WAITERS - 1;
        if (!gv_queued_is_waiting(&waiter->queued) &&
            (is_flood || (cluster.has_faults && happens(0.02)))) {
            arrive(node, waiter, is_flood);
        }
    }
    for (uint32_t i = 0; i < WAITERS; i++) {
        struct waiter *waiter = &node->waiters[i];
        waiting += i < WAITERS - 1 && gv_queued_is_waiting(&waiter->queued);
        if (gv_queues_status(node->queues, KEY, &waiter->queued, wall_at(node)).position !=
            GV_POSITION_FIRST) {
            waiter->wake_count = 0;
            continue;
        }
        GV_ASSERT_THAT_FATAL(waiter->wake_count, >, 0);
        CU_ASSERT_EQUAL_FATAL(++firsts, 1);
        cluster.first_at_ms = cluster.now_ms;
        first = waiter;
    }
    if (first != NULL && happens(0.2)) {
        gv_queues_release(node->queues, &first->queued, &(struct gv_hold){.cost_ms = 0},
                          wall_at(node));
        gv_queues_charge(node->queues, KEY, &first->queued.sender, 1 + below(20000));
    }
    return waiting;
}

static uint32_t step(uint64_t ms)
{
    uint32_t waiting = 0;
    cluster.now_ms += ms;
    for (uint32_t i = 0; i < cluster.node_count; i++) {
        struct node *node = &cluster.nodes[i];
        if (cluster.has_faults) {
            cause_faults(node);
        }
        (void)gv_queues_tick(node->queues, wall_at(node), post, node);
    }
    deliver();
    for (uint32_t i = 0; i < cluster.node_count; i++) {
        waiting += look(&cluster.nodes[i]);
    }
    GV_ASSERT_THAT_FATAL(cluster.now_ms - cluster.first_at_ms, <=,
                         GV_NOTICE_STALE_MS + DELAY_MAX_MS + 2 * ms);
    return waiting;
}

static void run(uint64_t seed)
{
    gv_prng_init(&cluster.prng, seed);
    cluster.node_count = 2 + (uint32_t)(seed % (NODES_MAX - 1));
    cluster.has_targets = seed % 2 == 0;
    cluster.old_count = seed % 4 == 0;
    cluster.flight_count = 0;
    cluster.now_ms = 0;
    cluster.first_at_ms = 0;
    cluster.delay_ms = 1 + below(DELAY_MAX_MS);
    cluster.loss = gv_prng_unit(&cluster.prng) * 0.6;
    uint64_t skew_ms = seed % 3 == 0 ? 1 : seed % 3 == 1 ? 1000 : 100000;
    for (uint32_t i = 0; i < cluster.node_count; i++) {
        cluster.nodes[i] = (struct node){.skew_ms = (int64_t)below(skew_ms)};
        CU_ASSERT_EQUAL_FATAL(gv_queues_new(&cluster.nodes[i].queues), GV_OK);
    }
    for (cluster.has_faults = true; cluster.now_ms < FAULTS_MS;) {
        (void)step(STEP_MS);
    }
    for (cluster.has_faults = false; step(1000) > 0;) {
        GV_ASSERT_THAT_FATAL(cluster.now_ms, <, DRAIN_MS);
    }
    for (uint32_t i = 0; i < cluster.node_count; i++) {
        struct node *node = &cluster.nodes[i];
        gv_queues_leave(node->queues, &node->waiters[WAITERS - 1].queued, wall_at(node));
        gv_queues_free(node->queues);
    }
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_REQUEST), 0);
}

static void no_request_is_held_for_ever_whatever_notices_and_clocks_do(void)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run(seed);
    }
}

GV_SUITE("routing/queues_cluster",
         GV_CASE(no_request_is_held_for_ever_whatever_notices_and_clocks_do))

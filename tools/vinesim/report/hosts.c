/*
 * hosts.c - see hosts.h.
 *
 * This file stands for src/mesh: it lists the engine, calls the reconciler, and writes the records
 * that listed_workers.c and own_loads.c write there.
 */
#include "hosts.h"

#include "grapevine/gossip/worker_lists.h"

#include <stdlib.h>
#include <string.h>

#define KNOWN_WITHIN_MS 120000
#define CALM_MS         10000 /* after the start, in which needless sessions are closed */
#define POLL_MS         10000 /* the default of --load-monitor-interval */
#define IDLE_MS         POLL_MS
#define WARM_UP_MS      (HOSTS_REQUEST_MS + 1000)
#define BUSY_MS         4000
#define ORPHAN_MS       60000
#define PROMPT_BYTES    (HOSTS_REQUEST_BLOCKS * 256)

struct host {
    struct world *world;
    uint32_t index;
    uint32_t polls;
    uint32_t loads_known;        /* of other hosts, about their own engines */
    struct world_traffic before; /* when the present measurement began */
};

/* The requests of one node at one engine. */
struct pair {
    uint16_t in_flight, done;
    bool is_load_known; /* the node has the load that the engine's own host reports */
};

struct request {
    uint32_t node, worker;
    uint64_t ends_at_us;
};

struct fleet {
    struct hosts_options options;
    struct world *world; /* owned, as the next three */
    struct host *hosts;
    struct pair *pairs;
    struct request *requests; /* in the order of their start */
    size_t started, ended;
};

static struct pair *pair_of(const struct fleet *fleet, uint32_t node, uint32_t worker)
{
    return &fleet->pairs[(size_t)node * fleet->options.count + worker];
}

/* ---- what a host does ---- */

static void write_worker(void *owner, const char *url)
{
    struct host *host = owner;
    Mesh__Worker worker = MESH__WORKER__INIT;
    worker.runtime = gv_record_text("vllm");
    worker.bootstrap_port = -1;
    worker.cost = 1;
    worker.listed_as = 1;
    struct gv_shared_record record = {
        .kind = GV_KIND_WORKER, .key = gv_slice_text(url), .worker = &worker};
    if (gv_gossip_put_shared(host->world->nodes[host->index].engine, &record,
                             world_now(host->world, host->index)) != GV_OK) {
        world_fail(host->world, "the record of %s could not be written", url);
    }
}

static void remove_worker(void *owner, const char *url, bool is_orphan, uint32_t silent_sources)
{
    struct host *host = owner;
    (void)is_orphan, (void)silent_sources;
    world_fail(host->world, "%s removes %s, which is listed", host->world->nodes[host->index].name,
               url);
}

static void reconcile(struct host *host)
{
    const struct gv_reconciler_actions actions = {
        .owner = host, .settle_ms = ORPHAN_MS, .write = write_worker, .remove = remove_worker};
    gv_gossip_reconcile(host->world->nodes[host->index].engine, &actions,
                        world_now(host->world, host->index));
    world_settle(host->world, host->index);
}

static void put_load(struct fleet *fleet, uint32_t node, uint32_t worker)
{
    const struct pair *pair = pair_of(fleet, node, worker);
    Mesh__Load load = MESH__LOAD__INIT;
    Mesh__EngineReport report = MESH__ENGINE_REPORT__INIT;
    Mesh__DecodeTimes decode = MESH__DECODE_TIMES__INIT;
    load.requests = pair->in_flight;
    load.queued_bytes = load.kv_bytes = (uint64_t)pair->in_flight * PROMPT_BYTES;
    load.prompt_bytes = load.prefill_bytes = (uint64_t)pair->done * PROMPT_BYTES;
    load.prompt_tokens = load.prompt_bytes / 4;
    load.prefill_us = decode.us = (uint64_t)pair->done * HOSTS_REQUEST_MS * 500;
    decode.responses = pair->done;
    decode.tokens = (uint64_t)pair->done * 200;
    load.decode = pair->done > 0 ? &decode : NULL;
    report.serial = fleet->hosts[node].polls % 128;
    report.has_usage = true;
    report.progress = report.prefilled_tokens = report.generated_tokens = report.queried_tokens = 1;
    load.report = node == worker ? &report : NULL;
    struct gv_node_record record = {
        .kind = GV_KIND_LOAD, .key = gv_slice_text(world_worker_url(worker)), .load = &load};
    gv_gossip_put_own(fleet->world->nodes[node].engine, &record, world_now(fleet->world, node));
    world_settle(fleet->world, node);
}

static void on_load(void *owner, uint32_t node, uint32_t about, uint32_t worker,
                    const Mesh__Load *load)
{
    struct fleet *fleet = owner;
    if (about == worker) {
        struct pair *pair = pair_of(fleet, node, worker);
        fleet->hosts[node].loads_known -= pair->is_load_known;
        pair->is_load_known = load->report != NULL;
        fleet->hosts[node].loads_known += pair->is_load_known;
    }
}

static void start_host(struct fleet *fleet, uint32_t i)
{
    struct world *world = fleet->world;
    struct gv_gossip_seed seed = {.addr = world->nodes[0].addr};
    fleet->hosts[i] = (struct host){.world = world, .index = i};
    world_start(world, i);
    struct gv_gossip *engine = world->nodes[i].engine;
    gv_gossip_seeds(engine, &seed, 1, world_now(world, i));
    world_settle(world, i);
    if (gv_gossip_list_worker(engine, gv_slice_text(world_worker_url(i)), 1) != GV_OK) {
        abort();
    }
    gv_gossip_publish_list(engine, 0);
    reconcile(&fleet->hosts[i]);
    put_load(fleet, i, i);
}

static void start_request(struct fleet *fleet)
{
    struct world *world = fleet->world;
    struct request *request = &fleet->requests[fleet->started++];
    uint64_t chain[HOSTS_REQUEST_BLOCKS];
    struct gv_operation operation;
    request->node = (uint32_t)gv_prng_below(&world->prng, fleet->options.count);
    request->worker = (uint32_t)gv_prng_below(&world->prng, fleet->options.count);
    request->ends_at_us = world->now_us + HOSTS_REQUEST_MS * 1000;
    for (uint32_t at = 0; at < HOSTS_REQUEST_BLOCKS; at++) {
        chain[at] = gv_prng_next(&world->prng);
    }
    if (!gv_tries_record(world->nodes[request->node].tries, "regular::llama", chain,
                         HOSTS_REQUEST_BLOCKS, request->worker,
                         world_now(world, request->node).wall_ms, &operation)) {
        world_fail(world, "%s has no room for a prompt", world->nodes[request->node].name);
        return;
    }
    world_publish_operation(world, request->node, &operation);
    pair_of(fleet, request->node, request->worker)->in_flight += 1;
    put_load(fleet, request->node, request->worker);
}

static void end_requests(struct fleet *fleet)
{
    for (; fleet->ended < fleet->started &&
           fleet->requests[fleet->ended].ends_at_us <= fleet->world->now_us;
         fleet->ended++) {
        const struct request *request = &fleet->requests[fleet->ended];
        struct pair *pair = pair_of(fleet, request->node, request->worker);
        pair->in_flight -= 1;
        pair->done += 1;
        put_load(fleet, request->node, request->worker);
    }
}

/* The hosts take their turns at different times. */
static void pass_time(struct fleet *fleet, uint64_t ms, uint32_t requests_per_s)
{
    uint32_t count = fleet->options.count;
    size_t first = fleet->started;
    for (uint64_t passed_ms = 1; passed_ms <= ms; passed_ms++) {
        world_run(fleet->world, 1);
        uint64_t now_ms = fleet->world->now_us / 1000;
        for (uint32_t i = 0; i < count; i++) {
            if ((now_ms + i) % GV_RECONCILE_EVERY_MS == 0) {
                reconcile(&fleet->hosts[i]);
            }
            if (now_ms % POLL_MS == (uint64_t)i * POLL_MS / count) {
                fleet->hosts[i].polls += 1;
                put_load(fleet, i, i);
            }
        }
        end_requests(fleet);
        while (fleet->started - first < passed_ms * requests_per_s / 1000) {
            start_request(fleet);
        }
    }
}

/* ---- measuring ---- */

static bool knows_all(const struct fleet *fleet, uint32_t i)
{
    const struct gv_gossip *engine = fleet->world->nodes[i].engine;
    uint32_t count = fleet->options.count;
    bool knows = gv_gossip_is_ready(engine) && gv_gossip_active(engine) == count &&
                 fleet->hosts[i].loads_known == count - 1;
    for (uint32_t worker = 0; knows && worker < count; worker++) {
        /* Only a node whose list is missing may list a worker that does not exist. */
        knows =
            gv_gossip_find_engine(engine, gv_slice_text(world_worker_url(worker))) != NULL &&
            !gv_gossip_may_list(engine, fleet->world->nodes[worker].name, gv_slice_text("none"));
    }
    return knows;
}

static bool all_know_all(const struct fleet *fleet)
{
    for (uint32_t i = 0; i < fleet->options.count; i++) {
        if (fleet->hosts[i].loads_known != fleet->options.count - 1) {
            return false; /* this is much cheaper than the rest */
        }
    }
    for (uint32_t i = 0; i < fleet->options.count; i++) {
        if (!knows_all(fleet, i)) {
            return false;
        }
    }
    return true;
}

static void add_sample(struct hosts_spread *spread, double value, uint32_t count)
{
    spread->mean += value / count;
    spread->most = value > spread->most ? value : spread->most;
}

/* The traffic since the last call, divided by `seconds`. */
static struct hosts_traffic take_traffic(struct fleet *fleet, double seconds)
{
    struct hosts_traffic traffic = {{0, 0}, {0, 0}};
    for (uint32_t i = 0; i < fleet->options.count; i++) {
        struct world_traffic now = fleet->world->nodes[i].sent, before = fleet->hosts[i].before;
        uint64_t messages = now.messages - before.messages, packets = now.packets - before.packets;
        uint64_t bytes = now.bytes - before.bytes + messages * WORLD_MESSAGE_OVERHEAD_BYTES +
                         packets * WORLD_PACKET_OVERHEAD_BYTES;
        add_sample(&traffic.bytes, (double)bytes / seconds, fleet->options.count);
        add_sample(&traffic.messages, (double)(messages + packets) / seconds, fleet->options.count);
        fleet->hosts[i].before = now;
    }
    return traffic;
}

static struct hosts_spread count_links(const struct world *world)
{
    struct hosts_spread spread = {0, 0};
    uint32_t links[WORLD_NODES_MAX] = {0};
    for (size_t at = 0; at < world->connection_count * 2; at++) {
        const struct world_pipe *end = &world->connections[at / 2].end[at % 2];
        links[end->node] += end->open;
    }
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        add_sample(&spread, links[i], world->options.node_count);
    }
    return spread;
}

static void measure_start(struct fleet *fleet, struct hosts_result *result)
{
    for (uint32_t i = 0; i < fleet->options.count; i++) {
        start_host(fleet, i);
    }
    for (; !all_know_all(fleet) && result->known_ms < KNOWN_WITHIN_MS; result->known_ms += 10) {
        pass_time(fleet, 10, 0);
    }
    pass_time(fleet, CALM_MS, 0);
    result->start = take_traffic(fleet, 1);
}

static void measure_traffic(struct fleet *fleet, struct hosts_result *result)
{
    struct world *world = fleet->world;
    pass_time(fleet, IDLE_MS, 0);
    result->idle = take_traffic(fleet, IDLE_MS / 1000.0);
    result->links = count_links(world);
    pass_time(fleet, WARM_UP_MS, fleet->options.requests_per_s);
    (void)take_traffic(fleet, 1);
    pass_time(fleet, BUSY_MS, fleet->options.requests_per_s);
    result->busy = take_traffic(fleet, BUSY_MS / 1000.0);
    pass_time(fleet, WARM_UP_MS, 0);
    result->visible_p99_us = gv_hist_quantile(&world->visible_us, 0.99);
    if (world->visible_us.count != fleet->started) {
        world_fail(world, "only %llu of %zu prompts have reached all nodes",
                   (unsigned long long)world->visible_us.count, fleet->started);
    }
}

void hosts_measure(const struct hosts_options *options, struct hosts_result *result)
{
    struct fleet fleet = {.options = *options};
    const struct world_workload workload = {.owner = &fleet,
                                            .worker_count = options->count,
                                            .limits = {.max_bytes = WORLD_TRIES_BYTES,
                                                       .max_keys = 1,
                                                       .worker_blocks = 1000000,
                                                       .max_ahead_s = WORLD_AHEAD_MS / 1000},
                                            .load_changed = on_load};
    size_t requests = (size_t)options->requests_per_s * (WARM_UP_MS + BUSY_MS) / 1000;
    fleet.world = world_new(&(struct world_options){.node_count = options->count,
                                                    .seed = options->seed,
                                                    .loss = options->loss,
                                                    .gets_no_seeds = true,
                                                    .workload = &workload});
    fleet.hosts = calloc(options->count, sizeof *fleet.hosts);
    fleet.pairs = calloc((size_t)options->count * options->count, sizeof *fleet.pairs);
    fleet.requests = calloc(requests + 1, sizeof *fleet.requests);
    if (fleet.world == NULL || fleet.hosts == NULL || fleet.pairs == NULL ||
        fleet.requests == NULL) {
        abort();
    }
    *result = (struct hosts_result){0};
    measure_start(&fleet, result);
    if (all_know_all(&fleet)) {
        measure_traffic(&fleet, result);
    }
    if (!all_know_all(&fleet)) {
        world_fail(fleet.world, "some node lacks a member, a worker or a load");
    }
    for (uint32_t i = 0; i < options->count; i++) {
        result->suspicions += world_counters(fleet.world, i).suspicions;
    }
    memcpy(result->wrong, fleet.world->wrong, sizeof result->wrong);
    world_free(fleet.world);
    free(fleet.hosts);
    free(fleet.pairs);
    free(fleet.requests);
}

static void print_traffic(const char *title, const char *per, struct hosts_traffic traffic)
{
    printf("%-22s%.1f (%.1f) kB%s in %.0f (%.0f) messages%s\n", title, traffic.bytes.mean / 1000,
           traffic.bytes.most / 1000, per, traffic.messages.mean, traffic.messages.most, per);
}

bool hosts_print(const struct hosts_options *options)
{
    struct hosts_result result;
    hosts_measure(options, &result);
    printf("%u hosts, one way 0.2 ms + exp(0.8 ms), loss %.1f %%, seed %llu, virtual time\n"
           "traffic is what a node sends, with headers: the mean, and (the busiest node)\n",
           options->count, options->loss * 100, (unsigned long long)options->seed);
    printf("all know all after    %llu ms\n", (unsigned long long)result.known_ms);
    printf("links per node        %.1f (%.0f)\n", result.links.mean, result.links.most);
    print_traffic("the start", "", result.start);
    print_traffic("idle", "/s", result.idle);
    print_traffic("busy", "/s", result.busy);
    printf("busy means            %u requests/s in all, of %u new blocks and %u ms\n",
           options->requests_per_s, HOSTS_REQUEST_BLOCKS, HOSTS_REQUEST_MS);
    printf("prefix known to all   p99 %.1f ms\n", (double)result.visible_p99_us / 1000);
    printf("suspicions            %llu\n", (unsigned long long)result.suspicions);
    if (result.wrong[0] != '\0') {
        printf("  WRONG: %s\n", result.wrong);
    }
    return result.wrong[0] == '\0';
}

/*
 * main.c - vinesim: runs many nodes of the mesh in one process, in virtual time and with random
 * faults, and checks that they agree afterwards. One seed is one run.
 */
#include "common/flags.h"
#include "golden.h"
#include "jobs.h"
#include "report/hosts.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct arguments given = {.sim = {.loss = -1, .faults = SIM_ALL},
                                 .first = 1,
                                 .last = 1,
                                 .jobs = 1,
                                 .requests_per_s = 1000};

static bool read_u64(const char *text, uint64_t least, uint64_t most, uint64_t *value)
{
    char *end;
    errno = 0;
    unsigned long long got = strtoull(text, &end, 10);
    if (errno != 0 || end == text || *end != '\0' || text[0] == '-' || got < least || got > most) {
        return false;
    }
    *value = got;
    return true;
}

static bool read_range(const char *text, uint64_t *first, uint64_t *last)
{
    char left[32];
    const char *dots = strstr(text, "..");
    if (dots == NULL || (size_t)(dots - text) >= sizeof left) {
        return false;
    }
    memcpy(left, text, (size_t)(dots - text));
    left[dots - text] = '\0';
    return read_u64(left, 0, UINT64_MAX - 1, first) &&
           read_u64(dots + 2, *first, UINT64_MAX - 1, last);
}

static bool read_seed(char *text)
{
    bool good = read_u64(text, 0, UINT64_MAX - 1, &given.first);
    given.last = given.first;
    return good;
}

static bool read_seeds(char *text)
{
    return read_range(text, &given.first, &given.last);
}

/* "16" or "3..64". */
static bool read_nodes(char *text)
{
    uint64_t least = 0, most = 0;
    bool is_range = strstr(text, "..") != NULL;
    bool good =
        is_range ? read_range(text, &least, &most) : read_u64(text, 2, WORLD_NODES_MAX, &most);
    given.sim.node_least = (uint32_t)least;
    given.sim.node_count = (uint32_t)most;
    return good && (!is_range || least >= 2) && most <= WORLD_NODES_MAX;
}

static bool read_faults(char *text)
{
    return faults_parse(text, &given.sim.faults);
}

static bool read_detector(char *text)
{
    bool good = detector_parse(text, &given.detector);
    given.sim.detector = detector_parameters(given.detector);
    return good;
}

static const struct flag flags[] = {
    {"--seed S", "run one seed (default 1)", .read = read_seed, .takes = "a number"},
    {"--seeds A..B", "run the seeds A to B", .read = read_seeds,
     .takes = "A..B, two numbers, the first not above"},
    {"--nodes N", "nodes, 2 to 1000; or a range such as 3..64, from the seed (default: 3..8)",
     .read = read_nodes, .takes = "2 to 1000, or a range such as 3..64"},
    {"--seconds V", "virtual seconds of weather (default 20)", .u32 = &given.sim.seconds, .min = 1,
     .max = 86400},
    {"--loss P", "share of datagrams lost, 0 to 0.5 (default: 0 to 0.1, from the seed)",
     .real = &given.sim.loss, .max = 0.5},
    {"--faults LIST",
     "all (default), none, or some of cut, partition, oneway, crash, restart, pause, duplicate, "
     "evict, overrun, corrupt, hostile, slow, clock, disk, twin; of those that last while the "
     "nodes must agree: pair, lossy, notcp, noudp, mtu, nat, delay, reuse; and besides: records "
     "(records "
     "of all kinds change), few (a node may know two seeds only), mixed (each run has some of the "
     "faults, a quarter of them no loss)",
     .text = &given.faults, .read = read_faults, .takes = "all, none, or names between commas"},
    {"--pauses",
     "instead of faults: at any moment 1 % of the nodes stand still for 2 s; any death fails the "
     "run (defaults: 16 nodes, 3600 seconds, loss 0.05)",
     .on = &given.sim.pauses},
    {"--lists",
     "instead of operations: single nodes change their lists of workers, amid restarts and "
     "partitions; a listed worker must stay, and any other must go",
     .on = &given.sim.lists},
    {"--jobs N", "processes (default 1)", .u32 = &given.jobs, .min = 1, .max = JOBS_MAX},
    {"--repeat", "run each seed twice: the two runs must be the same, byte for byte",
     .on = &given.repeat},
    {"--trace FILE", "write the trace of the run (one seed, one job)", .text = &given.trace},
    {"--detector NAME", "ours (default), plain (SWIM without Lifeguard) or memberlist",
     .read = read_detector, .takes = "ours, plain or memberlist"},
    {"--report", "measure instead: visibility, copies, detection, healing, idle traffic",
     .on = &given.report},
    {"--long", "--report with the rows that take minutes: a day of pauses", .on = &given.is_long},
    {"--hosts N", "measure instead: N hosts, each with a node and an engine, start at once",
     .u32 = &given.hosts, .min = 2, .max = WORLD_NODES_MAX},
    {"--rate R", "requests per second of all --hosts together (default 1000)",
     .u32 = &given.requests_per_s, .min = 1, .max = 10000},
    {"--golden DIR", "tell the short stories and write their traces to DIR (tests/sim/golden)",
     .text = &given.golden},
    {.name = "",
     .help = "Exits 0 when every seed held, 1 when one failed, 2 when the command line makes no "
             "sense."},
    {.name = NULL}};

/* ---- running -----------------------------------------------------------------------------------
 */

static int run(struct arguments *arguments)
{
    struct tally tally = {0};
    gv_hist_init(&tally.converged);
    tally.slowest[0].seed = arguments->first;
    if (arguments->trace != NULL) {
        arguments->sim.trace = fopen(arguments->trace, "w");
        if (arguments->sim.trace == NULL) {
            flags_refuse("--trace takes a file that can be written: %s", strerror(errno));
        }
    }
    bool whole = true;
    if (arguments->trace == NULL) {
        whole = jobs_run(arguments, &tally);
    } else {
        struct sim_result result;
        jobs_run_seed(arguments, arguments->first, &result);
        tally_add(arguments, &tally, &result);
    }
    if (arguments->sim.trace != NULL) {
        (void)fclose(arguments->sim.trace);
    }
    if (isatty(STDERR_FILENO)) {
        (void)fprintf(stderr, "\r%*s\r", 60, "");
    }
    if (!whole) {
        printf("vinesim: a job ended early\n");
        return 1;
    }
    tally_print(&tally);
    return tally.failed == 0 && tally.done > 0 ? 0 : 1;
}

/* Defaults that depend on other options. */
static void set_defaults(struct sim_options *sim)
{
    if (sim->seconds == 0) {
        sim->seconds = sim->pauses ? 3600 : 20;
    }
    if (sim->pauses) {
        sim->node_count = sim->node_count == 0 ? 16 : sim->node_count;
        sim->loss = sim->loss < 0 ? 0.05 : sim->loss;
    }
}

int main(int argc, char **argv)
{
    (void)argc;
    flags_read("vinesim",
               "runs the mesh in virtual time, and checks that it agrees again after any weather",
               flags, argv);
    if (given.trace != NULL && (given.jobs > 1 || given.first != given.last)) {
        flags_refuse("--trace takes one seed and one job");
    }
    if (given.golden != NULL) {
        return golden_write_all(given.golden) ? 0 : 1;
    }
    if (given.hosts != 0) {
        struct hosts_options hosts = {.count = given.hosts,
                                      .requests_per_s = given.requests_per_s,
                                      .seed = given.first,
                                      .loss = given.sim.loss < 0 ? 0 : given.sim.loss};
        return hosts_print(&hosts) ? 0 : 1;
    }
    if (given.report || given.is_long) {
        struct measure measure = {.nodes = given.sim.node_count,
                                  .loss = given.sim.loss,
                                  .seed = given.first,
                                  .detector = given.sim.detector,
                                  .is_long = given.is_long};
        measure.nodes = measure.nodes == 0 ? 16 : measure.nodes;
        measure.loss = measure.loss < 0 ? 0 : measure.loss;
        return measure_print(&measure) ? 0 : 1;
    }
    set_defaults(&given.sim);
    return run(&given);
}

/*
 * bench_tries - how writers slow down matches, and memory use at the memory limit.
 *
 *     bench_tries readers [seconds]
 *     bench_tries churn MINUTES CAP_MIB
 *     bench_tries slices [PROMPTS]
 *
 * readers: one thread matches long prompts that stay held, 598,000 blocks in total. In turns of 100
 * ms the other threads pause, or write as fast as they can: they extend and branch these prompts
 * for other workers, and evict. The output has a line of quantiles for each: idle and busy. The
 * line "clock" is the time between two reads of the clock in a thread that does nothing else:
 * pauses above 50 us there are caused by the machine.
 *
 * churn: conversations at full rate against a memory limit, so that eviction never pauses. The
 * budget is compared with the limit after every operation. A line every ten seconds has bytes,
 * entries and resident memory.
 *
 * slices: for how long does housekeeping keep a core from other work? PROMPTS (100,000) prompts of
 * 2 KB and then of 64 KB are recorded at 10,000 a second of simulated time, for four workers, with
 * a sweep every 50 ms; then the node is idle for 30 seconds. A line for each kind of call has the
 * CPU time of the longest ones in microseconds.
 */
#include "bench.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#define KEY         "regular::m"
#define BLOCKS_MAX  8192u
#define READERS     16u /* workers that hold the prompts */
#define TURN_NS     UINT64_C(100000000)
#define SAMPLES_MAX 8000000u
#define WRITERS_MAX 8

struct prompt {
    uint64_t *chain;
    uint32_t count;
};

static struct prompt prompts[AGENT_SESSIONS * AGENT_TURNS];
static uint32_t prompt_count;
static struct gv_tries *tries;
static _Atomic bool is_busy, is_over;
static _Atomic uint64_t written_blocks, written;

static void record(const uint64_t *chain, uint32_t count, uint32_t session)
{
    struct gv_operation op;
    struct prompt *prompt = &prompts[prompt_count++];
    prompt->chain = allocate(count, sizeof *chain);
    memcpy(prompt->chain, chain, count * sizeof *chain);
    prompt->count = count;
    gv_tries_record(tries, KEY, chain, count, session % READERS, WALL_MS, &op);
}

/* ---- readers ---- */

struct samples {
    uint64_t *ns;
    uint32_t count;
    uint64_t over_50us;
    uint64_t whole_ns; /* duration of all turns */
};

static void keep(struct samples *samples, uint64_t ns)
{
    if (samples->count < SAMPLES_MAX) {
        samples->ns[samples->count++] = ns;
    }
    samples->over_50us += ns > 50000 ? 1 : 0;
}

static void *write_main(void *argument)
{
    static _Atomic uint64_t steps;
    struct gv_prng prng;
    gv_prng_init(&prng, 100 + *(const uint32_t *)argument);
    uint64_t *chain = allocate(BLOCKS_MAX, sizeof *chain);
    while (!is_over) {
        if (!is_busy) {
            struct timespec nap = {.tv_nsec = 1000000};
            nanosleep(&nap, NULL);
            continue;
        }
        const struct prompt *prompt = &prompts[gv_prng_below(&prng, prompt_count)];
        uint32_t count = prompt->count;
        count -= gv_prng_below(&prng, 2) ? (uint32_t)gv_prng_below(&prng, count) : 0;
        uint32_t more = 1 + (uint32_t)gv_prng_below(&prng, 200);
        memcpy(chain, prompt->chain, count * sizeof *chain);
        for (uint32_t i = 0; i < more && count < BLOCKS_MAX; i++) {
            chain[count++] = gv_prng_next(&prng) | 1;
        }
        struct gv_operation op;
        struct gv_operation ops[16];
        uint64_t step = atomic_fetch_add(&steps, 1);
        uint64_t wall = WALL_MS + step * 10; /* 100 prompts per second of simulated time */
        gv_tries_record(tries, KEY, chain, count, READERS + (uint32_t)gv_prng_below(&prng, READERS),
                        wall, &op);
        if (step % 100 == 99) {
            gv_tries_sweep(tries, wall, ops, 16);
        }
        written_blocks += more;
        written += 1;
    }
    free(chain);
    return NULL;
}

/* Only read the clock: how long does the system interrupt this thread? */
static void read_clock(struct samples *control, uint64_t until)
{
    for (uint64_t before = clock_ns(); before < until;) {
        uint64_t after = clock_ns();
        keep(control, after - before);
        before = after;
    }
}

static void match_until(struct samples *samples, struct gv_prng *prng, uint64_t until)
{
    static uint64_t asked[BLOCKS_MAX];
    uint32_t workers[READERS];
    uint32_t depths[READERS];
    for (uint32_t i = 0; i < READERS; i++) {
        workers[i] = i;
    }
    while (clock_ns() < until) {
        const struct prompt *prompt = &prompts[gv_prng_below(prng, prompt_count)];
        memcpy(asked, prompt->chain, prompt->count * sizeof *asked);
        uint64_t began = clock_ns();
        gv_tries_match(tries, KEY, asked, prompt->count, workers, READERS, depths);
        keep(samples, clock_ns() - began);
        uint32_t deepest = 0;
        for (uint32_t i = 0; i < READERS; i++) {
            deepest = depths[i] > deepest ? depths[i] : deepest;
        }
        demand(deepest == prompt->count, "a prompt that is held was not found");
    }
}

static void print_quantiles(const char *name, struct samples *samples)
{
    struct quantiles ns = quantiles_of(samples->ns, samples->count);
    printf("%s count %u p50 %" PRIu64 " p99 %" PRIu64 " p999 %" PRIu64 " worst %" PRIu64
           " over50us_per_s %.1f\n",
           name, samples->count, ns.p50, ns.p99, ns.p999, ns.worst,
           1e9 * (double)samples->over_50us / (double)samples->whole_ns);
}

static int readers(double seconds)
{
    struct samples samples[3];
    pthread_t threads[WRITERS_MAX];
    uint32_t numbers[WRITERS_MAX];
    struct gv_prng prng;
    long cores = sysconf(_SC_NPROCESSORS_ONLN);
    uint32_t writers = cores > 1 ? (uint32_t)cores - 1 : 1;
    writers = writers < WRITERS_MAX ? writers : WRITERS_MAX;
    for (int i = 0; i < 3; i++) {
        samples[i] = (struct samples){.ns = allocate(SAMPLES_MAX, sizeof(uint64_t))};
        memset(samples[i].ns, 0, SAMPLES_MAX * sizeof(uint64_t)); /* no page faults later */
    }
    tries = tries_of((size_t)1 << 30);
    make_agentic(record);
    for (uint32_t i = 0; i < READERS; i++) {
        gv_tries_set_capacity(tries, READERS + i, 20000);
    }
    for (uint32_t i = 0; i < writers; i++) {
        numbers[i] = i;
        demand(pthread_create(&threads[i], NULL, write_main, &numbers[i]) == 0, "no thread");
    }
    gv_prng_init(&prng, 3);
    uint64_t end = clock_ns() + (uint64_t)(seconds * 1e9);
    for (uint32_t turn = 0; clock_ns() < end; turn++) {
        uint64_t now = clock_ns();
        is_busy = turn % 3 != 0;
        if (turn % 3 == 2) {
            read_clock(&samples[2], now + TURN_NS);
        } else {
            match_until(&samples[turn % 3], &prng, now + TURN_NS);
        }
        samples[turn % 3].whole_ns += clock_ns() - now;
    }
    is_over = true;
    for (uint32_t i = 0; i < writers; i++) {
        pthread_join(threads[i], NULL);
    }
    print_quantiles("idle", &samples[0]);
    print_quantiles("busy", &samples[1]);
    print_quantiles("clock", &samples[2]);
    double busy_s = (double)(samples[1].whole_ns + samples[2].whole_ns) / 1e9;
    printf("writers %u operations_per_s %.0f new_blocks_per_s %.0f\n", writers,
           (double)written / busy_s, (double)written_blocks / busy_s);
    gv_tries_free(tries);
    return 0;
}

/* ---- churn ---- */

static long resident_kib(void)
{
    long pages = 0;
    FILE *file = fopen("/proc/self/statm", "r");
    if (file == NULL || fscanf(file, "%*s %ld", &pages) != 1) {
        perror("/proc/self/statm");
        exit(1);
    }
    fclose(file);
    return pages * (sysconf(_SC_PAGESIZE) / 1024);
}

#define OPEN 400u /* conversations in progress */

struct conversation {
    uint64_t seed;
    uint32_t count;
};

/* Compute the blocks of a conversation from its seed, so they need no memory. */
static void make_chain(const struct conversation *conversation, uint64_t *chain)
{
    struct gv_prng prng;
    gv_prng_init(&prng, conversation->seed);
    for (uint32_t i = 0; i < conversation->count; i++) {
        chain[i] = gv_prng_next(&prng) | 1;
    }
}

static int churn(double minutes, size_t cap)
{
    static struct conversation conversations[OPEN];
    static uint64_t chain[BLOCKS_MAX];
    struct gv_prng prng;
    struct gv_operation op;
    struct gv_operation made[16];
    struct gv_tries_stats stats;
    uint64_t over = 0, operations = 0, refused = 0;
    tries = tries_of(cap);
    gv_prng_init(&prng, 5);
    uint64_t began = clock_ns();
    uint64_t next = began;
    while (clock_ns() - began < (uint64_t)(minutes * 60e9)) {
        for (uint32_t i = 0; i < 200; i++, operations++) {
            uint32_t which = (uint32_t)gv_prng_below(&prng, OPEN);
            struct conversation *conversation = &conversations[which];
            /* The mix of sizes changes all the time, so freed memory must be reusable. */
            uint32_t longest = operations / 400000 % 2 == 0 ? 60 : 2000;
            if (conversation->count == 0 || conversation->count > longest ||
                gv_prng_below(&prng, 20) == 0) {
                *conversation = (struct conversation){.seed = gv_prng_next(&prng)};
            }
            conversation->count += 1 + (uint32_t)gv_prng_below(&prng, longest / 8);
            conversation->count =
                conversation->count < BLOCKS_MAX ? conversation->count : BLOCKS_MAX;
            make_chain(conversation, chain);
            uint64_t wall = WALL_MS + operations * 5; /* 200 per second of simulated time */
            (void)gv_tries_record(tries, KEY, chain, conversation->count, which % 16, wall, &op);
            if (i % 20 == 19) { /* ten times per second */
                gv_tries_sweep(tries, wall, made, 16);
            }
            over += gv_tries_bytes(tries) > cap ? 1 : 0;
        }
        if (clock_ns() >= next) {
            gv_tries_stats(tries, &stats);
            refused = stats.refused;
            printf(
                "churn at_s %.0f operations %llu bytes %llu entries %llu blocks %llu rss_kib %ld "
                "over %llu refused %llu evictions %llu\n",
                (double)(clock_ns() - began) / 1e9, (unsigned long long)operations,
                (unsigned long long)stats.bytes, (unsigned long long)stats.entries,
                (unsigned long long)stats.blocks, resident_kib(), (unsigned long long)over,
                (unsigned long long)refused, (unsigned long long)stats.evictions);
            fflush(stdout);
            next += UINT64_C(10000000000);
        }
    }
    gv_tries_free(tries);
    return over == 0 ? 0 : 1;
}

/* ---- slices ---- */

#define USUAL_CAPACITY 262144u /* blocks: --max-tree-size by default */

static void print_longest(const char *when, const char *what, struct samples *samples)
{
    struct quantiles ns = quantiles_of(samples->ns, samples->count);
    uint32_t n = samples->count;
    printf("%s %s count %u p99 %" PRIu64 " p999 %" PRIu64 " worst", when, what, n, ns.p99 / 1000,
           ns.p999 / 1000);
    for (uint32_t i = 1; i <= 5 && i <= n; i++) {
        printf(" %" PRIu64, samples->ns[n - i] / 1000);
    }
    printf("\n");
    samples->count = 0;
}

static void sweep_once(struct samples *sweeps, uint64_t wall_ms)
{
    struct gv_operation made[16];
    uint64_t began = cpu_ns(CLOCK_THREAD_CPUTIME_ID);
    (void)gv_tries_sweep(tries, wall_ms, made, 16);
    keep(sweeps, cpu_ns(CLOCK_THREAD_CPUTIME_ID) - began);
}

static int slices(uint32_t prompt_max)
{
    static const uint32_t blocks[] = {8, 256};
    static const char *const names[] = {"2KB", "64KB"};
    static uint64_t chain[BLOCKS_MAX];
    struct samples records = {.ns = allocate(SAMPLES_MAX, sizeof(uint64_t))};
    struct samples sweeps = {.ns = allocate(SAMPLES_MAX, sizeof(uint64_t))};
    struct gv_prng prng;
    uint64_t wall_ms = WALL_MS;
    tries = tries_of((size_t)1 << 30);
    gv_prng_init(&prng, 11);
    for (uint32_t i = 0; i < 4; i++) {
        gv_tries_set_capacity(tries, i, USUAL_CAPACITY);
    }
    for (int kind = 0; kind < 2; kind++) {
        for (uint32_t i = 0; i < prompt_max; i++) {
            struct gv_operation op;
            for (uint32_t j = 0; j < blocks[kind]; j++) {
                bool is_common = j < blocks[kind] / 4 * 3;
                chain[j] =
                    is_common ? (uint64_t)(kind + 1) << 32 | (j + 1) : gv_prng_next(&prng) | 1;
            }
            wall_ms += i % 10 == 0 ? 1 : 0;
            uint64_t began = cpu_ns(CLOCK_THREAD_CPUTIME_ID);
            (void)gv_tries_record(tries, KEY, chain, blocks[kind], i % 4, wall_ms, &op);
            keep(&records, cpu_ns(CLOCK_THREAD_CPUTIME_ID) - began);
            if (i % 500 == 0) {
                sweep_once(&sweeps, wall_ms);
            }
        }
        print_longest(names[kind], "record", &records);
        print_longest(names[kind], "sweep", &sweeps);
        for (uint32_t i = 0; i < 600; i++) {
            wall_ms += 50;
            sweep_once(&sweeps, wall_ms);
        }
        print_longest(names[kind], "idle_sweep", &sweeps);
    }
    gv_tries_free(tries);
    free(records.ns);
    free(sweeps.ns);
    return 0;
}

int main(int argc, char **argv)
{
    if (argc >= 2 && strcmp(argv[1], "slices") == 0) {
        return slices(argc > 2 ? (uint32_t)atoi(argv[2]) : 100000);
    }
    if (argc >= 2 && strcmp(argv[1], "readers") == 0) {
        return readers(argc > 2 ? atof(argv[2]) : 12);
    }
    if (argc == 4 && strcmp(argv[1], "churn") == 0) {
        return churn(atof(argv[2]), (size_t)(atof(argv[3]) * 1048576.0));
    }
    fprintf(stderr,
            "usage: bench_tries readers [SECONDS] | churn MINUTES CAP_MIB | slices [PROMPTS]\n");
    return 2;
}

/*
 * bench_trie - match, insert and memory of a trie, on synthetic prompts and on real traces.
 *
 *     bench_trie [trace.jsonl ...]
 *
 * A trace line holds block ids as "hash_ids": [..] (equal id, equal prefix) or as "h": [[first,
 * length], ..] with "trace": the session in which ids are unique. Prints one line a figure. Inserts
 * are timed by the process's own clock over all prompts in the order of the trace, alternating over
 * the workers as a router that keeps a session on its worker would; then matches over all prompts,
 * against all workers.
 */
#include "bench.h"
#include "grapevine/routing/fingerprint.h"

#include <string.h>

#define WORKERS      16
#define KEY          "regular::m"
#define PROMPTS_MAX  40000
#define TRIES_BYTES  ((size_t)8 << 30)
#define BATCH        64
#define BATCH_BLOCKS 64u /* blocks of each prompt in a batch, at most */

struct prompts {
    uint64_t *chain[PROMPTS_MAX];
    uint32_t count[PROMPTS_MAX];
    uint32_t worker[PROMPTS_MAX];
    uint32_t total;
};

static struct prompts prompts;

static uint64_t mix(uint64_t a, uint64_t b)
{
    uint64_t x = (a + 1) * UINT64_C(0x9E3779B97F4A7C15) ^ (b + 1) * UINT64_C(0xC2B2AE3D27D4EB4F);
    x ^= x >> 31;
    x *= UINT64_C(0xBF58476D1CE4E5B9);
    x ^= x >> 29;
    return x | 1;
}

static void add(const uint64_t *chain, uint32_t count, uint32_t worker)
{
    if (prompts.total == PROMPTS_MAX || count == 0) {
        return;
    }
    uint64_t *copy = allocate(count, sizeof *copy);
    memcpy(copy, chain, count * sizeof *copy);
    prompts.chain[prompts.total] = copy;
    prompts.count[prompts.total] = count;
    prompts.worker[prompts.total] = worker % WORKERS;
    prompts.total++;
}

static void free_prompts(void)
{
    for (uint32_t i = 0; i < prompts.total; i++) {
        free(prompts.chain[i]);
    }
    prompts.total = 0;
}

static uint64_t copied[GV_FINGERPRINTS_MAX];

/* A router has just computed the chain when it uses the trie, so the chain is in the CPU cache and
 * the trie is not. */
static void copy_chain(uint32_t prompt)
{
    memcpy(copied, prompts.chain[prompt], prompts.count[prompt] * sizeof *copied);
}

static void record(struct gv_tries *tries, uint32_t prompt)
{
    struct gv_operation op;
    copy_chain(prompt);
    gv_tries_record(tries, KEY, copied, prompts.count[prompt], prompts.worker[prompt],
                    WALL_MS + (uint64_t)prompt * 300, &op);
}

/* CPU time of all inserts, without the time to copy the chains. */
static uint64_t insert_ns(struct gv_tries *tries)
{
    uint64_t start = cpu_ns(CLOCK_PROCESS_CPUTIME_ID);
    for (uint32_t i = 0; i < prompts.total; i++) {
        copy_chain(i);
    }
    uint64_t copy_ns = cpu_ns(CLOCK_PROCESS_CPUTIME_ID) - start;
    start = cpu_ns(CLOCK_PROCESS_CPUTIME_ID);
    for (uint32_t i = 0; i < prompts.total; i++) {
        record(tries, i);
    }
    return cpu_ns(CLOCK_PROCESS_CPUTIME_ID) - start - copy_ns;
}

/* The longest insert. This is a separate pass, because each insert is timed. */
static uint64_t worst_ns(void)
{
    struct gv_tries *tries = tries_of(TRIES_BYTES);
    uint64_t worst = 0;
    for (uint32_t i = 0; i < prompts.total; i++) {
        uint64_t began = clock_ns();
        record(tries, i);
        uint64_t one = clock_ns() - began;
        worst = one > worst ? one : worst;
    }
    gv_tries_free(tries);
    return worst;
}

/* Visit all prompts in an order in which the previous one does not warm the CPU caches. */
static uint32_t strided(uint32_t i)
{
    return (uint32_t)((uint64_t)i * 7919 % prompts.total);
}

struct figures {
    double mean;
    struct quantiles at;
};

static uint32_t workers[WORKERS];
static uint64_t took[PROMPTS_MAX];

static struct figures figures_of(uint32_t count)
{
    struct figures figures = {.at = quantiles_of(took, count)};
    for (uint32_t i = 0; i < count; i++) {
        figures.mean += (double)took[i] / count;
    }
    return figures;
}

/* The median time between two reads of the clock, measured like a match. */
static uint64_t clock_p50(void)
{
    for (uint32_t i = 0; i < prompts.total; i++) {
        copy_chain(strided(i));
        uint64_t began = clock_ns();
        took[i] = clock_ns() - began;
    }
    return figures_of(prompts.total).at.p50;
}

/* Time each match separately. The result includes one read of the clock. */
static struct figures match_singly(struct gv_tries *tries, uint64_t *held)
{
    uint32_t depths[WORKERS];
    *held = 0;
    for (uint32_t i = 0; i < prompts.total; i++) {
        uint32_t at = strided(i);
        copy_chain(at);
        uint64_t began = clock_ns();
        gv_tries_match(tries, KEY, copied, prompts.count[at], workers, WORKERS, depths);
        took[i] = clock_ns() - began;
        *held += depths[prompts.worker[at]];
    }
    return figures_of(prompts.total);
}

/*
 * Time BATCH matches of different prompts together and divide, so the clock does not count. Only
 * for short prompts, whose chains all fit in the first-level cache. In units of 0.1 ns.
 */
static struct figures match_together(struct gv_tries *tries)
{
    static uint64_t chains[BATCH][BATCH_BLOCKS];
    uint32_t counts[BATCH];
    uint32_t depths[WORKERS];
    uint32_t batches = 0;
    uint32_t filled = 0;
    for (uint32_t i = 0; i < prompts.total; i++) {
        uint32_t at = strided(i);
        counts[filled] = prompts.count[at] < BATCH_BLOCKS ? prompts.count[at] : BATCH_BLOCKS;
        memcpy(chains[filled], prompts.chain[at], counts[filled] * sizeof chains[0][0]);
        filled++;
        if (filled < BATCH) {
            continue;
        }
        uint64_t began = clock_ns();
        for (uint32_t j = 0; j < BATCH; j++) {
            gv_tries_match(tries, KEY, chains[j], counts[j], workers, WORKERS, depths);
        }
        took[batches] = (clock_ns() - began) * 10 / BATCH;
        batches++;
        filled = 0;
    }
    return figures_of(batches);
}

static void run(const char *name)
{
    struct gv_tries *tries = tries_of(TRIES_BYTES);
    struct gv_tries_stats before;
    struct gv_tries_stats after;
    gv_tries_stats(tries, &before);
    uint64_t insert = insert_ns(tries);
    gv_tries_stats(tries, &after);
    uint64_t blocks = 0;
    for (uint32_t i = 0; i < prompts.total; i++) {
        blocks += prompts.count[i];
    }
    uint64_t held;
    struct figures single = match_singly(tries, &held);
    double new_blocks = (double)after.blocks;
    printf("%-24s prompts %u, mean blocks %.0f, held %llu blocks, %.1f %% found\n", name,
           prompts.total, (double)blocks / prompts.total, (unsigned long long)after.blocks,
           100.0 * (double)held / (double)blocks);
    printf("%-24s insert %.1f ns per new block, %.2f us per prompt, worst %.0f us\n", name,
           (double)insert / new_blocks, (double)insert / prompts.total / 1000.0,
           (double)worst_ns() / 1000.0);
    printf("%-24s match mean %.0f ns, p50 %llu ns, p99 %llu ns, clock %llu ns\n", name, single.mean,
           (unsigned long long)single.at.p50, (unsigned long long)single.at.p99,
           (unsigned long long)clock_p50());
    if (blocks / prompts.total <= BATCH_BLOCKS / 2) {
        struct figures together = match_together(tries);
        printf("%-24s match of %u together: each mean %.1f ns, p50 %.1f ns, p99 %.1f ns\n", name,
               BATCH, together.mean / 10, (double)together.at.p50 / 10,
               (double)together.at.p99 / 10);
    }
    printf("%-24s memory %.2f bytes per block\n", name,
           (double)(after.bytes - before.bytes) / new_blocks);
    gv_tries_free(tries);
}

static void make_chat(void)
{
    uint64_t chain[24];
    struct gv_prng prng;
    gv_prng_init(&prng, 2);
    for (uint32_t i = 0; i < 30000; i++) {
        uint32_t head = (uint32_t)gv_prng_below(&prng, 400);
        for (uint64_t j = 0; j < 24; j++) {
            chain[j] = j == 0 ? 3 : j < 12 ? mix(head, j) : gv_prng_next(&prng) | 1;
        }
        add(chain, 24, head);
    }
}

/* Read the numbers in the brackets after `field`, up to the closing bracket. */
static uint32_t numbers_after(const char *line, const char *field, uint64_t *out, uint32_t room)
{
    const char *at = strstr(line, field);
    uint32_t count = 0;
    int depth = 0;
    for (at = at != NULL ? strchr(at, '[') : NULL; at != NULL && *at != '\0';) {
        if (*at >= '0' && *at <= '9') {
            char *end;
            uint64_t value = strtoull(at, &end, 10);
            if (count < room) {
                out[count++] = value;
            }
            at = end;
            continue;
        }
        depth += *at == '[' ? 1 : *at == ']' ? -1 : 0;
        if (depth == 0) {
            break;
        }
        at++;
    }
    return count;
}

static void read_trace(const char *path)
{
    static uint64_t ids[GV_FINGERPRINTS_MAX];
    static uint64_t chain[GV_FINGERPRINTS_MAX];
    FILE *file = fopen(path, "r");
    char *line = NULL;
    size_t room = 0;
    if (file == NULL) {
        perror(path);
        exit(1);
    }
    while (getline(&line, &room, file) > 0) {
        uint32_t count = 0;
        uint64_t session = 0;
        uint32_t flat = numbers_after(line, "\"hash_ids\"", ids, GV_FINGERPRINTS_MAX);
        for (uint32_t i = 0; i < flat; i++) {
            chain[count++] = mix(1, ids[i]);
        }
        if (flat == 0) {
            const char *name = strstr(line, "\"trace\"");
            for (const char *c = name != NULL ? name + 8 : ""; *c != '\0' && *c != ','; c++) {
                session = mix(session, (uint64_t)(unsigned char)*c);
            }
            uint32_t pairs = numbers_after(line, "\"h\"", ids, GV_FINGERPRINTS_MAX);
            for (uint32_t i = 0; i + 1 < pairs; i += 2) {
                for (uint64_t j = 0; j < ids[i + 1] && count < GV_FINGERPRINTS_MAX; j++) {
                    chain[count++] = mix(session, ids[i] + j);
                }
            }
        } else if (flat > 1) {
            session = chain[1]; /* all prompts have the same first block */
        }
        add(chain, count, (uint32_t)(session >> 7));
    }
    free(line);
    fclose(file);
}

int main(int argc, char **argv)
{
    for (uint32_t i = 0; i < WORKERS; i++) {
        workers[i] = i;
    }
    make_agentic(add);
    run("synthetic agentic");
    free_prompts();
    make_chat();
    run("synthetic chat");
    free_prompts();
    for (int i = 1; i < argc; i++) {
        read_trace(argv[i]);
        if (prompts.total == 0) {
            fprintf(stderr, "%s: no prompts in it\n", argv[i]);
            return 1;
        }
        run(argv[i]);
        free_prompts();
    }
    return 0;
}

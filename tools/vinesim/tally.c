/*
 * tally.c - see tally.h.
 */
#include "tally.h"

#include <string.h>
#include <unistd.h>

#define SHOWN_LINES 60 /* of the trace of a failing seed */

/* The names of nodes ("n07") in the text of a violation; at most two. */
static uint32_t find_names(const char *wrong, char names[2][8])
{
    uint32_t found = 0;
    for (const char *at = wrong; *at != '\0' && found < 2; at++) {
        size_t digits = *at == 'n' ? strspn(at + 1, "0123456789") : 0;
        bool is_word = at == wrong || at[-1] == ' ';
        if (digits >= 2 && digits < 7 && is_word) {
            memcpy(names[found], at, digits + 1);
            names[found][digits + 1] = '\0';
            found += 1;
        }
    }
    return found;
}

/* Lines about faults, starts and stops are always shown; changes of a node's view of another only
 * if one of the two is named in the violation. */
static bool is_interesting(const char *line, char names[2][8], uint32_t name_count)
{
    if (strstr(line, " sees ") == NULL) {
        return true;
    }
    for (uint32_t i = 0; i < name_count; i++) {
        if (strstr(line, names[i]) != NULL) {
            return true;
        }
    }
    return name_count == 0;
}

void tally_print_repeat(const struct arguments *arguments, uint64_t seed)
{
    printf("repeat: vinesim --seed %llu --seconds %u", (unsigned long long)seed,
           arguments->sim.seconds);
    if (arguments->sim.node_least != 0) {
        printf(" --nodes %u..%u", arguments->sim.node_least, arguments->sim.node_count);
    } else if (arguments->sim.node_count != 0) {
        printf(" --nodes %u", arguments->sim.node_count);
    }
    if (arguments->sim.loss >= 0) {
        printf(" --loss %g", arguments->sim.loss);
    }
    if (arguments->faults != NULL) {
        printf(" --faults %s", arguments->faults);
    }
    printf("%s%s --detector %s --trace /dev/stdout\n",
           arguments->sim.pauses  ? " --pauses"
           : arguments->sim.lists ? " --lists"
                                  : "",
           arguments->repeat ? " --repeat" : "", detector_name(arguments->detector));
}

static void print_failure(const struct arguments *arguments, const struct sim_result *result)
{
    char names[2][8];
    uint32_t name_count = find_names(result->wrong, names), skip = 0;
    printf("\nseed %llu failed: %s\n", (unsigned long long)result->seed, result->wrong);
    for (uint32_t i = 0; i < result->tail_count; i++) {
        skip += is_interesting(result->tail[i], names, name_count);
    }
    skip = skip > SHOWN_LINES ? skip - SHOWN_LINES : 0;
    for (uint32_t i = 0; i < result->tail_count; i++) {
        bool shown = is_interesting(result->tail[i], names, name_count);
        if (shown && skip == 0) {
            printf("  %s\n", result->tail[i]);
        }
        skip -= shown && skip > 0;
    }
    tally_print_repeat(arguments, result->seed);
}

static void note_slow(struct tally *tally, const struct sim_result *result)
{
    uint32_t at = SLOW_SEEDS;
    for (; at > 0 && result->converged_ms > tally->slowest[at - 1].converged_ms; at--) {
        if (at < SLOW_SEEDS) {
            tally->slowest[at] = tally->slowest[at - 1];
        }
    }
    if (at < SLOW_SEEDS) {
        tally->slowest[at] = (struct slow_seed){result->seed, result->converged_ms};
    }
}

static void print_slowest(const struct tally *tally)
{
    printf("slowest:");
    for (uint32_t i = 0; i < SLOW_SEEDS && tally->slowest[i].converged_ms > 0; i++) {
        printf("%s %llu ms (seed %llu)", i == 0 ? "" : ",",
               (unsigned long long)tally->slowest[i].converged_ms,
               (unsigned long long)tally->slowest[i].seed);
    }
    printf("\n");
}

void tally_add(const struct arguments *arguments, struct tally *tally,
               const struct sim_result *result)
{
    tally->done += 1;
    tally->failed += result->failed;
    tally->operations += result->operations;
    tally->false_deaths += result->deaths_false;
    tally->events += result->events;
    for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
        tally->injected[i] += result->injected[i];
    }
    if (!result->failed) {
        gv_hist_add(&tally->converged, result->converged_ms);
        note_slow(tally, result);
    } else {
        print_failure(arguments, result);
    }
    if (isatty(STDERR_FILENO)) {
        (void)fprintf(stderr, "\rvinesim: %llu of %llu seeds, %llu failed ",
                      (unsigned long long)tally->done,
                      (unsigned long long)(arguments->last - arguments->first + 1),
                      (unsigned long long)tally->failed);
    }
}

/* How often each fault had an effect. */
static void print_faults(const struct tally *tally)
{
    uint64_t all = 0;
    for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
        all += tally->injected[i];
    }
    printf("%s", all > 0 ? "vinesim: faults:" : "");
    for (uint32_t i = 0; i < SIM_FAULT_COUNT; i++) {
        if (tally->injected[i] > 0) {
            printf(" %s %llu", faults_name(i), (unsigned long long)tally->injected[i]);
        }
    }
    printf("%s", all > 0 ? "\n" : "");
}

void tally_print(const struct tally *tally)
{
    print_faults(tally);
    printf("vinesim: %llu seeds, %llu failed, %llu operations, %llu events, converged p50 %llu ms, "
           "worst %llu ms (seed %llu), %llu false deaths\n",
           (unsigned long long)tally->done, (unsigned long long)tally->failed,
           (unsigned long long)tally->operations, (unsigned long long)tally->events,
           (unsigned long long)gv_hist_quantile(&tally->converged, 0.5),
           (unsigned long long)tally->slowest[0].converged_ms,
           (unsigned long long)tally->slowest[0].seed, (unsigned long long)tally->false_deaths);
    if (tally->done > 1 && tally->slowest[0].converged_ms > 0) {
        print_slowest(tally);
    }
}

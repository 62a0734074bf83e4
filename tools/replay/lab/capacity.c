/* capacity.c - see capacity.h. */
#include "capacity.h"
#include <math.h>
#include <stdio.h>

#define STEPS_PER_DOUBLING 4
#define DOUBLINGS          6
#define MIDDLE       (STEPS_PER_DOUBLING * DOUBLINGS) /* the step of the load's own intensity */
#define STEP_COUNT   (2 * MIDDLE + 1)
#define FLAT_STEPS   2    /* without a gain, after which the peak counts as found */
#define RISING_SHARE 0.75 /* below saturation, half the intensity gives less of the throughput */

static_assert(1 << DOUBLINGS == CAPACITY_RANGE, "the ladder covers the range");

static bool is_closed_loop(const struct lab_options *options)
{
    return options->agents.name != NULL && options->agents.visitors_per_s == 0;
}

double capacity_intensity(const struct lab_options *options)
{
    if (options->agents.name == NULL) {
        return options->trace.rate > 0 ? options->trace.rate : options->trace.speed;
    }
    return is_closed_loop(options) ? options->agents.users : options->agents.visitors_per_s;
}

const char *capacity_flag(const struct lab_options *options)
{
    if (options->agents.name == NULL) {
        return options->trace.rate > 0 ? "--rate" : "--speed";
    }
    return is_closed_loop(options) ? "--users" : "--visitors";
}

void capacity_set_intensity(struct lab_options *options, double intensity)
{
    struct lab_agents *agents = &options->agents;
    if (agents->name == NULL) {
        *(options->trace.rate > 0 ? &options->trace.rate : &options->trace.speed) = intensity;
        return;
    }
    if (is_closed_loop(options) || agents->users > 1) {
        double users = round(agents->users * intensity / capacity_intensity(options));
        agents->users = (uint32_t)fmax(1, fmin(LAB_USERS_MAX, users));
    }
    agents->visitors_per_s = is_closed_loop(options) ? 0 : intensity;
}

/* ---- saturation ---- */

struct ladder {
    const struct lab_options *options; /* borrowed, as the next */
    const char *kept_file;
    double intensities[STEP_COUNT]; /* 0: that step has not been run */
    double throughputs[STEP_COUNT];
    bool has_failed;
};

static double throughput_at(struct ladder *ladder, int step)
{
    static const char *const policies[] = {"least_load@1", "cache_aware@1", "manual:min_load@1"};
    if (ladder->intensities[step] > 0) {
        return ladder->throughputs[step];
    }
    struct lab_options options = *ladder->options;
    options.trace.seed = 1;
    capacity_set_intensity(&options, capacity_intensity(&options) *
                                         exp2((double)(step - MIDDLE) / STEPS_PER_DOUBLING));
    ladder->intensities[step] = capacity_intensity(&options);
    for (size_t i = 0; i < sizeof policies / sizeof policies[0] && !ladder->has_failed; i++) {
        struct lab_contender contender;
        struct figures figures = {.turn_s = 0};
        GV_ASSERT(lab_contender_parse(policies[i], &contender));
        ladder->has_failed = !figures_measure(&options, &contender, ladder->kept_file, &figures);
        ladder->throughputs[step] =
            fmax(ladder->throughputs[step], figures.steady.turns_per_minute);
    }
    return ladder->throughputs[step];
}

/* Halve the intensity until the throughput follows. Returns that step, or 0. */
static int descend(struct ladder *ladder)
{
    int step = MIDDLE - STEPS_PER_DOUBLING;
    while (step > 0 && throughput_at(ladder, step) >=
                           RISING_SHARE * throughput_at(ladder, step + STEPS_PER_DOUBLING)) {
        step -= STEPS_PER_DOUBLING;
    }
    return step;
}

/* Returns the peak throughput; 0: it still rises at the last step. */
static double climb(struct ladder *ladder, int from)
{
    double peak = throughput_at(ladder, from);
    int flat = 0;
    for (int step = from + 1; step < STEP_COUNT && flat < FLAT_STEPS; step++) {
        double throughput = throughput_at(ladder, step);
        if (ladder->intensities[step] > ladder->intensities[step - 1]) { /* users are rounded */
            flat = throughput > CAPACITY_PRECISION * peak ? 0 : flat + 1;
        }
        peak = fmax(peak, throughput);
    }
    return flat == FLAT_STEPS ? peak : 0;
}

bool capacity_find_saturation(const struct lab_options *options, const char *kept_file,
                              double *intensity)
{
    struct ladder ladder = {.options = options, .kept_file = kept_file};
    const double *throughputs = ladder.throughputs;
    int step = descend(&ladder);
    double wanted = CAPACITY_PEAK_SHARE * climb(&ladder, step);
    if (ladder.has_failed) {
        return false;
    }
    if (throughputs[step] >= wanted) {
        (void)fprintf(stderr, "replay lab: found no saturation within a factor of %d of %s %g\n",
                      CAPACITY_RANGE, capacity_flag(options), capacity_intensity(options));
        return false;
    }
    while (throughputs[step + 1] < wanted) {
        step += 1;
    }
    double part = (wanted - throughputs[step]) / (throughputs[step + 1] - throughputs[step]);
    double found = (1 - part) * ladder.intensities[step] + part * ladder.intensities[step + 1];
    double unit = pow(10, floor(log10(found)) - 2); /* three digits can be read and typed */
    *intensity = round(found / unit) * unit;
    return true;
}

/* ---- within a TTFT limit ---- */

bool capacity_find(const struct lab_options *options, const struct lab_contender *contender,
                   double limit_s, struct capacity *capacity)
{
    double own = capacity_intensity(options);
    double next = own;
    double too_much = INFINITY;
    *capacity = (struct capacity){.figures.added_share = -1};
    while (next >= own / CAPACITY_RANGE && next <= own * CAPACITY_RANGE &&
           too_much > capacity->intensity * CAPACITY_PRECISION) {
        struct lab_options tried = *options;
        struct figures figures;
        capacity_set_intensity(&tried, next);
        next = capacity_intensity(&tried);
        if (next <= capacity->intensity || next >= too_much) {
            break; /* no whole number of users is left */
        }
        if (!figures_measure(&tried, contender, NULL, &figures)) {
            return false;
        }
        if (figures.steady.ttft_p99_s <= limit_s && figures.steady.turns_per_minute > 0) {
            *capacity = (struct capacity){.intensity = next, .figures = figures};
        } else {
            too_much = next;
        }
        next = isinf(too_much) ? 2 * next : (capacity->intensity + too_much) / 2;
    }
    capacity->is_lower_bound = isinf(too_much);
    return true;
}

static void print_capacity(const struct lab_options *options, const char *name,
                           const struct capacity *capacity)
{
    const struct figures *figures = &capacity->figures;
    if (options->json) {
        json_t *json = json_pack("{s:s,s:s,s:f,s:b}", "contender", name, "intensity_flag",
                                 capacity_flag(options), "intensity", capacity->intensity,
                                 "is_lower_bound", capacity->is_lower_bound);
        json_object_update_new(json, figures_json(figures));
        figures_print_line(json);
    } else if (capacity->intensity == 0) {
        (void)printf("%-21s %10s\n", name, "none");
    } else {
        (void)printf("%-21s %10.4g %15.1f %6.2f %6.2f %8.1f %7.3f%s\n", name, capacity->intensity,
                     figures->steady.turns_per_minute, figures->steady.ttft_p50_s,
                     figures->steady.ttft_p99_s, figures->longest_wait_s, figures->hit_rate,
                     capacity->is_lower_bound ? "  or more" : "");
    }
    (void)fflush(stdout);
}

int capacity_report(const struct lab_options *options, double limit_s)
{
    if (!options->json) {
        (void)printf("the load that is carried within a TTFT p99 of %g s\n\n", limit_s);
        (void)printf("%-21s %10s  turns a minute    p50    p99  longest  cached\n", "contender",
                     capacity_flag(options));
    }
    for (uint32_t i = 0; i < options->contender_count; i++) {
        struct capacity capacity;
        if (!capacity_find(options, &options->contenders[i], limit_s, &capacity)) {
            return 2;
        }
        print_capacity(options, options->contenders[i].name, &capacity);
    }
    return 0;
}

/*
 * bucket - prompts of similar length go to the same prefill worker, so that short prompts never
 * queue behind long ones.
 *
 * A histogram of recent prompt lengths, weighted by bytes, is cut into as many parts of equal
 * weight as there are workers. A prompt goes to the worker of its part, or to the nearest worker
 * within the load bound (gv_policy_load_limit()). Every few seconds the histogram takes in the
 * latest prompts, and the weight of older ones is halved. Until the first interval has passed,
 * lengths up to 4 KiB are divided evenly.
 *
 * In pools other than prefill the choice is random.
 */
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "routing/policy/policy_internal.h"

#define INTERVAL_MS       5000u
#define INTERVALS_MAX     64u           /* after as many without a prompt the weights are about 0 */
#define INITIAL_MAX_BYTES 4096.0        /* the longest prompt that is expected at the start */
#define OCTAVES           38u           /* lengths from 4 bytes to 2^40 */
#define BIN_COUNT         (OCTAVES * 4) /* bins begin at 4, 5, 6, 7, 8, 10, 12, 14, 16, 20, ... */

struct state {
    struct gv_mutex lock;
    double histogram[BIN_COUNT]; /* prompt bytes by prompt length, older intervals discounted */
    double histogram_sum;
    double current[BIN_COUNT]; /* prompt bytes of the current interval */
    uint64_t interval_at_ms;   /* start of the current interval; 0: no prompt yet */
};

/* The shortest prompt that belongs to `bin`, in bytes. */
static double bin_start(uint32_t bin)
{
    return (double)((uint64_t)(4 + bin % 4) << (bin / 4));
}

static uint32_t bin_of(uint64_t bytes)
{
    uint32_t octave = 0;
    while (octave + 1 < OCTAVES && bytes >> octave >= 8) {
        octave += 1;
    }
    uint64_t quarter = bytes >> octave; /* 4 to 7, except for lengths outside of all bins */
    quarter = quarter < 4 ? 4 : quarter;
    quarter = quarter > 7 ? 7 : quarter;
    return octave * 4 + (uint32_t)(quarter - 4);
}

/* The share of all prompt bytes that belongs to prompts shorter than `bytes`, from 0 to 1. Within a
 * bin the share is interpolated. Before the first interval it may exceed 1. */
static double share_below(const struct state *state, uint64_t bytes)
{
    if (state->histogram_sum <= 0) {
        return (double)bytes / INITIAL_MAX_BYTES;
    }
    uint32_t bin = bin_of(bytes);
    double below = 0;
    for (uint32_t i = 0; i < bin; i++) {
        below += state->histogram[i];
    }
    double width = bin_start(bin + 1) - bin_start(bin);
    double fraction = ((double)bytes - bin_start(bin)) / width;
    fraction = fraction < 0 ? 0 : fraction;
    fraction = fraction > 1 ? 1 : fraction;
    return (below + state->histogram[bin] * fraction) / state->histogram_sum;
}

/* Add the counts of the intervals that have ended to the histogram. */
static void end_intervals(struct state *state, uint64_t now_ms)
{
    if (state->interval_at_ms == 0) {
        state->interval_at_ms = now_ms;
        return;
    }
    if (now_ms < state->interval_at_ms) {
        return;
    }
    uint64_t ended = (now_ms - state->interval_at_ms) / INTERVAL_MS;
    state->interval_at_ms += ended * INTERVAL_MS;
    for (uint64_t n = 0; n < ended && n < INTERVALS_MAX; n++) {
        state->histogram_sum = 0;
        for (uint32_t i = 0; i < BIN_COUNT; i++) {
            state->histogram[i] = state->histogram[i] / 2 + state->current[i];
            state->current[i] = 0;
            state->histogram_sum += state->histogram[i];
        }
    }
    if (ended >= INTERVALS_MAX) {
        state->histogram_sum = 0;
    }
}

static double count_prompt(struct state *state, const struct gv_policy_request *request)
{
    gv_mutex_lock(&state->lock);
    if (!request->dry) {
        end_intervals(state, request->now_ms);
        state->current[bin_of(request->prompt_bytes)] += (double)request->prompt_bytes;
    }
    double share = share_below(state, request->prompt_bytes);
    gv_mutex_unlock(&state->lock);
    return share;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    uint32_t count = request->eligible_count;
    if (request->pool != GV_POOL_PREFILL) {
        *rule = GV_RULE_CHANCE;
        return (uint32_t)(request->random % count);
    }
    *rule = GV_RULE_LENGTH;
    double share = count_prompt(policy->state, request);
    uint32_t wanted = share < 1 ? (uint32_t)(share * (double)count) : count - 1;
    double limit = gv_policy_load_limit(policy, request, facts);
    uint32_t best = GV_POLICY_NONE;
    uint32_t best_distance = UINT32_MAX;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t distance = i < wanted ? wanted - i : i - wanted;
        if ((double)facts->load[i] <= limit && distance < best_distance) {
            best = i;
            best_distance = distance;
        }
    }
    return best;
}

static enum gv_err init(struct gv_policy *policy)
{
    struct state *state = gv_mem_new(GV_MEM_GENERAL, sizeof *state);
    if (state == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&state->lock);
    policy->state = state;
    return GV_OK;
}

static void deinit(struct gv_policy *policy)
{
    struct state *state = policy->state;
    gv_mutex_deinit(&state->lock);
    gv_mem_free(GV_MEM_GENERAL, state);
}

const struct gv_policy_row gv_policy_bucket = {
    .name = "bucket",
    .init = init,
    .deinit = deinit,
    .choose = choose,
};

/* attribution.c - divides the tokens that an engine has computed among the stretches of the prompt;
 * see attribution.h. */
#include "routing/attribution/eviction.h"

/* The sizes of caches are estimates, and running requests and their answers take room that the
 * tries do not show. So a miss counts as an eviction from this share of the cache's size on. */
#define EVICTION_DISTANCE_MIN 0.5
/* Stretches are measured in bytes, and engines count tokens. A part of a prompt may have this share
 * more tokens than its bytes suggest. */
#define DENSITY_ERROR 0.5

enum {
    STRETCH_HELD = 0,
    STRETCH_SEEN,
    STRETCH_GHOSTS,
    STRETCH_CHANGED,
    STRETCH_COUNT
};

const struct gv_larger_cache gv_larger_caches[GV_LARGER_CACHES] = {
    {1.5, "1.5"}, {2, "2"}, {4, "4"}};

const char *gv_prefill_cause_name(enum gv_prefill_cause cause)
{
#define NAME(name, text) text,
    static const char *const names[] = {GV_PREFILL_CAUSE_LIST(NAME)};
#undef NAME
    return names[cause];
}

/* By how many bytes an engine's count may miss `offset` and still mean it. */
static double tolerance_at(const struct gv_placement *placement, const struct gv_plan *plan,
                           uint32_t worker, double bytes_per_token, double offset)
{
    double page = gv_engine_cache_told(gv_load_cache(placement->load, worker)).block_tokens;
    return DENSITY_ERROR * fmin(offset, (double)plan->text_bytes - offset) +
           page * bytes_per_token + placement->block_bytes;
}

/* Engines count what they load as cached. So it is what exceeds the worker's own cache. */
static uint64_t loaded_tokens(const struct gv_placement *placement, const struct gv_plan *plan,
                              const struct gv_reservation *reservation,
                              const struct gv_placement_answer *answer, uint64_t cached_tokens)
{
    const struct gv_decision *decision = &reservation->decision;
    if (decision->transfer.bytes == 0 || plan->batch_size > 1) {
        return 0;
    }
    double own = (double)decision->held_bytes;
    if (!gv_store_works(decision->transfer.store)) {
        /* Its own cache is then the likelier source of all that it was ever given. */
        own = fmax(own, (double)reservation->recall.upto * placement->block_bytes);
    }
    double bytes_per_token = (double)plan->text_bytes / (double)answer->prompt_tokens;
    double excess = (double)cached_tokens * bytes_per_token - own;
    double least = answer->has_cached
                       ? tolerance_at(placement, plan, decision->worker, bytes_per_token, own)
                       : 0;
    return excess > fmax(least, 0) ? (uint64_t)llround(excess / bytes_per_token) : 0;
}

/* The offset in the prompt from which the engine has computed it. A count that is nearly as
 * predicted confirms the prediction. Otherwise rounding would give each request a few tokens of a
 * cause that does not apply. */
static double computed_from(const struct gv_placement *placement, const struct gv_plan *plan,
                            const struct gv_decision *decision,
                            const struct gv_placement_answer *answer, bool has_loaded)
{
    double held = (double)(decision->held_bytes + (has_loaded ? decision->transfer.bytes : 0));
    double bytes_per_token = (double)plan->text_bytes / (double)answer->prompt_tokens;
    double cached = answer->has_cached ? (double)answer->cached_tokens * bytes_per_token : held;
    if (cached >= held) {
        return cached;
    }
    double error = tolerance_at(placement, plan, decision->worker, bytes_per_token, held);
    return held - cached <= error ? held : cached;
}

/* What the chosen worker was given of the prompt, up to `end_bytes`. */
static struct gv_stretch own_stretch(const struct gv_placement *placement,
                                     const struct gv_reservation *reservation, uint64_t end_bytes)
{
    const struct gv_tries_recall *recall = &reservation->recall;
    uint32_t worker = reservation->decision.worker;
    uint64_t distance = gv_eviction_distance(recall);
    uint64_t running = reservation->beside_kv_bytes / placement->block_bytes;
    struct gv_stretch stretch = gv_eviction_stretch(placement, reservation, worker, recall->stamp,
                                                    distance > running ? distance : running);
    if (recall->upto > 0 && recall->stamp <= gv_tries_emptied_at(placement->tries, worker)) {
        stretch = (struct gv_stretch){.cause = GV_PREFILL_FAILURE};
    } else if (recall->upto == 0 || stretch.distance < EVICTION_DISTANCE_MIN) {
        stretch = (struct gv_stretch){.cause = GV_PREFILL_UNEXPLAINED};
    }
    stretch.end_bytes = (uint32_t)end_bytes;
    return stretch;
}

/* Nothing is recorded for an engine without a prefix cache, or under a policy without tries. Then
 * only the prompt itself says that its history was computed before. */
static struct gv_stretch unrecorded_history(const struct gv_placement *placement,
                                            const struct gv_plan *plan,
                                            const struct gv_decision *decision)
{
    bool had_choice =
        decision->eligible_count > 1 && !gv_load_is_cache_off(placement->load, decision->worker);
    return (struct gv_stretch){.end_bytes = plan->legs[0].outline.history_bytes,
                               .cause = had_choice ? GV_PREFILL_LOAD : GV_PREFILL_UNEXPLAINED};
}

static void list_stretches(const struct gv_placement *placement, const struct gv_plan *plan,
                           const struct gv_reservation *reservation, double from,
                           struct gv_stretch stretches[STRETCH_COUNT])
{
    const struct gv_provenance *provenance = &reservation->provenance;
    uint64_t held_bytes = reservation->decision.held_bytes;
    uint64_t given_bytes = (uint64_t)reservation->recall.upto * placement->block_bytes;
    if (!reservation->recorded.is_in_trie) {
        if (plan->records) {
            stretches[STRETCH_SEEN] = unrecorded_history(placement, plan, &reservation->decision);
        }
        return;
    }
    stretches[STRETCH_SEEN] = provenance->seen;
    stretches[STRETCH_CHANGED] = provenance->changed;
    /* A chat template may put the system prompt before the tools, so a change of any leading
     * section can cost them all. */
    bool is_start_changed = gv_prefill_cause_is_change(provenance->changed.cause) &&
                            provenance->changed.cause != GV_PREFILL_CHANGED_MESSAGE;
    if (plan->skips_cache) {
        stretches[STRETCH_HELD] = (struct gv_stretch){.end_bytes = (uint32_t)held_bytes,
                                                      .cause = GV_PREFILL_CHANGED_OPTIONS};
    } else if (from < (double)held_bytes) {
        stretches[STRETCH_HELD] = own_stretch(placement, reservation, held_bytes);
    }
    if (is_start_changed && stretches[STRETCH_HELD].cause == GV_PREFILL_UNEXPLAINED) {
        stretches[STRETCH_HELD].cause = provenance->changed.cause;
    }
    if (given_bytes >= held_bytes + placement->block_bytes) {
        stretches[STRETCH_GHOSTS] = own_stretch(placement, reservation, given_bytes);
    }
}

/* The change lies in the block behind the longest known prefix. */
static uint32_t change_bytes_of(const struct gv_placement *placement, const struct gv_plan *plan,
                                const struct gv_reservation *reservation)
{
    const struct gv_provenance *provenance = &reservation->provenance;
    const uint32_t *ends = plan->legs[0].outline.ends;
    uint32_t section = provenance->changed.cause - GV_PREFILL_CHANGED_SALT;
    double start = section > 0 ? ends[section - 1] : 0;
    double end = section < GV_SECTION_MESSAGES ? ends[section] : (double)plan->text_bytes;
    double known = fmax(provenance->seen.end_bytes, (double)reservation->decision.held_bytes);
    return (uint32_t)(fmin(fmax(known + placement->block_bytes, start + 1), end) - start);
}

/* The computed tokens, which lie evenly between two offsets of the prompt. */
struct division {
    struct gv_attribution *attribution;
    double from, upto;
    uint64_t computed, divided;
};

/* Give the tokens up to the end of `stretch` its cause, unless they have one. */
static void add(struct division *division, struct gv_stretch stretch)
{
    struct gv_attribution *attribution = division->attribution;
    double share = fmax(stretch.end_bytes - division->from, 0) / (division->upto - division->from);
    uint64_t divided =
        share < 1 ? (uint64_t)(share * (double)division->computed) : division->computed;
    if (divided <= division->divided) {
        return;
    }
    uint64_t tokens = divided - division->divided;
    division->divided = divided;
    attribution->tokens[GV_PREFILL_NEW] -= tokens;
    attribution->tokens[stretch.cause] += tokens;
    if (attribution->cause == GV_PREFILL_NEW ||
        attribution->tokens[stretch.cause] > attribution->tokens[attribution->cause]) {
        attribution->cause = stretch.cause;
    }
    if (stretch.cause == GV_PREFILL_EVICTED) {
        attribution->age_s = stretch.age_s;
    }
    for (uint32_t i = 0; i < GV_LARGER_CACHES; i++) {
        if (stretch.distance > 0 && stretch.distance <= gv_larger_caches[i].factor) {
            attribution->avoidable_tokens[i] += tokens;
        }
    }
}

/* What was evicted or left behind while the request waited is owed to its suspension. */
static void add_after_wait(struct division *division, struct gv_stretch stretch,
                           struct gv_first_hold hold)
{
    if (hold.distance > 0 &&
        (stretch.cause == GV_PREFILL_EVICTED || stretch.cause == GV_PREFILL_LOAD)) {
        stretch.distance = stretch.distance > 0 && stretch.distance < hold.distance
                               ? stretch.distance
                               : hold.distance;
        add(division, (struct gv_stretch){.end_bytes = stretch.end_bytes < hold.cached_bytes
                                                           ? stretch.end_bytes
                                                           : hold.cached_bytes,
                                          .cause = GV_PREFILL_SUSPENSION,
                                          .distance = stretch.distance});
    }
    add(division, stretch);
}

void gv_attribute(const struct gv_placement *placement, const struct gv_plan *plan,
                  const struct gv_reservation *reservation,
                  const struct gv_placement_answer *answer, struct gv_attribution *attribution)
{
    uint64_t prompt = answer->prompt_tokens;
    uint64_t cached = answer->has_cached
                          ? answer->cached_tokens
                          : gv_placement_predicted(placement, plan, reservation, prompt);
    uint64_t computed = cached < prompt ? prompt - cached : 0;
    *attribution = (struct gv_attribution){.cached_tokens = prompt - computed,
                                           .tokens = {[GV_PREFILL_NEW] = computed},
                                           .is_estimated = !answer->has_cached};
    attribution->loaded_tokens =
        loaded_tokens(placement, plan, reservation, answer, attribution->cached_tokens);
    /* Of a batch, only one prompt is known. */
    if (computed == 0 || plan->batch_size > 1) {
        return;
    }
    double bytes = (double)plan->text_bytes;
    double from = computed_from(placement, plan, &reservation->decision, answer,
                                attribution->loaded_tokens > 0);
    struct gv_stretch stretches[STRETCH_COUNT] = {{0}};
    list_stretches(placement, plan, reservation, from, stretches);
    struct division division = {attribution, from, bytes, computed, 0};
    /* Engines cache whole blocks. The loss is measurable if theirs exceed those of the tries. */
    attribution->block_tokens =
        gv_engine_cache_told(gv_load_cache(placement->load, reservation->decision.worker))
            .block_tokens;
    if (attribution->block_tokens * GV_LOAD_BYTES_PER_TOKEN > placement->block_bytes &&
        !plan->skips_cache && from * (double)prompt >= bytes * (double)(cached + 1)) {
        division.from = bytes * (double)cached / (double)prompt;
        add(&division,
            (struct gv_stretch){.end_bytes = (uint32_t)from, .cause = GV_PREFILL_PARTIAL_BLOCK});
    }
    for (uint32_t i = 0; i < STRETCH_COUNT && from < bytes; i++) {
        if (stretches[i].end_bytes > 0) {
            add_after_wait(&division, stretches[i], reservation->provenance.first_hold);
        }
    }
    if (stretches[STRETCH_CHANGED].end_bytes > 0) {
        attribution->change_bytes = change_bytes_of(placement, plan, reservation);
    }
}

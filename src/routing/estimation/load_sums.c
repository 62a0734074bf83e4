/* load_sums.c - see load.h: the sums over the requests and responses of this node. */
#include "routing/estimation/load_table.h"

#include "grapevine/base/decay.h"
#include "grapevine/routing/estimation/batch_limit.h"

#define PROMPT_TOKENS_MAX UINT64_C(100000000)
/* The wire format has a prefill speed as bytes and time, so a node publishes the bytes that would
 * be computed in this time. */
#define PUBLISHED_PREFILL_MS 100000

void gv_load_note_prompt(struct gv_load_table *table, uint32_t worker, uint64_t bytes,
                         uint64_t tokens)
{
    if (bytes > 0 && tokens > 0 && tokens <= PROMPT_TOKENS_MAX) {
        cell_at(table, worker)->sums[SUM_PROMPT_BYTES] += bytes;
        cell_at(table, worker)->sums[SUM_PROMPT_TOKENS] += tokens;
    }
}

void gv_load_note_fill(struct gv_load_table *table, uint32_t worker, struct gv_cache_fill fill)
{
    cell_at(table, worker)->sums[SUM_FILL_BYTES] += fill.bytes;
    cell_at(table, worker)->sums[SUM_FILL_TOKENS] += fill.tokens;
}

/* All uncached bytes that the worker was ever sent. */
static uint64_t sent_bytes(struct gv_load_table *table, uint32_t worker)
{
    const struct line *line = line_at(table, worker);
    return cell_at(table, worker)->dequeued_bytes + line->own_bytes + line->remote_bytes;
}

/* How many of those it has computed by `now_ms`, at its prefill speed. At 32 bytes per ms, 160,000
 * bytes of a lone prompt of 480,000 are computed after 5 s. Threads that race here misplace the
 * result by the time between their calls, until the queue is next empty. */
static uint64_t computed_by(struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    const struct cell *cell = cell_at(table, worker);
    double elapsed_ms = fmax((double)now_ms - (double)cell->computed_at_ms, 0);
    double bytes = (double)cell->computed_bytes + elapsed_ms * gv_load_prefill_speed(table, worker);
    return (uint64_t)fmin(fmax(bytes, (double)cell->dequeued_bytes),
                          (double)sent_bytes(table, worker));
}

uint64_t gv_load_uncomputed_bytes(struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    struct gv_load load = gv_load_get(table, worker);
    double timed = (double)sent_bytes(table, worker) - (double)computed_by(table, worker, now_ms);
    return (uint64_t)fmax(timed, (double)(load.own_watched_bytes + load.remote_watched_bytes));
}

uint64_t gv_load_backlog_ms(struct gv_load_table *table, uint32_t worker, uint64_t now_ms)
{
    const struct line *line = line_at(table, worker);
    struct cell *cell = cell_at(table, worker);
    cell->computed_bytes = computed_by(table, worker, now_ms);
    cell->computed_at_ms = now_ms;
    _Atomic uint64_t *empty_at_ms = &cell->empty_at_ms;
    if (line->own_bytes + line->remote_bytes == 0) {
        *empty_at_ms = now_ms;
    }
    uint64_t since_ms = *empty_at_ms;
    return now_ms > since_ms ? now_ms - since_ms : 0;
}

/* Would a typical engine need longer to prefill `bytes` than for `iterations` decode steps and one
 * more? Otherwise the measured time says little about the prefill speed. */
static bool is_mostly_prefill(double bytes, double iterations)
{
    return bytes / GV_PREFILL_USUAL >= (iterations + 1) * GV_SERVICE_USUAL_TOKEN_MS;
}

/* The bytes of the queue ahead that the engine computed before this prompt. Engines reorder a burst
 * while they tokenize it, so for a stream only the prompts that had output before it count. Without
 * streaming, a request that has no output may be past its prefill. So such prompts count too, up to
 * a bound that keeps the sample within three times the truth if none of them was computed. */
static double computed_ahead(const struct gv_load_served *served)
{
    double done = (double)(served->queued_bytes - served->overtaken_bytes);
    double unseen_max = served->is_stream ? 0 : 2 * (double)served->missing_bytes + done;
    return done + fmin((double)served->overtaken_bytes, unseen_max);
}

/* May the request have waited in the engine: for other prompts, a slot or memory? Misses that no
 * node has expected show only in the engine's own queue, or in a backlog that never ends. */
static bool may_have_waited(struct gv_load_table *table, uint32_t worker,
                            const struct gv_load_served *served)
{
    struct gv_load_report report = {.waiting = 0};
    (void)gv_load_heard(table, worker, &report);
    /* A response in one piece was also delayed by the prompts that came during its decoding. */
    struct gv_load now = gv_load_get(table, worker);
    uint64_t other_bytes = served->overtaken_bytes + served->dequeued_bytes +
                           (served->is_stream ? 0 : now.own_bytes + now.remote_bytes);
    return 4 * other_bytes > served->missing_bytes || report.waiting > 0 ||
           4000 * served->backlog_ms > served->first_us ||
           gv_batch_lacks_room(table, worker, served->load,
                               served->kv_bytes + served->prompt_bytes);
}

/* Keep a sample of `speed` if it is the fastest in its class. A few bytes behind a long history do
 * not count, since most of their time goes into tokenizing the history. */
static void record_long_prefill(struct cell *cell, const struct gv_load_served *served,
                                double speed)
{
    double own = (double)served->missing_bytes;
    double context = (double)served->prompt_bytes - own / 2;
    if (speed <= 0 || context < GV_CONTEXT_UNIT_BYTES || 8 * own < context) {
        return;
    }
    uint32_t class = (uint32_t)fmin(log2(context / GV_CONTEXT_UNIT_BYTES), CONTEXT_CLASSES - 1);
    double known = cell->long_speeds[class] * gv_decay_by_count(GV_HALF_LIFE_ANSWERS);
    cell->long_contexts[class] = speed > known ? context : cell->long_contexts[class];
    cell->long_speeds[class] = fmax(speed, known);
}

/* At twice the context, a byte takes less than twice as long. So a sample whose speed x context is
 * below that of a shorter one must have waited, and is left out. */
static void publish_long_prefills(const struct cell *cell, struct gv_context_sums *sums)
{
    double largest = 0;
    for (uint32_t i = 0; i < CONTEXT_CLASSES; i++) {
        double speed = cell->long_speeds[i], context = cell->long_contexts[i];
        if (speed * context > largest) {
            largest = speed * context;
            gv_context_note_prefill(sums, context, speed);
        }
    }
}

/*
 * Update this node's estimate of the peak prefill speed. Waiting only makes a sample slower, so the
 * estimate is the maximum of the samples.
 *
 * Under overload every request waits, and all samples are too slow. So a sample may also include
 * the prompts that were queued ahead, over the time since the engine's queue was last empty. Each
 * of them counts as no longer than this prompt, which limits the error if it was cached. A maximum
 * keeps an error for long, so this is done only for the first GV_ENOUGH_ANSWERS samples, and only
 * until a stream has found no queue.
 *
 * Only a request that found no queue lets the maximum decay. Any other may have waited for memory
 * or a slot, so the node adopts the cluster's estimate if that is higher.
 */
static void record_prefill(struct cell *cell, const struct gv_load_served *served, bool has_waited)
{
    double own = (double)served->missing_bytes;
    double ahead = fmin(computed_ahead(served), own * served->load);
    double us = (double)(served->is_stream ? served->first_us : served->total_us);
    double iterations = served->is_stream ? 1 : (double)served->tokens;
    double sample = is_mostly_prefill(own, iterations) ? own * 1000 / us : 0;
    record_long_prefill(cell, served, has_waited ? 0 : fmin(sample, GV_PREFILL_MOST));
    bool is_lone = served->is_stream && served->queued_bytes == 0;
    cell->prefill_count += sample <= 0 ? 0 : is_lone ? GV_ENOUGH_ANSWERS : 1;
    if (cell->prefill_count < GV_ENOUGH_ANSWERS &&
        gv_engine_cache_told(&cell->cache).rank_count <= 1 &&
        is_mostly_prefill(own + ahead, iterations)) {
        sample = fmax(sample, (own + ahead) / (us / 1000 + (double)served->backlog_ms));
    }
    sample = fmin(sample, GV_PREFILL_MOST);
    double peak = cell->peak_prefill;
    peak = served->queued_bytes == 0 && sample > 0
               ? gv_decay(peak, gv_decay_by_count(GV_HALF_LIFE_ANSWERS), 0)
               : fmax(peak, cell->mean_prefill);
    cell->peak_prefill = fmax(peak, sample);
}

/* Measure how fast the farthest tier of a prompt loads: the time to the first byte, without one
 * iteration and what the rest of the prompt should have taken. That rest must be the smaller part.
 */
static void record_loading(struct cell *cell, const struct gv_load_served *served,
                           struct gv_load_belief estimate)
{
    enum gv_tier tier = served->tier_bytes[GV_TIER_DISK] > 0 ? GV_TIER_DISK : GV_TIER_HOST;
    uint64_t bytes = served->tier_bytes[tier];
    double rest_bytes = (double)served->missing_bytes +
                        (double)served->tier_bytes[tier - 1] * estimate.tier_costs[tier - 1];
    if (served->queued_bytes > 0 || rest_bytes > (double)bytes ||
        !is_mostly_prefill((double)bytes, 1)) {
        return;
    }
    double rest_ms = gv_service_prefill_ms(&estimate.service, rest_bytes, (double)bytes) +
                     estimate.service.token_ms;
    double us = (double)served->first_us - rest_ms * 1000;
    cell->sums[SUM_LOADED_BYTES + tier] += bytes;
    cell->sums[SUM_LOADED_US + tier] += (uint64_t)fmax(us, 0);
}

/* The batch is the average of that at the start and now, up to the engine's limit of `slots`. */
static void record_decoding(struct gv_load_table *table, uint32_t worker,
                            const struct gv_load_served *served, uint32_t slots,
                            struct gv_context_sums *contexts)
{
    uint64_t prefill_us = served->first_us;
    if (!served->is_stream) { /* an estimate: the first byte came with the last */
        struct gv_service_time service = gv_load_belief(table, worker).service;
        double own = (double)served->missing_bytes;
        double ms = (double)served->queued_bytes / service.prefill_bytes_per_ms +
                    gv_service_prefill_ms(&service, own, (double)served->prompt_bytes - own);
        prefill_us = (uint64_t)(1000 * ms);
    }
    if (served->tokens < 2 || served->total_us <= prefill_us) {
        return;
    }
    struct gv_load now = gv_load_get(table, worker);
    uint64_t others = (served->load + gv_load_sequences(now)) / 2;
    uint32_t beside = others < slots ? (uint32_t)others : slots - 1;
    uint64_t us = served->total_us - prefill_us;
    struct gv_service_sums one = {.of = {0}};
    gv_service_note(&one, served->tokens - 1, us, beside);
    for (int i = 0; i < GV_SERVICE_SUM_COUNT; i++) {
        cell_at(table, worker)->sums[SUM_SERVICE + i] += one.of[i];
    }
    if (one.of[GV_SERVICE_ANSWERS] > 0) {
        double kv_bytes = (double)(served->kv_bytes + now.own_kv_bytes + now.remote_kv_bytes) / 2;
        gv_context_note_response(contexts, served->tokens - 1, us, beside,
                                 (double)served->prompt_bytes +
                                     kv_bytes * beside / fmax((double)others, 1));
    }
}

void gv_load_note_served(struct gv_load_table *table, uint32_t worker,
                         const struct gv_load_served *served)
{
    struct cell *cell = cell_at(table, worker);
    uint32_t slots = gv_batch_limit_of(table, worker).requests;
    cell->answer_count += 1;
    bool is_timed =
        !served->has_transfer && (served->is_stream ? served->first_us > 0 : served->tokens > 0);
    if (served->tier_bytes[GV_TIER_HOST] + served->tier_bytes[GV_TIER_DISK] == 0 && is_timed) {
        record_prefill(cell, served, may_have_waited(table, worker, served));
    } else if (is_timed && served->is_stream && served->load < slots) {
        record_loading(cell, served, gv_load_belief(table, worker));
    }
    struct gv_context_sums contexts = {.of = {0}};
    gv_context_note_prompt(&contexts, served->prompt_bytes);
    record_decoding(table, worker, served, slots, &contexts);
    for (int i = 0; i < SUM_COUNT - SUM_CONTEXT; i++) {
        cell->sums[SUM_CONTEXT + i] += contexts.of[i];
    }
}

/* Reduce each sum from index `first` on by 1 / `divisor` of it. Another thread may add to a sum
 * or reset it meanwhile. */
static void reduce(struct cell *cell, int first, uint64_t divisor)
{
    for (int i = first; i < SUM_COUNT; i++) {
        uint64_t sum = cell->sums[i];
        while (!atomic_compare_exchange_weak(&cell->sums[i], &sum, sum - sum / divisor)) {
        }
    }
}

void gv_load_forget_service(struct gv_load_table *table, uint32_t worker)
{
    reduce(cell_at(table, worker), SUM_SERVICE, 1);
}

struct gv_load_prompts gv_load_own_prompts(struct gv_load_table *table, uint32_t worker)
{
    struct cell *cell = cell_at(table, worker);
    const _Atomic uint64_t *sums = cell->sums;
    if (cell->answer_count >= GV_HALF_LIFE_ANSWERS) {
        cell->answer_count = 0;
        reduce(cell, 0, 2);
    }
    double peak = cell->peak_prefill;
    struct gv_load_prompts prompts = {
        .bytes = sums[SUM_PROMPT_BYTES],
        .tokens = sums[SUM_PROMPT_TOKENS],
        .prefill_bytes = (uint64_t)(peak * PUBLISHED_PREFILL_MS),
        .prefill_us = peak > 0 ? PUBLISHED_PREFILL_MS * UINT64_C(1000) : 0,
        .cache_size = cell->cache.own_size,
        .cache_fill = {sums[SUM_FILL_BYTES], sums[SUM_FILL_TOKENS]},
    };
    struct gv_cache_events events = gv_engine_cache_events(&cell->cache);
    prompts.listeners[events.state] = 1;
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        prompts.tiers[i] = (struct gv_tier_sums){
            .loaded_bytes = sums[SUM_LOADED_BYTES + i],
            .loaded_us = sums[SUM_LOADED_US + i],
            .held_tokens = events.state == GV_EVENTS_DECISIVE ? events.tokens[i] : 0};
    }
    for (int i = 0; i < GV_SERVICE_SUM_COUNT; i++) {
        prompts.service.of[i] = sums[SUM_SERVICE + i];
    }
    for (int i = 0; i < SUM_COUNT - SUM_CONTEXT; i++) {
        prompts.contexts.of[i] = sums[SUM_CONTEXT + i];
    }
    publish_long_prefills(cell, &prompts.contexts);
    return prompts;
}

void gv_load_prompts_add(struct gv_load_prompts *sum, const struct gv_load_prompts *more, int sign)
{
    union {
        struct gv_load_prompts prompts;
        uint64_t words[sizeof *sum / sizeof(uint64_t)];
    } to = {*sum}, from = {*more};
    for (size_t i = 0; i < sizeof to.words / sizeof to.words[0]; i++) {
        to.words[i] += (uint64_t)sign * from.words[i];
    }
    *sum = to.prompts;
}

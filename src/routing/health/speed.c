/* speed.c - see speed.h. */
#include "grapevine/routing/health/speed.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/estimation/sampling.h"

/* A step reads the weights once, whatever its batch. That is assumed to take as long as the work
 * for this many requests. On a GPU it is far more, which favours the worker with the larger batch.
 * If it is only half as many, the error is still below GV_SPEED_SLOW_RATIO. */
#define FIXED_WORK 4.0
#define JITTER_MS  1.0                        /* the resolution of event loops' timers */
#define MEAN_MS    (GV_SPEED_WINDOW_MS / 4.0) /* the time constant of the moving average */

bool gv_speed_is_known(const struct gv_speed *speed, uint64_t now_ms)
{
    return speed->span_count > 0 && now_ms < speed->spanned_at_ms + GV_SPEED_MEMORY_MS;
}

static bool has_counters(const struct gv_speed_facts *facts)
{
    return (facts->generates ? facts->report.generated_tokens : facts->report.prefilled_tokens) > 0;
}

static void count_time(struct gv_speed *speed, const struct gv_speed_facts *facts, uint64_t now_ms)
{
    struct gv_speed_meter *meter = &speed->meter;
    double ms = facts->requests > 0 ? (double)(now_ms - speed->stepped_at_ms) : 0;
    uint64_t since_ms = speed->busy_since_ms > 0 ? speed->busy_since_ms : now_ms;
    meter->began_at_ms = meter->busy_ms > 0 ? meter->began_at_ms : speed->stepped_at_ms;
    meter->busy_ms += ms;
    meter->steady_ms += since_ms < now_ms ? ms : 0;
    meter->prompt_ms += facts->has_prompts ? ms : 0;
    meter->request_ms += ms * facts->requests;
    meter->context_token_ms += ms * facts->context_tokens;
    meter->has_unstreamed |= facts->has_unstreamed;
    /* An engine that runs none of its requests is held up, as by the other half of a pair. SGLang's
     * prefill workers never report a running request, so only their lone prompts count. */
    speed->has_run |= facts->report.running > 0;
    bool would_show = speed->has_run || facts->requests > 1 || facts->report.waiting > 0;
    meter->was_held_up |= facts->report.running == 0 && would_show &&
                          facts->report.at_ms >= since_ms + GV_SPEED_SPAN_MS / 2;
    speed->busy_since_ms = facts->requests > 0 ? since_ms : 0;
    speed->stepped_at_ms = now_ms;
}

/* The requests that ran at a time. The nodes' count is current, but includes those that wait. */
static double batch_of(const struct gv_speed_meter *meter, const struct gv_speed_facts *facts)
{
    const struct gv_load_report *from = &meter->start.report, *to = &facts->report;
    double batch = meter->request_ms / meter->busy_ms + (from->foreign / 2.0 + to->foreign / 2.0);
    if (has_counters(facts) && meter->start.requests > from->running &&
        facts->requests > to->running) {
        batch = fmin(batch, from->running / 2.0 + to->running / 2.0);
    }
    return fmax(fmin(batch, facts->batch_limit), 1);
}

/* Sums that have been halved or dropped since the span began count as a whole. */
static double added(const struct gv_speed_meter *meter, const struct gv_speed_facts *facts,
                    enum gv_service_sum sum)
{
    const uint64_t *from = meter->start.responses.of, *to = facts->responses.of;
    bool has_fallen =
        to[GV_SERVICE_TOKENS] < from[GV_SERVICE_TOKENS] || to[GV_SERVICE_US] < from[GV_SERVICE_US];
    return fmax((double)to[sum] - (has_fallen ? 0 : (double)from[sum]), 0);
}

/* If all workers slow down, the means have followed before any has been behind for a window. */
static void add_to_mean(struct gv_speed *speed, struct gv_speed_span span, uint64_t now_ms)
{
    struct gv_speed_span *mean = &speed->mean;
    double weight = gv_speed_is_known(speed, now_ms) ? 1 - exp(-speed->meter.busy_ms / MEAN_MS) : 1;
    /* This mean is geometric, because the steps of a span with a long prefill take seconds. */
    double step_ms = mean->step_ms + JITTER_MS;
    mean->step_ms = step_ms * pow((span.step_ms + JITTER_MS) / step_ms, weight) - JITTER_MS;
    mean->batch += weight * (span.batch - mean->batch);
    mean->context_tokens += weight * (span.context_tokens - mean->context_tokens);
    mean->prefill_share += weight * (span.prefill_share - mean->prefill_share);
    mean->prefilled_per_ms += weight * (span.prefilled_per_ms - mean->prefilled_per_ms);
}

/* An ambiguous span is no evidence for the worker either, so it does not end a suspicion. It may be
 * the last span before routing leaves a slow worker idle. */
static void record(struct gv_speed *speed, struct gv_speed_span span, bool is_ambiguous,
                   uint64_t now_ms)
{
    bool is_suspect = speed->slow_ratio <= 0 && speed->doubted_since_ms > 0;
    if (!is_ambiguous || !is_suspect) {
        speed->last = span;
        speed->is_ambiguous = is_ambiguous;
        speed->span_count += 1;
        speed->spanned_at_ms = now_ms;
    }
}

/* Returns false if no token has been counted yet. */
static bool end_span(struct gv_speed *speed, const struct gv_speed_facts *facts, double prefilled,
                     double generated, uint64_t now_ms)
{
    const struct gv_speed_meter *meter = &speed->meter;
    double ms = meter->busy_ms, batch = batch_of(meter, facts);
    double context = fmax(meter->context_token_ms / ms, 1);
    /* While the cluster leaves an engine idle, its counters may show other clients' work. */
    bool is_counted = generated > 0 && 2 * ms >= (double)(now_ms - meter->began_at_ms);
    double unstreamed = meter->has_unstreamed ? added(meter, facts, GV_SERVICE_ANSWERS) : 0;
    double steps =
        is_counted ? generated / batch : added(meter, facts, GV_SERVICE_TOKENS) + unstreamed;
    if ((facts->generates ? steps : prefilled) <= 0) {
        return false;
    }
    double steps_ms = is_counted ? ms : added(meter, facts, GV_SERVICE_US) / 1000;
    bool counts_prefill = facts->report.prefilled_tokens > 0;
    double least_ms = (counts_prefill ? prefilled : unstreamed * context) / facts->tokens_per_ms;
    double share = fmax(meter->prompt_ms, least_ms) / ms;
    double step_ms = facts->generates ? steps_ms / steps : 0;
    struct gv_speed_span span = {step_ms, batch, context, share, prefilled / ms};
    add_to_mean(speed, span, now_ms);
    span.prefilled_per_ms = (prefilled + meter->unfinished_tokens) / (meter->steady_ms + 1);
    /* Waiting that no counter explains must be a small part of the time: that for prefills, and in
     * a response that is no stream, that for a slot. */
    bool is_explained = counts_prefill && !facts->has_hidden_waits &&
                        GV_NOISE_FACTOR * meter->prompt_ms >= fmin(least_ms, ms);
    double slots = facts->report.at_ms > 0 ? batch : 1;
    bool is_ambiguous =
        meter->was_held_up || (meter->start.report.foreign > 0 && facts->report.foreign > 0) ||
        (!is_explained && GV_NOISE_FACTOR * (1 - share) < 1) ||
        (!is_counted && unstreamed > 0 && meter->request_ms / ms > GV_NOISE_FACTOR * slots);
    record(speed, span, is_ambiguous, now_ms);
    return true;
}

bool gv_speed_step(struct gv_speed *speed, const struct gv_speed_facts *facts, uint64_t now_ms)
{
    struct gv_speed_meter *meter = &speed->meter;
    const struct gv_load_report *report = &facts->report;
    /* The counters wrap around, and fall after a restart or if reports overtake each other. After
     * a long gap, this process was stopped, and knows nothing of that time. */
    uint32_t prefilled = report->prefilled_tokens - meter->start.report.prefilled_tokens;
    uint32_t generated = report->generated_tokens - meter->start.report.generated_tokens;
    bool is_void = prefilled > INT32_MAX || generated > INT32_MAX || speed->stepped_at_ms == 0 ||
                   now_ms > speed->stepped_at_ms + GV_SPEED_SPAN_MS ||
                   has_counters(facts) != has_counters(&meter->start);
    /* Only a counter that has just moved is up to date. One stands still during a long prefill. */
    uint32_t counted = report->prefilled_tokens + report->generated_tokens;
    bool may_prefill = (facts->has_prompts || facts->has_unstreamed) && speed->prefilled > 0;
    bool is_current = may_prefill ? report->prefilled_tokens != speed->prefilled
                                  : counted != speed->counted || !has_counters(facts);
    speed->counted = counted;
    speed->prefilled = report->prefilled_tokens;
    count_time(speed, facts, now_ms);
    bool has_ended = !is_void && is_current && meter->busy_ms >= GV_SPEED_SPAN_MS &&
                     end_span(speed, facts, prefilled, generated, now_ms);
    if (has_ended || is_void || (is_current && meter->busy_ms == 0)) {
        /* vLLM counts a whole prompt when it begins. So what an engine of half the best speed would
         * not have finished yet also counts for the next span. */
        double left = fmax(meter->unfinished_tokens, prefilled) -
                      meter->busy_ms * facts->tokens_per_ms / GV_SPEED_SLOW_RATIO;
        *meter = (struct gv_speed_meter){
            .start = *facts, .unfinished_tokens = has_ended && may_prefill ? fmax(left, 0) : 0};
    }
    return has_ended;
}

/* The time of `own` over the longest that `peer` could need for it. At worst, a token's time grows
 * with its context, and a smaller step is no quicker. */
static double ratio_to(const struct gv_speed_span *own, const struct gv_speed_span *peer)
{
    double longer = fmax(own->context_tokens / peer->context_tokens, 1);
    double larger = fmax((FIXED_WORK + own->batch * longer) / (FIXED_WORK + peer->batch), 1);
    double decode = own->step_ms > 0 ? (peer->step_ms + JITTER_MS) * larger / own->step_ms : 0;
    double prefill = own->prefill_share;
    if (peer->prefilled_per_ms > 0 && own->prefilled_per_ms > 0) {
        prefill = peer->prefill_share * longer * own->prefilled_per_ms / peer->prefilled_per_ms;
    }
    /* The peer's steps include its own prefills. Their share is only an upper bound, so taking them
     * out must not by itself make a worker slow. */
    double expected =
        fmax(decode * fmax(1 - peer->prefill_share, 0) + prefill, decode / GV_NOISE_FACTOR);
    return expected > 0 ? 1 / expected : 0;
}

void gv_speed_judge(struct gv_speed *speed, const struct gv_speed *const *peers,
                    uint32_t peer_count, bool is_avoided, uint64_t now_ms)
{
    GV_ASSERT(peer_count <= GV_SPEED_PEERS_MAX);
    double highest = 0, second = 0;
    for (uint32_t i = 0; i < peer_count && gv_speed_is_known(speed, now_ms); i++) {
        double one = ratio_to(&speed->last, &peers[i]->mean);
        second = fmax(second, fmin(one, highest));
        highest = fmax(highest, one);
    }
    double ratio = peer_count > 1 ? second : highest; /* it holds against most peers */
    bool was_slow = speed->slow_ratio > 0;
    bool is_evident = ratio >= GV_SPEED_SLOW_RATIO && !speed->is_ambiguous;
    /* Spans scatter, so a suspicion ends only where a mark would. */
    bool is_behind =
        was_slow || speed->doubted_since_ms > 0 ? ratio >= GV_NOISE_FACTOR : is_evident;
    if (is_behind != was_slow && speed->doubted_since_ms == 0) {
        speed->doubted_since_ms = now_ms;
        speed->agreed_count = speed->span_count - 1;
    }
    uint64_t spans = speed->span_count - speed->agreed_count;
    bool is_confirmed = was_slow ? spans >= GV_SPEED_QUICK_SPANS || ratio == 0
                                 : is_evident && (spans >= GV_SPEED_SLOW_SPANS || is_avoided) &&
                                       now_ms >= speed->doubted_since_ms + GV_SPEED_WINDOW_MS;
    if (is_behind == was_slow || is_confirmed) {
        speed->doubted_since_ms = 0;
        speed->slow_ratio = is_behind ? gv_round_to_level(ratio) : 0;
    }
}

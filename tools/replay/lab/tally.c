/*
 * tally.c - measures the requests of a run. What happens during the warm-up is not counted. See
 * run.h.
 */
#include "run.h"
#include <math.h>

#define FRESH_US (LAB_FRESH_S * UINT64_C(1000000))

static bool counts(const struct lab *lab)
{
    return lab->now_us >= lab->counts_from_us;
}

/* The counted part of the time from `from_us` to now. */
static uint64_t counted_us(const struct lab *lab, uint64_t from_us)
{
    from_us = from_us > lab->counts_from_us ? from_us : lab->counts_from_us;
    return lab->now_us > from_us ? lab->now_us - from_us : 0;
}

void tally_running(struct lab *lab, uint32_t engine, int step)
{
    struct engine_totals *sum = &lab->sums[engine];
    sum->area += (double)sum->running * (double)counted_us(lab, sum->changed_us);
    sum->changed_us = lab->now_us;
    sum->running = (uint32_t)((int)sum->running + step);
}

void tally_arrival(struct lab *lab)
{
    lab->result->requests += counts(lab);
}

void tally_release(struct lab *lab, const struct flight *flight, enum gv_hold_reason reason)
{
    lab->result->turns.held[reason] += flight->arrived_us >= lab->counts_from_us;
}

static void lengthen(uint64_t *longest_us, uint64_t wait_us)
{
    *longest_us = wait_us > *longest_us ? wait_us : *longest_us;
}

static void add_wait(struct lab *lab, const struct flight *flight, uint64_t wait_us)
{
    struct lab_turns *turns = &lab->result->turns;
    lengthen(&turns->longest_wait_us, wait_us);
    if (!flight->turn.is_chat) {
        lengthen(flight->turn.is_start ? &turns->longest_start_us : &turns->longest_stall_us,
                 flight->turn.waited_us + wait_us);
    }
}

static void add_ttft(struct lab *lab, const struct flight *flight, uint64_t ttft_us)
{
    if (!flight->turn.is_chat && counts(lab)) {
        gv_hist_add(&lab->result->steady.ttft_us, ttft_us);
    }
    if (!flight->turn.is_chat && flight->arrived_us < FRESH_US) {
        gv_hist_add(&lab->result->fresh.ttft_us, ttft_us);
    }
}

/* A request that leaves without a token counts only if its deadline has passed. */
static void add_attainment(struct lab *lab, const struct flight *flight, uint64_t wait_us,
                           bool has_token)
{
    struct lab_targets targets =
        lab_targets_of(lab->options->targets, flight->turn.tenant, flight->job.prompt->session);
    uint64_t target_us = (uint64_t)(1e6 * (targets.asked_s > 0 ? targets.asked_s : targets.set_s));
    if (target_us > 0) {
        lab->result->turns.met += has_token && wait_us <= target_us;
        lab->result->turns.missed += wait_us > target_us;
    }
}

void tally_first_token(struct lab *lab, const struct flight *flight, uint64_t at_us)
{
    struct lab_result *result = lab->result;
    uint64_t tokens = flight->job.prompt->tokens;
    uint64_t cached_tokens = flight->job.work.cached_tokens;
    uint64_t wait_us = at_us - flight->arrived_us;
    add_ttft(lab, flight, wait_us);
    if (!counts(lab)) {
        return;
    }
    add_wait(lab, flight, wait_us);
    add_attainment(lab, flight, wait_us, true);
    struct lab_served *served = &result->turns.tenants[flight->turn.tenant];
    served->tokens += tokens - cached_tokens;
    if (flight->turn.is_chat) {
        gv_hist_add(&result->turns.chat_first_us, wait_us);
        return;
    }
    served->prompt_tokens += tokens;
    served->cached_tokens += cached_tokens;
    result->prompt_tokens += tokens;
    result->cached_tokens += cached_tokens;
    const struct corpus_prompt *previous = flight->job.prompt->previous;
    uint64_t resent = previous != NULL ? lab_earlier(previous->tokens, tokens) : 0;
    resent -= resent % lab_page_tokens(&lab->options->profile);
    result->moves.recomputed_tokens += resent > cached_tokens ? resent - cached_tokens : 0;
    result->predicted_tokens += flight->predicted_tokens;
    result->overpredicted_tokens +=
        flight->predicted_tokens > cached_tokens ? flight->predicted_tokens - cached_tokens : 0;
    gv_hist_add(&result->first_us, wait_us);
    lab->sums[flight->engine].requests += 1;
    lab->sums[flight->engine].tokens += tokens;
}

void tally_last_token(struct lab *lab, const struct flight *flight, uint64_t at_us)
{
    struct lab_result *result = lab->result;
    struct lab_served *served = &result->turns.tenants[flight->turn.tenant];
    result->fresh.turns += !flight->turn.is_chat && at_us < FRESH_US;
    if (!counts(lab)) {
        return;
    }
    result->preemptions += flight->job.work.preemptions;
    result->adapter_loads +=
        flight->job.work.adapter_loads +
        (flight->pair.engine != LAB_NONE ? flight->pair.prefill.work.adapter_loads : 0);
    served->tokens += (uint64_t)GV_QUEUE_OUTPUT_WEIGHT * flight->job.work.output_tokens;
    if (!flight->turn.is_chat) {
        served->turns += 1;
        result->turns.output_tokens += flight->job.work.output_tokens;
        gv_hist_add(&result->last_us, at_us - flight->arrived_us);
    }
}

void tally_overflow(struct lab *lab, const struct flight *flight,
                    const struct lab_provider_answer *answer)
{
    struct lab_overflow_result *result = &lab->result->overflow;
    const struct corpus_prompt *prompt = flight->job.prompt;
    uint64_t queue_us = lab->now_us - flight->arrived_us;
    if (lab->options->overflow.after_ms == 0) {
        return;
    }
    lab_provider_follow(&lab->provider, prompt->session, answer != NULL, result);
    if (counts(lab) && queue_us > result->longest_queue_us) {
        result->longest_queue_us = queue_us;
    }
    if (counts(lab) && answer != NULL) {
        add_wait(lab, flight, queue_us + answer->first_us);
        result->turns += !flight->turn.is_chat;
        result->prompt_tokens += prompt->tokens;
        result->uncached_tokens += prompt->tokens - answer->cached_tokens;
    }
}

void tally_transfer(struct lab *lab, const struct flight *flight, uint64_t tokens)
{
    if (counts(lab)) {
        lab->result->transfers += 1;
        lab->result->transferred_tokens += tokens;
        lab->sums[flight->pair.engine].requests += !flight->turn.is_chat;
    }
}

static void tally_gauge(struct lab *lab, enum gv_pool pool)
{
    const struct gv_need *need = lab->ops->sample_demand(lab->state, pool, lab->now_us);
    struct lab_gauge *gauge = &lab->result->gauges[pool];
    double span_s = (double)counted_us(lab, lab->demand_at_us) / 1e6;
    gauge->engine_s += need->parts[need->deciding] * span_s;
    double attainable_s = lab->ops->attainable_s != NULL ? lab->ops->attainable_s(need) : 0;
    gauge->target_s += attainable_s > 0 ? span_s : 0;
    gauge->attainable_s2 += attainable_s * span_s;
    gauge->session_s += need->sessions * span_s;
    gauge->carried_session_s += need->carried_sessions * span_s;
    for (int i = 0; i < GV_DEMAND_PART_COUNT; i++) {
        gauge->part_s[i] += need->parts[i] * span_s;
    }
}

void tally_demand(struct lab *lab)
{
    if ((lab->options->overflow.after_ms == 0 && !lab->options->reads_gauge) ||
        lab->now_us < lab->demand_at_us + GV_DEMAND_SAMPLE_MS * UINT64_C(1000)) {
        return;
    }
    if (lab->options->pairs.prefill_engines > 0) {
        tally_gauge(lab, GV_POOL_PREFILL);
        tally_gauge(lab, GV_POOL_DECODE);
    } else {
        tally_gauge(lab, GV_POOL_REGULAR);
    }
    lab->demand_at_us = lab->now_us;
}

void tally_timeout(struct lab *lab)
{
    lab->result->turns.timeouts += counts(lab);
}

void tally_failure(struct lab *lab, enum lab_failure failure)
{
    lab->result->turns.failed_sessions += counts(lab) && failure != LAB_NO_FAILURE;
    lab->result->turns.failed_begun_sessions += counts(lab) && failure == LAB_FAILED_BEGUN;
}

void tally_leave(struct lab *lab, const struct flight *flight)
{
    if (!flight->turn.is_chat) {
        lab->result->turns.sum_us += (double)counted_us(lab, flight->arrived_us);
    }
    if (!flight->has_first) {
        add_ttft(lab, flight, lab->now_us - flight->arrived_us);
    }
    if (!flight->has_first && counts(lab)) {
        add_wait(lab, flight, lab->now_us - flight->arrived_us);
        add_attainment(lab, flight, lab->now_us - flight->arrived_us, false);
    }
}

static void set_extremes(struct lab_result *result, const double *requests, uint32_t count)
{
    double sum = 0;
    double most = 0;
    double least = count == 0 ? 0 : requests[0];
    for (uint32_t i = 0; i < count; i++) {
        sum += requests[i];
        most = fmax(most, requests[i]);
        least = fmin(least, requests[i]);
    }
    result->most_requests = sum > 0 ? most * count / sum : 0;
    result->least_requests = sum > 0 ? least * count / sum : 0;
}

/* Spreads are those of the engines that have run all the time. Of pools, decode counts. */
void tally_summarize(struct lab *lab)
{
    static double requests[LAB_ENGINES_MAX], tokens[LAB_ENGINES_MAX], area[LAB_ENGINES_MAX];
    struct lab_result *result = lab->result;
    uint32_t count = 0;
    double busy_us = 0;
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        result->turns.by_engine[i] = (uint32_t)lab->sums[i].requests;
        if (lab->sums[i].is_steady && i >= lab->options->pairs.prefill_engines) {
            requests[count] = (double)lab->sums[i].requests;
            tokens[count] = (double)lab->sums[i].tokens;
            area[count] = lab->sums[i].area;
            busy_us += (double)lab->engines[i].sched.first->busy_us;
            count += 1;
        }
    }
    set_extremes(result, requests, count);
    result->spread_requests = lab_variation(requests, count);
    result->spread_tokens = lab_variation(tokens, count);
    result->spread_load = lab_variation(area, count);
    result->span_s = (double)lab->now_us / 1e6;
    result->turns.counted_s = (double)counted_us(lab, 0) / 1e6;
    result->turns.unended_sessions = lab->clients->unended_sessions;
    result->turns.unserved_turns = lab->clients->unserved_turns;
    result->steady.seconds = result->turns.counted_s;
    result->steady.turns = result->last_us.count;
    result->fresh.seconds = fmin(result->span_s, LAB_FRESH_S);
    result->busy = count == 0 || lab->now_us == 0 ? 0 : busy_us / count / (double)lab->now_us;
    lab->ops->add_result(lab->state, result);
}

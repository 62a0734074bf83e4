/* prompt_wait.c - see prompt_wait.h. */
#include "grapevine/routing/health/prompt_wait.h"

#include <math.h>

/* A longer gap between steps means that this process was stopped, and knows nothing of that time.
 */
#define GAP_MAX_MS 500u

/* Shares of a span for which prompts waited; see `is_sample` and `is_broken` of gv_pace_span. */
#define DENSE_SHARE    0.5
#define UNBROKEN_SHARE 0.9

static bool has_waited(const struct gv_prompt_wait *meter, double share, uint64_t now_ms)
{
    return meter->waited_ms >= share * (double)(now_ms - meter->began_at_ms);
}

bool gv_prompt_wait_wants_poll(const struct gv_prompt_wait *meter, uint64_t now_ms)
{
    return meter->prefilled_tokens != 0 && meter->waited_ms >= GV_PROMPT_WAIT_SPAN_MS &&
           has_waited(meter, DENSE_SHARE, now_ms);
}

static void count_wait(struct gv_prompt_wait *meter, const struct gv_prompt_wait_facts *facts,
                       uint64_t now_ms)
{
    double ms = fmin((double)(now_ms - meter->stepped_at_ms), GAP_MAX_MS);
    meter->stepped_at_ms = now_ms;
    if (meter->waited_ms == 0) {
        meter->began_at_ms = now_ms - (uint64_t)ms;
    }
    if (!facts->has_prompts) {
        meter->prompts_since_ms = 0;
        meter->unfinished_tokens = meter->waited_ms > 0 ? meter->unfinished_tokens : 0;
        return;
    }
    if (meter->prompts_since_ms == 0) {
        meter->prompts_since_ms = now_ms;
    }
    meter->waited_ms += ms;
    meter->context_byte_ms += ms * facts->context_bytes;
}

static bool is_idle(const struct gv_prompt_wait *meter, const struct gv_prompt_wait_facts *facts)
{
    return facts->running == 0 && meter->prompts_since_ms != 0 &&
           facts->polled_at_ms >= meter->prompts_since_ms + GV_PROMPT_WAIT_IDLE_MS;
}

/* vLLM counts a whole prompt when it begins. So what even an engine of half the best speed would
 * not have finished yet also counts for the next span. */
static void begin_span(struct gv_prompt_wait *meter, const struct gv_prompt_wait_facts *facts,
                       double prefilled_tokens)
{
    double finished_tokens = meter->waited_ms * facts->tokens_per_ms / GV_PACE_SLOW_RATIO;
    meter->unfinished_tokens =
        fmax(fmax(meter->unfinished_tokens, prefilled_tokens) - finished_tokens, 0);
    meter->waited_ms = 0;
    meter->context_byte_ms = 0;
    meter->running = facts->running;
    meter->prefilled_tokens = facts->prefilled_tokens;
    meter->generated_tokens = facts->generated_tokens;
    meter->has_idled = is_idle(meter, facts);
}

bool gv_prompt_wait_step(struct gv_prompt_wait *meter, const struct gv_prompt_wait_facts *facts,
                         uint64_t now_ms, struct gv_pace_span *span)
{
    count_wait(meter, facts, now_ms);
    meter->has_run = meter->has_run || facts->running > 0;
    meter->has_idled = meter->has_idled || is_idle(meter, facts);
    /* Only a counter that has just moved is up to date. It stands still during a long prefill. */
    if (facts->prefilled_tokens == meter->seen_tokens) {
        return false;
    }
    meter->seen_tokens = facts->prefilled_tokens;
    /* The counters wrap around, and fall after a restart or if reports overtake each other. */
    uint32_t prefilled = facts->prefilled_tokens - meter->prefilled_tokens;
    uint32_t generated = facts->generated_tokens - meter->generated_tokens;
    if (facts->prefilled_tokens == 0 || meter->prefilled_tokens == 0 || prefilled == 0 ||
        prefilled > INT32_MAX || generated > INT32_MAX || meter->waited_ms == 0) {
        begin_span(meter, facts, 0);
        return false;
    }
    if (now_ms < meter->began_at_ms + GV_PROMPT_WAIT_SPAN_MS) {
        return false;
    }
    /* The smaller batch needs more steps for the same tokens, and so excuses more time. */
    double batch = fmax(fmin(meter->running, facts->running), 1);
    bool is_work_known = !facts->generates || meter->generated_tokens != 0;
    *span = (struct gv_pace_span){
        .waited_ms = meter->waited_ms,
        .total_ms = (double)(now_ms - meter->began_at_ms),
        .least_ms = prefilled / facts->tokens_per_ms,
        .prefilled_tokens = prefilled,
        .unfinished_tokens = meter->unfinished_tokens,
        .steps = fmax(facts->generates ? generated / batch : 0, 1),
        .batch = facts->generates ? batch : 0,
        .context_bytes = fmax(meter->context_byte_ms / meter->waited_ms, 1),
        .is_sample = is_work_known && has_waited(meter, DENSE_SHARE, now_ms) && meter->has_run,
        .is_broken = facts->generates && !has_waited(meter, UNBROKEN_SHARE, now_ms),
        .is_upper_bound = meter->has_idled};
    begin_span(meter, facts, prefilled);
    return true;
}

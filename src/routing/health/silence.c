/* silence.c - see silence.h. */
#include "grapevine/routing/health/silence.h"

static uint64_t max_of(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

enum gv_silence_step gv_silence_look(struct gv_silence *silence,
                                     const struct gv_silence_facts *facts, uint64_t limit_ms,
                                     uint64_t now_ms)
{
    if (!facts->is_awaited || limit_ms == 0) {
        *silence = (struct gv_silence){0};
        return GV_SILENCE_NONE;
    }
    uint64_t since_ms =
        max_of(facts->heard_at_ms, max_of(facts->awaited_since_ms, facts->running_since_ms));
    if (since_ms > silence->since_ms) {
        *silence = (struct gv_silence){.since_ms = since_ms};
    }
    uint64_t quiet_ms = now_ms > silence->since_ms ? now_ms - silence->since_ms : 0;
    if (quiet_ms < limit_ms / 2) {
        return GV_SILENCE_NONE;
    }
    bool is_over = quiet_ms >= limit_ms && silence->unanswered_count >= GV_SILENCE_QUESTIONS;
    return is_over && facts->other_heard_at_ms > silence->since_ms ? GV_SILENCE_DECLARE
                                                                   : GV_SILENCE_ASK;
}

void gv_silence_miss(struct gv_silence *silence, uint64_t asked_at_ms)
{
    if (asked_at_ms >= silence->since_ms) {
        silence->unanswered_count += 1;
    }
}

uint64_t gv_silence_question_ms(uint64_t limit_ms)
{
    uint64_t share_ms = limit_ms / 2 / GV_SILENCE_QUESTIONS;
    return share_ms > 0 ? share_ms : 1;
}

/*
 * story.h - runs the retry state machine (retry.h) in virtual time and records its effects.
 *
 * A scenario feeds events to the state machine. The effects of each are appended to `log`, which
 * the test compares with the text it expects. Every test of retries is a program of its own that
 * includes this file.
 */
#ifndef GV_TESTS_SCENARIO_STORY_H
#define GV_TESTS_SCENARIO_STORY_H

#include "grapevine/proxy/retry.h"
#include "support/suite.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

struct scenario {
    struct gv_retry retry;
    uint64_t now_ms;
    char log[2048];
    size_t len; /* of log */
};

GV_PRINTF(2, 3)
static inline void append(struct scenario *scenario, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int len = vsnprintf(scenario->log + scenario->len, sizeof scenario->log - scenario->len, format,
                        args);
    va_end(args);
    GV_ASSERT_THAT_FATAL(len, >=, 0);
    GV_ASSERT_THAT_FATAL(scenario->len + (size_t)len, <, sizeof scenario->log);
    scenario->len += (size_t)len;
}

/* A request with at most `attempts` attempts, a backoff of 50 ms and then 100 ms, and 10 s in all.
 */
static inline struct scenario begin(uint32_t attempts)
{
    struct scenario scenario = {.now_ms = 1000};
    struct gv_retry_limits limits = {
        .max_attempts = attempts,
        .initial_backoff_ms = 50,
        .max_backoff_ms = 100,
        .backoff_multiplier = 2,
        .jitter_factor = 0,
        .total_ms = 10000,
    };
    gv_retry_init(&scenario.retry, limits, scenario.now_ms, 1);
    return scenario;
}

/* Let `after_ms` pass, feed `event`, and log the effects in the order of their fields. */
static inline void step(struct scenario *scenario, uint64_t after_ms, struct gv_retry_event event)
{
    struct gv_retry_effects effects;
    scenario->now_ms += after_ms;
    gv_retry_step(&scenario->retry, &event, scenario->now_ms, &effects);
    if (effects.failed_leg >= 0) {
        append(scenario, "fail %d %s; ", effects.failed_leg, gv_cause_name(effects.cause));
    }
    if (effects.buffer) {
        append(scenario, "buffer %u; ", scenario->retry.buffer_leg);
    }
    for (int i = 0; i < GV_PLAN_LEGS_MAX; i++) {
        if (effects.cancel[i]) {
            append(scenario, "cancel %d; ", i);
        }
    }
    if (effects.drop_standby) {
        append(scenario, "drop standby; ");
    }
    if (effects.readmit) {
        append(scenario, "readmit; ");
    }
    CU_ASSERT_EQUAL(effects.retry, effects.pick); /* only attempts count against the retry budget */
    if (effects.pick) {
        append(scenario, "pick; ");
    }
    if (effects.back_off) {
        append(scenario, "wait %u; ", (unsigned)(scenario->retry.wake_at_ms - scenario->now_ms));
    }
    if (effects.relay) {
        append(scenario, "relay %u; ", effects.relay_leg);
    }
    if (effects.resume) {
        append(scenario, "resume %u; ", effects.relay_leg);
    }
    if (effects.finish) {
        append(scenario, "finish; ");
    }
    if (effects.cut) {
        append(scenario, "cut; ");
    }
    if (effects.send_buffered) {
        append(scenario, "send buffered; ");
    }
    if (effects.problem != GV_PROBLEM_NONE) {
        append(scenario, "answer %s; ", gv_problem_code(effects.problem));
    }
    if (effects.ended) {
        append(scenario, "end; ");
    }
}

static inline void picked(struct scenario *scenario, uint32_t legs)
{
    step(scenario, 0, (struct gv_retry_event){.kind = GV_RETRY_PICKED, .leg_count = legs});
}

/* The same request as begin(), whose first attempt has `legs` legs and is under way. */
static inline struct scenario sent(uint32_t attempts, uint32_t legs)
{
    struct scenario scenario = begin(attempts);
    picked(&scenario, legs);
    return scenario;
}

static inline void not_picked(struct scenario *scenario, enum gv_problem problem)
{
    step(scenario, 0, (struct gv_retry_event){.kind = GV_RETRY_NOT_PICKED, .problem = problem});
}

static inline void head(struct scenario *scenario, uint32_t leg, uint16_t status, bool has_another)
{
    step(scenario, 1,
         (struct gv_retry_event){
             .kind = GV_RETRY_HEAD, .leg = leg, .status = status, .has_another = has_another});
}

static inline void body(struct scenario *scenario, uint32_t leg)
{
    step(scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = leg});
}

/* The response of `leg` is complete, and another worker is eligible. */
static inline void end(struct scenario *scenario, uint32_t leg)
{
    step(scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_END, .leg = leg, .has_another = true});
}

/* The response of `leg` is complete, and no other worker is eligible. */
static inline void end_without_another(struct scenario *scenario, uint32_t leg)
{
    step(scenario, 1, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = leg});
}

/* The only worker answers 503 with Retry-After. */
static inline void throttled(struct scenario *scenario, uint64_t retry_after_ms)
{
    step(scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_HEAD,
                                 .status = 503,
                                 .is_throttled = true,
                                 .retry_after_ms = retry_after_ms});
    end_without_another(scenario, 0);
}

static inline void fail(struct scenario *scenario, uint32_t leg, enum gv_cause cause,
                        bool has_another)
{
    step(scenario, 1,
         (struct gv_retry_event){
             .kind = GV_RETRY_FAILED, .leg = leg, .cause = cause, .has_another = has_another});
}

/* The leg fails; no other worker is eligible, but one may recover. */
static inline void fail_may_recover(struct scenario *scenario, enum gv_cause cause)
{
    step(scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_FAILED, .cause = cause, .may_recover = true});
}

/* The worker closes the connection after it has received the whole request. */
static inline void crash(struct scenario *scenario)
{
    step(scenario, 1,
         (struct gv_retry_event){.kind = GV_RETRY_FAILED,
                                 .cause = GV_CAUSE_CLOSED,
                                 .was_sent = true,
                                 .has_another = true});
}

static inline void tick(struct scenario *scenario, uint64_t after_ms)
{
    step(scenario, after_ms, (struct gv_retry_event){.kind = GV_RETRY_TICK});
}

/* Time passes; no worker is eligible, but one may recover. */
static inline void tick_may_recover(struct scenario *scenario, uint64_t after_ms)
{
    step(scenario, after_ms, (struct gv_retry_event){.kind = GV_RETRY_TICK, .may_recover = true});
}

/* A worker becomes eligible. */
static inline void recover(struct scenario *scenario, uint64_t after_ms)
{
    step(scenario, after_ms,
         (struct gv_retry_event){.kind = GV_RETRY_TICK, .has_another = true, .may_recover = true});
}

static inline void client_gone(struct scenario *scenario)
{
    step(scenario, 0, (struct gv_retry_event){.kind = GV_RETRY_CLIENT_GONE});
}

#define EXPECT(scenario, text) CU_ASSERT_STRING_EQUAL((scenario).log, text)

#endif

/* demand_parts.c - see demand_parts.h. */
#include "routing/estimation/demand_parts.h"

#include "grapevine/base/decay.h"
#include <math.h>

/* The fleet should be large enough to clear its prefill backlog in this time, while new prompts
 * keep arriving. */
#define BACKLOG_MS 30000.0
/* The smallest need of an active model, in engines. It keeps a model with little traffic from being
 * scaled to zero. */
#define LEAST_ENGINES 0.001
/* Habits are averaged over this time, which covers most pauses. */
#define HABIT_MS 300000.0
/* A waiting session counts as at most this many histories. The mean is too high while sessions take
 * turns, because those that were just suspended are both in the working set and in the queue. */
#define SESSION_HISTORIES_MAX 1.5
/* Of the attainable TTFT of a session that is swapped in, about this many prefills are spent in the
 * engine, however short the queue is. */
#define SWAP_PREFILLS 3.0

void gv_demand_learn_habits(struct habits *habits, const struct sample *sample, double span_ms)
{
    double lag = exp(-span_ms / GV_QUEUE_PERIOD_MS);
    habits->recent_requests = gv_decay(habits->recent_requests, lag, (1 - lag) * sample->requests);
    double kept = exp(-span_ms / HABIT_MS);
    habits->mean_sessions = gv_decay(habits->mean_sessions, kept, sample->mean_sessions * span_ms);
    habits->mean_requests =
        gv_decay(habits->mean_requests, kept, habits->recent_requests * span_ms);
    habits->requests = gv_decay(habits->requests, kept, sample->requests * span_ms);
    habits->engine_waiting =
        gv_decay(habits->engine_waiting, kept, sample->engine_waiting * span_ms);
    habits->kv_bytes = gv_decay(habits->kv_bytes, kept, sample->kv_bytes * span_ms);
    habits->working_bytes = gv_decay(habits->working_bytes, kept, sample->working_bytes * span_ms);
}

/* There are more sessions than requests in flight, because the others pause. */
static double sessions_per_request(const struct habits *habits)
{
    return habits->mean_requests > 0 ? fmax(habits->mean_sessions / habits->mean_requests, 1) : 1;
}

/* The share of its time in which a session would have a request running if nothing waited. With 10
 * requests in flight, of which 2 wait in engines, and 2 sessions for each, 8 sessions run and 10
 * pause: 8 / 18 = 0.44. */
static double duty_cycle(const struct habits *habits)
{
    double running = habits->requests - habits->engine_waiting;
    double pausing = habits->requests * (sessions_per_request(habits) - 1);
    return running > 0 ? running / (running + pausing) : 1;
}

/* The bytes of the working set that fall to one session. That is less than its history if prompts
 * share a prefix. It is more if sessions end, since an ended session looks like a paused one until
 * the horizon has passed. */
static double session_bytes(const struct habits *habits)
{
    if (habits->requests <= 0) {
        return 0;
    }
    return fmin(habits->working_bytes / sessions_per_request(habits),
                SESSION_HISTORIES_MAX * habits->kv_bytes) /
           habits->requests;
}

/* The batch slots of all workers. A worker with an unknown limit counts with the mean of the known
 * ones, but at least with the largest batch that such a worker runs. That is because a burst of
 * prefills can make a known limit far too low. */
static struct limit all_slots(const struct sample *sample)
{
    struct limit slots = sample->slots;
    double each = fmax(slots.sum / slots.count, sample->unlimited_running);
    return (struct limit){slots.sum + each * (sample->workers - slots.count), sample->workers};
}

/*
 * Requests slow each other down, so fewer engines would have more of them in flight than there are
 * now. A fleet that shrank to what the present number fills would be overloaded, grow again, and
 * oscillate. Let W be sample->crowding, converted to engines. Then N engines have 1 / (1 - W / N)
 * times as many in flight as if each ran alone. Solving for N gives W plus the engines that the
 * requests would fill if each ran alone.
 *
 * If the requests fill 4 engines, a quarter of them are in flight only because of that delay, and W
 * is 1.5, the result is 1.5 + 3 = 4.5 engines.
 */
static double with_crowding(const struct sample *sample, double engines, double per_engine)
{
    if (engines == 0 || sample->requests == 0) {
        return engines;
    }
    double alone = engines * (1 - sample->crowded_requests / sample->requests);
    return fmax(engines, sample->crowding / per_engine + alone);
}

/* A queue holds whole sessions. With enough engines these would pause as often as the others, so a
 * waiting request counts as a mean session, and not as a request that always runs. */
void gv_demand_find_parts(const struct sample *sample, const struct habits *habits,
                          const struct gv_demand_options *options,
                          double parts[GV_DEMAND_PART_COUNT])
{
    double per_engine = sample->engines > 0 ? (double)sample->workers / sample->engines : 1;
    double duty = duty_cycle(habits);
    double requests = sample->requests - sample->engine_waiting +
                      (sample->engine_waiting + sample->waiting) * duty;
    double request_bytes = habits->requests > 0 ? habits->kv_bytes / habits->requests : 0;
    /* Under contention, the queued sessions would need no prefill if they had room. */
    double waiting_bytes =
        sample->contention > sample->workers ? 0 : sample->waiting * request_bytes;
    double by_slots = sample->slots.count > 0        ? workers_for(requests, all_slots(sample))
                      : options->engine_requests > 0 ? 0
                                                     : requests / GV_DEMAND_USUAL_SLOTS;
    parts[GV_DEMAND_REQUESTS] =
        options->engine_requests > 0
            ? fmax(by_slots, requests * per_engine / options->engine_requests)
            : by_slots;
    parts[GV_DEMAND_MEMORY] =
        sample->memory_bytes.count > 0
            ? workers_for(sample->kv_bytes + sample->waiting * duty * request_bytes,
                          sample->memory_bytes)
            : sample->usage;
    /* A store has copies of all that the engines cache, so the sessions must fit into one or the
     * other. */
    double working_bytes = sample->working_bytes + sample->waiting * session_bytes(habits);
    parts[GV_DEMAND_WORKING_SET] = sample->working_bytes > 0 && working_bytes > sample->store_bytes
                                       ? workers_for(working_bytes, sample->cache_bytes)
                                       : 0;
    parts[GV_DEMAND_PREFILL] =
        sample->backlog_bytes > 0
            ? sample->prefilling + workers_for((sample->backlog_bytes + waiting_bytes) / BACKLOG_MS,
                                               sample->prefill_speed)
            : 0;
    parts[GV_DEMAND_PREFILL] += sample->diverted_prefilling;
    for (int i = 0; i < GV_DEMAND_PART_COUNT; i++) {
        parts[i] /= per_engine * options->utilization;
    }
    parts[GV_DEMAND_REQUESTS] = with_crowding(sample, parts[GV_DEMAND_REQUESTS], per_engine);
    parts[GV_DEMAND_MEMORY] = with_crowding(sample, parts[GV_DEMAND_MEMORY], per_engine);
    if (sample->is_active || requests > 0) {
        parts[GV_DEMAND_REQUESTS] = fmax(parts[GV_DEMAND_REQUESTS], LEAST_ENGINES);
    }
}

/* The queue time must shrink by `ratio`: the target over the attainable TTFT, both without the time
 * that a request spends in the engine.
 *
 * The queue time falls in proportion to the engines that serve the queue, so a ratio of 0.5 needs
 * twice the engines. But no more are needed than would run all waiting requests at once.
 *
 * Where sessions rotate, each further engine also takes its part of them out of the queue. With 20
 * active and 30 waiting sessions, the same ratio needs only 50 / (20 + 0.5 x 30) = 1.43 times the
 * engines. */
double gv_demand_engines_for_target(const struct sample *sample, struct gv_target_outlook outlook)
{
    if (outlook.target_ms <= outlook.prefill_ms) {
        return 0;
    }
    bool is_rotating = sample->contention > sample->workers;
    double fixed_ms = (is_rotating ? SWAP_PREFILLS : 1) * outlook.prefill_ms;
    double ratio =
        fmax(outlook.target_ms - fixed_ms, 1) / fmax(outlook.attainable_ms - fixed_ms, 1);
    double running = fmax(sample->requests, fmax(sample->workers, 1));
    double active = fmax(sample->mean_sessions, running);
    double factor = is_rotating ? (active + sample->waiting) / (active + ratio * sample->waiting)
                                : fmin(1 / ratio, 1 + sample->waiting / running);
    return sample->ready_engines * factor;
}

/*
 * test_stalls_by_seed.c - under stalls of 1 to 300 s, no request fails with outlier detection that
 * succeeds without it, and a frozen engine gets no new request after 30 s.
 *
 * A seed draws the layout, the stalls and the requests. GV_STALL_SEED=N runs the seeds from N on.
 */
#include "stall_fixture.h"

#include "grapevine/base/prng.h"
#include <math.h>

#define CALLS         24
#define EARLY_CALLS   6 /* these are sent before the first stall */
#define FIRST_STALL_S 8
#define LAST_CALL_S   80
#define EJECTION_S    30

struct stall {
    int from_s, to_s;    /* both -1: the engine does not stall */
    bool is_suspended;   /* the whole process stops, and not only its engine core */
    int busy_since_s;    /* when it was first seen frozen with a request; 0: not yet */
    unsigned busy_ranks; /* a bit for each rank that was seen so */
    long requests;       /* that it had got EJECTION_S later */
};

static struct stall draw_stall(struct gv_prng *prng)
{
    if (gv_prng_below(prng, 5) < 2) {
        return (struct stall){.from_s = -1, .to_s = -1};
    }
    int length_s = 1 + (int)(300 * pow(gv_prng_unit(prng), 2));
    bool is_suspended = gv_prng_below(prng, 3) == 0;
    /* The idle timeout ends streams at a process that is suspended for long, with detection or
     * without. Such a stall comes first, so that it hits the same requests in both runs. */
    int from_s =
        FIRST_STALL_S + (is_suspended && length_s > 150 ? 0 : (int)gv_prng_below(prng, 35));
    return (struct stall){
        .from_s = from_s, .to_s = from_s + length_s, .is_suspended = is_suspended};
}

static void apply_stall(struct gv_world_worker *worker, const struct stall *stall, int now_s)
{
    if (now_s != stall->from_s && now_s != stall->to_s) {
        return;
    }
    if (stall->is_suspended) {
        gv_process_signal(&worker->process, now_s == stall->from_s ? SIGSTOP : SIGCONT);
    } else {
        set_frozen(worker, now_s == stall->from_s);
    }
}

/* An engine owes progress only once it has a request, and each rank is an engine of its own. */
static bool has_been_busy(enum layout layout, struct gv_world_worker *worker, struct stall *stall)
{
    if (layout != RANKS) {
        return gv_world_stat(worker, "in_flight") > 0;
    }
    for (unsigned rank = 0; rank < 2; rank++) {
        char url[GV_WORLD_URL_BYTES];
        (void)snprintf(url, sizeof url, "%s@%u", worker->url, rank);
        stall->busy_ranks |= gv_world_load(&world.nodes[0], url) > 0 ? 1U << rank : 0;
    }
    return stall->busy_ranks == 3;
}

static void check_ejection(enum layout layout, struct stall *stalls, size_t i, int now_s)
{
    struct stall *stall = &stalls[i];
    struct gv_world_worker *worker = &world.workers[i];
    bool has_substitute = false;
    for (size_t k = 0; k < world.worker_count; k++) {
        has_substitute |= stalls[k].from_s < 0 && strcmp(world.workers[k].role, worker->role) == 0;
    }
    if (!has_substitute || stall->is_suspended || now_s <= stall->from_s || now_s >= stall->to_s) {
        return;
    }
    if (stall->busy_since_s == 0) {
        stall->busy_since_s = has_been_busy(layout, worker, stall) ? now_s : 0;
    } else if (now_s == stall->busy_since_s + EJECTION_S) {
        stall->requests = gv_world_stat(worker, "requests");
    } else if (now_s > stall->busy_since_s + EJECTION_S && now_s == stall->to_s - 1) {
        CU_ASSERT_EQUAL(gv_world_stat(worker, "requests"), stall->requests);
    }
}

static struct call draw_call(struct gv_prng *prng)
{
    struct call call = {.api = (enum api)gv_prng_below(prng, API_COUNT)};
    call.is_stream = gv_prng_below(prng, 4) > 0;
    call.is_greedy = gv_prng_below(prng, 3) == 0;
    return call;
}

/* Returns the requests that have failed, as a set of bits. */
static uint32_t run(uint64_t seed, bool detects)
{
    enum layout layout = (enum layout)(seed % LAYOUT_COUNT);
    struct stall stalls[GV_WORLD_WORKERS_MAX] = {{0}};
    struct call calls[CALLS] = {{0}};
    struct gv_prng prng;
    int end_s = LAST_CALL_S;
    gv_prng_init(&prng, seed);
    add_engines(layout, 2 + (int)gv_prng_below(&prng, 2));
    add_nodes(
        layout, 2,
        detects ? NULL
                : FLAGS("--worker-freeze-timeout-secs", "0", "--worker-silence-timeout-secs", "0"));
    for (size_t i = 0; i < world.worker_count; i++) {
        stalls[i] = draw_stall(&prng);
        end_s = stalls[i].to_s > end_s ? stalls[i].to_s : end_s;
    }
    for (int now_s = 0, count = 0; now_s <= end_s; now_s++) {
        for (size_t i = 0; i < world.worker_count; i++) {
            apply_stall(&world.workers[i], &stalls[i], now_s);
            if (detects) {
                check_ejection(layout, stalls, i, now_s);
            }
        }
        if (count < EARLY_CALLS || (count < CALLS && now_s % 4 == 0)) {
            calls[count] = post(&world.nodes[count % 2], draw_call(&prng));
            count += 1;
        }
        gv_test_outlast_ms(1000);
    }
    uint32_t failed = 0;
    for (int i = 0; i < CALLS; i++) {
        failed |= arrives_whole(calls[i]) ? 0 : 1U << i;
    }
    end_when_idle();
    return failed;
}

static void outlier_detection_fails_no_request_that_succeeds_without_it(void)
{
    const char *given = getenv("GV_STALL_SEED");
    uint64_t first = given != NULL ? strtoull(given, NULL, 10) : 0;
    for (uint64_t seed = first; seed < first + LAYOUT_COUNT; seed++) {
        uint32_t failed = run(seed, true);
        uint32_t failed_without = failed != 0 ? run(seed, false) : 0;
        printf("\nseed %d: failed %#x, without detection %#x", (int)seed, failed, failed_without);
        CU_ASSERT_EQUAL(failed & ~failed_without, 0);
    }
}

GV_COARSE_VIRTUAL_SUITE("integration/stalls_by_seed",
                        GV_CASE(outlier_detection_fails_no_request_that_succeeds_without_it))

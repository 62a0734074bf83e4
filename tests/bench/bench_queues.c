/*
 * bench_queues - what do a hold and a release cost while many requests wait?
 *
 *     bench_queues [--waiters N] [--rounds N]
 *
 * The requests are spread evenly over the tenants, and two other nodes have sent notices. In each
 * round the first request looks at its standing, is released and charged, and waits again.
 *
 * One line of key=value for 1, 4, 16, 64 and 256 tenants: quantiles of the time of a release with
 * its standing and charge, of a hold, and of a tick with its notice; and the memory of the queue.
 */
#include "bench.h"
#include "common/flags.h"
#include "grapevine/base/mem.h"
#include "grapevine/routing/admission/queues.h"

#define KEY "regular::m"

static struct gv_queues *queues;
static struct gv_queued *first;

static void on_first(struct gv_queued *request)
{
    first = request;
}

/* The other nodes have given the same service, and nobody waits there. */
static void keep_notice(void *kept, const struct gv_queue_notice *notice)
{
    struct gv_queue_notice *other = kept;
    *other = *notice;
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        other->waiting[i] = 0;
    }
}

static uint64_t time_ns(void)
{
    return cpu_ns(CLOCK_MONOTONIC);
}

static void hold(struct gv_queued *request, uint64_t wall_ms)
{
    uint32_t again_ms;
    demand(gv_queues_hold(queues, KEY, request, GV_HOLD_MEMORY, wall_ms, &again_ms) == GV_OK,
           "no memory");
}

static void print_times(const char *name, uint64_t *samples, uint32_t count)
{
    struct quantiles of = quantiles_of(samples, count);
    printf(" %s_p50_us=%.2f %s_p99_us=%.2f", name, thousands(of.p50), name, thousands(of.p99));
}

static void measure(uint32_t tenants, uint32_t waiters, uint32_t rounds)
{
    struct gv_queued *requests = calloc(waiters, sizeof *requests);
    uint64_t *releases = calloc((size_t)rounds * 3, sizeof *releases);
    demand(requests != NULL && releases != NULL && gv_queues_new(&queues) == GV_OK, "no memory");
    uint64_t *holds = releases + rounds, *ticks = holds + rounds;
    uint64_t wall_ms = WALL_MS;
    struct gv_queue_notice notice = {.key = KEY};
    for (uint32_t i = 0; i < waiters; i++) {
        requests[i] = (struct gv_queued){.sender = {.tenant = 4 * (uint64_t)(i % tenants + 1),
                                                    .weight = 1,
                                                    .priority = GV_PRIORITY_DEFAULT},
                                         .on_first = on_first};
        hold(&requests[i], wall_ms);
    }
    for (uint32_t i = 0; i < rounds; i++, wall_ms += 5) {
        struct gv_queued *request = first;
        uint64_t begin_ns = time_ns();
        demand(gv_queues_status(queues, KEY, request, wall_ms).position == GV_POSITION_FIRST,
               "the request that was woken last is not first");
        gv_queues_release(queues, request, &(struct gv_hold){.cost_ms = 1}, wall_ms);
        gv_queues_charge(queues, KEY, &request->sender, 1000 + i % 7000);
        uint64_t released_ns = time_ns();
        hold(request, wall_ms);
        uint64_t held_ns = time_ns();
        (void)gv_queues_tick(queues, wall_ms, keep_notice, &notice);
        ticks[i] = time_ns() - held_ns;
        holds[i] = held_ns - released_ns;
        releases[i] = released_ns - begin_ns;
        gv_queues_apply_notice(queues, i % 2, &notice, wall_ms);
    }
    printf("waiters=%u tenants=%u", (unsigned)waiters, (unsigned)tenants);
    print_times("release", releases, rounds);
    print_times("hold", holds, rounds);
    print_times("tick", ticks, rounds);
    printf(" queue_bytes=%zu\n", (size_t)gv_mem_used(GV_MEM_REQUEST));
    for (uint32_t i = 0; i < waiters; i++) {
        gv_queues_leave(queues, &requests[i], wall_ms);
    }
    gv_queues_free(queues);
    free(releases);
    free(requests);
}

int main(int argc, char **argv)
{
    uint32_t waiters = 10000, rounds = 20000;
    const struct flag flags[] = {
        {"--waiters N", "(10000)", .u32 = &waiters, .min = 1, .max = 10000000},
        {"--rounds N", "releases (20000)", .u32 = &rounds, .min = 100, .max = 10000000},
        {.name = NULL}};
    (void)argc;
    flags_read("bench_queues", "the time to hold and to release a request", flags, argv);
    for (uint32_t tenants = 1; tenants <= 256; tenants *= 4) {
        measure(tenants, waiters, rounds);
    }
    return 0;
}

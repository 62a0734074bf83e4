/* Data loops, the mesh thread and the service thread at the same queues. */
#include "queues_fixture.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <time.h>

#define LOOPS  4u
#define ROUNDS 300u

struct loop {
    struct gv_queued queued;
    sem_t woken;
    uint32_t released;
};

static _Atomic uint64_t clock_ms = START_MS;
static _Atomic uint32_t running = LOOPS;

static void wake(struct gv_queued *request)
{
    sem_post(&GV_CONTAINER(request, struct loop, queued)->woken);
}

/* It looks again only when it is woken, so a wake-up that is lost makes the test hang. */
static void *loop_main(void *owner)
{
    struct loop *loop = owner;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        uint32_t again_ms;
        if (gv_queues_hold(queues, KEY, &loop->queued, GV_HOLD_PREFILL, clock_ms, &again_ms) !=
            GV_OK) {
            break;
        }
        do {
            sem_wait(&loop->woken);
        } while (gv_queues_status(queues, KEY, &loop->queued, clock_ms).position !=
                 GV_POSITION_FIRST);
        gv_queues_release(queues, &loop->queued, &(struct gv_hold){.cost_ms = 1}, clock_ms);
        gv_queues_charge(queues, KEY, &loop->queued.sender, 100 + i);
        loop->released += 1;
    }
    running -= 1;
    return NULL;
}

static void ignore(void *owner, const struct gv_queue_notice *notice)
{
    (void)owner;
    (void)notice;
}

static void every_request_is_woken_while_notices_come_and_go(void)
{
    static struct loop loops[LOOPS];
    pthread_t threads[LOOPS];
    begin();
    for (uint32_t i = 0; i < LOOPS; i++) {
        loops[i].queued = (struct gv_queued){
            .sender = sender_of(i % 3, GV_PRIORITY_DEFAULT), .on_first = wake, .tenant_name = "t"};
        CU_ASSERT_EQUAL_FATAL(sem_init(&loops[i].woken, 0, 0), 0);
        CU_ASSERT_EQUAL_FATAL(pthread_create(&threads[i], NULL, loop_main, &loops[i]), 0);
    }
    while (running > 0) {
        struct gv_queue_notice notice = notice_of(7, GV_PRIORITY_SYSTEM, clock_ms);
        struct gv_queue_view view;
        struct gv_flow_view flows[2];
        gv_queues_apply_notice(queues, 1, &notice, clock_ms);
        (void)gv_queues_tick(queues, ++clock_ms, ignore, NULL);
        CU_ASSERT_FATAL(gv_queues_view(queues, KEY, clock_ms, &view));
        GV_ASSERT_THAT_FATAL(view.own[GV_PRIORITY_DEFAULT], <=, LOOPS);
        (void)gv_queues_flows(queues, KEY, clock_ms, flows, 2);
        gv_queues_forget(queues, 1);
        (void)nanosleep(&(struct timespec){.tv_nsec = 20000}, NULL); /* the loops get their turn */
    }
    for (uint32_t i = 0; i < LOOPS; i++) {
        pthread_join(threads[i], NULL);
        CU_ASSERT_EQUAL(loops[i].released, ROUNDS);
    }
    end(NULL, 0);
}

GV_SUITE("routing/queues_threads", GV_CASE(every_request_is_woken_while_notices_come_and_go))

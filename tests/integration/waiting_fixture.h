/*
 * waiting_fixture.h - a node of several loops in this process, whose queues the test controls.
 *
 * The test plays another node at which an old and urgent request waits. Every cold request then has
 * to wait for its turn, whatever the rules say about room, until open_queue(). Each loop has a port
 * of its own. A request is known by its member "user", which also seeds its prompt.
 */
#ifndef GV_TESTS_INTEGRATION_WAITING_FIXTURE_H
#define GV_TESTS_INTEGRATION_WAITING_FIXTURE_H

#include "grapevine/base/metric.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "grapevine/proxy/latest.h"
#include "grapevine/proxy/waiters.h"
#include "grapevine/routing/admission/queues.h"
#include "support/harness.h"

#define LOOPS       3
#define USERS_MAX   256
#define WORDS       3
#define COLD_BYTES  4000
#define SMALL_BYTES 4
#define OTHER_NODE  7

/* What an engine does with the request of a user. */
enum deed {
    DEED_ANSWER = 0,
    DEED_HOLD,      /* nothing, until the deed changes */
    DEED_THINK,     /* the head and the events before the output; then as DEED_HOLD */
    DEED_REJECT,    /* status 400 */
    DEED_FAIL_ONCE, /* this and the next become DEED_ANSWER: status 500 */
    DEED_DIE_ONCE   /* the connection is closed */
};

static struct {
    struct gv_loop *loop;
    struct gv_proxy *proxy;
    uint16_t port;
} loops[LOOPS];
static struct gv_config reloaded_config;
static struct gv_proxy_shared reloaded;
static const char *queue_key;
static _Atomic enum deed deeds[USERS_MAX];
static _Atomic(struct gv_fake *) last_engine[USERS_MAX];
static atomic_int arrivals[USERS_MAX * 2]; /* the users, as the engines got their requests */
static atomic_int arrival_count;

static inline enum deed await_deed(int user, int fd)
{
    while ((deeds[user] == DEED_HOLD || deeds[user] == DEED_THINK) && !gv_talk_is_closed(fd)) {
        gv_test_pause();
    }
    enum deed deed = deeds[user];
    deeds[user] = deed >= DEED_FAIL_ONCE ? DEED_ANSWER : deed;
    return deed;
}

static inline void think(struct gv_fake *fake, int fd, struct gv_script *script)
{
    if (await_deed(gv_engine_user(fake), fd) != DEED_ANSWER) {
        *script = (struct gv_script){.end = GV_SCRIPT_CLOSE};
    }
}

static inline bool engine_reply(struct gv_fake *fake, int fd)
{
    int user = gv_engine_user(fake) < 0 ? 0 : gv_engine_user(fake);
    struct gv_answers_plan plan = gv_engine_plan(fake, WORDS);
    bool thinks = deeds[user] == DEED_THINK;
    last_engine[user] = fake;
    arrivals[atomic_fetch_add(&arrival_count, 1)] = user;
    if (thinks) {
        char preamble[GV_ANSWERS_BYTES];
        char rest[GV_ANSWERS_BYTES];
        struct gv_answers_plan start = {plan.api, true, true, 0, 0, GV_ANSWERS_NOTHING};
        plan.has_preamble = false;
        (void)gv_answers_write(&start, preamble);
        (void)gv_answers_write(&plan, rest);
        return gv_engine_play(fake, fd,
                              (struct gv_script){.events = preamble, .hold = think, .rest = rest});
    }
    enum deed deed = await_deed(user, fd);
    if (deed == DEED_REJECT || deed == DEED_FAIL_ONCE) {
        gv_fake_answer(fd, deed == DEED_REJECT ? 400 : 500,
                       "{\"error\":{\"message\":\"no good\"}}");
        return true;
    }
    return deed == DEED_ANSWER && gv_engine_answer(fake, fd, plan, GV_SCRIPT_FINISH);
}

/* ---- the node ---- */

/* An engine with a cache of 64 KiB, of which the router knows. */
static inline struct gv_fake *add_engine(enum gv_pool pool)
{
    struct gv_fake *fake = gv_rig_add_fake_as(&rig, engine_reply, pool, GV_WORKER_READY);
    uint32_t index = gv_rig_index(&rig, fake->url);
    struct gv_load_belief belief = gv_load_belief(rig.load, index);
    belief.is_sized = true;
    gv_load_believe(rig.load, index, belief);
    gv_tries_set_capacity(rig.tries, index, 65536 / rig.config.block_bytes);
    return fake;
}

/* With `engines` regular ones. The test may change rig.config before start(). */
static inline void init(int engines)
{
    gv_rig_init(&rig);
    rig.config.block_bytes = 256; /* as its policies have it */
    rig.config.max_connections = 1000;
    rig.config.http2_max_streams = 100;
    rig.config.http2_max_resets = 100;
    rig.config.retry_max = 5;
    rig.config.queue_size = 100;
    rig.config.queue_timeout_ms = 600000;
    rig.config.health_timeout_ms = 600000;
    rig.shared.loop_count = LOOPS;
    CU_ASSERT_EQUAL_FATAL(gv_queues_new(&rig.shared.queues), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_waiters_new(&rig.shared.waiters), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_latest_new(&rig.shared.latest), GV_OK);
    queue_key = "regular::m";
    arrival_count = 0;
    for (int i = 0; i < USERS_MAX; i++) {
        deeds[i] = DEED_ANSWER;
        last_engine[i] = NULL;
    }
    for (int i = 0; i < engines; i++) {
        (void)add_engine(GV_POOL_REGULAR);
    }
}

static inline void limit_concurrent_requests(uint32_t most)
{
    struct gv_concurrency_limits limits = {.running_max = most,
                                           .waiting_max = rig.config.queue_size};
    CU_ASSERT_EQUAL_FATAL(gv_concurrency_new(limits, gv_clock_us(), &rig.shared.concurrency),
                          GV_OK);
}

static inline void start(void)
{
    gv_rig_start(&rig);
    loops[0].proxy = rig.proxy;
    loops[0].port = rig.port;
    for (int i = 1; i < LOOPS; i++) {
        struct gv_addr addr = {.family = 4, .ip = {127, 0, 0, 1}};
        CU_ASSERT_EQUAL_FATAL(gv_loop_new("test", &loops[i].loop), GV_OK);
        CU_ASSERT_EQUAL_FATAL(gv_proxy_open(loops[i].loop, &rig.shared, &addr, &loops[i].proxy),
                              GV_OK);
        loops[i].port = gv_proxy_address(loops[i].proxy).port;
        CU_ASSERT_EQUAL_FATAL(gv_loop_start(loops[i].loop), GV_OK);
    }
}

/* Change over to `reloaded_config`. Once in a test. */
static inline void reload(void)
{
    reloaded = rig.shared;
    reloaded.config = &reloaded_config;
    gv_latest_set(rig.shared.latest, &reloaded);
}

/* Let all requests go, as by a reload with --admission off. Once in a test. */
static inline void switch_admission_off(void)
{
    reloaded_config = rig.config;
    reloaded_config.admission_off = 1;
    reload();
}

static inline void stop_loop(void *loop)
{
    gv_loop_stop(loop);
}

static inline void stop(void)
{
    CU_ASSERT(gv_test_await(gv_rig_is_unloaded, &rig, 0));
    for (int i = 1; i < LOOPS; i++) {
        gv_proxy_close(loops[i].proxy, stop_loop, loops[i].loop);
        gv_loop_join(loops[i].loop);
        gv_loop_free(loops[i].loop);
    }
    gv_rig_stop(&rig);
    gv_waiters_free(rig.shared.waiters);
    gv_latest_free(rig.shared.latest);
    gv_concurrency_free(rig.shared.concurrency); /* which asserts that all permits are back */
}

/* ---- its queue ---- */

static inline void close_queue(void)
{
    static struct gv_queue_notice notice;
    uint64_t since_ms = gv_clock_wall_ms() - 10 * GV_QUEUE_PERIOD_MS;
    notice = (struct gv_queue_notice){.waiting = {[GV_PRIORITY_SYSTEM] = 1},
                                      .first_flow = GV_PRIORITY_SYSTEM,
                                      .first_since_ms = since_ms,
                                      .first_passed_ms = since_ms,
                                      .oldest_since_ms = since_ms,
                                      .reason = GV_HOLD_MEMORY};
    (void)snprintf(notice.key, sizeof notice.key, "%s", queue_key);
    gv_queues_apply_notice(rig.shared.queues, OTHER_NODE, &notice, gv_clock_wall_ms());
}

static inline void open_queue(void)
{
    gv_queues_forget(rig.shared.queues, OTHER_NODE);
}

static inline uint32_t waiting(void)
{
    struct gv_queue_view view;
    uint32_t count = 0;
    (void)gv_queues_view(rig.shared.queues, queue_key, gv_clock_wall_ms(), &view);
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        count += view.own[i];
    }
    return count;
}

struct metric_sum {
    const char *label; /* the value of any label; NULL: all cells count */
    size_t label_count;
    double sum;
};

static inline void add_cell(void *owner, const char *const *values, const struct gv_metric *cell)
{
    struct metric_sum *sum = owner;
    bool counts = sum->label == NULL || strcmp(values[sum->label_count - 1], sum->label) == 0;
    sum->sum += counts ? gv_metric_value(cell) : 0;
}

/* Of the cells whose last label, of `label_count`, is `label`. Counters outlive a test. */
static inline long metric(const char *name, size_t label_count, const char *label)
{
    struct metric_sum sum = {label, label_count, 0};
    gv_metric_each(name, add_cell, &sum);
    return (long)sum.sum;
}

static inline long exits(const char *result)
{
    return metric("gv_queue_exits_total", 2, result);
}

static inline long parked(void)
{
    return metric("gv_requests_awaiting_worker", 1, NULL);
}

/* ---- its clients ---- */

struct ask {
    int user;
    enum gv_answers_api api;
    bool is_stream;
    size_t bytes;        /* of the prompt; 0: COLD_BYTES */
    int seed;            /* of the prompt; 0: as `user` */
    const char *headers; /* lines with CRLF; may be NULL */
};

/* Static. */
static inline const char *body_of(struct ask ask)
{
    static const char *const forms[GV_ANSWERS_APIS][2] = {
        {"\"messages\":[{\"role\":\"user\",\"content\":\"", "\"}]"},
        {"\"prompt\":\"", "\""},
        {"\"text\":\"", "\""},
        {"\"max_tokens\":9,\"messages\":[{\"role\":\"user\",\"content\":\"", "\"}]"},
        {"\"input\":\"", "\""}};
    static char prompt[90000];
    static char body[sizeof prompt + 200];
    gv_world_prompt(prompt, (ask.bytes > 0 ? ask.bytes : COLD_BYTES) + 1,
                    ask.seed > 0 ? ask.seed : ask.user);
    (void)snprintf(body, sizeof body, "{\"user\":\"u%d\",\"model\":\"m\",\"stream\":%s,%s%s%s}",
                   ask.user, ask.is_stream ? "true" : "false", forms[ask.api][0], prompt,
                   forms[ask.api][1]);
    return body;
}

/* Send a request to the loop of its user. Returns the connection. */
static inline int post(struct ask ask)
{
    return gv_talk_post_with(loops[ask.user % LOOPS].port, gv_answers_path(ask.api), ask.headers,
                             body_of(ask));
}

#define POST(...) post((struct ask){__VA_ARGS__})

/* The same, until it is in the queue. */
static inline int enqueue(struct ask ask)
{
    uint32_t before = waiting();
    int fd = post(ask);
    GV_AWAIT_THAT(waiting(), ==, before + 1);
    return fd;
}

#define ENQUEUE(...) enqueue((struct ask){__VA_ARGS__})

/* Read the response, and close the connection. */
static inline bool is_answered(int fd)
{
    return gv_answers_reads_whole(fd, WORDS);
}

#endif

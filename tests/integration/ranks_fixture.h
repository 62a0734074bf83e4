/* ranks_fixture.h - sessions of each API at engines with data-parallel ranks. */
#ifndef GV_TESTS_INTEGRATION_RANKS_FIXTURE_H
#define GV_TESTS_INTEGRATION_RANKS_FIXTURE_H

#include "support/harness.h"

#define RANK_HEADER "[\"X-Data-Parallel-Rank\",\""
#define TURN_BYTES  4000

enum api {
    API_CHAT,
    API_COMPLETIONS,
    API_MESSAGES,
    API_RESPONSES,
    API_GENERATE, /* only at SGLang */
    API_COUNT
};

struct turn {
    enum api api;
    int session, number; /* the prompt grows with the number, which is below 8 */
    bool is_stream;
    const char *headers, *fields; /* each may be NULL; a field ends with a comma */
};

static inline const char *kind_of(int number)
{
    return number % 2 == 0 ? "vllm" : "sglang";
}

static inline int post(const struct gv_world_node *node, struct turn turn)
{
    static const char *const paths[] = {CHAT, "/v1/completions", "/v1/messages", "/v1/responses",
                                        "/generate"};
    static const char *const members[] = {
        "\"messages\":[{\"role\":\"user\",\"content\":", "\"prompt\":",
        "\"messages\":[{\"role\":\"user\",\"content\":", "\"input\":", "\"text\":"};
    static char prompt[8 * TURN_BYTES], body[sizeof prompt + 400];
    char headers[200];
    gv_world_prompt(prompt, (size_t)(1 + turn.number) * TURN_BYTES, turn.session);
    (void)snprintf(body, sizeof body,
                   "{\"model\":\"mock-model\",\"max_tokens\":4,\"stream\":%s,%s%s\"%s\"%s}",
                   turn.is_stream ? "true" : "false", turn.fields != NULL ? turn.fields : "",
                   members[turn.api], prompt, strchr(members[turn.api], '[') != NULL ? "}]" : "");
    (void)snprintf(headers, sizeof headers, "Connection: close\r\n%s",
                   turn.headers != NULL ? turn.headers : "");
    return gv_talk_post_with(node->port, paths[turn.api], headers, body);
}

static inline int status_of(int fd)
{
    struct gv_reply reply = gv_talk_finish(fd);
    return reply.whole ? reply.status : -1;
}

/* Has the request got a whole response with the mock's text in it? No response may look whole
 * without any. */
static inline bool is_served(int fd)
{
    struct gv_reply reply = gv_talk_finish(fd);
    bool is_whole = reply.whole && reply.status == 200;
    bool has_text = strstr(reply.body, " vine") != NULL;
    if (is_whole && !has_text && strstr(reply.body, "\"error\":{") == NULL) {
        (void)fprintf(stderr, "an empty response looks whole: %s\n", reply.body);
        CU_FAIL("an empty response looks whole");
    }
    gv_reply_deinit(&reply);
    return is_whole && has_text;
}

/* The requests that the engine has run at the rank in `place` since its last reset. */
static inline long requests_at(const struct gv_world_worker *engine, int place)
{
    struct gv_reply reply = gv_talk_ask(engine->port, "GET", "/_mock/stats", NULL, NULL);
    char *at = strstr(reply.body, "\"rank_requests\":[");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    at = strchr(at, '[');
    long count = 0;
    for (int i = 0; i <= place; i++) {
        count = strtol(at + 1, &at, 10);
    }
    gv_reply_deinit(&reply);
    return count;
}

/* Begin `count` sessions at once, over all APIs of the engine's `kind` and all nodes, streamed and
 * not. Returns how many were served. */
static inline int send_burst(const char *kind, int count)
{
    static int session = 1000;
    int fds[64];
    int api_count = strcmp(kind, "sglang") == 0 ? API_COUNT : API_GENERATE;
    int served = 0;
    GV_ASSERT_THAT_FATAL(count, <=, 64);
    for (int i = 0; i < count; i++) {
        struct turn turn = {.api = (enum api)(i % api_count),
                            .session = session++,
                            .is_stream = i / api_count % 2 == 0};
        fds[i] = post(&world.nodes[(size_t)i % world.node_count], turn);
    }
    for (int i = 0; i < count; i++) {
        served += is_served(fds[i]);
    }
    return served;
}

/* The rank that the last request to `engine` has named in its head; -1: none. */
static inline int last_rank(const struct gv_world_worker *engine)
{
    return (int)gv_talk_number(engine->port, "/_mock/stats", RANK_HEADER, -1);
}

/* Send a turn, and return the rank that the first engine was told. */
static inline int rank_for(const struct gv_world_node *node, struct turn turn)
{
    CU_ASSERT_EQUAL(status_of(post(node, turn)), 200);
    return last_rank(&world.workers[0]);
}

static inline bool has_routing(struct gv_world_node *node, const char *routing)
{
    char line[160];
    (void)snprintf(line, sizeof line, "worker.rank_routing node=%s worker=%s routing=%s",
                   node->name, world.workers[0].url, routing);
    return gv_process_has_said(&node->process, line);
}

/* Finish a request that must succeed. Has the node moved its session on purpose? Only a node with
 * --decision-headers says so. */
static inline bool finish_and_tell_move(int fd)
{
    struct gv_reply reply = gv_talk_finish(fd);
    char rule[16];
    CU_ASSERT(reply.whole);
    CU_ASSERT_EQUAL(reply.status, 200);
    return gv_reply_header(&reply, "x-grapevine-rule", rule, sizeof rule) &&
           strcmp(rule, "move") == 0;
}

/* Play three turns of some sessions, through all nodes in turn. They begin together, so that they
 * spread. Later turns come alone, since a queue may outweigh so short a history. Returns the share
 * of the earlier turns' prompts that the engines of `role` have found in their caches.
 *
 * An earlier burst may have loaded the ranks unevenly, by the luck of scheduling. A node then
 * rightly moves sessions, so the share leaves out the turns that it reports as moves. */
static inline double play_sessions(struct turn first, const char *role)
{
    enum {
        SESSIONS = 7,
        TURNS = 3
    };
    double reusable = 0, cached = 0;
    for (int number = 0; number < TURNS; number++) {
        int fds[SESSIONS];
        int stayed = SESSIONS;
        for (size_t i = 0; i < world.worker_count; i++) {
            gv_world_order(&world.workers[i], "reset");
        }
        for (int i = 0; i < SESSIONS; i++) {
            struct turn turn = first;
            turn.session += i;
            turn.number = number;
            turn.is_stream = i % 2 == 0;
            fds[i] = post(&world.nodes[(size_t)(i + number) % world.node_count], turn);
            if (number > 0) {
                stayed -= finish_and_tell_move(fds[i]);
                CU_ASSERT(gv_world_await_idle(&world));
            }
        }
        for (int i = 0; i < SESSIONS && number == 0; i++) {
            CU_ASSERT_EQUAL(status_of(fds[i]), 200);
        }
        CU_ASSERT(gv_world_await_idle(&world));
        if (world.node_count > 1) {
            CU_ASSERT(gv_world_await_agreement(&world));
        }
        for (size_t i = 0; i < world.worker_count; i++) {
            struct gv_world_worker *engine = &world.workers[i];
            if (strcmp(engine->role, role) == 0) {
                reusable += (double)gv_world_stat(engine, "prompt_tokens") * number / (number + 1) *
                            stayed / SESSIONS;
                cached += (double)gv_world_stat(engine, "cached_tokens");
            }
        }
    }
    GV_ASSERT_THAT(reusable, >, 0);
    return cached / reusable;
}

#endif

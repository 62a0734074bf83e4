/* outlier_fixture.h - what the tests of frozen and slow engines share. */
#ifndef GV_TESTS_OUTLIER_FIXTURE_H
#define GV_TESTS_OUTLIER_FIXTURE_H

#include "support/harness.h"

#define WORKERS     "/grapevine/v1/workers"
#define FLAGS(...)  ((const char *const[]){__VA_ARGS__, NULL})
#define IN_TURN     FLAGS("--policy", "round_robin")
#define TIMED(kind) "--kind", kind, "--speed", "1", "--decode-ms", "100", "--per-running-ms", "10"

struct shape {
    size_t bytes; /* of a new prompt */
    int tokens;
    bool is_stream;
};

static inline void set_speed(const struct gv_world_worker *worker, int percent)
{
    char json[32];
    (void)snprintf(json, sizeof json, "{\"percent\":%d}", percent);
    gv_world_control(worker, "/_mock/speed", json);
}

static inline int post(uint16_t port, struct shape shape)
{
    static char prompt[400000];
    static char body[sizeof prompt + 200];
    static int seed;
    gv_world_prompt(prompt, shape.bytes, ++seed);
    (void)snprintf(body, sizeof body,
                   "{\"model\":\"mock-model\",\"max_tokens\":%d,\"stream\":%s,"
                   "\"messages\":[{\"role\":\"user\",\"content\":\"%s\"}]}",
                   shape.tokens, shape.is_stream ? "true" : "false", prompt);
    return gv_talk_post_with(port, "/v1/chat/completions", "Connection: close\r\n", body);
}

static inline void expect_whole(int fd)
{
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(reply.whole);
}

static inline bool has_logged(struct gv_world_node *node, const char *event,
                              const struct gv_world_worker *worker, bool is_on)
{
    char line[160];
    (void)snprintf(line, sizeof line, "%s node=%s worker=%s on=%s", event, node->name, worker->url,
                   is_on ? "true" : "false");
    return gv_process_has_said(&node->process, line);
}

/* End the world, in which no engine but `sick` (or NULL) may have been blamed. */
static inline void end_with_blame_for(const struct gv_world_worker *sick)
{
    for (size_t i = 0; i < world.node_count * world.worker_count; i++) {
        struct gv_world_node *node = &world.nodes[i / world.worker_count];
        const struct gv_world_worker *worker = &world.workers[i % world.worker_count];
        if (worker != sick) {
            CU_ASSERT(!(has_logged(node, "worker.frozen", worker, true) ||
                        has_logged(node, "worker.slow", worker, true)));
        }
    }
    gv_world_end(&world);
}

#endif

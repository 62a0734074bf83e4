/* sessions_fixture.h - sessions that play against the nodes of `world`, in virtual time. */
#ifndef GV_TESTS_INTEGRATION_NODE_SESSIONS_FIXTURE_H
#define GV_TESTS_INTEGRATION_NODE_SESSIONS_FIXTURE_H

#include "support/harness.h"

#define SESSIONS_MAX 120
#define PROMPT_MAX   100000
#define PLAYED_MAX_S 400 /* ends a case whose goal is never reached */
#define GROWTH_BYTES 200

/* Each session awaits its response, pauses, and sends a longer prompt to the next node. */
static struct {
    size_t count, first_bytes, growth_bytes;
    int response_tokens; /* 0: a few */
    uint64_t pause_ms, played_s;
    struct session {
        int fd; /* -1 during a pause */
        size_t turn;
        uint64_t due_ms;
    } each[SESSIONS_MAX];
} sessions;

static inline void begin_sessions(size_t count, size_t first_tokens, uint64_t pause_ms)
{
    sessions.played_s = 0;
    sessions.count = count;
    sessions.growth_bytes = GROWTH_BYTES;
    sessions.response_tokens = 0;
    sessions.first_bytes = 4 * first_tokens;
    sessions.pause_ms = pause_ms;
    for (size_t i = 0; i < count; i++) {
        sessions.each[i] =
            (struct session){.fd = -1, .due_ms = gv_test_now_ms() + i * pause_ms / count};
    }
}

static inline int send_turn(size_t index, size_t turn)
{
    static char prompt[PROMPT_MAX];
    /* The sizes differ, so that prompts end anywhere in an engine's block. */
    size_t bytes = sessions.first_bytes + (index % 40 + turn) * sessions.growth_bytes;
    gv_world_prompt(prompt, bytes < PROMPT_MAX ? bytes : PROMPT_MAX, (int)index);
    struct gv_world_node *node = &world.nodes[(index + turn) % world.node_count];
    if (sessions.response_tokens == 0) {
        return gv_world_send_chat(node, prompt, true);
    }
    static char body[PROMPT_MAX + 128];
    (void)snprintf(body, sizeof body,
                   "{\"model\":\"mock-model\",\"stream\":true,\"max_tokens\":%d,\"prompt\":\"%s\"}",
                   sessions.response_tokens, prompt);
    return gv_talk_post(node->port, "/v1/completions", body);
}

static inline void play_a_second(void)
{
    GV_ASSERT_THAT_FATAL(++sessions.played_s, <=, PLAYED_MAX_S);
    for (uint64_t end_ms = gv_test_now_ms() + 1000; gv_test_now_ms() < end_ms; gv_test_pause()) {
        for (size_t i = 0; i < sessions.count; i++) {
            struct session *session = &sessions.each[i];
            if (session->fd < 0 && gv_test_now_ms() >= session->due_ms) {
                session->fd = send_turn(i, session->turn++);
            } else if (session->fd >= 0 && gv_talk_count_arrived(session->fd, "[DONE]") > 0) {
                CU_ASSERT(gv_talk_finish(session->fd).whole);
                session->fd = -1;
                session->due_ms = gv_test_now_ms() + sessions.pause_ms;
            }
        }
    }
}

static inline double sum_over_nodes(const char *series)
{
    double sum = 0;
    for (size_t i = 0; i < world.node_count; i++) {
        sum += gv_talk_number(world.nodes[i].metrics_port, "/metrics", series, 0);
    }
    return sum;
}

static inline size_t fewest_turns(void)
{
    size_t fewest = SIZE_MAX;
    for (size_t i = 0; i < sessions.count; i++) {
        fewest = sessions.each[i].turn < fewest ? sessions.each[i].turn : fewest;
    }
    return fewest;
}

static inline void end_sessions(void)
{
    for (size_t i = 0; i < sessions.count; i++) {
        if (sessions.each[i].fd >= 0) {
            close(sessions.each[i].fd);
        }
    }
    gv_world_end(&world);
}

#endif

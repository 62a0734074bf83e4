/*
 * stall_fixture.h - fleets of each layout whose engines can stall, and requests of each API whose
 * responses are checked word by word. Nodes and engines have their default timeouts.
 */
#ifndef GV_TESTS_STALL_FIXTURE_H
#define GV_TESTS_STALL_FIXTURE_H

#include "support/harness.h"

#define FLAGS(...) ((const char *const[]){__VA_ARGS__, NULL})
#define POISON     "POISON"
#define REASONING  "one two three four five six seven eight nine ten eleven twelve"
#define TEXT       "red green blue black white brown pink grey gold teal lime rose"

enum layout {
    VLLM,
    SGLANG,
    VLLM_PAIRS,
    SGLANG_PAIRS,
    MIXED,
    RANKS,
    LAYOUT_COUNT
};

enum api {
    API_CHAT,
    API_MESSAGES,
    API_RESPONSES,
    API_COUNT
};

struct call {
    enum api api;
    bool is_stream;
    bool is_greedy;
    bool is_poison;
    int fd;
};

/* Start an engine that takes half a second for a token. `flag` and `value` may be NULL. */
static inline void add_engine(const char *kind, const char *role, const char *flag,
                              const char *value)
{
    /* The poison hangs the engine that computes its prompt. */
    const char *hang_on = strcmp(role, "decode") != 0 ? POISON : "no such text";
    world.worker_flags =
        FLAGS("--kind", kind, "--pd-protocol", kind, "--speed", "1", "--decode-ms", "500",
              "--pd-timeout-ms", "600000", "--hang-on", hang_on, flag, value);
    gv_world_control(gv_world_add_worker(&world, role), "/_mock/turns",
                     "{\"turns\":[{\"reasoning\":\"" REASONING "\",\"text\":\"" TEXT "\"}]}");
    world.worker_flags = NULL;
}

/* The first `count` engines compute prompts. Two decode workers follow if the layout has pairs. */
static inline void add_engines(enum layout layout, int count)
{
    const char *kind = layout == SGLANG || layout == SGLANG_PAIRS ? "sglang" : "vllm";
    bool has_pairs = layout == VLLM_PAIRS || layout == SGLANG_PAIRS || layout == MIXED;
    gv_world_init(&world, 0, NULL);
    for (int i = 0; i < count + (has_pairs ? 2 : 0); i++) {
        bool is_regular = !has_pairs || (layout == MIXED && i == 0);
        add_engine(kind,
                   is_regular  ? "regular"
                   : i < count ? "prefill"
                               : "decode",
                   layout == RANKS ? "--dp-size" : NULL, "2");
    }
}

static inline void add_nodes(enum layout layout, int count, const char *const *flags)
{
    world.node_flags =
        FLAGS("--policy", "round_robin", "--prefill-policy", "round_robin", "--decode-policy",
              "round_robin", "--pd-protocol", layout == SGLANG_PAIRS ? "sglang" : "vllm",
              layout == RANKS ? "--dp-aware" : NULL);
    for (int i = 0; i < count; i++) {
        struct gv_world_node *node = gv_world_add_node(&world, flags);
        GV_AWAIT(gv_world_node_is_ready(node) &&
                 gv_world_healthy(node) == (long)world.worker_count * (layout == RANKS ? 2 : 1));
    }
    CU_ASSERT(gv_world_await_members(&world, count));
    world.node_flags = NULL;
}

static inline void set_frozen(const struct gv_world_worker *worker, bool is_frozen)
{
    gv_world_control(worker, "/_mock/speed", is_frozen ? "{\"percent\":0}" : "{\"percent\":100}");
}

static inline struct call post(const struct gv_world_node *node, struct call call)
{
    static const char *const paths[] = {CHAT, "/v1/messages", "/v1/responses"};
    static int serial;
    char body[400];
    (void)snprintf(body, sizeof body,
                   "{\"model\":\"mock-model\",\"stream\":%s,\"temperature\":%d,%s:[{\"role\":"
                   "\"user\",\"content\":\"%d %s\"}]}",
                   call.is_stream ? "true" : "false", call.is_greedy ? 0 : 1,
                   call.api == API_RESPONSES ? "\"input\"" : "\"max_tokens\":500,\"messages\"",
                   ++serial, call.is_poison ? POISON : "talk");
    call.fd = gv_talk_post_with(node->port, paths[call.api], "Connection: close\r\n", body);
    return call;
}

/* Are the deltas of the stream `body` exactly the reasoning and the text? */
static inline bool has_all_words_once(enum api api, const char *body)
{
    static const char *const keys[API_COUNT][2] = {{"content\":\"", "\"reasoning\":\""},
                                                   {"\"thinking\":\"", "\"text\":\""},
                                                   {"\"delta\":\"", NULL}};
    const char *expected = REASONING TEXT;
    for (const char *at = body; *at != '\0'; at++) {
        for (int i = 0; i < 2 && keys[api][i] != NULL; i++) {
            size_t key_bytes = strlen(keys[api][i]);
            size_t len =
                strncmp(at, keys[api][i], key_bytes) == 0 ? strcspn(at + key_bytes, "\"") : 0;
            if (len > 0 && strncmp(expected, at + key_bytes, len) != 0) {
                return false;
            }
            expected += len;
        }
    }
    return *expected == '\0';
}

/* Read the response. Is it the one that an undisturbed engine gives? */
static inline bool arrives_whole(struct call call)
{
    static const char *const ends[] = {"data: [DONE]", "event: message_stop",
                                       "event: response.completed"};
    struct gv_reply reply = gv_talk_finish(call.fd);
    bool is_whole = reply.status == 200 && reply.whole &&
                    (call.is_stream ? has_all_words_once(call.api, reply.body) &&
                                          gv_test_count(reply.body, ends[call.api]) == 1
                                    : strstr(reply.body, TEXT) != NULL);
    if (!is_whole) {
        printf("\nnot whole: status %d, ending in %s\n", reply.status,
               reply.body + (reply.body_len > 400 ? reply.body_len - 400 : 0));
    }
    return is_whole;
}

/* Every loser must have been aborted, and its load released. */
static inline void end_when_idle(void)
{
    CU_ASSERT(gv_world_await_sum(&world, "in_flight", 0));
    for (size_t i = 0; i < world.node_count; i++) {
        struct gv_world_node *node = &world.nodes[i];
        for (size_t k = 0; k < world.worker_count; k++) {
            /* ranks have other URLs */
            GV_AWAIT_THAT(gv_world_load(node, world.workers[k].url), <=, 0);
        }
    }
    gv_world_end(&world);
}

#endif

/*
 * routes_fixture.h - a real node in front of scripted engines that answer by their routes.
 */
#ifndef GV_TESTS_INTEGRATION_ROUTES_FIXTURE_H
#define GV_TESTS_INTEGRATION_ROUTES_FIXTURE_H

#include "support/harness.h"

#define CHAT_ROUTE "POST /v1/chat/completions"

/* A healthy engine that answers chats. `models` is its /v1/models; NULL: it has no such path. */
static inline struct gv_fake *add_engine(const char *models)
{
    struct gv_fake *engine = gv_engine_start(NULL, gv_engine_by_route);
    gv_engine_serve(engine, "GET /v1/models", models != NULL ? 200 : 404,
                    models != NULL ? models : "{}");
    gv_engine_serve(
        engine, CHAT_ROUTE, 200,
        "{\"choices\":[{\"message\":{\"content\":\"hi\"},\"finish_reason\":\"stop\"}]}");
    return engine;
}

/* A further node for all engines. It uses them in turn. `flags` end with NULL. */
static inline struct gv_world_node *add_router(const char *const *flags)
{
    static const char *const in_turn[] = {"--policy", "round_robin", "--health-success-threshold",
                                          "1", NULL};
    world.node_flags = in_turn;
    return gv_world_add_node_for_fakes(&world, 0, flags);
}

#define ROUTER(...) add_router(ARGS(__VA_ARGS__))
#define OFTEN       "--health-check-interval-secs", "0.1"
#define SELDOM      "--health-check-interval-secs", "3600"

/* Does the node's description of the worker of `engine` contain `text`? */
static inline bool shows(struct gv_world_node *node, const struct gv_fake *engine, const char *text)
{
    char url[80];
    snprintf(url, sizeof url, "\"url\":\"%s\"", engine->url);
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/grapevine/v1/workers", NULL, NULL);
    const char *from = strstr(reply.body, url);
    const char *next = from != NULL ? strstr(from + 1, "\"url\":") : NULL;
    const char *found = from != NULL ? strstr(from, text) : NULL;
    bool is_shown = found != NULL && (next == NULL || found < next);
    return is_shown;
}

static inline bool is_ready(struct gv_world_node *node, const struct gv_fake *engine)
{
    return shows(node, engine, "\"status\":\"ready\"");
}

static inline bool all_are_ready(struct gv_world_node *node)
{
    return gv_world_healthy(node) == (long)gv_fake_count;
}

/* A chat with a prompt of `bytes`. Static. */
static inline const char *chat_body(const char *model, int bytes)
{
    static char body[100000];
    snprintf(body, sizeof body,
             "{\"model\":\"%s\",\"messages\":[{\"role\":\"user\",\"content\":\"%0*d\"}]}", model,
             bytes, 0);
    return body;
}

static inline int chat(struct gv_world_node *node, const char *model, int bytes)
{
    return gv_talk_status(node->port, "POST", "/v1/chat/completions", NULL,
                          chat_body(model, bytes));
}

/* How many of six chats, which must all succeed, `engine` gets. */
static inline int share_of(struct gv_world_node *node, struct gv_fake *engine, const char *model,
                           int bytes)
{
    int before = gv_engine_count(engine, CHAT_ROUTE);
    for (int i = 0; i < 6; i++) {
        CU_ASSERT_EQUAL(chat(node, model, bytes), 200);
    }
    return gv_engine_count(engine, CHAT_ROUTE) - before;
}

static inline bool explains(struct gv_world_node *node, const char *model, int bytes,
                            const char *text)
{
    struct gv_reply reply =
        gv_talk_ask(node->port, "POST", "/grapevine/v1/explain", NULL, chat_body(model, bytes));
    return strstr(reply.body, text) != NULL;
}

#define MODELS(id, owner) "{\"data\":[{\"id\":\"" id "\",\"owned_by\":\"" owner "\"}]}"

#endif

/*
 * scripted_engine.h - fakes whose answers a test sets by path while they run, and a real router in
 * front of them. A POST without an answer of its own succeeds; any other such request gets 404.
 */
#ifndef GV_TESTS_INTEGRATION_SCRIPTED_ENGINE_H
#define GV_TESTS_INTEGRATION_SCRIPTED_ENGINE_H

#include "support/fake.h"
#include "support/world.h"

#include <stdio.h>
#include <stdlib.h>

#define ROUTES_MAX  12
#define ENGINES_MAX 3
#define HELD        0 /* as a status: the answer waits until another one is set */
#define CHAT        "POST /v1/chat/completions"

struct route {
    const char *start; /* method and path */
    int status;
    const char *body;
    const char *key; /* without it the status is 401; NULL: none is needed */
    int count;       /* of requests */
};

struct engine {
    struct gv_fake fake; /* first, so that a reply function finds its engine */
    struct route routes[ROUTES_MAX];
    size_t route_count;
    bool is_ending;
};

static struct gv_world world;
static struct engine engines[ENGINES_MAX];
static size_t engine_count;
static pthread_mutex_t routes_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t routes_changed = PTHREAD_COND_INITIALIZER;

/* The lock is held. */
static inline struct route *get_route(struct engine *engine, const char *start)
{
    for (size_t i = 0; i < engine->route_count; i++) {
        if (strcmp(engine->routes[i].start, start) == 0) {
            return &engine->routes[i];
        }
    }
    CU_ASSERT_FATAL(engine->route_count < ROUTES_MAX);
    engine->routes[engine->route_count] =
        (struct route){.start = start, .status = 404, .body = "{}"};
    return &engine->routes[engine->route_count++];
}

static inline void serve_with_key(struct engine *engine, const char *start, int status,
                                  const char *body, const char *key)
{
    pthread_mutex_lock(&routes_lock);
    struct route *route = get_route(engine, start);
    *route = (struct route){start, status, body, key, route->count};
    pthread_cond_broadcast(&routes_changed);
    pthread_mutex_unlock(&routes_lock);
}

static inline void serve(struct engine *engine, const char *start, int status, const char *body)
{
    serve_with_key(engine, start, status, body, NULL);
}

/* Requests for a path that has been given an answer. */
static inline int count_of(struct engine *engine, const char *start)
{
    pthread_mutex_lock(&routes_lock);
    int count = get_route(engine, start)->count;
    pthread_mutex_unlock(&routes_lock);
    return count;
}

static inline bool reply_by_route(struct gv_fake *fake, int fd)
{
    struct engine *engine = (struct engine *)fake;
    struct route found = {.status = gv_fake_was_sent(fake, "POST ") ? 200 : 404, .body = "{}"};
    char text[160];
    pthread_mutex_lock(&routes_lock);
    for (size_t i = 0; i < engine->route_count; i++) {
        struct route *route = &engine->routes[i];
        snprintf(text, sizeof text, "%s HTTP/1.1", route->start);
        if (gv_fake_was_sent(fake, text)) {
            route->count += 1;
            while (route->status == HELD && !engine->is_ending) {
                pthread_cond_wait(&routes_changed, &routes_lock);
            }
            found = *route;
        }
    }
    pthread_mutex_unlock(&routes_lock);
    snprintf(text, sizeof text, "Bearer %s\r\n", found.key != NULL ? found.key : "");
    if (found.key != NULL && !gv_fake_was_sent(fake, text)) {
        gv_fake_answer(fd, 401, "{\"error\":\"Unauthorized\"}");
    } else if (found.status != HELD) {
        gv_fake_answer(fd, found.status, found.body);
    }
    return found.status != HELD;
}

/* A healthy engine that answers chats. `models` is its /v1/models; NULL: it has no such path. */
static inline struct engine *add_engine(const char *models)
{
    struct engine *engine = &engines[engine_count++];
    engine->route_count = 0;
    engine->is_ending = false;
    gv_fake_start(&engine->fake, reply_by_route);
    serve(engine, "GET /health", 200, "");
    serve(engine, "GET /v1/models", models != NULL ? 200 : 404, models != NULL ? models : "{}");
    serve(engine, CHAT, 200,
          "{\"choices\":[{\"message\":{\"content\":\"hi\"},\"finish_reason\":\"stop\"}]}");
    return engine;
}

/* A further node for all engines. It uses them in turn. `flags` end with NULL. */
static inline struct gv_world_node *add_router(const char *const *flags)
{
    const char *all[32] = {"--policy", "round_robin", "--health-success-threshold", "1",
                           "--worker-urls"};
    size_t count = 5;
    for (size_t i = 0; i < engine_count; i++) {
        all[count++] = engines[i].fake.url;
    }
    while (*flags != NULL) {
        all[count++] = *flags++;
    }
    if (world.node_count == 0) {
        gv_world_init(&world, 0, NULL);
    }
    return gv_world_add_node(&world, all);
}

#define ROUTER(...) add_router((const char *const[]){__VA_ARGS__, NULL})
#define OFTEN       "--health-check-interval-secs", "0.1"
#define SELDOM      "--health-check-interval-secs", "3600"

static inline void end_all(void)
{
    pthread_mutex_lock(&routes_lock);
    for (size_t i = 0; i < engine_count; i++) {
        engines[i].is_ending = true;
    }
    pthread_cond_broadcast(&routes_changed);
    pthread_mutex_unlock(&routes_lock);
    gv_world_end(&world);
    world.node_count = 0;
    while (engine_count > 0) {
        gv_fake_stop(&engines[--engine_count].fake);
    }
}

/* Does the node's description of the worker of `engine` contain `text`? */
static inline bool shows(struct gv_world_node *node, const struct engine *engine, const char *text)
{
    char url[80];
    struct gv_reply reply;
    snprintf(url, sizeof url, "\"url\":\"%s\"", engine->fake.url);
    gv_talk_ask(node->port, "GET", "/grapevine/v1/workers", NULL, NULL, &reply);
    const char *from = strstr(reply.body, url);
    const char *next = from != NULL ? strstr(from + 1, "\"url\":") : NULL;
    const char *found = from != NULL ? strstr(from, text) : NULL;
    bool is_shown = found != NULL && (next == NULL || found < next);
    gv_reply_deinit(&reply);
    return is_shown;
}

static inline bool is_ready(struct gv_world_node *node, const struct engine *engine)
{
    return shows(node, engine, "\"status\":\"ready\"");
}

static inline bool all_are_ready(struct gv_world_node *node)
{
    return gv_world_healthy(node) == (long)engine_count;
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
static inline int share_of(struct gv_world_node *node, struct engine *engine, const char *model,
                           int bytes)
{
    int before = count_of(engine, CHAT);
    for (int i = 0; i < 6; i++) {
        CU_ASSERT_EQUAL(chat(node, model, bytes), 200);
    }
    return count_of(engine, CHAT) - before;
}

static inline bool explains(struct gv_world_node *node, const char *model, int bytes,
                            const char *text)
{
    struct gv_reply reply;
    gv_talk_ask(node->port, "POST", "/grapevine/v1/explain", NULL, chat_body(model, bytes), &reply);
    bool has_text = strstr(reply.body, text) != NULL;
    gv_reply_deinit(&reply);
    return has_text;
}

#define MODELS(id, owner) "{\"data\":[{\"id\":\"" id "\",\"owned_by\":\"" owner "\"}]}"

#endif

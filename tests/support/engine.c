/* engine.c - see engine.h. */
#include "support/engine.h"

#include "grapevine/base/prng.h"
#include "support/replies.h"
#include <stdio.h>
#include <stdlib.h>

#define ROUTES_MAX 12

struct route {
    const char *name;
    const char *body;
    const char *key;
    int status;
    int count;
};

static pthread_mutex_t routes_lock = PTHREAD_MUTEX_INITIALIZER;

/* Each belongs to the fake that has the same index. */
static struct engine {
    struct route routes[ROUTES_MAX];
    size_t route_count;
    char models[128];
} engines[GV_FAKES_MAX];

static struct route *find_or_add_route(const struct gv_fake *fake, const char *name)
{
    struct engine *engine = &engines[fake - gv_fakes];
    for (size_t i = 0; i < engine->route_count; i++) {
        if (strcmp(engine->routes[i].name, name) == 0) {
            return &engine->routes[i];
        }
    }
    GV_ASSERT_THAT_FATAL(engine->route_count, <, ROUTES_MAX);
    engine->routes[engine->route_count] = (struct route){.name = name, .status = 404, .body = "{}"};
    return &engine->routes[engine->route_count++];
}

struct gv_fake *gv_engine_start(const char *kind, gv_fake_fn reply)
{
    struct gv_fake *fake = gv_fake_start(reply);
    struct engine *engine = &engines[fake - gv_fakes];
    engine->route_count = 0;
    gv_engine_serve(fake, "GET /health", 200, "");
    if (kind != NULL) {
        snprintf(engine->models, sizeof engine->models,
                 "{\"data\":[{\"id\":\"m\",\"owned_by\":\"%s\"}]}", kind);
        gv_engine_serve(fake, "GET /v1/models", 200, engine->models);
    }
    return fake;
}

void gv_engine_serve_with_key(struct gv_fake *fake, const char *route, int status, const char *body,
                              const char *key)
{
    pthread_mutex_lock(&routes_lock);
    struct route *found = find_or_add_route(fake, route);
    *found = (struct route){route, body, key, status, found->count};
    pthread_mutex_unlock(&routes_lock);
}

void gv_engine_serve(struct gv_fake *fake, const char *route, int status, const char *body)
{
    gv_engine_serve_with_key(fake, route, status, body, NULL);
}

int gv_engine_count(struct gv_fake *fake, const char *route)
{
    pthread_mutex_lock(&routes_lock);
    int count = find_or_add_route(fake, route)->count;
    pthread_mutex_unlock(&routes_lock);
    return count;
}

bool gv_engine_by_route(struct gv_fake *fake, int fd)
{
    struct engine *engine = &engines[fake - gv_fakes];
    struct route found = {.status = gv_fake_was_sent(fake, "POST ") ? 200 : 404, .body = "{}"};
    char text[160];
    pthread_mutex_lock(&routes_lock);
    for (size_t i = 0; i < engine->route_count; i++) {
        struct route *route = &engine->routes[i];
        snprintf(text, sizeof text, "%s HTTP/1.1", route->name);
        if (gv_fake_was_sent(fake, text)) {
            route->count += 1;
            while (route->status == GV_ENGINE_HELD && !gv_talk_is_closed(fd)) {
                pthread_mutex_unlock(&routes_lock);
                gv_test_pause();
                pthread_mutex_lock(&routes_lock);
            }
            found = *route;
        }
    }
    pthread_mutex_unlock(&routes_lock);
    snprintf(text, sizeof text, "Bearer %s\r\n", found.key != NULL ? found.key : "");
    if (found.key != NULL && !gv_fake_was_sent(fake, text)) {
        gv_fake_answer(fd, 401, "{\"error\":\"Unauthorized\"}");
    } else if (found.status != GV_ENGINE_HELD) {
        gv_fake_answer(fd, found.status, found.body);
    }
    return found.status != GV_ENGINE_HELD;
}

int gv_engine_user(struct gv_fake *fake)
{
    char digits[24];
    gv_fake_number(fake, "\"user\":\"u", digits, sizeof digits);
    return digits[0] == '\0' ? -1 : (int)strtol(digits, NULL, 10);
}

struct gv_answers_plan gv_engine_plan(struct gv_fake *fake, int words)
{
    struct gv_answers_plan plan = {
        .is_stream = gv_fake_was_sent(fake, "\"stream\":true"), .has_preamble = true, .to = words};
    char text[64] = " w0";
    while (gv_fake_body_has(fake, text)) {
        snprintf(text, sizeof text, " w%d", ++plan.from);
    }
    for (enum gv_answers_api api = 0; api < GV_ANSWERS_APIS; api++) {
        snprintf(text, sizeof text, "POST %s ", gv_answers_path(api));
        plan.api = gv_fake_was_sent(fake, text) ? api : plan.api;
    }
    return plan;
}

static void send_events(int fd, const struct gv_script *script, const char *events)
{
    struct gv_prng prng;
    gv_prng_init(&prng, script->seed);
    while (events != NULL && *events != '\0') {
        size_t len = strlen(events);
        const char *event_end = strstr(events, "\n\n");
        if (script->chunks == GV_SCRIPT_RANDOM_CHUNKS) {
            len =
                strnlen(events, 1 + (size_t)gv_prng_below(&prng, script->seed % 2 == 0 ? 500 : 60));
        } else if (script->chunks == GV_SCRIPT_CHUNK_PER_EVENT && event_end != NULL) {
            len = (size_t)(event_end - events) + 2;
        }
        (void)gv_talk_send_chunk(fd, events, len);
        events += len;
    }
}

bool gv_engine_play(struct gv_fake *fake, int fd, struct gv_script script)
{
    gv_fake_say(fd, GV_FAKE_STREAM_HEAD);
    gv_fake_say(fd, script.has_comment ? "e\r\n: keep-alive\n\n\r\n" : "");
    send_events(fd, &script, script.events);
    if (script.hold != NULL) {
        script.hold(fake, fd, &script);
    }
    send_events(fd, &script, script.rest);
    if (script.end == GV_SCRIPT_STALL) {
        return gv_fake_never(fake, fd);
    }
    return script.end == GV_SCRIPT_FINISH && gv_talk_send_text(fd, "0\r\n\r\n");
}

bool gv_engine_answer(struct gv_fake *fake, int fd, struct gv_answers_plan plan,
                      enum gv_script_end end)
{
    char body[GV_ANSWERS_BYTES];
    (void)gv_answers_write(&plan, body);
    if (plan.is_stream) {
        return gv_engine_play(fake, fd, (struct gv_script){.events = body, .end = end});
    }
    gv_fake_answer_json(fd, body);
    return true;
}

/*
 * engine.h - the scripted engine: a fake (fake.h) that answers as an inference engine does, and
 * fails where a test tells it to.
 *
 * Routes give fixed answers to probes and other paths; a test may change them while the engine
 * runs. A script says how one streamed answer goes. A reply function only chooses between them.
 */
#ifndef GV_TESTS_SUPPORT_ENGINE_H
#define GV_TESTS_SUPPORT_ENGINE_H

#include "support/answers.h"
#include "support/fake.h"

#define GV_ENGINE_HELD 0 /* As the status of a route, this delays answers until another is set. */

enum gv_script_end {
    GV_SCRIPT_FINISH = 0, /* The response ends in good order. */
    GV_SCRIPT_CLOSE,      /* The connection is closed inside the response. */
    GV_SCRIPT_STALL       /* The engine is silent until the router closes the connection. */
};

enum gv_script_chunks {
    GV_SCRIPT_ONE_CHUNK = 0,
    GV_SCRIPT_CHUNK_PER_EVENT,
    GV_SCRIPT_RANDOM_CHUNKS /* Their sizes are drawn from `seed`. */
};

struct gv_script {
    const char *events;
    enum gv_script_end end;
    enum gv_script_chunks chunks;
    uint64_t seed;
    bool has_comment; /* A keep-alive comment precedes the events. */
    /* If set, this is called behind `events`. It may wait, and change `rest` and `end`. */
    void (*hold)(struct gv_fake *fake, int fd, struct gv_script *script);
    const char *rest; /* These events follow the hold; NULL means none. */
};

/** Start an engine with a route for /health. Unless `kind` is NULL, it also lists the model "m" as
 * an engine of that kind does. `reply` passes on to gv_engine_by_route() what it does not answer.
 */
struct gv_fake *gv_engine_start(const char *kind, gv_fake_fn reply);

/** Set the answer of a route such as "GET /health". The texts are borrowed. */
void gv_engine_serve(struct gv_fake *fake, const char *route, int status, const char *body);

/** The same, but requests without `key` get 401. */
void gv_engine_serve_with_key(struct gv_fake *fake, const char *route, int status, const char *body,
                              const char *key);

/** The number of requests for a route since it was first named. */
int gv_engine_count(struct gv_fake *fake, const char *route);

/** A reply function. A POST without a route succeeds, and any other such request gets 404. */
bool gv_engine_by_route(struct gv_fake *fake, int fd);

/** The `user` that gv_answers_request() has put into the request, or -1 if it has none. */
int gv_engine_user(struct gv_fake *fake);

/** The whole answer of `words` words to the request, without the words that the request has. */
struct gv_answers_plan gv_engine_plan(struct gv_fake *fake, int words);

/** Stream an answer as `script` says. This and the next return what a reply function returns. */
bool gv_engine_play(struct gv_fake *fake, int fd, struct gv_script script);

/** Send the answer of `plan`. If it is a stream, it ends with `end`. */
bool gv_engine_answer(struct gv_fake *fake, int fd, struct gv_answers_plan plan,
                      enum gv_script_end end);

#endif

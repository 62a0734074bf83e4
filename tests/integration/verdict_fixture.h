/*
 * verdict_fixture.h - scripted engines behind a real node, which fail each request as its script
 * says.
 *
 * A request names its script by its member "user". The first engine of the script's pool that gets
 * it fails it; later ones answer, from the word behind those that the request has.
 */
#ifndef GV_TESTS_VERDICT_FIXTURE_H
#define GV_TESTS_VERDICT_FIXTURE_H

#include "support/harness.h"
#include <netinet/in.h>
#include <netinet/tcp.h>

#define WORDS       6
#define SCRIPTS_MAX 1024
#define BUSY        "{\"error\":{\"message\":\"The engine is currently busy.\",\"code\":503}}"

enum way {
    WAY_NONE = 0,
    WAY_STATUS, /* script.status, with script.text */
    WAY_FULL,   /* this and the next: status 200 and an error */
    WAY_ERROR,
    WAY_ABORT,   /* that an operator has asked for */
    WAY_SIGTERM, /* the same bytes */
    WAY_CLOSE,
    WAY_END, /* the response ends in good order, and the answer does not */
    WAY_HOLD /* sends no more until the test says how it goes on */
};

struct script {
    const char *text;
    enum gv_answers_api api;
    enum way way;
    int moment; /* 0: before any event; 1: behind the preamble; n: behind n - 1 words */
    int status;
    int lost_bytes; /* of the last event before WAY_CLOSE, WAY_END or WAY_HOLD: they are not sent */
    bool is_stream;
    bool is_for_prefill; /* the prefill worker of a pair fails, not decode */
    bool is_kept_alive;  /* a comment comes before the failure */
    bool is_anywhere;    /* WAY_HOLD: at any engine, not only at `frozen` */
    bool is_always;      /* every engine fails it */
    atomic_bool has_failed;
    atomic_bool is_prefilled;
};

static gv_fake_fn own_reply; /* of a test whose engines follow no script; NULL: engine_reply() */
static const char *engine_kind;
static int prefill_count; /* the first engines are prefill workers */
static struct script scripts[SCRIPTS_MAX];
static int script_count;
static atomic_bool is_stopping;           /* the last abort was that of a shutdown */
static int frozen;                        /* the engine that holds requests */
static atomic_bool is_frozen;             /* and answers no probe */
static atomic_bool holds_counts;          /* no engine answers /tokenize yet */
static atomic_bool is_held;               /* WAY_HOLD goes on holding */
static _Atomic enum way after_hold;       /* at `frozen`; WAY_NONE: the answer goes on */
static atomic_bool is_port_closed;        /* at `frozen`, which keeps only its requests open */
static atomic_bool has_other_model;       /* engine 0 lists that in place of "m" */
static atomic_int held_count;             /* requests that have come to a WAY_HOLD */
static atomic_int answered[GV_FAKES_MAX]; /* requests for an answer */

static inline bool answer_probe(struct gv_fake *fake, int fd)
{
    char models[200];
    if (fake == gv_fakes + frozen && is_port_closed) {
        return false;
    }
    bool is_count = gv_fake_was_sent(fake, "/tokenize ");
    while (((fake == gv_fakes + frozen && is_frozen) || (is_count && holds_counts)) &&
           !gv_talk_is_closed(fd)) {
        gv_test_pause();
    }
    snprintf(models, sizeof models,
             "{\"data\":[{\"id\":\"%s\",\"owned_by\":\"%s\",\"max_model_len\":%d}]}",
             fake == gv_fakes && has_other_model ? "other" : "m", engine_kind,
             4096 << (fake - gv_fakes));
    bool is_known = gv_fake_was_sent(fake, "GET /health ") ||
                    (gv_fake_was_sent(fake, "GET /is_paused ") && !is_stopping);
    if (gv_fake_was_sent(fake, "GET /v1/models ")) {
        gv_fake_answer_json(fd, models);
    } else {
        gv_fake_answer(fd, is_known ? 200 : 404, "{}");
    }
    return true;
}

static inline enum way wait_in_hold(const struct gv_fake *fake, int fd)
{
    atomic_fetch_add(&held_count, 1);
    while (is_held && !gv_talk_is_closed(fd)) {
        gv_test_pause();
    }
    return gv_talk_is_closed(fd) ? WAY_CLOSE : fake == gv_fakes + frozen ? after_hold : WAY_NONE;
}

static inline enum gv_answers_end end_of(enum way way)
{
    return way == WAY_NONE                          ? GV_ANSWERS_WHOLE
           : way == WAY_FULL                        ? GV_ANSWERS_FULL
           : way == WAY_ERROR                       ? GV_ANSWERS_ERROR
           : way == WAY_ABORT || way == WAY_SIGTERM ? GV_ANSWERS_ABORT
                                                    : GV_ANSWERS_NOTHING;
}

static inline void hold_stream(struct gv_fake *fake, int fd, struct gv_script *stream)
{
    enum way way = wait_in_hold(fake, fd);
    stream->rest = way == WAY_NONE ? stream->rest : NULL;
    stream->end = way == WAY_CLOSE ? GV_SCRIPT_CLOSE : GV_SCRIPT_FINISH;
}

static inline bool send_stream(struct gv_fake *fake, int fd, const struct script *script,
                               struct gv_answers_plan plan, enum way way)
{
    char whole[GV_ANSWERS_BYTES];
    char events[GV_ANSWERS_BYTES];
    (void)gv_answers_write(&plan, whole);
    plan.end = end_of(way);
    if (way != WAY_NONE) {
        plan.has_preamble = script->moment > 0;
        plan.to = plan.from + (script->moment > 0 ? script->moment - 1 : 0);
    }
    size_t len =
        gv_answers_write(&plan, events) - (way != WAY_NONE ? (size_t)script->lost_bytes : 0);
    events[len] = '\0';
    struct gv_script stream = {.events = events,
                               .end = way == WAY_CLOSE ? GV_SCRIPT_CLOSE : GV_SCRIPT_FINISH,
                               .chunks = GV_SCRIPT_RANDOM_CHUNKS,
                               .seed = (uint64_t)(script - scripts),
                               .has_comment = way != WAY_NONE && script->is_kept_alive,
                               .hold = way == WAY_HOLD ? hold_stream : NULL,
                               .rest = way == WAY_HOLD ? whole + len : NULL};
    return gv_engine_play(fake, fd, stream);
}

static inline bool send_body(const struct gv_fake *fake, int fd, const struct script *script,
                             struct gv_answers_plan plan, enum way way)
{
    char body[GV_ANSWERS_BYTES];
    if (way == WAY_CLOSE || way == WAY_HOLD) {
        gv_fake_say(fd, script->moment > 0 ? "HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n{" : "");
        way = way == WAY_HOLD ? wait_in_hold(fake, fd) : way;
    }
    plan.end = end_of(way);
    plan.to = way == WAY_NONE ? WORDS : 2;
    (void)gv_answers_write(&plan, body);
    if (way == WAY_STATUS) {
        gv_fake_answer(fd, script->status, script->text);
    } else if (way != WAY_CLOSE) {
        gv_fake_answer_json(fd, body);
    }
    return way != WAY_CLOSE;
}

static inline bool engine_reply(struct gv_fake *fake, int fd)
{
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    int user = gv_engine_user(fake);
    if (user < 0) {
        return answer_probe(fake, fd);
    }
    struct script *script = &scripts[user];
    bool is_prefill = fake < gv_fakes + prefill_count;
    bool is_meant = is_prefill == script->is_for_prefill &&
                    (script->way != WAY_HOLD || script->is_anywhere || fake == gv_fakes + frozen);
    bool fails = is_meant && (!atomic_exchange(&script->has_failed, true) || script->is_always);
    enum way way = fails ? script->way : WAY_NONE;
    atomic_fetch_add(&answered[fake - gv_fakes], 1);
    if (way == WAY_ABORT || way == WAY_SIGTERM) {
        is_stopping = way == WAY_SIGTERM;
    }
    if (is_prefill && way == WAY_NONE) {
        script->is_prefilled = true;
    }
    /* SGLang's decode worker waits for the KV cache. */
    while (gv_fake_was_sent(fake, "bootstrap_room") && !is_prefill && !script->is_prefilled) {
        if (gv_talk_is_closed(fd)) {
            return false;
        }
        gv_test_pause();
    }
    struct gv_answers_plan plan = gv_engine_plan(fake, WORDS);
    plan.api = script->api;
    return plan.is_stream && way != WAY_STATUS ? send_stream(fake, fd, script, plan, way)
                                               : send_body(fake, fd, script, plan, way);
}

/* ---- the node ---- */

/* Start `count` engines of `kind`, the first `prefills` of them prefill workers, and a node. */
static inline struct gv_world_node *begin(const char *kind, int count, int prefills,
                                          const char *const *flags)
{
    static const char *const in_turn[] = {"--policy", "round_robin", "--threads", "1", NULL};
    engine_kind = kind;
    prefill_count = prefills;
    script_count = 0;
    is_frozen = false;
    is_held = true;
    after_hold = WAY_NONE;
    held_count = 0;
    is_port_closed = false;
    has_other_model = false;
    for (int i = 0; i < count; i++) {
        answered[i] = 0;
        gv_fake_start(own_reply != NULL ? own_reply : engine_reply);
    }
    world.node_flags = in_turn;
    struct gv_world_node *node = gv_world_add_node_for_fakes(&world, (size_t)prefills, flags);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, count);
    return node;
}

/* Send the request of a new script, whose number is script_count - 1. Returns the connection. */
static inline int post(struct gv_world_node *node, const struct script *script)
{
    char body[512];
    char header[64];
    GV_ASSERT_THAT_FATAL(script_count, <, SCRIPTS_MAX);
    int number = script_count++;
    memcpy(&scripts[number], script, sizeof *script);
    gv_answers_request(script->api, script->is_stream, WORDS, number, body, sizeof body);
    snprintf(header, sizeof header, "X-Request-Id: r%d.\r\n", number);
    return gv_talk_post_with(node->port, gv_answers_path(script->api), header, body);
}

/* Read the response, and close the connection. Is it the whole answer? */
static inline bool reads_whole(int fd)
{
    return gv_answers_reads_whole(fd, WORDS);
}

/* The value of `key` in the access line of script `number`. Valid until the next call. */
static inline const char *logged(struct gv_world_node *node, int number, const char *key)
{
    static char value[64];
    char needle[64];
    char line[2048] = "";
    snprintf(needle, sizeof needle, "request_id=r%d. protocol=", number);
    CU_ASSERT_FATAL(gv_process_await(&node->process, needle, line, sizeof line));
    CU_ASSERT_FATAL(gv_line_value(line, key, value, sizeof value));
    return value;
}

#endif

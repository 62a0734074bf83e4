/*
 * continuation_fixture.h - scripted engines whose answer is the same wherever it is continued.
 *
 * The answer is " w0 w1 w2 ...", a token a word. The engine finds in the request which words the
 * client has, and goes on with the next one. `failures` say how the engines fail that are asked one
 * after another; later ones answer to the end.
 */
#ifndef GV_TESTS_CONTINUATION_FIXTURE_H
#define GV_TESTS_CONTINUATION_FIXTURE_H

#include "support/harness.h"

#include <limits.h>

#define ENGINES       2
#define PROMPT_TOKENS 10
#define FAILURES_MAX  8
#define BODY_BYTES    65536
#define DELTA(members)                                                                             \
    "data: {\"id\":\"a\",\"choices\":[{\"index\":0,\"delta\":{" members "}}]}\n\n"

enum engine_api {
    ENGINE_CHAT = 0,
    ENGINE_COMPLETIONS,
    ENGINE_GENERATE,       /* each event repeats the text */
    ENGINE_GENERATE_DELTA, /* each event has the new text only */
    ENGINE_RESPONSES, /* the events of this and the next API are those of a chat: none is read */
    ENGINE_MESSAGES
};

/* How the answer to one request fails. */
struct failure {
    int after;          /* events of the answer */
    int partial_bytes;  /* of the next event, sent before it fails */
    bool stalls;        /* it fails by silence, not by closing the connection */
    bool ends;          /* it ends the response in good order, without [DONE] */
    const char *status; /* a status line instead of an answer; NULL: none */
    const char *says;   /* an event before it fails; NULL: none */
};

/* What the engines do with POST /tokenize. */
enum tokenizer {
    TOKENIZER_COUNTS = 0,
    TOKENIZER_MISSING,
    TOKENIZER_FAILS,
    TOKENIZER_STALLS
};

static _Atomic enum tokenizer tokenizer;
static atomic_int tokenize_count;
static _Atomic enum engine_api engine_api;
static pthread_mutex_t engines_lock = PTHREAD_MUTEX_INITIALIZER; /* of failures and last_request */
static struct failure failures[FAILURES_MAX];
static int failure_count;
static atomic_int request_count;                      /* since expect_failures() */
static atomic_int first_engine;                       /* that was asked since then */
static char last_request[sizeof gv_fakes[0].request]; /* valid when no request runs */

/* The next requests fail like this. */
static inline void expect_failures(const struct failure *wanted, int count)
{
    GV_ASSERT_THAT_FATAL(count, <=, FAILURES_MAX);
    pthread_mutex_lock(&engines_lock);
    for (int i = 0; i < count; i++) {
        failures[i] = wanted[i];
    }
    failure_count = count;
    pthread_mutex_unlock(&engines_lock);
    atomic_store(&request_count, 0);
}

static inline int engine_number(const struct gv_fake *fake)
{
    return (int)(fake - gv_fakes);
}

static inline long number_in(const char *text, const char *name, long missing)
{
    return (long)gv_test_number_after(text, name, (double)missing);
}

struct answer {
    char id[16];
    int from;       /* the first word */
    int to;         /* behind the last word */
    bool has_usage; /* the client wants token counts */
};

static inline void put_words(char *out, size_t size, int from, int to)
{
    size_t len = 0;
    out[0] = '\0';
    for (int i = from; i < to; i++) {
        len += (size_t)snprintf(out + len, size - len, " w%d", i);
    }
}

/* Event `number` of an answer; "" behind the last one. */
static inline void put_event(const struct answer *answer, int number, char *out, size_t size)
{
    bool is_chat = engine_api == ENGINE_CHAT;
    int words = answer->to - answer->from;
    char start[200];
    snprintf(
        start, sizeof start,
        "data: {\"id\":\"%s\",\"object\":\"chunk\",\"created\":%s,\"model\":\"m\",\"choices\":[",
        answer->id, answer->id + 1);
    out[0] = '\0';
    if (is_chat && number == 0) {
        snprintf(out, size,
                 "%s{\"index\":0,\"delta\":{\"role\":\"assistant\",\"content\":\"\"},"
                 "\"finish_reason\":null}]}\n\n",
                 start);
        return;
    }
    number -= is_chat ? 1 : 0;
    if (number < words && is_chat) {
        snprintf(out, size,
                 "%s{\"index\":0,\"delta\":{\"content\":\" w%d\"},\"finish_reason\":null}]}\n\n",
                 start, answer->from + number);
    } else if (number < words) {
        snprintf(out, size, "%s{\"index\":0,\"text\":\" w%d\",\"finish_reason\":null}]}\n\n", start,
                 answer->from + number);
    } else if (number == words) {
        snprintf(out, size, "%s{\"index\":0,%s,\"finish_reason\":\"length\"}]}\n\n", start,
                 is_chat ? "\"delta\":{}" : "\"text\":\"\"");
    } else if (number == words + 1 && answer->has_usage) {
        int prompt = PROMPT_TOKENS + answer->from;
        snprintf(out, size,
                 "%s],\"usage\":{\"prompt_tokens\":%d,\"total_tokens\":%d,"
                 "\"completion_tokens\":%d}}\n\n",
                 start, prompt, prompt + words, words);
    } else if (number == words + (answer->has_usage ? 2 : 1)) {
        snprintf(out, size, "data: [DONE]\n\n");
    }
}

static inline void put_generated(const struct answer *answer, int number, char *out, size_t size)
{
    int words = answer->to - answer->from;
    bool repeats = engine_api == ENGINE_GENERATE;
    char text[2048];
    char ids[2048] = "";
    size_t len = 0;
    int first = repeats ? 0 : number;
    put_words(text, sizeof text, answer->from + first, answer->from + number + 1);
    for (int i = first; i <= number; i++) {
        len += (size_t)snprintf(ids + len, sizeof ids - len, "%s%d", i == first ? "" : ",",
                                100 + answer->from + i);
    }
    out[0] = '\0';
    if (number < words) {
        snprintf(out, size,
                 "data: {\"text\":\"%s\",\"output_ids\":[%s],\"meta_info\":{\"id\":\"%s\","
                 "\"finish_reason\":%s,\"prompt_tokens\":%d,\"completion_tokens\":%d}}\n\n",
                 text, ids, answer->id, number == words - 1 ? "{\"type\":\"length\"}" : "null",
                 PROMPT_TOKENS + answer->from, number + 1);
    } else if (number == words) {
        snprintf(out, size, "data: [DONE]\n\n");
    }
}

static inline void engine_event(const struct answer *answer, int number, char *out, size_t size)
{
    if (engine_api == ENGINE_GENERATE || engine_api == ENGINE_GENERATE_DELTA) {
        put_generated(answer, number, out, size);
    } else {
        put_event(answer, number, out, size);
    }
}

/* Write the first `count` events of an answer. False: it has fewer, and all are written. */
static inline bool put_events(const struct answer *answer, int count, char out[BODY_BYTES])
{
    out[0] = '\0';
    for (int i = 0; i < count; i++) {
        size_t len = strlen(out);
        engine_event(answer, i, out + len, BODY_BYTES - len);
        if (out[len] == '\0') {
            return false;
        }
    }
    return true;
}

static inline struct answer read_request(struct gv_fake *fake)
{
    pthread_mutex_lock(&engines_lock);
    pthread_mutex_lock(&fake->lock);
    memcpy(last_request, fake->request, sizeof last_request);
    pthread_mutex_unlock(&fake->lock);
    const char *body = strstr(last_request, "\r\n\r\n");
    int from = gv_test_count(body, " w");
    long most = number_in(body, "\"max_tokens\":", number_in(body, "\"max_new_tokens\":", 0));
    struct answer answer = {.from = from,
                            .to = from + (int)most,
                            .has_usage = strstr(body, "\"include_usage\":true") != NULL};
    pthread_mutex_unlock(&engines_lock);
    snprintf(answer.id, sizeof answer.id, "e%d", engine_number(fake) + 1);
    return answer;
}

static inline bool tokenize_reply(struct gv_fake *fake, int fd)
{
    atomic_fetch_add(&tokenize_count, 1);
    if (tokenizer == TOKENIZER_STALLS) {
        return gv_fake_never(fake, fd);
    }
    int count = read_request(fake).from;
    char response[256];
    snprintf(response, sizeof response,
             "HTTP/1.1 %s\r\nContent-Length: 64\r\n\r\n{\"tokens\":[%51.*s]}",
             tokenizer == TOKENIZER_COUNTS  ? "200 OK"
             : tokenizer == TOKENIZER_FAILS ? "500 Internal Server Error"
                                            : "404 Not Found",
             2 * count, " 1,1,1,1,1,1,1,1,1,1,1,1");
    gv_fake_say(fd, response);
    return true;
}

static inline bool engine_reply(struct gv_fake *fake, int fd)
{
    if (gv_fake_was_sent(fake, "POST /tokenize ")) {
        return tokenize_reply(fake, fd);
    }
    if (gv_fake_was_sent(fake, "GET /v1/models ")) { /* whether it lives, during a stall */
        return gv_fake_ok(fake, fd);
    }
    int number = atomic_fetch_add(&request_count, 1);
    pthread_mutex_lock(&engines_lock);
    const struct failure copy = failures[number % FAILURES_MAX];
    const struct failure *failure = number < failure_count ? &copy : NULL;
    pthread_mutex_unlock(&engines_lock);
    if (number == 0) {
        atomic_store(&first_engine, engine_number(fake));
    }
    if (failure != NULL && failure->status != NULL) {
        char head[200];
        snprintf(head, sizeof head, "HTTP/1.1 %s\r\nContent-Length: 2\r\n\r\nno", failure->status);
        gv_fake_say(fd, head);
        return true;
    }
    struct answer answer = read_request(fake);
    char events[BODY_BYTES];
    struct gv_script script = {.events = events, .chunks = GV_SCRIPT_CHUNK_PER_EVENT};
    if (put_events(&answer, failure != NULL ? failure->after : INT_MAX, events) &&
        failure != NULL) {
        char next[8192];
        engine_event(&answer, failure->after, next, sizeof next);
        int most = (int)strlen(next) - 1;
        size_t len = strlen(events);
        snprintf(events + len, sizeof events - len, "%s%.*s",
                 failure->says != NULL ? failure->says : "",
                 failure->partial_bytes < most ? failure->partial_bytes : most, next);
        script.end = failure->ends     ? GV_SCRIPT_FINISH
                     : failure->stalls ? GV_SCRIPT_STALL
                                       : GV_SCRIPT_CLOSE;
    }
    return gv_engine_play(fake, fd, script);
}

/* ---- two engines behind a router ---- */

static inline void add_engine(const char *url, const char *runtime, enum gv_pool pool)
{
    struct gv_worker worker;
    gv_worker_blank(&worker);
    worker.pool = pool;
    worker.state = GV_WORKER_READY;
    worker.source = GV_SOURCE_API;
    worker.bootstrap_port = pool == GV_POOL_PREFILL ? 8998 : -1;
    snprintf(worker.url, sizeof worker.url, "%s", url);
    snprintf(worker.runtime, sizeof worker.runtime, "%s", runtime);
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(rig.registry, &worker), GV_OK);
}

static inline void replace_engine(int number, const char *runtime, enum gv_pool pool)
{
    const char *url = gv_fakes[number].url;
    CU_ASSERT_EQUAL_FATAL(gv_registry_remove(rig.registry, gv_slice_text(url)), GV_OK);
    add_engine(url, runtime, pool);
}

/* A router, not started yet, with two engines that speak `api`. */
static inline void begin(enum engine_api api)
{
    static char on[] = "on";
    engine_api = api;
    tokenizer = TOKENIZER_COUNTS;
    tokenize_count = 0;
    gv_rig_init(&rig);
    rig.config.stream_continuation = on;
    rig.config.retry_max = 5;
    for (int i = 0; i < ENGINES; i++) {
        add_engine(gv_fake_start(engine_reply)->url, "sglang", GV_POOL_REGULAR);
    }
    expect_failures(NULL, 0);
}

static inline void start(enum engine_api api)
{
    begin(api);
    gv_rig_start(&rig);
}

static inline const char *engine_path(void)
{
    static const char *const paths[] = {CHAT,        "/v1/completions", "/generate",
                                        "/generate", "/v1/responses",   "/v1/messages"};
    return paths[engine_api];
}

/* A request for `words` words. `extra` are members of the body, each with a comma behind it. */
static inline struct gv_reply ask(int words, const char *extra)
{
    static const char *const prompts[] = {
        "\"messages\":[{\"role\":\"user\",\"content\":\"talk\"}]",
        "\"prompt\":\"talk\"",
        "\"text\":\"talk\"",
        "\"text\":\"talk\"",
        "\"input\":\"talk\"",
        "\"messages\":[{\"role\":\"user\",\"content\":\"talk\"}]",
    };
    char body[2048];
    static int serial; /* a breaker counts failures of the same body once */
    char limit[64];
    bool is_generate = engine_api == ENGINE_GENERATE || engine_api == ENGINE_GENERATE_DELTA;
    snprintf(limit, sizeof limit,
             is_generate ? "\"sampling_params\":{\"max_new_tokens\":%d}" : "\"max_tokens\":%d",
             words);
    snprintf(body, sizeof body, "{\"user\":\"%d\",%s\"model\":\"m\",\"stream\":true,%s,%s}",
             ++serial, extra, limit, prompts[engine_api]);
    return gv_talk_ask(rig.port, "POST", engine_path(), "Content-Type: application/json\r\n", body);
}

/* Begin a chat of six words with a body of `bytes`, and read the first two. Returns the socket. */
static inline int open_stream(int bytes)
{
    static char text[BODY_BYTES];
    int fd = gv_talk_connect(rig.port);
    snprintf(text, sizeof text, "POST %s HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%-*s",
             CHAT, bytes, bytes,
             "{\"model\":\"m\",\"stream\":true,\"max_tokens\":6,\"messages\":[{\"role\":\"user\","
             "\"content\":\"talk\"}]}");
    CU_ASSERT_TRUE(gv_talk_send_text(fd, text));
    CU_ASSERT_TRUE(gv_talk_read_until(fd, " w1", text, sizeof text));
    return fd;
}

/* The stream that engine `number` sends when nothing fails. */
static inline void put_undisturbed(int number, int words, bool has_usage, char out[BODY_BYTES])
{
    struct answer answer = {.from = 0, .to = words, .has_usage = has_usage};
    snprintf(answer.id, sizeof answer.id, "e%d", number + 1);
    (void)put_events(&answer, INT_MAX, out);
}

#endif

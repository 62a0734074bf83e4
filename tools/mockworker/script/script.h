/*
 * script.h - engines that follow a script instead of the model of cache and timing.
 *
 *     instant   a fixed answer at almost no cost, so that a benchmark measures the router
 *     checked   answers with faults at any byte, or held open, for a client in the same process
 *
 * conn.c is their HTTP side: it accepts the router's connections and reads whole requests.
 */
#ifndef MOCKWORKER_SCRIPT_SCRIPT_H
#define MOCKWORKER_SCRIPT_SCRIPT_H

#include "common/poller.h"
#include "grapevine/base/list.h"

#define SCRIPT_PORTS_MAX   2000
#define SCRIPT_BODY_MAX    (1024 * 1024) /* of a request */
#define SCRIPT_EVENT_BYTES 220           /* of a token as vLLM writes it: "data: {...}\n\n" */
#define SCRIPT_BATCH_MAX   64
#define SCRIPT_STREAM_MARK "stream number " /* in a prompt, before the id of its stream */
#define SCRIPT_STREAM_HEAD "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"
#define SCRIPT_CHUNKED     "Transfer-Encoding: chunked\r\n\r\n"
#define SCRIPT_STREAM_END  "e\r\ndata: [DONE]\n\n\r\n0\r\n\r\n"

/* One connection of the router. */
struct script_conn {
    struct source source;
    struct gv_list link;         /* in the list of all */
    struct gv_list turn;         /* in the script's list of those that have something to send */
    const struct script *script; /* static */
    char *request;               /* owned; NULL while there are no bytes of a request */
    size_t held;                 /* bytes in `request` */
    bool is_answering;           /* set and cleared by the script */
};

/* Only on_request is needed. */
struct script {
    size_t conn_bytes; /* of the script's struct for a connection, which begins with script_conn */
    /** A whole request came; `head` and `body` are NUL-terminated. False: the script has no answer,
     * and the request gets 200 and an empty JSON object. */
    bool (*on_request)(struct script_conn *conn, const char *head, const char *body, size_t len);
    /** The socket accepts bytes, and the script has asked for EPOLLOUT. */
    void (*on_writable)(struct script_conn *conn);
    /** The router sent bytes before the end of an answer, which it must not. */
    void (*on_early_bytes)(struct script_conn *conn, size_t len);
    /** The router closed the connection, or it broke. `conn` is freed afterwards. */
    void (*on_closed)(struct script_conn *conn);
};

/* conn.c */
/** Listen on this port (0: a free one) of 127.0.0.1 until the program ends; returns the port. */
uint16_t script_listen(const struct script *script, uint16_t port);
/** Send what the socket accepts at once. Returns how many bytes that was; -1: it is broken. */
long script_send(const struct script_conn *conn, const void *bytes, size_t len);
/** Send a short text. False: the socket did not accept all of it. */
bool script_say(const struct script_conn *conn, const char *text);
/** Send a short response with a status such as "200 OK". */
void script_reply(const struct script_conn *conn, const char *status, const char *json);
/** Close the connection and free it, without a call of on_closed. */
void script_close(struct script_conn *conn, bool reset);
/** The number that follows `name` in `text`; `missing` if there is no `name`. */
uint64_t script_number(const char *text, const char *name, uint64_t missing);

/* process.c */
struct script_options {
    uint16_t port;
    uint32_t count, gap_us, token_us, batch;
};
extern struct script_options script_options;
/** Be `mockworker instant` until killed. Returns if argv[0] is another word. */
void script_run(char **argv);

/* instant.c: the script, and its function for a timer of script_options.gap_us. */
extern const struct script instant_script;
void instant_on_time(uint64_t gaps);

#endif

/*
 * local.h - requests that the router answers itself, on their way to the admin API and back.
 *
 * A call is made on a data loop for every path that the router answers itself (/workers,
 * /grapevine, /v1/models, /metrics, ...) or that goes to all workers (/flush_cache,
 * /v1/load_lora_adapter, ...), once its body is complete. /health, /liveness and /readiness are
 * answered on the loop and never come here. The call is moved to gv_proxy_events.local, whose owner
 * answers it exactly once with gv_local_reply(), on any thread, at once or later, even if the
 * client has disconnected.
 */
#ifndef GV_PROXY_LOCAL_H
#define GV_PROXY_LOCAL_H

#include "grapevine/base/addr.h"
#include "grapevine/http/head.h"
#include "grapevine/http/problem.h"
#include "grapevine/proxy/access/principal.h"

/* Limit of requests, in bytes: The body of a request that the node serves itself. Beyond: 413. Such
 * a body may not be compressed either (415). */
#define GV_LOCAL_BODY_MAX    (8u * 1024 * 1024)
#define GV_LOCAL_ROUTE_BYTES 1024 /* longer paths have no route */
#define GV_LOCAL_HEADERS_MAX 8    /* additional header fields of an answer */
/* Limit of administration: Pending admin requests of one thread for clients. Beyond: 503
 * `overloaded`. */
#define GV_LOCAL_CALLS_MAX 1024

/* Other nodes poll this path while a dashboard is open. The access log treats it as a probe. */
#define GV_LOCAL_REPORT_PATH "/grapevine/v1/report"

/* The call owns all its texts. They are NUL-terminated and never NULL. */
struct gv_local_call {
    enum gv_method method;
    char *path;           /* without query, as sent (not percent-decoded) */
    char *query;          /* after '?'; "" without */
    char *key;            /* see gv_principal_key(); "" without. Never logged. */
    char *content_type;   /* value of the header; "" without */
    char *tenant;         /* by the key or a trusted header; "" without */
    char *request_id;     /* the client's or a new one; the proxy adds it to the response */
    struct gv_slice body; /* owned; empty without */
    struct gv_addr peer;  /* the client */
    struct gv_principal principal;
    bool hides_key; /* engines must not get `key` */
    bool accepts_gzip;
};

struct gv_local_header {
    const char *name;
    const char *value;
};

struct gv_local_answer {
    uint16_t status;
    const char *content_type;              /* NULL: no Content-Type */
    const struct gv_local_header *headers; /* additional ones; may be NULL */
    size_t header_count;                   /* at most GV_LOCAL_HEADERS_MAX */
    struct gv_slice body;
};

/** Answer `call` and free it; everything in `answer` is copied. Any thread, exactly once. */
void gv_local_reply(struct gv_local_call *call, const struct gv_local_answer *answer);

/** Answer with the status of `problem` and an error body in OpenAI's format; `detail` may be NULL.
 * `headers` are additional header fields, fewer than GV_LOCAL_HEADERS_MAX. */
void gv_local_reply_problem(struct gv_local_call *call, enum gv_problem problem, const char *detail,
                            const struct gv_local_header *headers, size_t header_count);

/** Answer with JSON text. */
void gv_local_reply_json(struct gv_local_call *call, uint16_t status, struct gv_slice json);

#endif

/*
 * head.h - the parsed head of an HTTP message: request or status line, and header fields.
 *
 * A plain value whose slices are borrowed from the parser until its next message. The terms are
 * those of RFC 9110 and RFC 9112.
 */
#ifndef GV_HTTP_HEAD_H
#define GV_HTTP_HEAD_H

#include "grapevine/base/slice.h"

/* Limit of responses: Header lines of a worker's response; also the highest --max-header-count.
 * Beyond: 502 `upstream_bad_response`. */
#define GV_HEAD_HEADERS_MAX 256

enum gv_method {
    GV_METHOD_GET = 0,
    GV_METHOD_HEAD,
    GV_METHOD_POST,
    GV_METHOD_PUT,
    GV_METHOD_PATCH,
    GV_METHOD_DELETE,
    GV_METHOD_OPTIONS,
    GV_METHOD_OTHER, /* a method that the router does not serve: answered with 405 or 501 */
    GV_METHOD_COUNT
};

struct gv_header {
    struct gv_slice name;  /* as sent */
    struct gv_slice value; /* without surrounding whitespace */
};

struct gv_head {
    enum gv_method method; /* requests */
    struct gv_slice method_text;
    struct gv_slice target; /* requests: as sent, origin-form ("/v1/models?x=1") */
    struct gv_slice path;   /* requests: target without query */
    struct gv_slice query;  /* requests: after '?', may be empty */
    uint16_t status;        /* responses */
    uint8_t version_minor;  /* HTTP/1.x */
    bool keep_alive;        /* the connection persists after this message */
    bool chunked; /* a body whose length only its end tells: Transfer-Encoding: chunked, or
                     DATA frames without Content-Length */
    bool has_content_length;
    bool is_of_provider;     /* responses: set by the receiver; few of its fields are passed on */
    bool expect_continue;    /* requests: Expect: 100-continue */
    uint64_t content_length; /* bytes, when has_content_length */
    const struct gv_header *headers; /* borrowed */
    size_t header_count;
    uint64_t name_lengths; /* the gv_head_length_bit() of all header names; 0: unknown */
};

/**
 * The bit in gv_head.name_lengths for names of `len` bytes. It lets gv_head_find() skip the search
 * when no header has a name of this length, which is the case for most names.
 */
static inline uint64_t gv_head_length_bit(size_t len)
{
    return UINT64_C(1) << (len < 63 ? len : 63);
}

/** gv_head_find() without its shortcut. */
struct gv_slice gv_head_search(const struct gv_head *head, struct gv_slice wanted);

/** The value of the first header `name`, whose case is ignored; data is NULL when there is none.
 * It is inline so that the compiler knows the length of a literal name. */
static inline struct gv_slice gv_head_find(const struct gv_head *head, const char *name)
{
    struct gv_slice wanted = gv_slice_text(name);
    if (head->name_lengths != 0 && (head->name_lengths & gv_head_length_bit(wanted.len)) == 0) {
        return gv_slice_of(NULL, 0);
    }
    return gv_head_search(head, wanted);
}

/**
 * The key in `authorization`, the value of that header: "Bearer KEY", where the name of the scheme
 * ignores case and any number of spaces may follow it (RFC 9110, 11.1 and 11.4). It may be empty;
 * data is NULL when the value has another scheme.
 */
struct gv_slice gv_head_bearer(struct gv_slice authorization);

/** Is this request the opening handshake of a WebSocket (RFC 6455, 4.1)? */
bool gv_head_opens_websocket(const struct gv_head *head);

/** "POST" for GV_METHOD_POST. */
const char *gv_method_name(enum gv_method method);

/** GV_METHOD_POST for "POST"; GV_METHOD_OTHER for a method that the router does not serve. */
enum gv_method gv_method_find(struct gv_slice text);

#endif

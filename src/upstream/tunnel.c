/* tunnel.c - see tunnel.h. */
#include "upstream/tunnel.h"

#include "grapevine/base/mem.h"
#include "grapevine/http/http_proxy.h"
#include "grapevine/http/parser.h"
#include <stdio.h>

#define HEAD_BYTES_MAX 65536u /* in both directions, as for the answer of a worker */

struct gv_tunnel {
    struct gv_parser *parser; /* owned */
    uint16_t status;          /* 0: the head of the answer has not arrived */
};

/* The parser is stopped here, because no body belongs to a successful answer. */
static enum gv_err on_head(void *owner, const struct gv_head *head)
{
    struct gv_tunnel *tunnel = owner;
    tunnel->status = head->status;
    return GV_ECANCELED;
}

static enum gv_err on_body(void *owner, struct gv_slice bytes)
{
    (void)owner;
    (void)bytes;
    return GV_ECANCELED;
}

static enum gv_err on_end(void *owner)
{
    (void)owner;
    return GV_ECANCELED;
}

struct gv_tunnel *gv_tunnel_new(const struct gv_endpoint *endpoint, struct gv_stream *stream)
{
    static const struct gv_parser_events events = {on_head, on_body, on_end};
    static const struct gv_parser_limits limits = {.head_bytes = HEAD_BYTES_MAX,
                                                   .uri_bytes = HEAD_BYTES_MAX,
                                                   .header_count = GV_HEAD_HEADERS_MAX,
                                                   .body_bytes = UINT64_MAX};
    struct gv_tunnel *tunnel = gv_mem_new(GV_MEM_NET, sizeof *tunnel);
    if (tunnel == NULL) {
        return NULL;
    }
    struct gv_buf request;
    gv_buf_init(&request, GV_MEM_NET, HEAD_BYTES_MAX);
    enum gv_err err = gv_parser_new(GV_PARSER_RESPONSE, limits, &events, tunnel, &tunnel->parser);
    err =
        err == GV_OK ? gv_http_proxy_write_connect(endpoint->proxy, &endpoint->uri, &request) : err;
    err = err == GV_OK ? gv_stream_send(stream, gv_buf_slice(&request)) : err;
    gv_buf_deinit(&request);
    if (err != GV_OK) {
        gv_tunnel_free(tunnel);
        return NULL;
    }
    return tunnel;
}

void gv_tunnel_free(struct gv_tunnel *tunnel)
{
    if (tunnel != NULL) {
        gv_parser_free(tunnel->parser);
        gv_mem_free(GV_MEM_NET, tunnel);
    }
}

enum gv_tunnel_state gv_tunnel_feed(struct gv_tunnel *tunnel, struct gv_slice bytes,
                                    struct gv_endpoint *endpoint)
{
    enum gv_err err = GV_OK;
    while (bytes.len > 0 && err == GV_OK) {
        size_t used = 0;
        err = gv_parser_feed(tunnel->parser, bytes, &used);
        bytes = gv_slice_of(bytes.data + used, bytes.len - used);
    }
    if (err == GV_OK || tunnel->status / 100 == 2) {
        return err == GV_OK ? GV_TUNNEL_WAITING : GV_TUNNEL_OPEN;
    }
    const char *proxy = endpoint->proxy->uri.authority;
    bool wants_password = tunnel->status == 407 || tunnel->status == 401;
    if (tunnel->status == 0) {
        (void)snprintf(endpoint->trouble, sizeof endpoint->trouble,
                       "the proxy %.128s does not respond in HTTP; check HTTPS_PROXY", proxy);
    } else {
        (void)snprintf(endpoint->trouble, sizeof endpoint->trouble,
                       "the proxy %.128s responds to CONNECT with %u%s", proxy, tunnel->status,
                       wants_password ? "; check USER:PASSWORD@ in HTTPS_PROXY" : "");
    }
    return GV_TUNNEL_FAILED;
}

/*
 * fetch.c - see fetch.h. A batch has an event loop of its own, which runs until every request has a
 * result.
 */
#include "vinectl/fetch.h"

#include "grapevine/config/key_file.h"
#include "grapevine/http/parser.h"
#include "grapevine/http/uri.h"
#include "grapevine/http/writer.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/resolve.h"
#include "grapevine/net/stream.h"
#include "grapevine/net/timer.h"

#include <stdio.h>

#define TARGET_BYTES_MAX 4500 /* of a path with its parameters */
#define CONNECT_MS       1000 /* for one address, while the name has another */
#define REPLY_MAX        ((size_t)64 * 1024 * 1024)

struct batch {
    struct gv_loop *loop;         /* owned */
    struct gv_resolver *resolver; /* owned */
    struct gv_tls *tls;           /* owned; NULL until an https:// URL is asked */
    struct gv_timer *grace;       /* owned; ends the optional requests */
    struct transfer *transfers;   /* owned */
    size_t count;
    size_t open_count; /* requests without a result */
    bool has_response;
    struct gv_addr *found; /* borrowed; not NULL: the host is only looked up, into this */
    size_t found_count;
    const struct fetch_options *options;
};

/* One request under way. */
struct transfer {
    struct batch *batch;
    struct fetch *fetch;
    struct gv_uri uri;
    struct gv_stream *stream;       /* NULL before the connect and after the close */
    struct gv_parser *parser;       /* owned */
    struct gv_timer *connect_timer; /* owned */
    struct gv_addr addrs[FETCH_ADDRS_MAX];
    size_t addr_count;
    size_t addr_next;
    bool is_connected; /* once; then no other address is tried */
    bool ended;
};

static void finish(struct transfer *transfer, enum gv_err err)
{
    if (transfer->ended) {
        return;
    }
    transfer->ended = true;
    transfer->fetch->err = err;
    if (transfer->stream != NULL) {
        gv_stream_close(transfer->stream);
    }
    if (err == GV_OK && !transfer->batch->has_response) {
        transfer->batch->has_response = true;
        gv_timer_start(transfer->batch->grace, FETCH_GRACE_MS, 0);
    }
    transfer->batch->open_count -= 1;
    if (transfer->batch->open_count == 0) {
        gv_loop_stop(transfer->batch->loop);
    }
}

static enum gv_err on_head(void *owner, const struct gv_head *head)
{
    struct transfer *transfer = owner;
    transfer->fetch->status = head->status;
    return GV_OK;
}

static enum gv_err on_body(void *owner, struct gv_slice bytes)
{
    struct transfer *transfer = owner;
    return gv_buf_append(&transfer->fetch->reply, bytes);
}

static enum gv_err on_message_end(void *owner)
{
    finish(owner, GV_OK);
    return GV_OK;
}

static const struct gv_parser_events parser_events = {
    .on_head = on_head, .on_body = on_body, .on_message_end = on_message_end};

static enum gv_err write_request(struct transfer *transfer, struct gv_buf *out)
{
    const struct fetch *fetch = transfer->fetch;
    bool posts = fetch->body.data != NULL;
    char target[sizeof transfer->uri.prefix + TARGET_BYTES_MAX];
    snprintf(target, sizeof target, "%s%s", transfer->uri.prefix, fetch->path);
    const char *method = fetch->method != NULL ? fetch->method : posts ? "POST" : "GET";
    enum gv_err err = gv_writer_request(out, gv_slice_text(method), gv_slice_text(target),
                                        gv_slice_text(transfer->uri.authority));
    if (err == GV_OK && transfer->batch->options->api_key != NULL &&
        !transfer->fetch->is_anonymous) {
        char bearer[GV_API_KEY_BYTES_MAX + 8];
        snprintf(bearer, sizeof bearer, "Bearer %s", transfer->batch->options->api_key);
        err = gv_writer_header(out, gv_slice_text("Authorization"), gv_slice_text(bearer));
    }
    if (err == GV_OK && posts) {
        err =
            gv_writer_header(out, gv_slice_text("Content-Type"), gv_slice_text("application/json"));
    }
    if (err == GV_OK) {
        err = gv_writer_end_head(out, posts ? fetch->body.len : GV_WRITER_NO_BODY, true);
    }
    return err;
}

static void on_open(void *owner)
{
    struct transfer *transfer = owner;
    transfer->is_connected = true;
    struct gv_buf head;
    gv_buf_init(&head, GV_MEM_BUFFER, 64 * 1024);
    enum gv_err err = write_request(transfer, &head);
    if (err == GV_OK) {
        err = gv_stream_send2(transfer->stream, gv_buf_slice(&head), transfer->fetch->body);
    }
    gv_buf_deinit(&head);
    if (err != GV_OK && err != GV_EFULL) {
        finish(transfer, err);
    }
}

static void on_data(void *owner, struct gv_slice bytes)
{
    struct transfer *transfer = owner;
    size_t used = 0;
    enum gv_err err = transfer->ended ? GV_OK : gv_parser_feed(transfer->parser, bytes, &used);
    if (err != GV_OK) {
        finish(transfer, err);
    }
}

static void on_end(void *owner)
{
    struct transfer *transfer = owner;
    if (!transfer->ended && gv_parser_end(transfer->parser) != GV_OK) {
        finish(transfer, GV_ECLOSED);
    }
    finish(transfer, GV_ECLOSED); /* no effect if the end of the stream completed the response */
}

static bool connect_next(struct transfer *transfer);

static void on_closed(void *owner, enum gv_err why)
{
    struct transfer *transfer = owner;
    if (!transfer->ended) {
        snprintf(transfer->fetch->detail, sizeof transfer->fetch->detail, "%s",
                 gv_stream_trouble(transfer->stream));
    }
    transfer->stream = NULL;
    if (!transfer->ended && !transfer->is_connected && transfer->fetch->detail[0] == '\0' &&
        connect_next(transfer)) {
        return;
    }
    finish(transfer, why == GV_OK ? GV_ECLOSED : why);
}

static const struct gv_stream_events stream_events = {
    .on_open = on_open, .on_data = on_data, .on_end = on_end, .on_closed = on_closed};

/* The TLS context is created for the first https:// URL, so that without one no certificates are
 * needed. */
static enum gv_err start_tls(struct transfer *transfer)
{
    struct batch *batch = transfer->batch;
    const struct fetch_options *given = batch->options;
    if (batch->tls == NULL) {
        const struct gv_tls_options options = {.name = "nodes",
                                               .side = GV_TLS_CONNECTING,
                                               .cert_path = given->cert,
                                               .key_path = given->key,
                                               .ca_paths = (char *const *)(uintptr_t)&given->ca,
                                               .ca_count = given->ca == NULL ? 0 : 1};
        enum gv_err err = gv_tls_open(&options, &batch->tls, transfer->fetch->detail);
        if (err != GV_OK) {
            return err;
        }
    }
    const char *name = transfer->fetch->tls_name;
    return gv_stream_secure(transfer->stream, batch->tls, name != NULL ? name : transfer->uri.host);
}

/* Connect to the next address. A name can stand for all nodes, and any of them can answer. False:
 * no address is left. */
static bool connect_next(struct transfer *transfer)
{
    enum gv_err err = GV_EREFUSED;
    while (err != GV_OK && transfer->addr_next < transfer->addr_count) {
        const struct gv_stream_limits limits = {.high_mark_bytes = REPLY_MAX,
                                                .low_mark_bytes = REPLY_MAX / 2};
        err = gv_stream_connect(transfer->batch->loop, &transfer->addrs[transfer->addr_next],
                                &stream_events, transfer, limits, &transfer->stream);
        transfer->addr_next += 1;
    }
    gv_timer_start(transfer->connect_timer, CONNECT_MS, 0);
    if (err == GV_OK && strcmp(transfer->uri.scheme, "https") == 0) {
        err = start_tls(transfer);
        if (err != GV_OK) {
            finish(transfer, err);
        }
    }
    return err == GV_OK || transfer->ended;
}

/* A host that is gone refuses nothing. Nothing was sent yet; on_closed() takes the next address. */
static void on_connect_time(void *owner)
{
    struct transfer *transfer = owner;
    if (!transfer->ended && !transfer->is_connected && transfer->stream != NULL &&
        transfer->addr_next < transfer->addr_count) {
        gv_stream_close(transfer->stream);
    }
}

static void describe_lookup(struct transfer *transfer, enum gv_err err)
{
    snprintf(transfer->fetch->detail, sizeof transfer->fetch->detail,
             err == GV_ENOTFOUND || err == GV_EINVAL
                 ? "there is no host '%.150s'; is the name right?"
                 : "the host '%.150s' was not found: no name server answered; is the network up, "
                   "and /etc/resolv.conf right?",
             transfer->uri.host);
}

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    struct transfer *transfer = owner;
    (void)ttl_s;
    if (transfer->ended) {
        return;
    }
    if (err != GV_OK) {
        describe_lookup(transfer, err);
        finish(transfer, err);
        return;
    }
    transfer->addr_count = count < FETCH_ADDRS_MAX ? count : FETCH_ADDRS_MAX;
    memcpy(transfer->addrs, addrs, transfer->addr_count * sizeof addrs[0]);
    if (transfer->batch->found != NULL) {
        memcpy(transfer->batch->found, transfer->addrs, sizeof transfer->addrs);
        transfer->batch->found_count = transfer->addr_count;
        finish(transfer, GV_OK);
    } else if (!connect_next(transfer)) {
        finish(transfer, GV_EREFUSED);
    }
}

static void begin(struct transfer *transfer)
{
    const struct gv_parser_limits limits = {.head_bytes = 64 * 1024,
                                            .uri_bytes = 8192,
                                            .header_count = 128,
                                            .body_bytes = REPLY_MAX,
                                            .chunk_ext_bytes = 1024,
                                            .trailer_bytes = 4096};
    enum gv_err err = gv_uri_parse(gv_slice_text(transfer->fetch->url), &transfer->uri);
    if (err == GV_OK) {
        err =
            gv_parser_new(GV_PARSER_RESPONSE, limits, &parser_events, transfer, &transfer->parser);
    }
    if (err == GV_OK) {
        err = gv_timer_open(transfer->batch->loop, on_connect_time, transfer,
                            &transfer->connect_timer);
    }
    if (err == GV_OK && transfer->fetch->addr.family != 0) {
        on_resolved(transfer, GV_OK, &transfer->fetch->addr, 1, 0);
    } else if (err == GV_OK) {
        err = gv_resolve(transfer->batch->resolver, transfer->uri.host, transfer->uri.port,
                         on_resolved, transfer);
        if (err != GV_OK) {
            describe_lookup(transfer, err);
        }
    }
    if (err != GV_OK) {
        finish(transfer, err);
    }
}

static void give_up(struct batch *batch, bool only_optional)
{
    for (size_t i = 0; i < batch->count; i++) {
        struct transfer *transfer = &batch->transfers[i];
        if (transfer->ended || (only_optional && !transfer->fetch->is_optional)) {
            continue;
        }
        if (transfer->addr_count == 0) {
            describe_lookup(transfer, GV_ETIMEOUT);
        }
        finish(transfer, GV_ETIMEOUT);
    }
}

static void on_deadline(void *owner)
{
    give_up(owner, false);
}

static void on_grace_over(void *owner)
{
    give_up(owner, true);
}

static void run(struct batch *batch)
{
    struct gv_timer *deadline = NULL;
    if (gv_timer_open(batch->loop, on_deadline, batch, &deadline) == GV_OK &&
        gv_timer_open(batch->loop, on_grace_over, batch, &batch->grace) == GV_OK) {
        gv_timer_start(deadline, batch->options->timeout_ms, 0);
        for (size_t i = 0; i < batch->count; i++) {
            begin(&batch->transfers[i]);
        }
        if (batch->open_count > 0) {
            gv_loop_run(batch->loop);
        }
    }
    for (size_t i = 0; i < batch->count; i++) {
        gv_timer_close(batch->transfers[i].connect_timer);
    }
    gv_timer_close(batch->grace);
    gv_timer_close(deadline);
}

static void carry_out(struct batch *batch, struct fetch *fetches)
{
    size_t count = batch->count;
    struct transfer *transfers = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *transfers);
    for (size_t i = 0; i < count; i++) {
        fetches[i].err = GV_ENOMEM;
        gv_buf_init(&fetches[i].reply, GV_MEM_BUFFER, REPLY_MAX);
    }
    if (transfers == NULL || gv_loop_new("vinectl", &batch->loop) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, transfers);
        return;
    }
    if (count > 0 && gv_resolver_open(batch->loop, &batch->resolver) == GV_OK) {
        for (size_t i = 0; i < count; i++) {
            transfers[i].batch = batch;
            transfers[i].fetch = &fetches[i];
        }
        batch->transfers = transfers;
        batch->open_count = count;
        run(batch);
        gv_resolver_close(batch->resolver);
    }
    gv_loop_free(batch->loop);
    gv_tls_free(batch->tls);
    for (size_t i = 0; i < count; i++) {
        gv_parser_free(transfers[i].parser);
    }
    gv_mem_free(GV_MEM_GENERAL, transfers);
}

void fetch_all(struct fetch *fetches, size_t count, const struct fetch_options *options)
{
    struct batch batch = {.count = count, .options = options};
    carry_out(&batch, fetches);
}

size_t fetch_addresses(struct fetch *fetch, const struct fetch_options *options,
                       struct gv_addr addrs[FETCH_ADDRS_MAX])
{
    struct batch batch = {.count = 1, .options = options, .found = addrs};
    carry_out(&batch, fetch);
    return batch.found_count;
}

void fetch_deinit(struct fetch *fetch)
{
    gv_buf_deinit(&fetch->reply);
}

/*
 * fetch.c - see fetch.h. A batch has an event loop of its own, which runs until every request has a
 * result.
 */
#include "vinectl/fetch.h"

#include "grapevine/upstream/http_call.h"

#include <stdio.h>
#include <strings.h>

#define CONNECT_MS 1000 /* for one address, while the name has another */
/* Limit of administration, in bytes: A response of a node that vinectl reads. Beyond: The request
 * fails. */
#define REPLY_MAX ((size_t)64 * 1024 * 1024)

struct batch {
    struct gv_loop *loop;          /* owned */
    struct gv_resolver *resolver;  /* owned */
    struct gv_http_client *client; /* owned */
    struct gv_tls *tls;            /* owned; NULL without an https:// URL, or with `tls_err` */
    enum gv_err tls_err;
    char tls_trouble[GV_TLS_TROUBLE_BYTES];
    struct gv_timer *grace;     /* owned; ends the optional requests */
    struct transfer *transfers; /* owned */
    size_t count;
    size_t open_count; /* requests without a result */
    uint64_t waited_ms;
    bool has_response;
    struct gv_addr *found; /* borrowed; not NULL: the host is only looked up, into this */
    size_t found_count;
    const struct fetch_options *options;
    const char *api_key; /* borrowed; NULL: none */
    bool is_repeat;      /* only the requests that want another key are sent, and get that one */
};

/* One request under way. */
struct transfer {
    struct batch *batch;
    struct fetch *fetch;
    struct gv_destination destination;
    struct gv_http_call *call; /* owned; NULL: none is in progress */
    struct gv_addr addrs[FETCH_ADDRS_MAX];
    size_t addr_count;
    size_t addr_next;
    const char *api_key; /* borrowed; NULL: none */
    bool ended;
};

static void finish(struct transfer *transfer, enum gv_err err)
{
    transfer->ended = true;
    transfer->fetch->err = err;
    gv_http_call_cancel(transfer->call);
    if (err == GV_OK && !transfer->batch->has_response) {
        transfer->batch->has_response = true;
        gv_timer_start(transfer->batch->grace, FETCH_GRACE_MS, 0);
    }
    transfer->batch->open_count -= 1;
    if (transfer->batch->open_count == 0) {
        gv_loop_stop(transfer->batch->loop);
    }
}

static void on_head(void *owner, const struct gv_head *head)
{
    struct transfer *transfer = owner;
    struct fetch *fetch = transfer->fetch;
    fetch->reached = transfer->destination.addr;
    if (transfer->batch->options->found_key != NULL && !transfer->batch->is_repeat &&
        !fetch->is_anonymous &&
        !gv_operator_key_find(gv_head_find(head, GV_OPERATOR_KEY_HEADER),
                              &transfer->destination.addr, fetch->own_key)) {
        fetch->own_key[0] = '\0';
    }
    if (head->has_content_length && head->content_length > REPLY_MAX) {
        finish(transfer, GV_ETOOBIG);
    } else if (transfer->fetch->on_head != NULL) {
        transfer->fetch->on_head(transfer->fetch, head);
    }
}

static void on_body(void *owner, struct gv_slice bytes)
{
    struct transfer *transfer = owner;
    enum gv_err err = gv_buf_append(&transfer->fetch->reply, bytes);
    if (err != GV_OK) {
        finish(transfer, err);
    } else if (transfer->fetch->on_reply != NULL) {
        transfer->fetch->on_reply(transfer->fetch);
    }
}

static void call_next(struct transfer *transfer, enum gv_err err);

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    struct transfer *transfer = owner;
    struct fetch *fetch = transfer->fetch;
    fetch->status = response->status;
    if (response->cause == GV_CAUSE_NONE) {
        finish(transfer, GV_OK);
    } else if (response->was_connected || response->cause == GV_CAUSE_TLS) {
        snprintf(fetch->detail, sizeof fetch->detail, "%s", response->loss.tls_trouble);
        finish(transfer, response->loss.err);
    } else {
        call_next(transfer, response->loss.err);
    }
}

/* Call the next address; without one, `err` is the result. A name can stand for all nodes, and any
 * of them can answer. A host that is gone refuses nothing, so only the last gets all the time. */
static void call_next(struct transfer *transfer, enum gv_err err)
{
    const struct fetch *fetch = transfer->fetch;
    struct gv_http_client *client = transfer->batch->client;
    const char *method = fetch->body.data != NULL ? "POST" : "GET";
    struct gv_http_call_request request = {.api_key =
                                               fetch->is_anonymous ? NULL : transfer->api_key,
                                           .method = fetch->method != NULL ? fetch->method : method,
                                           .path = fetch->path,
                                           .json = fetch->body,
                                           .timeout_ms = GV_HTTP_CALL_NO_TIMEOUT,
                                           .on_head = on_head,
                                           .on_body = on_body,
                                           .on_done = on_done,
                                           .owner = transfer};
    while (transfer->addr_next < transfer->addr_count) {
        struct gv_endpoint *endpoint;
        transfer->destination.addr = transfer->addrs[transfer->addr_next++];
        request.connect_ms = transfer->addr_next < transfer->addr_count ? CONNECT_MS : 0;
        if (gv_http_client_add(client, &transfer->destination, &endpoint) == GV_OK &&
            gv_http_client_start(client, endpoint, &request, &transfer->call) == GV_OK) {
            return;
        }
    }
    finish(transfer, err);
}

static void describe_lookup(struct transfer *transfer, enum gv_err err)
{
    snprintf(transfer->fetch->detail, sizeof transfer->fetch->detail,
             err == GV_ENOTFOUND || err == GV_EINVAL
                 ? "there is no host '%.150s'; is the name right?"
                 : "the host '%.150s' was not found: no name server responded; is the network up, "
                   "and /etc/resolv.conf right?",
             transfer->destination.uri.host);
}

static bool is_secure(const struct fetch *fetch)
{
    return strncasecmp(fetch->url, "https:", strlen("https:")) == 0;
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
    } else if (is_secure(transfer->fetch) && transfer->batch->tls == NULL) {
        memcpy(transfer->fetch->detail, transfer->batch->tls_trouble, GV_TLS_TROUBLE_BYTES);
        finish(transfer, transfer->batch->tls_err);
    } else {
        call_next(transfer, GV_EREFUSED);
    }
}

static void begin(struct transfer *transfer)
{
    transfer->destination.tls_name = transfer->fetch->tls_name;
    enum gv_err err = gv_uri_parse(gv_slice_text(transfer->fetch->url), &transfer->destination.uri);
    if (err == GV_OK && transfer->fetch->addr.family != 0) {
        on_resolved(transfer, GV_OK, &transfer->fetch->addr, 1, 0);
    } else if (err == GV_OK) {
        err = gv_resolve(transfer->batch->resolver, transfer->destination.uri.host,
                         transfer->destination.uri.port, on_resolved, transfer);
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

static void on_wait(void *owner)
{
    struct batch *batch = owner;
    batch->waited_ms += FETCH_WAIT_MS;
    if (batch->options->on_wait != NULL) {
        batch->options->on_wait(batch->waited_ms);
    }
}

/* Without an https:// URL, no certificates are needed. */
static void open_tls(struct batch *batch)
{
    const struct fetch_options *given = batch->options;
    const struct gv_tls_options options = {.name = "nodes",
                                           .side = GV_TLS_CONNECTING,
                                           .cert_path = given->cert,
                                           .key_path = given->key,
                                           .ca_paths = (char *const *)&given->ca,
                                           .ca_count = given->ca == NULL ? 0 : 1};
    for (size_t i = 0; i < batch->count && batch->found == NULL; i++) {
        if (is_secure(batch->transfers[i].fetch)) {
            batch->tls_err = gv_tls_open(&options, &batch->tls, batch->tls_trouble);
            return;
        }
    }
}

static void run(struct batch *batch)
{
    struct gv_timer *deadline = NULL;
    struct gv_timer *wait = NULL;
    open_tls(batch);
    if (gv_http_client_open(batch->loop, NULL, batch->tls, &batch->client) == GV_OK &&
        gv_timer_open(batch->loop, on_deadline, batch, &deadline) == GV_OK &&
        gv_timer_open(batch->loop, on_wait, batch, &wait) == GV_OK &&
        gv_timer_open(batch->loop, on_grace_over, batch, &batch->grace) == GV_OK) {
        gv_timer_start(deadline, batch->options->timeout_ms, 0);
        gv_timer_start(wait, FETCH_WAIT_MS, FETCH_WAIT_MS);
        for (size_t i = 0; i < batch->count; i++) {
            begin(&batch->transfers[i]);
        }
        if (batch->open_count > 0) {
            gv_loop_run(batch->loop);
        }
    }
    gv_http_client_close(batch->client);
    gv_timer_close(batch->grace);
    gv_timer_close(wait);
    gv_timer_close(deadline);
}

/* The key with which a refused request is worth repeating; NULL: there is none. */
static const char *find_better_key(const struct batch *batch, const struct fetch *fetch)
{
    const char *key = fetch->own_key[0] != '\0' ? fetch->own_key : batch->options->found_key;
    bool is_refused = fetch->err == GV_OK && fetch->status == 401 && !fetch->is_anonymous;
    bool is_new = key != NULL && key[0] != '\0' &&
                  (batch->api_key == NULL || strcmp(key, batch->api_key) != 0);
    return is_refused && is_new ? key : NULL;
}

static void carry_out(struct batch *batch, struct fetch *fetches, size_t count)
{
    struct transfer *transfers = gv_mem_new(GV_MEM_GENERAL, (count + 1) * sizeof *transfers);
    for (size_t i = 0; i < count; i++) {
        const char *key = batch->is_repeat ? find_better_key(batch, &fetches[i]) : batch->api_key;
        if (batch->is_repeat && key == NULL) {
            continue;
        }
        if (batch->is_repeat) {
            fetch_deinit(&fetches[i]);
        }
        fetches[i].err = GV_ENOMEM;
        gv_buf_init(&fetches[i].reply, GV_MEM_BUFFER, REPLY_MAX);
        if (transfers != NULL) {
            transfers[batch->count++] =
                (struct transfer){.batch = batch, .fetch = &fetches[i], .api_key = key};
        }
    }
    if (batch->count == 0 || gv_loop_new("vinectl", &batch->loop) != GV_OK) {
        gv_mem_free(GV_MEM_GENERAL, transfers);
        return;
    }
    if (gv_resolver_open(batch->loop, &batch->resolver) == GV_OK) {
        batch->transfers = transfers;
        batch->open_count = batch->count;
        run(batch);
        gv_resolver_close(batch->resolver);
    }
    gv_loop_free(batch->loop);
    gv_tls_free(batch->tls);
    gv_mem_free(GV_MEM_GENERAL, transfers);
}

void fetch_all(struct fetch *fetches, size_t count, const struct fetch_options *options)
{
    char *found = options->found_key;
    char sent[GV_OWN_KEY_BYTES];
    (void)snprintf(sent, sizeof sent, "%s", found != NULL ? found : "");
    const char *api_key = sent[0] != '\0' ? sent : options->api_key;
    carry_out(&(struct batch){.options = options, .api_key = api_key}, fetches, count);
    for (size_t i = 0; found != NULL && i < count; i++) {
        if (fetches[i].own_key[0] != '\0') {
            memcpy(found, fetches[i].own_key, GV_OWN_KEY_BYTES);
            break;
        }
    }
    for (size_t i = 0; options->find_key != NULL && api_key == NULL && i < count; i++) {
        if (found != NULL && found[0] == '\0' && fetches[i].status == 401) {
            options->find_key(&fetches[i].reached, found);
        }
    }
    carry_out(&(struct batch){.options = options, .api_key = api_key, .is_repeat = true}, fetches,
              count);
}

size_t fetch_addresses(struct fetch *fetch, const struct fetch_options *options,
                       struct gv_addr addrs[FETCH_ADDRS_MAX])
{
    struct batch batch = {.options = options, .found = addrs};
    carry_out(&batch, fetch, 1);
    return batch.found_count;
}

void fetch_deinit(struct fetch *fetch)
{
    gv_buf_deinit(&fetch->reply);
}

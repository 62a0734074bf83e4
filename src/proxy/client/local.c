/*
 * local.c - requests that the admin API answers.
 *
 * A pending call is made on a loop, answered on any thread, and returned to the loop as a message.
 * Until then the loop touches only its `client`, and the answering thread only the answer. The
 * inbox has room for every call that may exist, so a reply cannot fail.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/charset.h"
#include "grapevine/http/coding.h"
#include "grapevine/http/writer.h"
#include "proxy/client/client_address.h"
#include "proxy/proxy_internal.h"
#include "proxy/read/limits/tenant_limits.h"

struct gv_pending_call {
    struct gv_proxy_message message; /* first */
    struct gv_local_call call;
    struct gv_proxy *proxy;   /* borrowed; outlives the call */
    struct gv_client *client; /* borrowed; NULL once it has disconnected; used by the loop only */
    uint16_t status;          /* of the answer */
    char *content_type;       /* owned; NULL: no body */
    struct gv_buf headers;    /* owned: lines with CRLF */
    struct gv_buf body;       /* owned */
};

/* ---- on the loop ---- */

static char *copy(struct gv_slice slice)
{
    char *text = gv_mem_new(GV_MEM_REQUEST, slice.len + 1);
    if (text != NULL && slice.len > 0) {
        memcpy(text, slice.data, slice.len);
    }
    return text;
}

static void free_pending(struct gv_pending_call *pending)
{
    gv_mem_free(GV_MEM_REQUEST, pending->call.path);
    gv_mem_free(GV_MEM_REQUEST, pending->call.query);
    gv_mem_free(GV_MEM_REQUEST, pending->call.key);
    gv_mem_free(GV_MEM_REQUEST, pending->call.content_type);
    gv_mem_free(GV_MEM_REQUEST, pending->call.tenant);
    gv_mem_free(GV_MEM_REQUEST, pending->call.request_id);
    gv_mem_free(GV_MEM_REQUEST, (void *)(uintptr_t)pending->call.body.data);
    gv_mem_free(GV_MEM_REQUEST, pending->content_type);
    gv_buf_deinit(&pending->headers);
    gv_buf_deinit(&pending->body);
    gv_mem_free(GV_MEM_REQUEST, pending);
}

static struct gv_pending_call *new_pending(struct gv_client *client)
{
    struct gv_pending_call *pending = gv_mem_new(GV_MEM_REQUEST, sizeof *pending);
    if (pending == NULL) {
        return NULL;
    }
    const struct gv_head *head = &client->head;
    struct gv_local_call *call = &pending->call;
    pending->message.kind = GV_MESSAGE_CALL;
    pending->proxy = client->proxy;
    gv_buf_init(&pending->headers, GV_MEM_REQUEST, 64 * 1024);
    gv_buf_init(&pending->body, GV_MEM_REQUEST, SIZE_MAX / 2);
    call->method = head->method;
    call->path = copy(head->path);
    call->query = copy(head->query);
    call->key = copy(gv_principal_key(head));
    call->content_type = copy(gv_head_find(head, "content-type"));
    call->tenant = copy(gv_tenant_limits_sender(client));
    call->principal = client->principal;
    call->hides_key = gv_request_head_hides_key(client);
    call->request_id = copy(gv_slice_text(client->request_id));
    call->body = gv_slice_of(copy(gv_buf_slice(&client->body)), client->body.len);
    call->accepts_gzip = gv_coding_accepts_gzip(gv_head_find(head, "accept-encoding"));
    call->peer = gv_client_address(client);
    if (call->path == NULL || call->query == NULL || call->key == NULL ||
        call->content_type == NULL || call->tenant == NULL || call->request_id == NULL ||
        call->body.data == NULL) {
        free_pending(pending);
        return NULL;
    }
    return pending;
}

void gv_pending_call_start(struct gv_client *client)
{
    struct gv_proxy *proxy = client->proxy;
    char detail[GV_TENANT_LIMITS_DETAIL_BYTES];
    if (client->charge == GV_CHARGE_REQUEST && !gv_tenant_limits_admit_call(client, detail)) {
        gv_client_end_with(client, GV_PROBLEM_TENANT_LIMIT, detail);
        return;
    }
    bool has_room =
        proxy->call_count < GV_LOCAL_CALLS_MAX && gv_charset_to_utf8(&client->body) == GV_OK;
    struct gv_pending_call *pending = has_room ? new_pending(client) : NULL;
    if (pending == NULL) {
        gv_client_end_with(client, GV_PROBLEM_OVERLOADED, NULL);
        return;
    }
    pending->client = client;
    client->call = pending;
    proxy->call_count += 1;
    proxy->active_count += 1;
    proxy->shared->events->local(proxy->shared->owner, &pending->call);
}

void gv_pending_call_detach(struct gv_pending_call *pending)
{
    pending->client = NULL;
}

void gv_pending_call_deliver(struct gv_pending_call *pending)
{
    struct gv_proxy *proxy = pending->proxy;
    struct gv_client *client = pending->client;
    proxy->call_count -= 1;
    proxy->active_count -= 1;
    if (client != NULL) {
        client->call = NULL;
        gv_client_reply(client, pending->status, pending->content_type,
                        gv_buf_slice(&pending->headers), gv_buf_slice(&pending->body));
    }
    free_pending(pending);
}

/* ---- the answer; any thread ---- */

static struct gv_pending_call *pending_of(struct gv_local_call *call)
{
    return GV_CONTAINER(call, struct gv_pending_call, call);
}

static void post(struct gv_pending_call *pending)
{
    enum gv_err err = gv_inbox_post(pending->proxy->inbox, &pending->message);
    GV_ASSERT(err ==
              GV_OK); /* the inbox has room for every call, and is closed after the last one */
}

static enum gv_err set_answer(struct gv_pending_call *pending, const struct gv_local_answer *answer)
{
    GV_ASSERT(answer->header_count <= GV_LOCAL_HEADERS_MAX);
    pending->status = answer->status;
    if (answer->content_type != NULL) {
        pending->content_type = gv_mem_copy_text(GV_MEM_REQUEST, answer->content_type);
        if (pending->content_type == NULL) {
            return GV_ENOMEM;
        }
    }
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < answer->header_count && err == GV_OK; i++) {
        err = gv_writer_header(&pending->headers, gv_slice_text(answer->headers[i].name),
                               gv_slice_text(answer->headers[i].value));
    }
    return err == GV_OK ? gv_buf_append(&pending->body, answer->body) : err;
}

void gv_local_reply(struct gv_local_call *call, const struct gv_local_answer *answer)
{
    struct gv_pending_call *pending = pending_of(call);
    if (set_answer(pending, answer) != GV_OK) {
        gv_buf_reset(&pending->headers);
        gv_buf_reset(&pending->body);
        pending->status = 500;
    }
    post(pending);
}

void gv_local_reply_problem(struct gv_local_call *call, enum gv_problem problem, const char *detail,
                            const struct gv_local_header *headers, size_t header_count)
{
    GV_ASSERT(header_count < GV_LOCAL_HEADERS_MAX);
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_REQUEST, 64 * 1024);
    struct gv_local_header all[GV_LOCAL_HEADERS_MAX] = {
        {"X-SMG-Error-Code", gv_problem_code(problem)}};
    for (size_t i = 0; i < header_count; i++) {
        all[1 + i] = headers[i];
    }
    struct gv_local_answer answer = {
        .status = gv_problem_status(problem),
        .content_type = "application/json",
        .headers = all,
        .header_count = 1 + header_count,
    };
    if (gv_problem_body(problem, detail, &body) == GV_OK) {
        answer.body = gv_buf_slice(&body);
    }
    gv_local_reply(call, &answer);
    gv_buf_deinit(&body);
}

void gv_local_reply_json(struct gv_local_call *call, uint16_t status, struct gv_slice json)
{
    struct gv_local_answer answer = {
        .status = status, .content_type = "application/json", .body = json};
    gv_local_reply(call, &answer);
}

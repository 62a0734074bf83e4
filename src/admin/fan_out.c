/*
 * fan_out.c - keeps up to PENDING_MAX requests under way until every worker has had its turn.
 */
#include "admin/fan_out.h"

#include "grapevine/net/timer.h"

#include <stdio.h>
#include <string.h>

#define PENDING_MAX 32u

static void on_answer(void *owner, const struct gv_http_call_response *response);

void gv_fan_out_free_state(const struct gv_fan_out_plan *plan)
{
    if (plan->deinit != NULL) {
        plan->deinit(plan->state);
    }
    gv_mem_free(GV_MEM_GENERAL, plan->state);
}

static void free_fan_out(struct gv_fan_out *fan_out)
{
    gv_list_remove(&fan_out->link);
    gv_timer_close(fan_out->timer);
    for (uint32_t i = 0; i < fan_out->reply_count; i++) {
        gv_buf_deinit(&fan_out->replies[i].body);
    }
    gv_fan_out_free_state(&fan_out->plan);
    json_decref(fan_out->plan.notes);
    gv_registry_release(fan_out->parts->shared->registry, fan_out->view);
    gv_mem_free(GV_MEM_GENERAL, fan_out->path);
    gv_buf_deinit(&fan_out->body);
    gv_mem_free(GV_MEM_GENERAL, fan_out->replies);
    gv_mem_free(GV_MEM_GENERAL, fan_out);
}

/* The key that is tried before the usual one: an engine's for its admin routes, or the signature
 * for a node. NULL: there is none. */
static const char *find_admin_key(const struct gv_fan_out_reply *reply)
{
    const struct gv_fan_out *fan_out = reply->fan_out;
    if (fan_out->plan.asks_nodes) {
        return reply->worker->api_key[0] != '\0' ? reply->worker->api_key : NULL;
    }
    return fan_out->plan.is_admin ? gv_config_worker_admin_key(fan_out->parts->shared->config,
                                                               reply->worker->by_operator)
                                  : NULL;
}

/* NULL: the worker's own. */
static const char *find_usual_key(const struct gv_fan_out_reply *reply)
{
    const struct gv_fan_out_plan *plan = &reply->fan_out->plan;
    if (plan->asks_nodes) {
        return reply->worker->node_key;
    }
    return gv_worker_key(reply->worker)[0] == '\0' ? plan->client_key : NULL;
}

/* false: the request could not be sent. */
static bool ask(struct gv_fan_out_reply *reply)
{
    const struct gv_fan_out *fan_out = reply->fan_out;
    const char *admin_key = reply->is_admin_key_refused ? NULL : find_admin_key(reply);
    reply->has_admin_key = admin_key != NULL;
    const char *path = reply->is_second ? fan_out->plan.second_path : fan_out->plan.path;
    char own_path[GV_FAN_OUT_PATH_BYTES];
    if (fan_out->plan.write_path != NULL) {
        fan_out->plan.write_path(path, reply->worker, own_path);
        path = own_path;
    }
    const struct gv_http_call_request request = {
        .worker = reply->worker,
        .api_key = admin_key != NULL ? admin_key : find_usual_key(reply),
        .method = fan_out->plan.method,
        .path = path,
        .json = fan_out->plan.body,
        .body_max_bytes = GV_HTTP_CALL_BODY_MAX,
        .keep = fan_out->plan.keep,
        .timeout_ms = fan_out->plan.timeout_ms,
        .on_done = on_answer,
        .owner = reply};
    const struct gv_fan_outs *all = fan_out->parts->fan_outs;
    if (gv_http_client_call(fan_out->plan.asks_nodes ? all->node_client : all->client, &request) !=
        GV_OK) {
        reply->cause = GV_CAUSE_CONNECT;
        return false;
    }
    return true;
}

static void end_reply(const struct gv_fan_out_reply *reply)
{
    if (reply->fan_out->plan.on_reply != NULL) {
        reply->fan_out->plan.on_reply(reply);
    }
}

static void ask_or_end(struct gv_fan_out_reply *reply)
{
    if (ask(reply)) {
        reply->fan_out->pending_count += 1;
    } else {
        end_reply(reply);
    }
}

static void ask_more(struct gv_fan_out *fan_out)
{
    uint32_t most = fan_out->plan.pending_max > 0 ? fan_out->plan.pending_max : PENDING_MAX;
    while (fan_out->pending_count < most && fan_out->sent_count < fan_out->reply_count) {
        struct gv_fan_out_reply *reply = &fan_out->replies[fan_out->sent_count];
        fan_out->sent_count += 1;
        reply->sent_at_us = gv_clock_us();
        if (fan_out->plan.on_asking != NULL) {
            fan_out->plan.on_asking(reply);
        }
        ask_or_end(reply);
    }
}

/* `response` is moved, and the fan-out is freed. */
static void respond(struct gv_fan_out *fan_out, struct gv_response *response)
{
    if (fan_out->audit.is_admitted) {
        gv_audit_write(&fan_out->audit, response);
    }
    if (fan_out->on_done != NULL) {
        fan_out->on_done(fan_out->owner, response);
    }
    gv_response_deinit(response);
    free_fan_out(fan_out);
}

void gv_fan_out_finish(struct gv_fan_out *fan_out)
{
    do {
        struct gv_fan_out *next = fan_out->next;
        struct gv_response response;
        while (fan_out->sharer != NULL) {
            struct gv_fan_out *sharer = fan_out->sharer;
            fan_out->sharer = sharer->sharer;
            gv_response_init(&response);
            fan_out->plan.finish(fan_out, &response);
            respond(sharer, &response);
        }
        gv_response_init(&response);
        fan_out->plan.finish(fan_out, &response);
        respond(fan_out, &response);
        fan_out = next;
        if (fan_out != NULL) {
            ask_more(fan_out);
        }
    } while (fan_out != NULL && fan_out->pending_count == 0);
}

static void on_settled(void *owner)
{
    gv_fan_out_finish(owner);
}

/* All workers have replied. Without memory for a timer, the response is not delayed. */
static void settle(struct gv_fan_out *fan_out)
{
    bool is_done = false;
    for (uint32_t i = 0; i < fan_out->reply_count && !is_done; i++) {
        is_done = gv_fan_out_reply_is_ok(&fan_out->replies[i]);
    }
    if (is_done && fan_out->plan.settle_ms > 0 &&
        gv_timer_open(fan_out->parts->fan_outs->loop, on_settled, fan_out, &fan_out->timer) ==
            GV_OK) {
        gv_timer_start(fan_out->timer, fan_out->plan.settle_ms, 0);
    } else {
        gv_fan_out_finish(fan_out);
    }
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_fan_out_reply *reply = owner;
    struct gv_fan_out *fan_out = reply->fan_out;
    fan_out->pending_count -= 1;
    reply->cause = response->is_truncated ? GV_CAUSE_BAD : response->cause;
    reply->status = response->status;
    reply->took_us = gv_clock_us() - reply->sent_at_us;
    if (reply->cause == GV_CAUSE_NONE && response->status == 404 && !reply->is_second &&
        fan_out->plan.second_path != NULL) {
        reply->is_second = true;
        ask_or_end(reply);
    } else if (response->status == 401 && reply->has_admin_key) {
        reply->is_admin_key_refused = true; /* not every engine of a cluster has a second key */
        ask_or_end(reply);
    } else {
        if (gv_buf_append(&reply->body, response->body) != GV_OK) {
            reply->cause = GV_CAUSE_BAD;
        }
        end_reply(reply);
    }
    ask_more(fan_out);
    if (fan_out->pending_count == 0 && fan_out->sent_count == fan_out->reply_count) {
        settle(fan_out);
    }
}

/* Copy what `plan` points to. */
static bool copy_plan(struct gv_fan_out *fan_out, const struct gv_fan_out_plan *plan)
{
    fan_out->plan = *plan;
    fan_out->path = gv_mem_copy_text(GV_MEM_GENERAL, plan->path);
    fan_out->plan.path = fan_out->path;
    gv_buf_init(&fan_out->body, GV_MEM_GENERAL, plan->body.len + 1);
    bool copied = fan_out->path != NULL && gv_buf_append(&fan_out->body, plan->body) == GV_OK;
    fan_out->plan.body = gv_buf_slice(&fan_out->body);
    if (!copied) {
        gv_mem_free(GV_MEM_GENERAL, fan_out->path);
        gv_buf_deinit(&fan_out->body);
    }
    return copied;
}

static struct gv_fan_out *make(const struct gv_admin_parts *parts,
                               const struct gv_fan_out_plan *plan,
                               const struct gv_registry_view *view, uint32_t count,
                               struct gv_response *response)
{
    struct gv_fan_out *fan_out = gv_mem_new(GV_MEM_GENERAL, sizeof *fan_out);
    struct gv_fan_out_reply *replies =
        gv_mem_new(GV_MEM_GENERAL, (count == 0 ? 1 : count) * sizeof *replies);
    if (fan_out == NULL || replies == NULL || !copy_plan(fan_out, plan)) {
        gv_mem_free(GV_MEM_GENERAL, fan_out);
        gv_mem_free(GV_MEM_GENERAL, replies);
        gv_fan_out_free_state(plan);
        gv_registry_release(parts->shared->registry, view);
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return NULL;
    }
    json_incref(plan->notes);
    fan_out->view = view;
    fan_out->parts = parts;
    fan_out->replies = replies;
    fan_out->reply_count = count;
    gv_list_init(&fan_out->link);
    gv_list_add(&parts->fan_outs->list, &fan_out->link);
    return fan_out;
}

/* The fan-out under way whose response `plan` can share, or NULL. */
static struct gv_fan_out *find_same(struct gv_fan_outs *all, const struct gv_fan_out_plan *plan,
                                    const struct gv_worker *const *workers, uint32_t count)
{
    GV_LIST_EACH(&all->list, at, following)
    {
        struct gv_fan_out *other = GV_CONTAINER(at, struct gv_fan_out, link);
        bool is_same = other->plan.finish == plan->finish && other->reply_count == count &&
                       other->pending_count > 0;
        for (uint32_t i = 0; is_same && i < count; i++) {
            is_same = strcmp(other->replies[i].worker->url, workers[i]->url) == 0;
        }
        if (is_same) {
            return other;
        }
    }
    return NULL;
}

struct gv_fan_out *gv_fan_out_new(const struct gv_admin_parts *parts,
                                  const struct gv_fan_out_plan *plan,
                                  const struct gv_registry_view *view,
                                  const struct gv_worker *const *workers, uint32_t count,
                                  struct gv_response *response)
{
    struct gv_fan_out *same =
        plan->is_shared ? find_same(parts->fan_outs, plan, workers, count) : NULL;
    struct gv_fan_out *fan_out = make(parts, plan, view, same != NULL ? 0 : count, response);
    if (fan_out == NULL) {
        return NULL;
    }
    if (same != NULL) {
        fan_out->sharer = same->sharer;
        same->sharer = fan_out;
        return fan_out;
    }
    for (uint32_t i = 0; i < count; i++) {
        fan_out->replies[i].fan_out = fan_out;
        fan_out->replies[i].worker = workers[i];
        gv_buf_init(&fan_out->replies[i].body, GV_MEM_BUFFER, GV_HTTP_CALL_BODY_MAX);
    }
    if (plan->after != NULL) {
        plan->after->next = fan_out;
        return fan_out;
    }
    ask_more(fan_out);
    if (fan_out->pending_count > 0) {
        return fan_out;
    }
    plan->finish(fan_out, response); /* there is no worker, or no request could be sent */
    free_fan_out(fan_out);
    return NULL;
}

struct gv_fan_out *gv_fan_out_defer(const struct gv_admin_parts *parts,
                                    const struct gv_fan_out_plan *plan,
                                    const struct gv_registry_view *view,
                                    struct gv_response *response)
{
    return make(parts, plan, view, 0, response);
}

void gv_fan_out_forget(struct gv_fan_out *fan_out)
{
    fan_out->on_done = NULL;
}

bool gv_fan_out_reply_is_ok(const struct gv_fan_out_reply *reply)
{
    return reply->cause == GV_CAUSE_NONE && reply->status >= 200 && reply->status <= 299;
}

void gv_fan_out_reply_describe(const struct gv_fan_out_reply *reply, char text[64])
{
    if (reply->cause == GV_CAUSE_NONE) {
        (void)snprintf(text, 64, "status %u", reply->status);
    } else {
        (void)snprintf(text, 64, "%s", gv_cause_name(reply->cause));
    }
}

const char *gv_fan_out_reply_advice(const struct gv_fan_out_reply *reply)
{
    const struct gv_config *config = reply->fan_out->parts->shared->config;
    if (reply->cause != GV_CAUSE_NONE || reply->status != 401) {
        return NULL;
    }
    if (reply->is_admin_key_refused) {
        return "the engine takes neither --worker-admin-api-key nor the worker's key";
    }
    return gv_config_worker_admin_key(config, false) == NULL
               ? "if the engine has a key for its admin routes, set --worker-admin-api-key"
               : "with --admin-access clients, a worker that was added over the API does not get "
                 "--worker-admin-api-key";
}

json_t *gv_fan_out_reply_answer(const struct gv_fan_out_reply *reply)
{
    struct gv_slice body = gv_buf_slice(&reply->body);
    if (body.len == 0) {
        return NULL;
    }
    json_t *json = json_loadb((const char *)body.data, body.len, JSON_DECODE_ANY, NULL);
    return json != NULL ? json : json_stringn((const char *)body.data, body.len);
}

enum gv_err gv_fan_outs_open(struct gv_fan_outs *fan_outs, struct gv_loop *loop,
                             const struct gv_proxy_shared *shared)
{
    fan_outs->loop = loop;
    gv_list_init(&fan_outs->list);
    enum gv_err err =
        gv_http_client_open(loop, shared->config, shared->worker_tls, &fan_outs->client);
    if (err != GV_OK) {
        return err;
    }
    return gv_http_client_open(loop, shared->config, shared->worker_tls, &fan_outs->node_client);
}

void gv_fan_outs_close(struct gv_fan_outs *fan_outs)
{
    gv_http_client_close(fan_outs->client);
    fan_outs->client = NULL;
    gv_http_client_close(fan_outs->node_client);
    fan_outs->node_client = NULL;
    struct gv_list *first;
    while ((first = gv_list_first(&fan_outs->list)) != NULL) {
        struct gv_fan_out *fan_out = GV_CONTAINER(first, struct gv_fan_out, link);
        struct gv_response response;
        gv_response_init(&response);
        gv_response_problem(&response, GV_PROBLEM_DRAINING, "%s", fan_out->plan.path);
        respond(fan_out, &response);
    }
}

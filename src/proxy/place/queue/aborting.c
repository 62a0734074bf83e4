/* aborting.c - see aborting.h. */
#include "proxy/place/queue/aborting.h"

#include "grapevine/api/aborted_answer.h"
#include "grapevine/api/path.h"
#include "grapevine/base/log.h"
#include "grapevine/engines/admin_call.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/splice.h"
#include "grapevine/proxy/abort_log.h"
#include "proxy/names/model_plans.h"
#include "proxy/request/request_internal.h"
#include "proxy/send/abort.h"
#include <stdlib.h>

#define WARN_EVERY_MS 60000u

void gv_aborting_init(struct gv_request *request)
{
    uint64_t count = gv_abort_log_count(request->proxy->shared->abort_log);
    request->aborting =
        (struct gv_aborting){.arrival_count = count, .read_count = count, .sent_count = count};
}

void gv_aborting_deinit(struct gv_request *request)
{
    if (request->aborting.rid != NULL) {
        gv_mem_free(GV_MEM_REQUEST, request->aborting.rid);
        request->aborting.rid = NULL;
    }
    if (request->aborting.request_id != NULL) {
        gv_mem_free(GV_MEM_REQUEST, request->aborting.request_id);
        request->aborting.request_id = NULL;
    }
}

/* ---- which requests an abort is for ---- */

/* Empty if the body has none. The "rid" of a tenant has been removed from it (steering.h). */
static struct gv_slice find_rid(struct gv_request *request)
{
    struct gv_aborting *aborting = &request->aborting;
    if (aborting->rid == NULL && request->prompt.has_router_fields) {
        struct gv_slice rid = gv_slice_text("");
        (void)gv_splice_find_set(gv_buf_slice(&request->body), "rid", &rid);
        aborting->rid = gv_mem_new(GV_MEM_REQUEST, rid.len + 1);
        if (aborting->rid != NULL) {
            memcpy(aborting->rid, rid.data, rid.len);
        }
    }
    return gv_slice_text(aborting->rid != NULL ? aborting->rid : "");
}

/* Is the raw JSON `value` a string that begins with the text `prefix`? */
static bool begins_with(struct gv_slice value, struct gv_slice prefix)
{
    if (value.len < prefix.len + 2 || value.data[0] != '"') {
        return false;
    }
    struct gv_slice inside = gv_slice_of(value.data + 1, value.len - 2);
    if (memchr(inside.data, '\\', inside.len) == NULL) {
        return memcmp(inside.data, prefix.data, prefix.len) == 0;
    }
    uint8_t *text = gv_mem_new(GV_MEM_REQUEST, inside.len);
    bool begins = text != NULL && gv_escape_decode(inside, text) >= prefix.len &&
                  memcmp(text, prefix.data, prefix.len) == 0;
    gv_mem_free(GV_MEM_REQUEST, text);
    return begins;
}

/* A batch has a list of ids. It is sent as a whole, so it is aborted only if all of them match. */
static bool has_rid(struct gv_slice rid, struct gv_slice prefix)
{
    if (rid.len == 0 || rid.data[0] != '[') {
        return begins_with(rid, prefix);
    }
    struct gv_slice one;
    bool has_any = false;
    while (gv_splice_next(&rid, &one)) {
        if (!begins_with(one, prefix)) {
            return false;
        }
        has_any = true;
    }
    return has_any;
}

/* This is done before the first attempt, since the body may be freed while the engine computes. */
static void keep_request_id(struct gv_request *request)
{
    struct gv_aborting *aborting = &request->aborting;
    struct gv_slice id;
    if (aborting->request_id != NULL || !request->prompt.has_router_fields) {
        return;
    }
    bool is_text = gv_splice_find_set(gv_buf_slice(&request->body), "request_id", &id) &&
                   id.len >= 2 && id.data[0] == '"';
    aborting->request_id = gv_mem_new(GV_MEM_REQUEST, is_text ? id.len : 1);
    if (aborting->request_id != NULL && is_text) {
        size_t len =
            gv_escape_decode(gv_slice_of(id.data + 1, id.len - 2), (uint8_t *)aborting->request_id);
        aborting->request_id[len] = '\0';
    }
}

/* Does `id` name the request, or one of its prompts? See gv_id_form_matches(). */
static bool is_named(const struct gv_request *request, struct gv_slice id, uint32_t *prompt)
{
    const struct gv_id_form *form = gv_id_form_find(NULL, request->client->api);
    const char *own = request->aborting.request_id;
    return request->client->steering != GV_STEERING_TENANT &&
           (gv_id_form_matches(form, id, gv_slice_text(own != NULL ? own : ""), prompt) ||
            gv_id_form_matches(form, id, gv_slice_text(request->client->request_id), prompt));
}

static struct gv_slice take_text(struct gv_slice *texts)
{
    struct gv_slice text = gv_slice_text((const char *)texts->data);
    *texts = gv_slice_of(texts->data + text.len + 1, texts->len - text.len - 1);
    return text;
}

static uint32_t prompt_count(const struct gv_request *request)
{
    return request->plan.batch_size > 1 ? request->plan.batch_size : 1;
}

/* As with "rid", a batch is aborted in the node only if all its prompts are named. */
static bool has_id(const struct gv_request *request, struct gv_slice ids)
{
    uint32_t next = 0;
    for (bool has_grown = true; has_grown && next < prompt_count(request);) {
        has_grown = false;
        for (struct gv_slice rest = ids; rest.len > 0;) {
            uint32_t prompt;
            if (!is_named(request, take_text(&rest), &prompt)) {
                continue;
            }
            if (prompt == GV_ID_ALL_PROMPTS) {
                return true;
            }
            has_grown = has_grown || prompt == next;
            next += prompt == next ? 1 : 0;
        }
    }
    return next >= prompt_count(request);
}

/* The model of the plan's key, which is the default model if the request names none. */
static struct gv_slice model_of(const struct gv_plan *plan)
{
    enum gv_pool pool;
    struct gv_slice model;
    bool has_key = plan->model.len == 0 &&
                   gv_key_split(gv_slice_text(plan->legs[0].key), &pool, &model) == GV_OK;
    return has_key ? model : plan->model;
}

static bool has_model(struct gv_slice models, struct gv_slice model)
{
    for (size_t at = 0; at < models.len;) {
        struct gv_slice name = gv_slice_text((const char *)models.data + at);
        if (gv_slice_equal(name, model)) {
            return true;
        }
        at += name.len + 1;
    }
    return false;
}

static bool is_in_scope(void *owner, const struct gv_abort_scope *scope)
{
    struct gv_request *request = owner;
    return (scope->models.len == 0 || has_model(scope->models, model_of(&request->plan))) &&
           (scope->rid.len == 0 || has_rid(find_rid(request), scope->rid)) &&
           (scope->ids.len == 0 || has_id(request, scope->ids));
}

bool gv_aborting_is_due(struct gv_request *request)
{
    struct gv_aborting *aborting = &request->aborting;
    struct gv_abort_log *log = request->proxy->shared->abort_log;
    keep_request_id(request);
    /* Engines abort only what they compute, and an abort is never sent to a provider. */
    if (!aborting->is_aborted && gv_abort_log_count(log) != aborting->read_count &&
        gv_route_needs_slot(request->route) && request->plan.provider == NULL) {
        (void)find_rid(request); /* not under the lock of the log */
        aborting->is_aborted = gv_abort_log_find(log, &aborting->read_count, is_in_scope, request);
    }
    return aborting->is_aborted;
}

/* ---- aborts by id of a request that an engine has ---- */

/* What the log has for one request. */
struct named {
    struct gv_request *request;
    const struct gv_id_form *form;
    json_t *ids; /* owned: as the engine knows them; NULL: none */
    char path[GV_PATH_BYTES_MAX];
};

static void add_id(struct named *named, uint32_t prompt)
{
    const char *attempt = named->request->ids.attempt;
    named->ids = named->ids != NULL ? named->ids : json_array();
    json_array_append_new(
        named->ids, named->form->is_numbered
                        ? json_sprintf("%s%s-%u", named->form->prefix, attempt, (unsigned)prompt)
                        : json_sprintf("%s%s", named->form->prefix, attempt));
}

/* It never matches, so that all new entries of the log are read. */
static bool collect_ids(void *owner, const struct gv_abort_scope *scope)
{
    struct named *named = owner;
    struct gv_request *request = named->request;
    if (scope->models.len > 0 && !has_model(scope->models, model_of(&request->plan))) {
        return false;
    }
    for (struct gv_slice rest = scope->ids; rest.len > 0;) {
        uint32_t prompt;
        if (!is_named(request, take_text(&rest), &prompt)) {
            continue;
        }
        (void)gv_slice_copy_text(scope->path, named->path, sizeof named->path);
        if (prompt != GV_ID_ALL_PROMPTS) {
            add_id(named, prompt);
            continue;
        }
        for (uint32_t i = 0; i < (named->form->is_numbered ? prompt_count(request) : 1); i++) {
            add_id(named, i);
        }
        break;
    }
    return false;
}

static bool is_at_engine(const struct gv_request *request, uint32_t i)
{
    return i < request->retry.leg_count && request->retry.legs[i].is_active &&
           request->legs[i].endpoint != NULL && request->legs[i].endpoint->provider == NULL &&
           request->legs[i].upstream.sent_us > 0;
}

/* The log is left unread until the request has been sent, or the abort could overtake it. It
 * also is while the loop has no room for another call. */
void gv_aborting_pass_on(struct gv_request *request)
{
    struct gv_aborting *aborting = &request->aborting;
    struct gv_abort_log *log = request->proxy->shared->abort_log;
    if (gv_abort_log_count(log) == aborting->sent_count ||
        request->proxy->worker_calls.count >= GV_ABORTS_MAX ||
        !is_at_engine(request, request->retry.answer_leg)) {
        return;
    }
    const struct gv_leg *leg = &request->legs[request->retry.answer_leg];
    struct named named = {.request = request,
                          .form = gv_id_form_find(leg->kind, request->client->api)};
    if (named.form == NULL) {
        aborting->sent_count = gv_abort_log_count(log);
        return;
    }
    (void)gv_abort_log_find(log, &aborting->sent_count, collect_ids, &named);
    json_t *body = named.ids != NULL ? json_pack("{s:o}", "request_ids", named.ids) : NULL;
    char *text = body != NULL ? json_dumps(body, JSON_COMPACT) : NULL;
    if (text != NULL) {
        aborting->is_passed_on = true;
        gv_abort_post(request->proxy, leg->endpoint, leg->worker, named.path, gv_slice_text(text));
    }
    free(text);
    json_decref(body);
}

bool gv_aborting_is_known(const struct gv_request *request, uint32_t i)
{
    const struct gv_answer_reader *reader = &request->legs[i].reader;
    return request->aborting.is_passed_on && reader->verdict.kind == GV_VERDICT_ABORTED &&
           !reader->is_end_unconfirmed;
}

/* ---- the end of the request ---- */

bool gv_aborting_write_answer(struct gv_request *request, struct gv_buf *body)
{
    const struct gv_plan *plan = &request->plan;
    const char *asked =
        request->model_plans != NULL ? request->model_plans->name : plan->whole_name;
    const struct gv_aborted_request aborted = {
        .prompt = &request->prompt,
        .id = gv_slice_text(request->client->request_id),
        .rid = find_rid(request),
        .model = asked != NULL ? gv_slice_text(asked) : model_of(plan),
        .created_s = gv_clock_wall_ms() / 1000,
    };
    const struct gv_abort_format *format = gv_api_get(request->client->api)->aborted;
    return format != NULL && gv_aborted_answer_write(format, &aborted, body) == GV_OK;
}

void gv_aborting_note_engine_abort(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_queue_view view;
    uint64_t now_ms = gv_request_now_ms(request);
    if (now_ms < proxy->abort_warning_at_ms || proxy->shared->queues == NULL ||
        gv_abort_log_count(proxy->shared->abort_log) != request->aborting.arrival_count ||
        !gv_queues_view(proxy->shared->queues, request->plan.legs[0].key, gv_clock_wall_ms(),
                        &view)) {
        return;
    }
    uint64_t waiting = 0;
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        waiting += view.own[i];
    }
    if (waiting > 0) {
        proxy->abort_warning_at_ms = now_ms + WARN_EVERY_MS;
        /* Event: A request was aborted directly at its engine, while others are queued in the node.
         * If all were meant, as at the end of an RL step, these will run nevertheless. */
        gv_log(GV_LOG_WARN, "queue.abort_missed", GV_UINT("waiting", waiting),
               GV_STR("advice", "an abort at an engine does not reach requests that are queued "
                                "here; send it to a node, or start the nodes with --enable-rl"));
    }
}

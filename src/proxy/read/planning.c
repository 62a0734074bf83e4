/* planning.c - see planning.h. */
#include "proxy/read/planning.h"

#include "grapevine/api/billing_line.h"
#include "grapevine/api/caller.h"
#include "grapevine/api/effort.h"
#include "grapevine/api/isolation.h"
#include "grapevine/api/model_fields.h"
#include "grapevine/api/pair.h"
#include "grapevine/base/lock.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/charset.h"
#include "grapevine/http/escape.h"
#include "grapevine/http/form.h"
#include "grapevine/net/work_queue.h"
#include "grapevine/proxy/sender.h"
#include "proxy/names/model_choice.h"
#include "proxy/names/model_guard.h"
#include "proxy/names/model_plans.h"
#include "proxy/pd/blame.h"
#include "proxy/pd/handover.h"
#include "proxy/place/legs.h"
#include "proxy/read/body.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/read/outlining.h"
#include "proxy/read/unpacking.h"
#include <stdio.h>

/* What one reading needs, and its result. */
struct reading {
    const struct gv_proxy_shared *shared; /* borrowed, as all pointers here */
    const struct gv_registry_view *view;
    struct gv_allowlist allowlist;
    struct gv_slice tenant;
    struct gv_prompt_reader *reader;
    struct gv_buf *text; /* working memory */
    enum gv_api api;
    enum gv_steering steering;
    bool removes_billing_line;
    bool takes_name;
    struct gv_isolation isolation;
    struct gv_buf *body;
    struct gv_buf *pair_members; /* receives the members of split_for_pair(); NULL: do not split */
    struct gv_prompt *prompt;
    struct gv_plan *plan;                /* set when the result is GV_PROBLEM_NONE */
    struct gv_model_plans **model_plans; /* may be set even if the reading fails */
    uint64_t session;                    /* see session_of() */
    struct gv_session_sender sender;
    char *detail; /* GV_PROMPT_DETAIL_BYTES, for the client; "" without */
};

static enum gv_problem problem_of(enum gv_err err, enum gv_problem problem)
{
    return err == GV_ETOOBIG  ? GV_PROBLEM_BODY_TOO_BIG
           : err == GV_ENOMEM ? GV_PROBLEM_OVERLOADED
                              : problem;
}

/* With the protocol of vLLM, the members of the body that differ between prefill and decode are
 * taken out of it. */
static enum gv_problem split_for_pair(const struct reading *reading)
{
    if (reading->pair_members == NULL || reading->plan->leg_count < 2 ||
        !gv_pair_is_sequential(reading->plan->pd_protocol)) {
        return GV_PROBLEM_NONE;
    }
    enum gv_err err = gv_pair_split(reading->body, reading->pair_members);
    if (err != GV_OK) {
        gv_plan_deinit(reading->plan);
    }
    return err == GV_OK ? GV_PROBLEM_NONE : problem_of(err, GV_PROBLEM_BAD_JSON);
}

/* On any thread. */
static enum gv_problem read_body(const struct reading *reading)
{
    enum gv_problem problem = GV_PROBLEM_OVERLOADED;
    reading->detail[0] = '\0';
    enum gv_err err = gv_charset_to_utf8(reading->body);
    if (err == GV_OK && reading->takes_name) {
        err = gv_model_fields_copy_name(reading->body);
    }
    bool is_unscoped = false; /* is reported later, as the reader has better words for bad JSON */
    if (err == GV_OK) {
        err = gv_isolation_apply(reading->isolation, reading->body);
        is_unscoped = err == GV_EINVAL;
    }
    if (err != GV_OK && !is_unscoped) {
        return problem_of(err, problem);
    }
    if (reading->removes_billing_line) {
        gv_billing_line_remove(reading->body);
    }
    gv_prompt_reader_lend(reading->reader, reading->body);
    if (reading->steering == GV_STEERING_NONE) {
        gv_prompt_reader_skip_steering(reading->reader);
    }
    struct gv_slice body = gv_buf_slice(reading->body);
    err = gv_prompt_read(reading->reader, reading->api, body, reading->text, reading->prompt,
                         &problem);
    if (err != GV_OK) {
        snprintf(reading->detail, GV_PROMPT_DETAIL_BYTES, "%s",
                 gv_prompt_reader_detail(reading->reader));
        return problem_of(err, problem);
    }
    if (is_unscoped) {
        snprintf(reading->detail, GV_PROMPT_DETAIL_BYTES,
                 "send strict JSON, in which each uuid, media hash and session id is a string");
        return GV_PROBLEM_BAD_JSON;
    }
    /* Ids are compared as bytes, so a tenant could evade the check of the owner by escapes. */
    struct gv_slice *previous = &reading->prompt->previous;
    if (previous->len > 0 && previous->data[previous->len] == '"') {
        uint8_t *text = reading->body->data + reading->body->start;
        previous->len = gv_escape_rewrite(text + (previous->data - text), previous->len);
    }
    /* Refuse a body that the router cannot parse to remove its steering fields: the more lenient
     * parser of an engine might still find them. */
    if (reading->steering != GV_STEERING_NONE && reading->prompt->may_steer &&
        !gv_steering_remove(reading->steering, reading->body)) {
        return GV_PROBLEM_BAD_JSON;
    }
    struct gv_model_plans_input input = {.shared = reading->shared,
                                         .view = reading->view,
                                         .allowlist = reading->allowlist,
                                         .tenant = reading->tenant,
                                         .api = reading->api,
                                         .prompt = reading->prompt,
                                         .body = body,
                                         .session = reading->session,
                                         .sender = reading->sender};
    err = gv_model_plans_make(&input, reading->plan, reading->model_plans, &problem);
    if (err != GV_OK) {
        return problem_of(err, problem);
    }
    problem = gv_plan_check_pair(reading->plan, reading->prompt, reading->detail);
    if (problem != GV_PROBLEM_NONE) {
        gv_plan_deinit(reading->plan);
        return problem;
    }
    return split_for_pair(reading);
}

/* The hash of the routing key, which keeps a conversation on one target of a split; 0: none. It is
 * computed before the body is read, because only the loop's thread may access the request head. */
static uint64_t session_of(const struct gv_request *request, const struct gv_registry_view *view)
{
    return view->names != NULL ? gv_model_plans_session(gv_legs_routing_key(request)) : 0;
}

static struct gv_session_sender sender_of(const struct gv_request *request)
{
    const struct gv_head *head = &request->client->head;
    return gv_outlining_sender(request->proxy->shared, gv_tenant_limits_tenant(request),
                               gv_caller_session(head), gv_caller_parent(head),
                               gv_legs_routing_key(request));
}

/* It is applied before the prompt is read, so that the tries keep tenants apart as the engines do,
 * and so that every later attempt and leg has it. */
static struct gv_isolation isolation_of(const struct gv_request *request)
{
    return gv_sender_isolation(request->proxy->shared->config, gv_tenant_limits_tenant(request),
                               request->route);
}

/* ---- the end; on the loop ---- */

/* Store the result of a reading: the request has its plan, or `problem` and `detail` say why not.
 * `members` are those that split_for_pair() took out of the body, and are moved. */
static void finish(struct gv_request *request, enum gv_problem problem, const char *detail,
                   struct gv_buf *members)
{
    if (problem == GV_PROBLEM_NONE && request->plan.leg_count == 2 &&
        (gv_request_reserve_legs(request, 2) != GV_OK ||
         gv_handover_new(request, members) != GV_OK)) {
        gv_buf_deinit(members);
        problem = GV_PROBLEM_OVERLOADED;
    }
    request->reading.problem = problem;
    if (problem != GV_PROBLEM_NONE) {
        gv_planning_drop(request);
    }
    if (problem != GV_PROBLEM_NONE && request->reading.early_shared == NULL) {
        gv_request_set_detail(request, "%s", detail);
        if (problem == GV_PROBLEM_NO_MODEL) {
            gv_model_guard_word_refusal(request);
        }
    }
}

/* ---- on another thread ---- */

struct gv_planning {
    struct gv_proxy *proxy;               /* borrowed; closes after the last planning */
    struct gv_request *request;           /* borrowed; NULL once it has ended; used by the loop */
    const struct gv_proxy_shared *shared; /* borrowed; a reload may replace that of the proxy */
    const struct gv_registry_view *view;  /* a reference */
    struct gv_buf body;                   /* owned: that of the request, until it is read */
    struct gv_buf pair_members; /* owned: the members that split_for_pair() takes out of `body` */
    bool is_early;              /* the gate was not open at the start */
    enum gv_api api;
    enum gv_steering steering;
    bool removes_billing_line;
    bool takes_name;
    struct gv_isolation isolation;
    enum gv_problem problem;
    struct gv_prompt prompt;
    struct gv_plan plan;
    struct gv_model_plans *model_plans; /* owned */
    uint64_t session;
    struct gv_session_sender sender;
    uint64_t body_fingerprint;
    char detail[GV_PROMPT_DETAIL_BYTES];
    char tenant[GV_TENANT_NAME_MAX];
    struct gv_allowlist allowlist;
    char patterns[]; /* a copy of those of `allowlist`, which a reload may free meanwhile */
};

static void read_once(struct gv_planning *planning)
{
    const struct gv_proxy_shared *shared = planning->shared;
    struct gv_prompt_reader *reader;
    struct gv_buf text;
    if (gv_prompt_reader_new(&reader) != GV_OK) {
        planning->problem = GV_PROBLEM_OVERLOADED;
        return;
    }
    gv_buf_init(&text, GV_MEM_REQUEST, shared->config->max_payload_bytes * 2);
    struct reading reading = {.shared = shared,
                              .view = planning->view,
                              .allowlist = planning->allowlist,
                              .tenant = gv_slice_text(planning->tenant),
                              .reader = reader,
                              .text = &text,
                              .api = planning->api,
                              .steering = planning->steering,
                              .removes_billing_line = planning->removes_billing_line,
                              .takes_name = planning->takes_name,
                              .isolation = planning->isolation,
                              .body = &planning->body,
                              .pair_members = planning->is_early ? NULL : &planning->pair_members,
                              .prompt = &planning->prompt,
                              .plan = &planning->plan,
                              .model_plans = &planning->model_plans,
                              .session = planning->session,
                              .sender = planning->sender,
                              .detail = planning->detail};
    planning->problem = read_body(&reading);
    planning->body_fingerprint = gv_body_fingerprint(shared->secret, gv_buf_slice(&planning->body));
    gv_buf_deinit(&text);
    gv_prompt_reader_free(reader);
}

/* Large bodies that are read at the same time can all run out of memory, although each would fit
 * alone. So readings that fail for lack of memory are repeated one at a time, and a reading that
 * fails again frees its body before the next begins. Two kinds are not repeated: an early reading,
 * whose body must be kept, and a reading that has already taken members out of the body. */
static void run(void *owner)
{
    static struct gv_mutex retry_lock = {PTHREAD_MUTEX_INITIALIZER};
    struct gv_planning *planning = owner;
    read_once(planning);
    if (planning->problem != GV_PROBLEM_OVERLOADED || planning->is_early ||
        planning->pair_members.len > 0) {
        return;
    }
    gv_model_plans_free(planning->model_plans);
    planning->model_plans = NULL;
    gv_mutex_lock(&retry_lock);
    read_once(planning);
    if (planning->problem == GV_PROBLEM_OVERLOADED) {
        gv_buf_reset(&planning->body);
    }
    gv_mutex_unlock(&retry_lock);
}

static void on_done(void *owner)
{
    struct gv_planning *planning = owner;
    struct gv_proxy *proxy = planning->proxy;
    struct gv_request *request = planning->request;
    enum gv_problem problem = planning->problem;
    proxy->planning_count -= 1;
    gv_registry_release(proxy->shared->registry, planning->view);
    if (request != NULL) {
        request->reading.job = NULL;
        request->body = planning->body;
        request->prompt = planning->prompt;
        request->plan = planning->plan;
        gv_model_choice_set_plans(request, planning->model_plans);
        request->body_fingerprint = planning->body_fingerprint;
        finish(request, problem, planning->detail, &planning->pair_members);
        request->events->on_body_read(request);
    } else {
        if (problem == GV_PROBLEM_NONE) {
            gv_plan_deinit(&planning->plan);
        }
        gv_model_plans_free(planning->model_plans);
        gv_work_free_buf(proxy->loop, &planning->body);
        gv_buf_deinit(&planning->pair_members);
    }
    gv_mem_free(GV_MEM_REQUEST, planning);
}

/* false: memory is short, and nothing has changed. */
static bool start_elsewhere(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_allowlist allowlist = gv_model_guard_list(request);
    size_t len = allowlist.patterns.len;
    struct gv_planning *planning = gv_mem_new(GV_MEM_REQUEST, sizeof *planning + len + 1);
    if (planning == NULL) {
        return false;
    }
    (void)gv_slice_copy_text(allowlist.patterns, planning->patterns, len + 1);
    planning->allowlist = allowlist;
    planning->allowlist.patterns = gv_slice_of(planning->patterns, len);
    (void)gv_slice_copy_text(gv_tenant_limits_tenant(request), planning->tenant,
                             sizeof planning->tenant);
    planning->proxy = proxy;
    planning->shared = proxy->shared;
    planning->request = request;
    planning->is_early = request->reading.early_shared != NULL;
    planning->api = request->client->api;
    planning->steering = request->client->steering;
    planning->removes_billing_line = gv_billing_line_concerns(request->client->head.path);
    planning->takes_name = gv_model_fields_takes_name(request->client->head.path);
    planning->isolation = isolation_of(request);
    planning->body = request->body;
    gv_buf_init(&planning->pair_members, GV_MEM_BUFFER, SIZE_MAX / 2);
    planning->view = gv_registry_acquire(proxy->shared->registry);
    planning->session = session_of(request, planning->view);
    planning->sender = sender_of(request);
    if (gv_work_start(proxy->loop, run, on_done, planning) != GV_OK) {
        gv_registry_release(proxy->shared->registry, planning->view);
        gv_mem_free(GV_MEM_REQUEST, planning);
        return false;
    }
    gv_buf_init(&request->body, request->body.kind, request->body.max_bytes);
    request->reading.job = planning;
    proxy->planning_count += 1;
    return true;
}

/* ---- on the loop ---- */

/* Is the body JSON that a prompt is looked for in? For the APIs that have one it must be; elsewhere
 * it may be anything, also compressed, and passes as it is. Reading converts a body to UTF-8. So
 * another encoding counts only at a known path, and not in an upload, whose end is still to come.
 * If steering fields must be removed, every body counts that an engine could take for JSON. Such a
 * body is never forwarded as an upload (gv_client_can_start()). */
static bool is_json(const struct gv_request *request)
{
    const struct gv_head *head = &request->client->head;
    struct gv_slice body = gv_buf_slice(&request->body);
    enum gv_api api;
    if (!gv_api_get(request->client->api)->is_opaque) {
        return true;
    }
    if (request->client->steering != GV_STEERING_NONE) {
        return request->client->is_complete && gv_steering_may_be_object(body);
    }
    bool is_packed =
        !request->reading.is_unpacked && gv_head_find(head, "content-encoding").len > 0;
    if (!request->client->is_complete || is_packed || !gv_charset_begins_object(body)) {
        return false;
    }
    return gv_charset_is_plain(body) || gv_api_find(head->path, &api);
}

/* Make the plan of a request without JSON. Its model may be a field of a form, or a parameter of
 * the query. */
static enum gv_problem plan_without_prompt(struct gv_request *request)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_head *head = &request->client->head;
    struct gv_slice body = gv_buf_slice(&request->body);
    struct gv_prompt prompt = {.model = gv_slice_of(NULL, 0)};
    char text[GV_WORKER_MODEL_MAX];
    enum gv_problem problem = GV_PROBLEM_OVERLOADED;
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    struct gv_model_plans_input input = {.shared = shared,
                                         .view = view,
                                         .api = request->client->api,
                                         .allowlist = gv_model_guard_list(request),
                                         .tenant = gv_tenant_limits_tenant(request),
                                         .prompt = &prompt,
                                         .body = body,
                                         .session = session_of(request, view)};
    input.is_form = gv_form_find(gv_head_find(head, "content-type"), body, "model", &prompt.model);
    if (!input.is_form && gv_query_find(head->query, "model", text, sizeof text)) {
        prompt.model = gv_slice_text(text);
    }
    enum gv_err err =
        input.is_form
            ? gv_model_plans_make(&input, &request->plan, &request->model_plans, &problem)
            : gv_plan_make(&request->plan, shared, view, input.api, &prompt, body, &problem);
    /* The plan must not point into the body of an upload, which moves in memory as it grows. */
    if (err == GV_OK && request->upload.is_open) {
        err = gv_plan_own_model(&request->plan);
    }
    return err == GV_OK ? GV_PROBLEM_NONE : problem_of(err, problem);
}

static void read_here(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    char detail[GV_PROMPT_DETAIL_BYTES];
    struct gv_buf members;
    gv_buf_init(&members, GV_MEM_BUFFER, SIZE_MAX / 2);
    const struct gv_registry_view *view = gv_proxy_view(proxy);
    struct reading reading = {
        .shared = proxy->shared,
        .view = view,
        .allowlist = gv_model_guard_list(request),
        .tenant = gv_tenant_limits_tenant(request),
        .reader = proxy->reader,
        .text = &proxy->prompt_text,
        .api = request->client->api,
        .steering = request->client->steering,
        .removes_billing_line = gv_billing_line_concerns(request->client->head.path),
        .takes_name = gv_model_fields_takes_name(request->client->head.path),
        .isolation = isolation_of(request),
        .body = &request->body,
        .pair_members = request->reading.early_shared == NULL ? &members : NULL,
        .prompt = &request->prompt,
        .plan = &request->plan,
        .model_plans = &request->model_plans,
        .session = session_of(request, view),
        .sender = sender_of(request),
        .detail = detail};
    enum gv_problem problem = read_body(&reading);
    if (proxy->prompt_text.room > GV_PROXY_TEXT_KEEP_BYTES) {
        gv_buf_reset(&proxy->prompt_text);
    }
    finish(request, problem, detail, &members);
}

void gv_planning_start(struct gv_request *request)
{
    struct gv_reading *reading = &request->reading;
    if (gv_unpacking_is_needed(request)) {
        gv_unpacking_start(request, gv_planning_start);
        return;
    }
    if (reading->early_shared != NULL) {
        gv_planning_drop(request);
        reading->early_shared = NULL;
    } else if (!gv_gate_is_open(request)) {
        reading->early_shared = request->proxy->shared;
        reading->early_version = gv_proxy_view(request->proxy)->version;
    }
    /* Decide again: prefill or decode workers may have been added since the head arrived. */
    request->client->steering = gv_request_head_steering(request->client);
    if (!is_json(request)) {
        finish(request, plan_without_prompt(request), "", NULL);
    } else if (gv_effort_is_low(gv_buf_slice(&request->body)) || !start_elsewhere(request)) {
        read_here(request);
    }
}

/* Besides a change of options or workers, there are two reasons to read again. An error of an early
 * reading is never reported, since only the state after the wait counts. And an early reading skips
 * split_for_pair() to keep the body whole, so a pair of vLLM still needs that step. */
bool gv_planning_is_outdated(struct gv_request *request)
{
    const struct gv_reading *reading = &request->reading;
    return reading->early_shared != NULL &&
           (reading->problem != GV_PROBLEM_NONE ||
            reading->early_shared != request->proxy->shared ||
            reading->early_version != gv_proxy_view(request->proxy)->version ||
            gv_handover_is_sequential(request));
}

void gv_planning_drop(struct gv_request *request)
{
    if (request->reading.job != NULL) {
        request->reading.job->request = NULL;
        request->reading.job = NULL;
    }
    gv_unpacking_cancel(request);
    gv_blame_end_attempt(request);
    gv_handover_free(request);
    gv_model_choice_set_plans(request, NULL);
    gv_plan_deinit(&request->plan);
    request->plan.leg_count = 0;
}

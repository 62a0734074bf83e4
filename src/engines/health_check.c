/* health_check.c - see health_check.h: sends the requests of a health check in order, and reads the
 * answers. */
#include "engines/health_check.h"

#include "grapevine/base/assert.h"
#include "grapevine/engines/metrics_page.h"
#include "grapevine/routing/workers/loopback.h"
#include <stdio.h>
#include <string.h>

#define USUAL_PROBE  "/health"
#define SUSPICION_MS 200u /* least time between a probe and one that a failed connection causes */
#define AFTER_ERROR_MS                                                                             \
    5000u                /* least time between a probe and one that an error response causes       \
                          */
#define CONFIRM_MS 2000u /* for an answer that costs the engine nothing */

uint64_t gv_health_check_now_ms(const struct gv_health_check *check)
{
    return gv_loop_now_ms(check->probe->loop);
}

/* ---- sending ---- */

struct gv_http_call_request gv_health_check_get(struct gv_health_check *check,
                                                const struct gv_worker *worker, const char *path,
                                                uint64_t timeout_ms, gv_http_call_fn on_done)
{
    bool is_metrics = strcmp(path, "/metrics") == 0;
    return (struct gv_http_call_request){.worker = worker,
                                         .method = "GET",
                                         .path = path,
                                         .body_max_bytes = GV_HEALTH_CHECK_BODY_BYTES,
                                         .keep = is_metrics ? gv_metrics_page_keep_facts : NULL,
                                         .timeout_ms = timeout_ms,
                                         .on_done = on_done,
                                         .owner = check};
}

static void on_answer(void *owner, const struct gv_http_call_response *response);

static uint64_t timeout_ms(const struct gv_health_check *check, const struct gv_worker *worker)
{
    return gv_worker_health_timeout_ms(worker, check->probe->shared->config->health_timeout_ms);
}

static void send(struct gv_health_check *check, enum gv_health_check_step step, const char *path)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    enum gv_err err = GV_EINVAL;
    check->step = step;
    if (worker != NULL) {
        uint64_t limit_ms =
            step == GV_HEALTH_CHECK_CONFIRM ? CONFIRM_MS : timeout_ms(check, worker);
        struct gv_http_call_request request =
            gv_health_check_get(check, worker, path, limit_ms, on_answer);
        err = gv_http_call_start(&check->probe->calls, check->endpoint, &request, &check->call);
    }
    if (err != GV_OK) {
        gv_health_check_fail(check, "health probe: no connection could be made", GV_CAUSE_NONE);
    }
}

/* ---- what the engine says about itself ---- */

static bool is_needed(const struct gv_health_check *check,
                      const struct gv_engine_question *question)
{
    const struct gv_engine_info *info = &check->info;
    switch (question->need) {
    case GV_ENGINE_ALWAYS:
        return true;
    case GV_ENGINE_UNLESS_UNDERSTOOD:
        return !check->is_understood;
    case GV_ENGINE_FOR_MODELS:
        return info->model_count == 0 && check->learns_models;
    case GV_ENGINE_FOR_RANK_COUNT:
        return info->rank_tokens > 0;
    case GV_ENGINE_FOR_CANARY:
        return (check->endpoint->uri.dp_rank >= 0 || info->dp_size > 1) &&
               (!info->generates_text || check->was_refused);
    case GV_ENGINE_FOR_RUN:
        /* While the slow question is open, no other path is asked for the run id. It would give the
         * same run a different id, which would look like a restart. */
        return info->run.id[0] == '\0' && info->run.uptime_ms == 0 && !info->sleeps_when_idle &&
               (check->slow.call == NULL || info->runtime[0] == '\0');
    case GV_ENGINE_FOR_RUNTIME:
        return info->runtime[0] == '\0';
    }
    GV_ASSERT(false && "a need");
    return true;
}

bool gv_health_check_is_asking(const struct gv_health_check *check)
{
    return check->step == GV_HEALTH_CHECK_MODELS || check->step == GV_HEALTH_CHECK_QUESTION;
}

void gv_health_check_adopt(struct gv_health_check *check, const struct gv_health_check *leader)
{
    if (check != leader) {
        gv_engine_info_copy(&check->info, &leader->info);
        check->listing = leader->listing;
        check->sleep_watch.sign = leader->sleep_watch.sign;
        check->listing_failed_since_ms = leader->listing_failed_since_ms;
        check->has_ever_listed = leader->has_ever_listed;
        check->too_long_path = leader->too_long_path;
        check->ready_reason = leader->ready_reason;
    }
}

static void apply_info(struct gv_health_check *check, const struct gv_health_check *leader,
                       const char *text)
{
    (void)text;
    gv_health_check_adopt(check, leader);
    if (check != leader) {
        check->failure_count = 0;
        check->success_count += 1;
    }
    check->lacks_key = check->ready_reason[0] != '\0';
    if (check->is_contradicted && leader->slow.call != NULL && !check->info.has_role) {
        gv_health_check_retry(check); /* the worker stays refused until the late answer */
    } else {
        gv_engine_info_apply(check);
    }
}

static void on_slow_answer(void *owner, const struct gv_http_call_response *response)
{
    if (gv_slow_question_end(owner, response)) {
        on_answer(owner, response);
    }
}

/* Ask the next question that is needed, from `number` on; after the last one, conclude. */
static void ask(struct gv_health_check *check, uint32_t number)
{
    const struct gv_engine_question *questions = check->engine->questions;
    for (; questions[number].path != NULL; number++) {
        char path[GV_ENGINE_PATH_BYTES];
        if (!is_needed(check, &questions[number]) ||
            !gv_engine_question_path(&questions[number], &check->info, path)) {
            check->is_understood = true; /* so its fallback is not needed either */
            continue;
        }
        check->question = number;
        if (!gv_engine_is_slow(check->engine, &questions[number])) {
            send(check, GV_HEALTH_CHECK_QUESTION, path);
            return;
        }
        check->is_understood = true; /* skips the fallback path, unless a timely answer fails */
        if (gv_slow_question_ask(check, &questions[number], on_slow_answer)) {
            check->step = GV_HEALTH_CHECK_QUESTION;
            return;
        }
    }
    gv_ranks_apply(check, apply_info, NULL);
}

static void ask_first(struct gv_health_check *check)
{
    check->is_understood = false;
    check->engine = gv_engine_find(check->info.runtime);
    ask(check, 0);
}

/* Forget what may change while an engine runs. The rest of `info` stays until an answer replaces
 * it. */
static void clear_info(struct gv_health_check *check)
{
    struct gv_engine_info *info = &check->info;
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (check->is_described) {
        memset(&info->run, 0, sizeof info->run);
        info->has_role = false;
        gv_engine_info_clear_models(info);
        return;
    }
    gv_engine_info_clear_models(info);
    memset(info, 0, sizeof *info);
    if (worker != NULL && !check->learns_runtime) {
        memcpy(info->runtime, worker->runtime, sizeof info->runtime);
    }
}

/* Request /v1/models, even for a worker that was registered with its models: the list also shows
 * the kind of engine and the context length. */
static void ask_models(struct gv_health_check *check)
{
    clear_info(check);
    check->too_long_path = NULL;
    check->models_asked_at_ms = gv_health_check_now_ms(check);
    send(check, GV_HEALTH_CHECK_MODELS, GV_HEALTH_CHECK_MODELS_PATH);
}

/* ---- the probe ---- */

/* Has the engine sent anything of an answer to a client since the probe was sent? */
static bool is_serving(const struct gv_health_check *check)
{
    return gv_activity_last(check->probe->shared->activity, GV_ACTIVITY_SERVED,
                            check->endpoint->engine) > check->probed_at_ms;
}

static void refuse(struct gv_health_check *check, const struct gv_health_check *leader,
                   const char *reason)
{
    (void)leader;
    gv_health_check_refuse(check, reason);
}

static bool is_loopback_only(struct gv_health_check *check)
{
    const struct gv_probe *probe = check->probe;
    const struct gv_worker *worker = gv_health_check_worker(check);
    return worker != NULL && !worker->is_local && probe->events->is_ready_at_its_host != NULL &&
           probe->events->is_ready_at_its_host(probe->owner, worker);
}

/* Handle a probe that got no HTTP response, for the reason `cause`. */
static void fail_unanswered(struct gv_health_check *check, enum gv_cause cause)
{
    char reason[160];
    const char *error = check->endpoint->trouble;
    if (cause == GV_CAUSE_TLS) {
        snprintf(reason, sizeof reason, "health probe: %.140s", error);
    } else if (cause == GV_CAUSE_CONNECT && is_loopback_only(check)) {
        snprintf(reason, sizeof reason, "%s", GV_REASON_LOOPBACK_ONLY);
    } else {
        bool is_explained = cause != GV_CAUSE_CLOSED && error[0] != '\0';
        snprintf(reason, sizeof reason, "health probe: %s%s%.130s", gv_cause_name(cause),
                 is_explained ? ": " : "", is_explained ? error : "");
    }
    /* A TLS handshake that has never worked is a configuration error. The worker is refused, so
     * that requests do not wait for it as they do for an engine that is still starting. */
    if (cause == GV_CAUSE_TLS &&
        !gv_activity_was_ready(check->probe->shared->activity, check->endpoint->engine)) {
        gv_ranks_apply(check, refuse, reason);
        return;
    }
    gv_health_check_fail(check, reason, cause);
}

/* The probe timed out. An engine that answers other requests is busy, and may be that for
 * worker_busy_ms; after that its scheduler is taken to be stuck behind an API that works. A router
 * that has just started takes it in, since under load every probe may time out. */
static void on_timeout(struct gv_health_check *check, bool is_answering)
{
    uint64_t now_ms = gv_health_check_now_ms(check);
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (is_serving(check)) {
        is_answering = true;
        check->busy_since_ms = now_ms;
    } else if (is_answering && check->busy_since_ms == 0) {
        check->busy_since_ms = check->probed_at_ms;
    }
    uint64_t busy_ms = check->probe->shared->config->worker_busy_ms;
    if (!is_answering || now_ms >= check->busy_since_ms + busy_ms) {
        fail_unanswered(check, GV_CAUSE_TIMEOUT);
    } else if (worker != NULL && worker->state == GV_WORKER_PENDING) {
        check->success_count += 1;
        ask_models(check);
    } else {
        gv_health_check_skip(check);
    }
}

/* The engine's own time limit counts as ours does: SGLang answers 503 when its scheduler has sent
 * nothing for 20 s. An engine that starts or shuts down says so at once. */
static bool has_timed_out(const struct gv_health_check *check,
                          const struct gv_http_call_response *response)
{
    return response->cause == GV_CAUSE_TIMEOUT ||
           (response->status == 503 &&
            gv_health_check_now_ms(check) >= check->probed_at_ms + CONFIRM_MS);
}

static void pass_probe(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (check->failure_count > 0 && worker != NULL && worker->state == GV_WORKER_READY) {
        gv_health_check_note_return(check);
    }
    check->failure_count = 0;
    check->success_count += 1;
    ask_models(check);
}

static void on_other_probe(struct gv_health_check *check,
                           const struct gv_http_call_response *response)
{
    struct gv_engine_info reported = {.model_count = 0};
    if (response->status == 200 && gv_engine_other_probe.read(&reported, response->body)) {
        pass_probe(check);
    } else {
        gv_health_check_fail(check, "health probe: status 404", GV_CAUSE_NONE);
    }
}

static void on_probe(struct gv_health_check *check, const struct gv_http_call_response *response)
{
    enum gv_cause cause = response->cause;
    if (has_timed_out(check, response) && check->probe->shared->config->worker_busy_ms > 0) {
        if (is_serving(check)) {
            on_timeout(check, true);
        } else {
            send(check, GV_HEALTH_CHECK_CONFIRM, GV_HEALTH_CHECK_MODELS_PATH);
        }
        return;
    }
    check->busy_since_ms = 0;
    if (cause == GV_CAUSE_NONE && response->status >= 200 && response->status <= 299) {
        pass_probe(check);
        return;
    }
    if (response->status == 404 &&
        strcmp(check->probe->shared->config->health_endpoint, USUAL_PROBE) == 0) {
        send(check, GV_HEALTH_CHECK_OTHER_PROBE, gv_engine_other_probe.path);
        return;
    }
    if (cause != GV_CAUSE_NONE) {
        fail_unanswered(check, cause);
        return;
    }
    char reason[160];
    snprintf(reason, sizeof reason, "health probe: status %u", response->status);
    gv_health_check_fail(check, reason, GV_CAUSE_NONE);
}

/* ---- API keys ---- */

/* Is it said without the engine what the worker serves? */
static bool is_model_given(const struct gv_health_check *check, const struct gv_worker *worker)
{
    return !check->learns_models ||
           (worker->source == GV_SOURCE_FLAG && check->probe->shared->config->model[0] != '\0');
}

/* Would this engine, which wants a key, take requests from another worker that lists its models?
 * Among engines that all list their models and all want a key, none is better than the other. */
static bool would_displace_another(const struct gv_health_check *check)
{
    const struct gv_registry_view *view = check->probe->view;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const struct gv_health_check *other = check->probe->by_index[worker->index];
        bool is_alike = check->info.model_count > 0 && other != NULL && other->lacks_key;
        if (worker->model_count > 0 && other != check && !is_alike) {
            return true;
        }
    }
    return false;
}

/*
 * Did the engine reject the API key of the request, or the lack of one? Then every
 * request of a client would fail, and the worker is refused.
 *
 * A router that checks no keys passes on those of clients, and cannot know whether they bring the
 * engine's: the worker is used, and its reason says what is missing if they do not.
 * It is refused only where other workers list models, since it would attract requests for them.
 */
static bool is_kept_out(struct gv_health_check *check, const struct gv_http_call_response *response)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    bool has_key = worker != NULL && gv_worker_key(worker)[0] != '\0';
    if (worker == NULL || !(response->status == 401 || (response->status == 403 && has_key))) {
        return false;
    }
    if (has_key) {
        gv_ranks_apply(check, refuse,
                       "the worker rejects the API key that it was registered with: set "
                       "--worker-api-key, or 'api_key' in POST /workers");
        return true;
    }
    const struct gv_config *config = check->probe->shared->config;
    if (config->api_keys.count + config->tenant_api_keys.count > 0) {
        check->lacks_key = true;
        gv_ranks_apply(check, refuse,
                       "the engine requires an API key, and gets none of a client: set "
                       "--worker-api-key, or 'api_key' in POST /workers");
        return true;
    }
    if (is_model_given(check, worker)) {
        return false;
    }
    check->lacks_key = true;
    if (!would_displace_another(check)) {
        check->ready_reason =
            "the engine requires an API key: clients must bring it, or set --worker-api-key";
        return false;
    }
    gv_ranks_apply(check, refuse,
                   "the engine requires an API key: set --worker-api-key, or 'api_key' in POST "
                   "/workers; or the model, if clients bring the key");
    return true;
}

/* ---- answers ---- */

/* The kind of engine that an answer shows overrides one that was learned earlier: that was a guess,
 * or the engine has been replaced. If the kind changes, the facts that only the old kind's
 * questions would update are reset. */
bool gv_health_check_read(struct gv_health_check *check, gv_engine_read_fn read,
                          struct gv_slice body)
{
    struct gv_engine_info *info = &check->info;
    char earlier[sizeof info->runtime];
    memcpy(earlier, info->runtime, sizeof earlier);
    if (check->learns_runtime) {
        info->runtime[0] = '\0';
    }
    bool is_understood = read(info, body);
    gv_engine_info_set_runtime(info, earlier);
    if (strcmp(earlier, info->runtime) != 0) {
        check->is_described = false;
        info->sleep = GV_ENGINE_AWAKE;
        info->has_sleep_path = false;
        info->sleeps_when_idle = false;
        info->batch_limit = read == gv_engine_read_models ? 0 : info->batch_limit;
        info->prompt_max_tokens = read == gv_engine_read_models ? 0 : info->prompt_max_tokens;
    }
    return is_understood;
}

static void on_models(struct gv_health_check *check, const struct gv_http_call_response *response)
{
    if (is_kept_out(check, response)) {
        return;
    }
    gv_readiness_read_listing(check, response);
    ask_first(check);
}

/* An engine that leaves a question unanswered is busy. It need not be asked for the same at another
 * path. */
static void on_question(struct gv_health_check *check, const struct gv_http_call_response *response)
{
    const struct gv_engine_question *question = &check->engine->questions[check->question];
    if (check->engine->lists_without_key && is_kept_out(check, response)) {
        return;
    }
    if (response->cause == GV_CAUSE_NONE && question == gv_engine_sleep_question(check->engine)) {
        check->info.has_sleep_path = false; /* set again below if the answer is understood */
    }
    if (response->status == 200 && response->is_truncated) {
        check->too_long_path = question->path;
    }
    check->is_understood =
        response->cause != GV_CAUSE_NONE || response->is_truncated ||
        (response->status == 200 && question->read(&check->info, response->body));
    ask(check, check->question + 1);
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    switch (check->step) {
    case GV_HEALTH_CHECK_IDLE:
        GV_ASSERT(false && "a response without a request");
        return;
    case GV_HEALTH_CHECK_PROBE:
        on_probe(check, response);
        return;
    case GV_HEALTH_CHECK_OTHER_PROBE:
        on_other_probe(check, response);
        return;
    case GV_HEALTH_CHECK_CONFIRM:
        on_timeout(check, response->cause == GV_CAUSE_NONE);
        return;
    case GV_HEALTH_CHECK_MODELS:
        on_models(check, response);
        return;
    case GV_HEALTH_CHECK_QUESTION:
        on_question(check, response);
        return;
    }
}

/* ---- when to probe ---- */

/* The leader probes the engine for this rank: sooner when this rank has a reason for it. */
static void hurry(struct gv_health_check *leader, struct gv_health_check *check, uint64_t now_ms)
{
    struct gv_load_table *load = check->probe->shared->load;
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (gv_load_take_suspicion(load, check->index)) {
        gv_load_suspect(load, leader->index);
    }
    if (worker != NULL && worker->state != GV_WORKER_READY && now_ms >= check->due_at_ms &&
        leader->step == GV_HEALTH_CHECK_IDLE && leader->due_at_ms != 0 &&
        !gv_health_check_awaits_turn(check, worker)) {
        leader->due_at_ms = 0;
    }
}

/* An engine that fails at once never has any load, so it attracts requests until its next probe.
 * Circuit breakers know only some statuses: TensorRT-LLM, for one, reports its own faults with 400.
 * So any error makes the node ask the engine whether it is healthy. */
static bool has_sent_error(const struct gv_health_check *check, uint64_t now_ms)
{
    return now_ms >= check->probed_at_ms + AFTER_ERROR_MS &&
           gv_activity_last(check->probe->shared->activity, GV_ACTIVITY_SENT_ERROR,
                            check->endpoint->engine) > check->probed_at_ms;
}

void gv_health_check_tick(struct gv_health_check *check)
{
    struct gv_probe *probe = check->probe;
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (gv_slow_question_is_overdue(check)) {
        ask(check, check->question + 1);
    }
    if (check->step != GV_HEALTH_CHECK_IDLE || check->endpoint == NULL ||
        check->order_watch.reason != NULL || probe->calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX) {
        return;
    }
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker != NULL && worker->health.is_off) {
        gv_health_check_set_state(check, GV_WORKER_READY, "");
        return;
    }
    /* A trainer takes the memory of its engines away between rollouts, and SGLang would generate a
     * token for a check. The first checks have found the engine's kind and models. */
    const struct gv_config *config = probe->shared->config;
    if (config->enable_rl && config->disable_health_check && worker != NULL &&
        worker->state == GV_WORKER_READY) {
        return;
    }
    struct gv_health_check *leader = gv_ranks_leader(check);
    if (leader != check) {
        hurry(leader, check, now_ms);
        return;
    }
    bool is_suspected = now_ms >= check->probed_at_ms + SUSPICION_MS &&
                        gv_load_take_suspicion(probe->shared->load, check->index);
    /* Another worker has listed its models since, so this one may have to be refused now. */
    bool is_outdated = check->lacks_key && worker != NULL && worker->state == GV_WORKER_READY &&
                       check->listed_count != probe->listed_count;
    if (is_suspected || is_outdated || has_sent_error(check, now_ms) ||
        (now_ms >= check->due_at_ms && !gv_health_check_awaits_turn(check, worker))) {
        check->probed_at_ms = now_ms;
        check->listed_count = probe->listed_count;
        check->ready_reason = "";
        send(check, GV_HEALTH_CHECK_PROBE, probe->shared->config->health_endpoint);
    }
}

/*
 * engine_info.c - conclusions from what an engine says about itself: models, capacity, ranks,
 * restarts. See health_check.h.
 *
 * An engine that restarted has lost its KV cache, so its watermark is raised at once. A restart is
 * noticed by the first of these that the engine reports: another run id; an uptime that went back;
 * another nonce; a counter of prompt tokens that went back. A nonce may be the same in every run,
 * and a counter may have caught up, so after these a refused connection still counts as a restart.
 * An engine that falls asleep gives up its KV cache, too.
 *
 * The next process may have other flags or hardware, so a restart also ends all measurements of the
 * engine. So does a time in which the node did not check it, unless the runs before and after it
 * compare as the same. A restart closes the circuit breaker, too, which would otherwise keep
 * requests from the new process for the failures of the old one.
 */
#include "engines/adapter_loading.h"
#include "engines/health_check.h"

#include "grapevine/base/log.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/estimation/measurements.h"
#include <stdio.h>
#include <string.h>

/* ---- restarts ---- */

/* Has the engine restarted since the check before? `*at_wall_ms` is when; 0: not known. */
static bool has_restarted(const struct gv_engine_run *last, const struct gv_engine_run *now,
                          bool was_refused, uint64_t wall_ms, uint64_t *at_wall_ms)
{
    *at_wall_ms = 0;
    if (now->id[0] != '\0' && last->id[0] != '\0') {
        *at_wall_ms = now->started_wall_ms;
        return strcmp(now->id, last->id) != 0;
    }
    if (now->uptime_ms > 0 && last->uptime_ms > 0) {
        *at_wall_ms = wall_ms - (now->uptime_ms < wall_ms ? now->uptime_ms : 0);
        return now->uptime_ms < last->uptime_ms;
    }
    if (now->nonce[0] != '\0' && last->nonce[0] != '\0' && strcmp(now->nonce, last->nonce) != 0) {
        return true;
    }
    if (now->has_prompt_tokens && last->has_prompt_tokens &&
        now->prompt_tokens < last->prompt_tokens) {
        return true;
    }
    return was_refused;
}

bool gv_probe_is_new_run(const struct gv_engine_run *last, const struct gv_engine_run *now)
{
    uint64_t at_ms;
    return has_restarted(last, now, false, 0, &at_ms);
}

bool gv_probe_can_compare_runs(const struct gv_engine_run *last, const struct gv_engine_run *now)
{
    return (last->id[0] != '\0' && now->id[0] != '\0') ||
           (last->uptime_ms > 0 && now->uptime_ms > 0) ||
           (last->nonce[0] != '\0' && now->nonce[0] != '\0') ||
           (last->has_prompt_tokens && now->has_prompt_tokens);
}

/* A busy engine may leave the question unanswered that tells its run. */
static bool is_known(const struct gv_engine_run *run)
{
    return gv_probe_can_compare_runs(run, run);
}

static void end_measurements(struct gv_health_check *check)
{
    check->outlier_check.speed = (struct gv_speed){.slow_ratio = 0};
    const struct gv_residency_report empty = {.at_ms = gv_health_check_now_ms(check),
                                              .is_complete = true};
    const struct gv_worker *worker = gv_health_check_worker(check);
    GV_EACH_WITH_RANKS(worker, at)
    {
        gv_residency_report(check->probe->shared->load, at->index, &empty);
        gv_measurements_reset(check->probe->shared->load, at->index);
    }
    gv_rank_routing_note_restart(check);
}

void gv_engine_info_follow_watermark(struct gv_health_check *check)
{
    uint32_t emptied_at = gv_tries_emptied_at(check->probe->shared->tries, check->index);
    bool is_news = check->is_described && emptied_at > check->emptied_at;
    check->emptied_at = emptied_at;
    if (is_news && is_known(&check->last_run)) {
        gv_load_suspect(check->probe->shared->load, check->index);
    } else if (is_news) {
        end_measurements(check);
    }
}

/* If the restart went unseen until now, prefixes that were cached since `at_ms` stay. Everything
 * goes if the engine was seen to be down, or if that moment cannot be right. */
static void forget_cache(struct gv_health_check *check, const struct gv_worker *worker,
                         uint64_t at_ms, uint64_t wall_ms)
{
    const struct gv_probe_shared *shared = check->probe->shared;
    struct gv_operation operation = {.reason = GV_WATERMARK_RESTARTED};
    bool was_down = check->was_refused || worker->state != GV_WORKER_READY;
    uint64_t oldest_ms = wall_ms - 2 * shared->config->health_interval_ms;
    GV_EACH_WITH_RANKS(worker, at)
    {
        if (was_down || at_ms < oldest_ms || at_ms > wall_ms) {
            gv_tries_forget(shared->tries, "*", at->index, GV_WATERMARK_RESTARTED, wall_ms,
                            &operation);
        } else {
            gv_tries_note_emptied(shared->tries, at->index, at_ms, wall_ms, &operation);
        }
        check->probe->events->publish(check->probe->owner, &operation);
    }
    check->emptied_at = gv_tries_emptied_at(shared->tries, check->index);
    /* Event: The engine has restarted or lost its KV cache, so its cached prefixes are
     * forgotten. */
    gv_log(GV_LOG_INFO, "worker.forgotten", GV_STR("worker", check->url),
           GV_STR("reason", gv_watermark_reason_name(operation.reason)));
}

static void check_restart(struct gv_health_check *check, const struct gv_worker *worker)
{
    uint64_t wall_ms = gv_clock_wall_ms();
    uint64_t at_ms;
    bool is_sleeping = check->info.sleep != GV_ENGINE_AWAKE;
    if (has_restarted(&check->last_run, &check->info.run, check->was_refused, wall_ms, &at_ms)) {
        end_measurements(check);
        gv_breakers_reset(check->probe->shared->breakers, check->index);
        forget_cache(check, worker, at_ms, wall_ms);
    } else if (is_sleeping && !check->was_sleeping &&
               gv_not_now_order(check->probe->shared->load, check->index).halts == 0) {
        /* After a call through a node, that node knows whether the cache was emptied. */
        forget_cache(check, worker, 0, wall_ms);
    }
    check->was_sleeping = is_sleeping;
    check->was_refused = false;
    if (is_known(&check->info.run)) {
        check->last_run = check->info.run;
    }
}

static void report_run(const struct gv_health_check *check, const struct gv_worker *target)
{
    bool may_yet_report = !is_known(&check->last_run) && check->slow.call != NULL;
    if (check->probe->events->on_run != NULL && !may_yet_report) {
        check->probe->events->on_run(check->probe->owner, target, &check->last_run);
    }
}

/* ---- the worker's entry in the registry ---- */

/* --model names the model of workers from the command line whose engines name none. */
static void add_default_model(struct gv_health_check *check, const struct gv_worker *worker)
{
    if (check->info.model_count == 0 && worker->source == GV_SOURCE_FLAG) {
        gv_engine_info_add_model(&check->info, check->probe->shared->config->model);
    }
}

static uint64_t capacity_of(const struct gv_health_check *check)
{
    return gv_engine_ranks_capacity(&check->info, check->endpoint->uri.dp_rank);
}

/* Requests for models beyond the limits get 404, and nothing else would say why. */
static void report_ignored_models(struct gv_health_check *check)
{
    uint32_t count = check->learns_models ? check->info.ignored_model_count : 0;
    if (count > 0 && count != check->ignored_model_count) {
        /* Event: The engine lists too many models, or names that are too long. These are not
         * served. */
        gv_log(GV_LOG_WARN, "worker.models_ignored", GV_STR("worker", check->url),
               GV_UINT("count", count), GV_UINT("max_models", GV_WORKER_MODELS_MAX),
               GV_UINT("max_name_bytes", GV_WORKER_MODEL_MAX - 1));
    }
    check->ignored_model_count = count;
}

/* The `first_adapter` of a worker whose models its operator has named. */
static uint32_t find_first_adapter(const struct gv_engine_info *info,
                                   const struct gv_worker *worker)
{
    const struct gv_worker listed = {.models = (const char *const *)info->models,
                                     .model_count = info->model_count,
                                     .first_adapter = info->first_adapter};
    uint32_t count = worker->model_count;
    while (count > 0 && gv_worker_has_adapter(&listed, gv_slice_text(worker->models[count - 1]))) {
        count -= 1;
    }
    return count < worker->model_count ? count + 1 : 0;
}

static enum gv_err classify_models(struct gv_health_check *check, const struct gv_worker *worker)
{
    const struct gv_engine_info *info = &check->info;
    uint32_t alias_count = check->learns_models ? info->alias_count : worker->alias_count;
    uint32_t first_adapter =
        check->learns_models ? info->first_adapter : find_first_adapter(info, worker);
    return alias_count == worker->alias_count && first_adapter == worker->first_adapter
               ? GV_OK
               : gv_registry_classify_models(check->probe->shared->registry,
                                             gv_slice_text(check->url), alias_count, first_adapter);
}

static enum gv_err set_models(struct gv_health_check *check, const struct gv_worker *worker)
{
    const struct gv_engine_info *info = &check->info;
    enum gv_err err = classify_models(check, worker);
    return err != GV_OK
               ? err
               : gv_registry_set_models(check->probe->shared->registry, gv_slice_text(check->url),
                                        (const char *const *)info->models, info->model_count);
}

/* The first time, everything is written. */
static void describe(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_registry *registry = check->probe->shared->registry;
    struct gv_engine_info *info = &check->info;
    struct gv_slice url = gv_slice_text(check->url);
    enum gv_err err = GV_OK;
    gv_engine_info_set_runtime(info, gv_engine_openai.name);
    add_default_model(check, worker);
    check->probe->listed_count += info->model_count > 0 || worker->model_count > 0 ? 1 : 0;
    if (info->model_count > 0) {
        err = check->learns_models ? set_models(check, worker) : classify_models(check, worker);
    }
    if (err == GV_OK) {
        err = gv_registry_set_metadata(registry, url, NULL, info->runtime, capacity_of(check));
    }
    /* After an error (the worker was removed, or there is no memory) the next check tries again. */
    check->is_described = err == GV_OK;
}

/* An engine may be given other models while it runs. */
static void update_models(struct gv_health_check *check, const struct gv_worker *worker)
{
    const struct gv_engine_info *info = &check->info;
    if (!check->learns_models && check->listing == GV_LISTING_NAMED) {
        /* The next check tries again. */
        (void)classify_models(check, worker);
    }
    bool is_same = info->model_count == worker->model_count &&
                   info->alias_count == worker->alias_count &&
                   info->first_adapter == worker->first_adapter;
    for (uint32_t i = 0; i < info->model_count && is_same; i++) {
        is_same = strcmp(info->models[i], worker->models[i]) == 0;
    }
    bool is_unreported =
        info->model_count == 0 || (check->has_ever_listed && check->listing != GV_LISTING_NAMED);
    bool is_first = worker->model_count == 0;
    if (!check->learns_models || is_unreported || is_same || set_models(check, worker) != GV_OK) {
        return;
    }
    check->probe->listed_count += is_first ? 1 : 0;
    /* Event: The node has learnt which models a worker serves, or they have changed. */
    gv_log(GV_LOG_INFO, "worker.models", GV_STR("worker", check->url),
           GV_STR("first", info->models[0]), GV_UINT("count", info->model_count));
}

void gv_engine_info_set_up_residency(struct gv_health_check *check)
{
    const struct gv_engine *engine = gv_engine_find(check->info.runtime);
    if (engine->read_runner != NULL) {
        check->info.synonyms = check->runners.synonyms;
    }
    if (check->listing == GV_LISTING_NAMED) {
        struct gv_residency_setup setup = gv_engine_residency(engine, &check->info);
        const struct gv_worker *worker = gv_health_check_worker(check);
        GV_EACH_WITH_RANKS(worker, at)
        {
            gv_residency_set_up(check->probe->shared->load, at->index, &setup);
        }
    }
}

void gv_engine_info_apply_models(struct gv_health_check *check,
                                 const struct gv_health_check *leader, const char *text)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    (void)text;
    gv_health_check_adopt(check, leader);
    if (worker == NULL) {
        return;
    }
    gv_health_check_follow_registration(check, worker);
    if (check->is_described) {
        gv_adapter_loading_note_engine(check, worker);
        gv_engine_info_set_up_residency(check);
        report_ignored_models(check);
        update_models(check, worker);
    }
}

/* An engine may have another capacity after a restart. */
static void update_capacity(struct gv_health_check *check, const struct gv_worker *worker)
{
    uint64_t tokens = capacity_of(check);
    if (tokens > 0 && tokens != worker->capacity_tokens &&
        gv_registry_set_metadata(check->probe->shared->registry, gv_slice_text(check->url), NULL,
                                 NULL, tokens) == GV_OK) {
        /* Event: The engine has reported the size of its KV cache, in tokens. */
        gv_log(GV_LOG_INFO, "worker.capacity", GV_STR("worker", check->url),
               GV_UINT("tokens", tokens));
    }
}

/* Warn if the engine reports another bootstrap port than the configured one. The configured port is
 * still used, since it may be forwarded to the engine's. Call this before the reported port is
 * stored, so that each port is logged only once. */
static void check_bootstrap_port(const struct gv_health_check *check,
                                 const struct gv_worker *worker, uint16_t reported)
{
    const struct gv_engine_cache *cache = gv_load_cache(check->probe->shared->load, worker->index);
    bool is_new = !check->is_described || reported != gv_engine_cache_told(cache).bootstrap_port;
    if (is_new && reported > 0 && worker->bootstrap_port > 0 &&
        worker->bootstrap_port != reported) {
        /* Event: A prefill engine reports another bootstrap port than the one that was given for
         * it. */
        gv_log(GV_LOG_WARN, "worker.bootstrap_port", GV_STR("worker", check->url),
               GV_INT("given", worker->bootstrap_port), GV_UINT("told", reported),
               GV_STR("advice", "the given port is used; leave it out to use that of the engine"));
    }
}

/* Each rank has a port of its own, so a worker that stands for several cannot be named. */
static void set_peer_port(const struct gv_health_check *check, const struct gv_worker *worker,
                          struct gv_cache_told *reported)
{
    const struct gv_probe_shared *shared = check->probe->shared;
    int32_t rank = gv_worker_url_rank(worker->url);
    if (check->info.has_peer_tier && reported->rank_count == 1) {
        reported->peer_port =
            gv_kv_pulls_port(worker, shared->config->kv_pulls,
                             reported->first_rank + (rank > 0 ? (uint32_t)rank : 0));
    }
    if (reported->peer_port !=
        gv_engine_cache_told(gv_load_cache(shared->load, worker->index)).peer_port) {
        /* Event: With --kv-pulls, peers pull prefixes from the worker at this port. With port 0
         * they no longer do. */
        gv_log(GV_LOG_INFO, "worker.kv_pulls", GV_STR("worker", check->url),
               GV_UINT("port", reported->peer_port));
    }
}

static void update_context(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    uint32_t tokens = gv_engine_info_context(&check->info);
    if (worker == NULL || tokens == worker->context_tokens) {
        return;
    }
    /* The next check tries again. */
    (void)gv_registry_set_context(check->probe->shared->registry, gv_slice_text(check->url),
                                  tokens);
}

/* An engine states the batch limit of one rank, and the operator that of a whole engine. */
static void state_batch_limit(const struct gv_health_check *check, const struct gv_worker *target)
{
    const struct gv_probe_shared *shared = check->probe->shared;
    uint32_t ranks = check->ranks.offered.count > 1 ? check->ranks.offered.count : 1;
    uint32_t workers = gv_worker_url_rank(target->url) >= 0 ? ranks : 1;
    gv_batch_limit_set_prior(shared->load, target->index, GV_SOURCE_ENGINE,
                             check->info.batch_limit * (ranks / workers));
    gv_batch_limit_set_prior(shared->load, target->index, GV_SOURCE_OPERATOR,
                             (shared->config->scaling_engine_requests + workers - 1) / workers);
}

/* ---- ranks ---- */

/* Does the engine contradict the registration? Then `reason` says how. */
static bool is_contradicted(const struct gv_health_check *check, const struct gv_worker *worker,
                            char reason[160])
{
    const struct gv_engine_info *info = &check->info;
    int32_t rank = check->endpoint->uri.dp_rank;
    if (info->has_role && info->role != worker->pool) {
        snprintf(reason, 160, "registered as %s, but its metadata say %s",
                 gv_pool_name(worker->pool), gv_pool_name(info->role));
        return true;
    }
    if (rank >= 0 && !gv_engine_ranks_may_have(info, (uint32_t)rank)) {
        snprintf(reason, 160, "registered as rank %d, but its engine has %u", (int)rank,
                 (unsigned)info->dp_size);
        return true;
    }
    return false;
}

/* ---- conclusions ---- */

/* Store what the engine says of its cache and batch, for the worker or one of its `ranks`. */
static void describe_target(const struct gv_health_check *check, const struct gv_worker *target)
{
    report_run(check, target);
    struct gv_cache_told reported =
        gv_engine_info_cache(&check->info, gv_worker_url_rank(target->url), target->pool);
    if (!target->is_rank) {
        check_bootstrap_port(check, target, reported.bootstrap_port);
    }
    set_peer_port(check, target, &reported);
    gv_engine_cache_set_told(gv_load_cache(check->probe->shared->load, target->index), &reported);
    state_batch_limit(check, target);
}

static void update_registry(struct gv_health_check *check, const struct gv_worker *worker)
{
    gv_adapter_loading_note_engine(check, worker);
    check_restart(check, worker);
    gv_rank_routing_read_info(check); /* a restart ends what the engine has stated */
    report_ignored_models(check);
    describe_target(check, worker);
    if (!check->is_described) {
        describe(check, worker);
    } else {
        update_models(check, worker);
        worker = gv_health_check_worker(check); /* the update replaced it */
        if (worker != NULL) {
            update_capacity(check, worker);
        }
    }
    update_context(check);
    gv_rank_routing_apply(check);
    worker = gv_health_check_worker(check);
    for (uint32_t i = 0; worker != NULL && i < worker->rank_count; i++) {
        describe_target(check, &worker->ranks[i]);
    }
    gv_engine_info_set_up_residency(check);
}

void gv_engine_info_apply(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    char reason[160];
    if (worker == NULL) {
        gv_health_check_retry(check);
        return;
    }
    gv_health_check_follow_registration(check, worker);
    gv_rank_routing_read_info(check);
    check->is_contradicted = is_contradicted(check, worker, reason);
    if (check->is_contradicted) {
        gv_health_check_refuse(check, reason);
        return;
    }
    if (gv_rank_routing_split(check, worker)) {
        gv_health_check_retry(check);
        return;
    }
    const char *obstacle = gv_readiness_find_obstacle(check, worker);
    /* The models of a sleeping engine are registered, too: requests for them get 503, not 404. */
    if (obstacle == NULL || check->listing != GV_LISTING_FAILED) {
        update_registry(check, worker);
    }
    if (obstacle != NULL) {
        gv_health_check_withhold(check, obstacle);
    } else {
        gv_health_check_pass(check);
    }
}

void gv_engine_info_apply_late(struct gv_health_check *check, const struct gv_health_check *leader,
                               const char *text)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    char reason[160];
    (void)text;
    gv_health_check_adopt(check, leader);
    if (worker == NULL) {
        return;
    }
    gv_health_check_follow_registration(check, worker);
    gv_rank_routing_read_info(check);
    check->is_contradicted = is_contradicted(check, worker, reason);
    if (check->is_contradicted) {
        gv_http_call_cancel(check->call); /* the refusal ends any round in progress */
        gv_health_check_refuse(check, reason);
    } else if (!gv_rank_routing_split(check, worker)) {
        update_registry(check, worker);
    }
}

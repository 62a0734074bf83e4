/*
 * generation.c - gets one short answer from the examined engine; see gv_exam_generate().
 *
 * A model without a chat template rejects chats, so a rejected request is repeated in the next API.
 *
 * A prefill or decode engine gets a partner from the other pool, and the bodies of api/pair.h. A
 * failed handover can be the fault of either, so it is reported only if other partners fail too.
 * The first answer of a pair must also prove that the KV cache was transferred.
 */
#include "admin/doctor/exam.h"
#include "grapevine/api/pair.h"
#include "grapevine/api/sample.h"
#include "grapevine/engines/pd_protocol.h"
#include "grapevine/routing/workers/loopback.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define PARTNERS_MAX 3u
#define ROUNDS_MAX   3u /* in which decode's counters are read */
#define RANK_BYTES   16

static void begin(struct gv_exam *exam);

static struct gv_exam_leg *leg_of(struct gv_exam *exam, enum gv_pool pool)
{
    return exam->own.worker->pool == pool ? &exam->own : &exam->partner;
}

static struct gv_pd_protocol protocol_of(const struct gv_exam *exam)
{
    return gv_pd_protocol_of_worker(exam->shared->node->config, exam->shared->view,
                                    exam->own.worker);
}

static bool has_protocol(const struct gv_exam *exam, const char *protocol)
{
    return strcmp(protocol_of(exam).name, protocol) == 0;
}

static struct gv_buf new_body(void)
{
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_GENERAL, GV_EXAM_BODY_BYTES);
    return body;
}

/* Send `body`, unless writing it has failed with `err`, and free it. */
static void send_body(struct gv_exam_leg *leg, enum gv_err err, struct gv_buf *body,
                      gv_exam_answer_fn on_answer)
{
    if (gv_exam_can_proceed(leg->exam, err)) {
        gv_exam_send(leg, gv_sample_path(leg->exam->generation.api), gv_buf_slice(body), on_answer);
    }
    gv_buf_deinit(body);
}

/* Fill `field` with the rank of `leg`. Returns 1, or 0 if the leg has no rank. */
static size_t write_rank(const struct gv_exam_leg *leg, const char *name, char text[RANK_BYTES],
                         struct gv_splice_field *field)
{
    (void)snprintf(text, RANK_BYTES, "%d", (int)gv_exam_rank(leg));
    *field = (struct gv_splice_field){name, gv_slice_text(text)};
    return gv_exam_rank(leg) >= 0 ? 1 : 0;
}

static struct gv_usage usage_of(const struct gv_exam *exam, struct gv_slice answer)
{
    struct gv_usage usage = {.piece_count = 0};
    gv_usage_feed(&usage, gv_usage_format_of(exam->generation.api), answer);
    return usage;
}

/* ---- failures ---- */

/* Keep the first failure, and begin again in the next API. false: there is none. */
static bool try_next_api(struct gv_exam *exam, const char *failure)
{
    struct gv_exam_generation *generation = &exam->generation;
    if (generation->failure[0] == '\0') {
        (void)snprintf(generation->failure, sizeof generation->failure, "%s", failure);
    }
    /* Only a chat template explains why one API fails and another one works. */
    if (!gv_api_get(generation->api)->stream->is_templated) {
        return false;
    }
    generation->api += 1;
    begin(exam);
    return true;
}

/* Each engine begins at another partner, so that all of them share the requests. */
static const struct gv_worker *find_partner(const struct gv_exam *exam)
{
    const struct gv_registry_view *view = exam->shared->view;
    const struct gv_worker *own = exam->own.worker;
    enum gv_pool pool = own->pool == GV_POOL_PREFILL ? GV_POOL_DECODE : GV_POOL_PREFILL;
    struct gv_slice model = gv_slice_text(own->model_count > 0 ? own->models[0] : "");
    uint32_t *places = gv_mem_new(GV_MEM_GENERAL, view->count * sizeof *places);
    uint32_t count = 0;
    for (uint32_t i = 0; places != NULL && i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->pool == pool && worker->state == GV_WORKER_READY &&
            gv_worker_serves(worker, model) &&
            (count == 0 || view->workers[places[count - 1]].engine != worker->engine)) {
            places[count++] = i;
        }
    }
    uint32_t failed_count = exam->generation.partner_count;
    const struct gv_worker *partner =
        failed_count < count && failed_count < PARTNERS_MAX
            ? &view->workers[places[((uint64_t)own->url_hash + failed_count) % count]]
            : NULL;
    gv_mem_free(GV_MEM_GENERAL, places);
    return partner;
}

/* Begin again with another partner, or else end with `problem`. `leg` has shown the failure. */
static void fail_pair(struct gv_exam_leg *leg, enum gv_finding_id problem, const char *failure)
{
    struct gv_exam *exam = leg->exam;
    char detail[GV_EXAM_DETAIL_BYTES];
    exam->generation.partner_count += 1;
    if (find_partner(exam) != NULL) {
        begin(exam);
        return;
    }
    (void)snprintf(detail, sizeof detail, "paired with %s; %s: %.400s", exam->partner.worker->url,
                   leg == &exam->service ? "bootstrap service" : gv_pool_name(leg->worker->pool),
                   failure);
    if (problem != GV_FINDING_UNTRIED) {
        GV_EXAM_RECORD(exam, handover, false);
    }
    gv_exam_end(exam, problem, detail);
}

/* Is `response` an answer? Otherwise the generation has begun again, or the exam has ended. */
static bool take_answer(struct gv_exam_leg *leg, const struct gv_http_call_response *response)
{
    struct gv_exam *exam = leg->exam;
    char failure[GV_EXAM_DETAIL_BYTES];
    uint16_t status = response->status;
    if (status == 200) {
        if (leg == &exam->own) {
            GV_EXAM_RECORD(exam, key, true);
            exam->generation.usage = usage_of(exam, response->body);
        }
        return true;
    }
    gv_exam_describe(leg, response, failure);
    if (exam->partner.worker == NULL) {
        if (!try_next_api(exam, failure)) { /* an engine for embeddings rejects them all */
            gv_exam_end(exam, status == 500 ? GV_FINDING_FAILS : GV_FINDING_LEFT_OUT,
                        exam->generation.failure);
        }
    } else if (gv_exam_is_unavailable(response) || status == 401 || status == 403) {
        fail_pair(leg, GV_FINDING_UNTRIED, failure); /* the partner's own exam says what it lacks */
    } else if (status != 400 || !try_next_api(exam, failure)) {
        fail_pair(leg, GV_FINDING_HANDOVER_FAILS, failure);
    }
    return false;
}

static void leave_unproved(struct gv_exam *exam, const char *why)
{
    if (!exam->generation.transfer.is_judged) {
        exam->generation.transfer.is_judged = true;
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, why);
    }
    exam->generation.on_done(exam);
}

/* ---- one engine, and SGLang's pairs ---- */

/* A decode engine of SGLang cannot compute a prompt, so its answer proves a transfer. */
static void finish_if_answered(struct gv_exam *exam)
{
    if (exam->own.calls.count + exam->partner.calls.count > 0) {
        return;
    }
    if (exam->partner.worker == NULL) {
        exam->generation.on_done(exam);
    } else if (gv_engine_find(leg_of(exam, GV_POOL_DECODE)->worker->runtime) == &gv_engine_sglang) {
        GV_EXAM_RECORD(exam, handover, true);
        exam->generation.on_done(exam);
    } else {
        leave_unproved(exam, GV_DETAIL_UNKNOWN_DECODE);
    }
}

static void on_own_answer(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    if (take_answer(&exam->own, response)) {
        finish_if_answered(exam);
    }
}

static void on_partner_answer(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    if (take_answer(&exam->partner, response)) {
        finish_if_answered(exam);
    }
}

static void send_alone(struct gv_exam *exam)
{
    char rank[RANK_BYTES];
    struct gv_splice_field fields[2];
    struct gv_buf body = new_body();
    size_t count = write_rank(&exam->own, "routed_dp_rank", rank, &fields[0]);
    count += write_rank(&exam->own, "data_parallel_rank", rank, &fields[1]);
    enum gv_err err = count > 0 && exam->engine->takes_rank_field
                          ? gv_splice(gv_buf_slice(&exam->body), fields, count, &body)
                          : gv_buf_append(&body, gv_buf_slice(&exam->body));
    send_body(&exam->own, err, &body, on_own_answer);
}

static void send_with_room(struct gv_exam_leg *leg, uint64_t room, gv_exam_answer_fn on_answer)
{
    struct gv_exam *exam = leg->exam;
    const struct gv_exam_leg *prefill = leg_of(exam, GV_POOL_PREFILL);
    char ranks[2][RANK_BYTES];
    struct gv_splice_field fields[2];
    size_t count = write_rank(leg, "routed_dp_rank", ranks[0], &fields[0]);
    if (leg != prefill) {
        count += write_rank(prefill, "disagg_prefill_dp_rank", ranks[1], &fields[count]);
    }
    char host[GV_WORKER_URL_MAX];
    gv_worker_host_for(prefill->worker, leg_of(exam, GV_POOL_DECODE)->worker->url, host);
    const struct gv_pair_bootstrap bootstrap = {
        .host = host,
        .port = gv_engine_cache_bootstrap_port(
            gv_load_cache(exam->shared->node->load, prefill->worker->index),
            prefill->worker->bootstrap_port),
        .rooms = &room,
        .additions = fields,
        .addition_count = count};
    struct gv_buf body = new_body();
    send_body(leg, gv_pair_body(gv_buf_slice(&exam->body), &bootstrap, &body), &body, on_answer);
}

/* ---- vLLM's pairs ---- */

static void judge_transfer(struct gv_exam *exam, bool has_received)
{
    struct gv_exam_transfer *transfer = &exam->generation.transfer;
    if (has_received) {
        transfer->is_judged = true;
        GV_EXAM_RECORD(exam, handover, true);
        exam->generation.on_done(exam);
        return;
    }
    exam->nonce += 1; /* decode has now cached this prompt itself */
    const char *failure = GV_DETAIL_RECOMPUTED;
    if (has_protocol(exam, "vllm-store")) {
        failure = GV_DETAIL_NOT_IN_STORE;
    } else if (has_protocol(exam, "vllm") && !transfer->has_params) {
        failure = GV_DETAIL_NO_PARAMS_RECEIVED;
    }
    fail_pair(leg_of(exam, GV_POOL_DECODE), GV_FINDING_NO_HANDOVER, failure);
}

/* Try again with a new prompt, or go on without a result. */
static void doubt_transfer(struct gv_exam *exam, bool may_retry)
{
    if (may_retry && ++exam->generation.transfer.round_count <= ROUNDS_MAX) {
        exam->nonce += 1;
        exam->on_tick = begin;
    } else {
        leave_unproved(exam, GV_DETAIL_TRANSFER_UNSEEN);
    }
}

static void count_prompts(struct gv_exam *exam, gv_exam_answer_fn on_answer)
{
    gv_exam_send(leg_of(exam, GV_POOL_DECODE), "/metrics", gv_slice_of(NULL, 0), on_answer);
}

static struct gv_engine_prompts read_prompts(const struct gv_http_call_response *response)
{
    struct gv_engine_info info = {.model_count = 0};
    if (response->status == 200) {
        (void)gv_engine_vllm.read_metrics(&info, response->body);
    }
    return info.prompts;
}

/* Other requests add to both counters, so only one that has hardly grown proves something. */
static void on_counted_after(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_engine_prompts before = exam->generation.transfer.before;
    struct gv_engine_prompts after = read_prompts(response);
    double half = exam->generation.word_count / 2.0;
    bool has_received = after.received - before.received >= half;
    bool has_computed = after.computed - before.computed >= half;
    bool are_counted = before.are_counted && after.are_counted;
    if (are_counted && has_received != has_computed) {
        judge_transfer(exam, has_received);
    } else {
        doubt_transfer(exam, are_counted);
    }
}

/* vLLM computes whatever it has not received, so its response alone proves no transfer. Nor do a
 * few cached tokens, since its own cache may have the beginning of the chat template. */
static void on_decoded(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_exam_transfer *transfer = &exam->generation.transfer;
    if (!take_answer(leg_of(exam, GV_POOL_DECODE), response)) {
        return;
    }
    struct gv_usage usage = usage_of(exam, response->body);
    if (transfer->is_judged) {
        exam->generation.on_done(exam);
    } else if (usage.found[GV_USAGE_CACHED]) {
        judge_transfer(exam, usage.tokens[GV_USAGE_CACHED] >= exam->generation.word_count / 2);
    } else if (transfer->needs_counters) {
        count_prompts(exam, on_counted_after);
    } else {
        transfer->needs_counters = true;
        doubt_transfer(exam, true);
    }
}

static void send_decode_body(struct gv_exam *exam)
{
    gv_exam_send(leg_of(exam, GV_POOL_DECODE), gv_sample_path(exam->generation.api),
                 gv_buf_slice(&exam->decode_body), on_decoded);
}

static void on_counted_before(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    exam->generation.transfer.before = read_prompts(response);
    send_decode_body(exam);
}

static const char *transfer_id_of(const struct gv_exam *exam)
{
    return has_protocol(exam, "vllm-store") ? NULL : exam->generation.transfer_id;
}

/* Given the cached tokens of prefill, decode would report those in place of its own. */
static enum gv_err write_decode_body(struct gv_exam *exam, struct gv_slice answer)
{
    json_t *json = gv_json_parse(answer);
    bool has_count = json_object_del(json_object_get(json, "kv_transfer_params"),
                                     "remote_prefill_cached_tokens") == 0;
    char *text = has_count ? json_dumps(json, JSON_COMPACT) : NULL;
    json_decref(json);
    gv_buf_clear(&exam->decode_body);
    enum gv_err err = has_count && text == NULL
                          ? GV_ENOMEM
                          : gv_pair_decode_body(gv_buf_slice(&exam->body),
                                                has_count ? gv_slice_text(text) : answer,
                                                transfer_id_of(exam), &exam->decode_body);
    free(text);
    return err;
}

static void send_decode(struct gv_exam *exam, struct gv_slice answer)
{
    const struct gv_exam_transfer *transfer = &exam->generation.transfer;
    if (!gv_exam_can_proceed(exam, write_decode_body(exam, answer))) {
        return;
    }
    if (transfer->needs_counters && !transfer->is_judged) {
        count_prompts(exam, on_counted_before);
    } else {
        send_decode_body(exam);
    }
}

static void on_engine_ids(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    const struct gv_worker *prefill = leg_of(exam, GV_POOL_PREFILL)->worker;
    char host[GV_WORKER_URL_MAX];
    char address[GV_MOONCAKE_ADDRESS_BYTES];
    gv_worker_host_for(prefill, leg_of(exam, GV_POOL_DECODE)->worker->url, host);
    gv_pair_mooncake_address(host, prefill->bootstrap_port, address);
    const struct gv_exam_generation *generation = &exam->generation;
    struct gv_buf answer = new_body();
    if (response->status == 200 &&
        gv_pair_mooncake_answer(generation->transfer_id, address, response->body,
                                gv_exam_rank(leg_of(exam, GV_POOL_PREFILL)), &answer) == GV_OK) {
        send_decode(exam, gv_buf_slice(&answer));
    } else {
        char failure[GV_EXAM_DETAIL_BYTES];
        gv_exam_describe(&exam->service, response, failure);
        fail_pair(&exam->service,
                  response->cause == GV_CAUSE_TIMEOUT ? GV_FINDING_UNTRIED
                                                      : GV_FINDING_HANDOVER_FAILS,
                  failure);
    }
    gv_buf_deinit(&answer);
}

static void on_prefilled(struct gv_exam *exam, const struct gv_http_call_response *response)
{
    struct gv_exam_leg *prefill = leg_of(exam, GV_POOL_PREFILL);
    if (!take_answer(prefill, response)) {
        return;
    }
    bool hands_over = gv_pair_hands_over(response->body);
    exam->generation.transfer.has_params = hands_over;
    if (!hands_over && !gv_pair_is_unfinished(response->body)) {
        gv_exam_report(exam, GV_FINDING_UNCERTAIN, NULL, GV_DETAIL_NOTHING_TO_TRANSFER);
        exam->generation.on_done(exam);
    } else if (has_protocol(exam, "vllm-mooncake")) {
        struct gv_worker *service = &exam->generation.service;
        service->index = prefill->worker->index;
        service->engine = prefill->worker->index;
        gv_pair_mooncake_address(prefill->uri.host, prefill->worker->bootstrap_port, service->url);
        gv_exam_set_worker(&exam->service, service);
        gv_exam_send(&exam->service, GV_MOONCAKE_QUERY_PATH, gv_slice_of(NULL, 0), on_engine_ids);
    } else if (!hands_over && has_protocol(exam, "vllm") && protocol_of(exam).is_given) {
        fail_pair(prefill, GV_FINDING_NO_HANDOVER, GV_DETAIL_NO_PARAMS_SENT);
    } else {
        send_decode(exam, response->body);
    }
}

static void send_prefill(struct gv_exam *exam, uint64_t transfer_id)
{
    struct gv_exam_generation *generation = &exam->generation;
    struct gv_buf params = new_body();
    struct gv_buf body = new_body();
    (void)snprintf(generation->transfer_id, sizeof generation->transfer_id, "%016" PRIx64,
                   transfer_id);
    enum gv_err err = gv_pair_prefill_params(transfer_id_of(exam), &params);
    if (err == GV_OK) {
        err = gv_pair_prefill_body(generation->api, gv_buf_slice(&exam->body),
                                   gv_buf_slice(&params), &body);
    }
    gv_buf_deinit(&params);
    send_body(leg_of(exam, GV_POOL_PREFILL), err, &body, on_prefilled);
}

/* ---- the beginning ---- */

static void begin(struct gv_exam *exam)
{
    if (!gv_exam_write_sample(exam, exam->generation.api, exam->generation.word_count, false)) {
        return;
    }
    if (exam->own.worker->pool == GV_POOL_REGULAR) {
        send_alone(exam);
        return;
    }
    uint64_t id;
    gv_random_bytes(&id, sizeof id);
    gv_http_calls_cancel(&exam->own.calls); /* it may still wait for a partner that has failed */
    gv_exam_set_worker(&exam->partner, find_partner(exam));
    const char *protocol = protocol_of(exam).name;
    char detail[GV_FINDINGS_PROTOCOL_BYTES];
    if (exam->partner.worker == NULL) {
        GV_EXAM_RECORD(exam, handover, false);
        gv_exam_end(exam, GV_FINDING_NO_PARTNER, "");
    } else if (gv_findings_has_other_protocol(exam->own.worker, protocol, detail)) {
        GV_EXAM_RECORD(exam, handover, false);
        gv_exam_end(exam, GV_FINDING_OTHER_PROTOCOL, detail);
    } else if (gv_findings_has_other_protocol(exam->partner.worker, protocol, detail)) {
        fail_pair(&exam->partner, GV_FINDING_OTHER_PROTOCOL, detail);
    } else if (gv_pair_is_sequential(protocol)) {
        send_prefill(exam, id);
    } else {
        send_with_room(&exam->own, id, on_own_answer);
        send_with_room(&exam->partner, id, on_partner_answer);
    }
}

void gv_exam_generate(struct gv_exam *exam, gv_exam_step_fn on_done)
{
    exam->generation.on_done = on_done;
    begin(exam);
}

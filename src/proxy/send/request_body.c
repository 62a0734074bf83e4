/* request_body.c - see request_body.h. */
#include "proxy/send/request_body.h"

#include "grapevine/api/pair.h"
#include "grapevine/api/pull.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/engines/engine.h"
#include "grapevine/http/splice.h"
#include "grapevine/routing/workers/loopback.h"
#include "proxy/names/adapters/adapter_spelling.h"
#include "proxy/pd/handover.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/send/provider_fields.h"
#include "proxy/send/pulling.h"
#include <inttypes.h>
#include <stdio.h>

#define RANK_BYTES   16
#define PARAMS_BYTES 256u

/* The fields that are added to the body of one leg, beside the bootstrap fields. */
struct additions {
    struct gv_splice_field fields[GV_PAIR_ADDITIONS_MAX];
    size_t count;
    char ranks[2][RANK_BYTES];
    bool replaces; /* one of them takes the place of a member that the client may have sent */
};

static void add(struct additions *additions, const char *name, struct gv_slice value)
{
    GV_ASSERT(additions->count < GV_PAIR_ADDITIONS_MAX);
    additions->fields[additions->count++] = (struct gv_splice_field){name, value};
}

/* A batch has fields for each of its items, which would be too long for the head. */
static bool can_join(const struct gv_request *request, const struct additions *additions)
{
    return !additions->replaces && !request->prompt.has_router_fields &&
           request->plan.batch_size == 0;
}

static void add_rank(struct additions *additions, uint32_t place, const char *name, int32_t rank)
{
    if (rank >= 0) {
        snprintf(additions->ranks[place], RANK_BYTES, "%" PRId32, rank);
        add(additions, name, gv_slice_text(additions->ranks[place]));
    }
}

static void add_adapter(struct gv_request *request, const struct gv_worker *worker,
                        char room[GV_ADAPTER_SPELLING_BYTES], struct additions *additions)
{
    struct gv_splice_field field;
    if (gv_adapter_spelling_find(request, worker, room, &field)) {
        add(additions, field.name, field.value);
        additions->replaces = request->prompt.has_more_models || strcmp(field.name, "model") == 0;
    }
}

static bool takes_rid(const struct gv_request *request, const struct gv_engine *engine)
{
    bool has_field = gv_api_get(request->client->api)->takes_rid;
    return has_field && engine->abort_path != NULL && request->plan.batch_size == 0;
}

/* Add a new request id by which the engine can abort the request. An id that the client has set is
 * left in the body and not used to abort: engines abort every request whose id begins with the
 * given one, so a short or repeated id would end requests of other clients. For these, closing the
 * connection has to be enough. The same is true for several answers to one prompt: the engine makes
 * an id for each. */
static void add_rid(struct gv_request *request, struct gv_leg *leg, struct additions *additions)
{
    struct gv_slice found;
    bool has_id = request->prompt.has_router_fields &&
                  gv_splice_find(gv_buf_slice(&request->body), "rid", &found);
    if (has_id || request->prompt.several_answers) {
        return;
    }
    if (request->ids.rid[0] == '\0') {
        uint64_t random[2];
        gv_random_bytes(random, sizeof random);
        snprintf(request->ids.rid, sizeof request->ids.rid, "\"gv-%016" PRIx64 "%016" PRIx64 "\"",
                 random[0], random[1]);
    }
    leg->rid = gv_slice_text(request->ids.rid);
    add(additions, "rid", leg->rid);
}

/* The object that new fields are added to. Usually the client's body has none of them. Then the
 * fields alone are written, and the body is sent behind them without a copy: see join(). */
static struct gv_slice base_of(const struct gv_request *request, const struct additions *additions)
{
    return can_join(request, additions) ? gv_slice_text("{}") : gv_buf_slice(&request->body);
}

/* The body of the leg is the client's, behind the members of the object `fields`. */
static enum gv_err put_in_front(struct gv_request *request, struct gv_leg *leg,
                                struct gv_buf *fields)
{
    enum gv_err err = gv_splice_front(gv_buf_slice(&request->body), fields, &leg->body);
    leg->front = gv_buf_slice(fields);
    return err;
}

/* leg->added is base_of() with the new fields: make it the body of the leg. */
static enum gv_err join(struct gv_request *request, struct gv_leg *leg,
                        const struct additions *additions)
{
    if (can_join(request, additions)) {
        return put_in_front(request, leg, &leg->added);
    }
    leg->body = gv_buf_slice(&leg->added);
    return GV_OK;
}

/* ---- one worker ---- */

static enum gv_err make_pulling(struct gv_request *request, struct gv_leg *leg)
{
    bool needs_copy = gv_kv_pull_has_params(leg->body);
    gv_buf_clear(&leg->added);
    enum gv_err err = gv_buf_append(&leg->added, needs_copy ? leg->body : gv_slice_text("{}"));
    err = err == GV_OK ? gv_pulling_write(request, &leg->added) : err;
    if (err != GV_OK || gv_splice_is_empty(gv_buf_slice(&leg->added))) {
        return err;
    }
    leg->body = gv_buf_slice(&leg->added);
    return needs_copy ? GV_OK : put_in_front(request, leg, &leg->added);
}

/* It changes a copy, since a later attempt may go to an engine that takes the salt. */
static enum gv_err make_unsalted(struct gv_leg *leg)
{
    gv_buf_clear(&leg->added);
    enum gv_err err = gv_buf_append(&leg->added, leg->body);
    if (err == GV_OK && gv_splice_blank_named(&leg->added, "cache_salt")) {
        leg->body = gv_buf_slice(&leg->added);
    }
    return err;
}

static enum gv_err make_single(struct gv_request *request, const struct gv_worker *worker)
{
    struct gv_leg *leg = &request->legs[0];
    const struct gv_engine *engine = gv_engine_find(worker->runtime);
    struct additions additions = {.count = 0};
    leg->body = gv_buf_slice(&request->body);
    if (worker->provider != NULL && leg->body.len > 0) {
        return gv_provider_fields_make_body(request, leg, worker->provider);
    }
    if (engine->salted_api != NULL &&
        strcmp(engine->salted_api, gv_api_get(request->client->api)->name) != 0 &&
        request->queueing.tenant.len > 0 && !request->upload.is_open &&
        gv_escape_find(leg->body, "cache_salt\"") != NULL) {
        return make_unsalted(leg); /* this engine takes none of the fields below */
    }
    char adapter[GV_ADAPTER_SPELLING_BYTES];
    add_adapter(request, worker, adapter, &additions);
    bool is_opaque = gv_api_get(request->client->api)->is_opaque;
    if (is_opaque && (additions.count == 0 || request->upload.is_open ||
                      gv_splice_error(leg->body) != SIZE_MAX)) {
        return GV_OK; /* its other fields are not known; it need not even be JSON */
    }
    size_t spelled_count = additions.count;
    if (gv_kv_pull_has_source(leg->pull)) {
        return make_pulling(request, leg); /* vLLM takes none of the fields below */
    }
    if (engine->takes_rank_field && !is_opaque) {
        /* New versions of SGLang read the first name and old versions the second. Each ignores the
         * name that it does not know, so both are sent. */
        add_rank(&additions, 0, "routed_dp_rank", gv_leg_rank(leg));
        add_rank(&additions, 1, "data_parallel_rank", gv_leg_rank(leg));
    }
    bool wanted = additions.count > spelled_count || request->proxy->shared->config->abort_requests;
    if (wanted && takes_rid(request, engine)) {
        add_rid(request, leg, &additions);
    }
    if (additions.count == 0) {
        return GV_OK;
    }
    gv_buf_clear(&leg->added);
    enum gv_err err =
        gv_splice(base_of(request, &additions), additions.fields, additions.count, &leg->added);
    return err == GV_OK ? join(request, leg, &additions) : err;
}

/* ---- prefill and decode at the same time ---- */

static enum gv_err make_pair_leg(struct gv_request *request, uint32_t i,
                                 struct gv_pair_bootstrap bootstrap, const struct gv_worker *worker)
{
    const struct gv_engine *engine = gv_engine_find(worker->runtime);
    struct gv_leg *leg = &request->legs[i];
    struct gv_buf *out = &leg->added;
    struct additions additions = {.count = 0};
    /* The prefill worker needs this too, or it insists on the rank that follows from the room. */
    add_rank(&additions, 1, "disagg_prefill_dp_rank", gv_leg_rank(&request->legs[GV_LEG_PREFILL]));
    add_rank(&additions, 0, "routed_dp_rank", gv_leg_rank(leg));
    if (takes_rid(request, engine)) {
        add_rid(request, leg, &additions);
    }
    char adapter[GV_ADAPTER_SPELLING_BYTES];
    add_adapter(request, worker, adapter, &additions);
    bootstrap.additions = additions.fields;
    bootstrap.addition_count = additions.count;
    gv_buf_clear(out);
    enum gv_err err = gv_pair_body(base_of(request, &additions), &bootstrap, out);
    return err == GV_OK ? join(request, leg, &additions) : err;
}

static enum gv_err make_pair(struct gv_request *request, const struct gv_worker *const *workers)
{
    struct gv_leg *prefill = &request->legs[GV_LEG_PREFILL];
    struct gv_leg *decode = &request->legs[GV_LEG_DECODE];
    uint32_t count = request->plan.batch_size == 0 ? 1 : request->plan.batch_size;
    uint64_t *rooms = gv_mem_new(GV_MEM_REQUEST, count * sizeof *rooms);
    if (rooms == NULL) {
        return GV_ENOMEM;
    }
    gv_random_bytes(rooms, count * sizeof *rooms);
    /* Older versions of SGLang find the prefill rank only as the room modulo their number. */
    uint64_t ranks = prefill->reservation.has_rank ? workers[GV_LEG_PREFILL]->rank_count : 0;
    for (uint32_t i = 0; i < count && ranks > 0; i++) {
        rooms[i] = rooms[i] % (GV_PAIR_ROOM_MASK / ranks) * ranks + prefill->reservation.rank;
    }
    char host[GV_WORKER_URL_MAX];
    gv_worker_host_for(workers[GV_LEG_PREFILL], workers[GV_LEG_DECODE]->url, host);
    struct gv_pair_bootstrap bootstrap = {
        .host = host,
        .port = gv_engine_cache_bootstrap_port(
            gv_load_cache(request->proxy->shared->load, prefill->worker),
            workers[GV_LEG_PREFILL]->bootstrap_port),
        .rooms = rooms,
        .batch_size = request->plan.batch_size,
    };
    const struct gv_engine *engines[2] = {gv_engine_find(workers[0]->runtime),
                                          gv_engine_find(workers[1]->runtime)};
    bool same = gv_leg_rank(prefill) < 0 && gv_leg_rank(decode) < 0 &&
                takes_rid(request, engines[0]) == takes_rid(request, engines[1]);
    enum gv_err err = make_pair_leg(request, GV_LEG_PREFILL, bootstrap, workers[0]);
    if (same) {
        decode->front = prefill->front;
        decode->body = prefill->body;
        decode->rid = prefill->rid;
    } else if (err == GV_OK) {
        err = make_pair_leg(request, GV_LEG_DECODE, bootstrap, workers[1]);
    }
    gv_mem_free(GV_MEM_REQUEST, rooms);
    return err;
}

/* ---- prefill before decode ---- */

static enum gv_err make_prefill(struct gv_request *request)
{
    struct gv_leg *leg = &request->legs[GV_LEG_PREFILL];
    struct gv_buf params;
    gv_buf_init(&params, GV_MEM_REQUEST, PARAMS_BYTES);
    gv_transfer_id_choose(request);
    enum gv_err err = gv_pair_prefill_params(gv_transfer_id_of(request), &params);
    gv_buf_clear(&leg->added);
    if (err == GV_OK) {
        err = gv_pair_prefill_body(request->client->api, gv_buf_slice(&request->handover->members),
                                   gv_buf_slice(&params), &leg->added);
    }
    gv_buf_deinit(&params);
    err = err == GV_OK ? gv_pulling_write(request, &leg->added) : err;
    return err == GV_OK ? put_in_front(request, leg, &leg->added) : err;
}

/* ---- */

enum gv_err gv_request_body_make(struct gv_request *request, const struct gv_worker *const *workers,
                                 bool in_turn)
{
    request->ids.rid[0] = '\0'; /* every attempt has an id of its own */
    for (uint32_t i = 0; i < request->leg_room; i++) {
        request->legs[i].rid = gv_slice_of(NULL, 0);
        request->legs[i].front = gv_slice_of(NULL, 0);
    }
    if (request->plan.skip == GV_SKIP_HELD) {
        return gv_request_body_make_decode(request, gv_slice_of(NULL, 0));
    }
    if (request->plan.leg_count < 2) {
        return make_single(request, workers[0]);
    }
    if (!in_turn) {
        return make_pair(request, workers);
    }
    return make_prefill(request);
}

/* The kv_transfer_params of a batch are not used: there is one set of them for many prompts. */
enum gv_err gv_request_body_make_decode(struct gv_request *request, struct gv_slice answer)
{
    struct gv_leg *leg = &request->legs[request->plan.leg_count - 1];
    if (request->plan.batch_size > 1) {
        answer.len = 0;
    }
    gv_buf_clear(&leg->added);
    enum gv_err err = gv_pair_decode_body(gv_buf_slice(&request->handover->members), answer,
                                          gv_transfer_id_of(request), &leg->added);
    return err == GV_OK ? put_in_front(request, leg, &leg->added) : err;
}

void gv_request_body_follow_upload(struct gv_request *request, struct gv_leg *leg, size_t dropped)
{
    leg->body = gv_buf_slice(&request->body);
    gv_upstream_extend(&leg->upstream, leg->body, dropped, request->upload.is_open);
}

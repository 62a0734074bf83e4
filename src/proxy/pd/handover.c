/* handover.c - see handover.h. */
#include "proxy/pd/handover.h"

#include "grapevine/api/merge.h"
#include "grapevine/api/pair.h"
#include "grapevine/base/log.h"
#include "proxy/pd/mooncake.h"

enum gv_err gv_handover_new(struct gv_request *request, struct gv_buf *members)
{
    struct gv_handover *handover = gv_mem_new(GV_MEM_REQUEST, sizeof *handover);
    if (handover == NULL) {
        return GV_ENOMEM;
    }
    handover->members = *members;
    gv_buf_init(members, members->kind, members->max_bytes);
    gv_buf_init(&handover->answer, GV_MEM_BUFFER, GV_MERGE_BYTES_MAX);
    handover->is_sequential = gv_pair_is_sequential(request->plan.pd_protocol);
    request->handover = handover;
    return GV_OK;
}

struct gv_handover *gv_handover_copy(const struct gv_handover *handover)
{
    GV_ASSERT(handover->query == NULL);
    struct gv_handover *copy = gv_mem_new(GV_MEM_REQUEST, sizeof *copy);
    if (copy == NULL) {
        return NULL;
    }
    *copy = *handover;
    copy->blame = (struct gv_blame){.history = handover->blame.history};
    gv_buf_init(&copy->answer, GV_MEM_BUFFER, GV_MERGE_BYTES_MAX);
    if (!gv_buf_unshare(&copy->members)) {
        gv_mem_free(GV_MEM_REQUEST, copy);
        return NULL;
    }
    return copy;
}

void gv_handover_free(struct gv_request *request)
{
    struct gv_handover *handover = request->handover;
    request->handover = NULL;
    if (handover != NULL) {
        gv_mooncake_forget(&handover->query);
        gv_buf_deinit(&handover->members);
        gv_buf_deinit(&handover->answer);
        gv_mem_free(GV_MEM_REQUEST, handover);
    }
}

enum gv_err gv_handover_split_body(struct gv_request *request)
{
    gv_buf_clear(&request->handover->members);
    return gv_pair_split(&request->body, &request->handover->members);
}

void gv_handover_reset(struct gv_request *request)
{
    struct gv_handover *handover = request->handover;
    if (handover != NULL) {
        gv_mooncake_forget(&handover->query);
        gv_buf_reset(&handover->answer);
        handover->keeps_answer = handover->is_sequential || request->prompt.logprobs;
        handover->is_complete = false;
        handover->has_cache = false;
        handover->has_transfer_id = false;
        handover->format = request->retry.has_begun ? NULL : request->route->usage;
        if (handover->format != NULL) {
            handover->usage = (struct gv_usage){.piece_count = 0};
        }
    }
}

void gv_handover_add(struct gv_handover *handover, struct gv_slice bytes)
{
    if (handover->format != NULL) {
        gv_usage_feed(&handover->usage, handover->format, bytes);
    }
    if (handover->keeps_answer && gv_buf_append(&handover->answer, bytes) != GV_OK) {
        handover->keeps_answer = false;
        gv_buf_reset(&handover->answer);
    }
}

/*
 * Prefill has computed the prompt and said nothing of where the KV cache is. Decode finds it in a
 * store that both share, or computes the prompt again: the answer is right either way, so the
 * request goes on, and the log says what may be wrong.
 */
static void report_lost_prefill(struct gv_request *request, const char *advice)
{
    const struct gv_endpoint *prefill = request->legs[GV_LEG_PREFILL].endpoint;
    if (!request->proxy->warned_of_lost_prefill) {
        request->proxy->warned_of_lost_prefill = true;
        /* Event: A prefill worker of vLLM returns nothing with which decode could fetch its KV
         * cache. Each thread logs it once. */
        gv_log(GV_LOG_ERROR, "pair.lost_prefill", GV_STR("worker", prefill->url),
               GV_STR("advice", advice));
    }
}

void gv_handover_lose_rank(struct gv_request *request)
{
    request->handover->has_cache = false;
    gv_transfer_id_note(request, false);
    report_lost_prefill(
        request,
        "it chooses among its data-parallel ranks itself, so decode recomputes the prompt: "
        "the MooncakeConnector needs --rank-routing, and the engine's metrics");
}

/* The kv_transfer_params of a batch are not used, see request_body.c: decode computes its prompts.
 * When the first token has ended the answer, there is nothing to hand over either. */
bool gv_handover_is_ready(struct gv_request *request)
{
    struct gv_slice answer = gv_handover_answer(request->handover);
    bool hands_over = gv_pair_hands_over(answer);
    if (request->plan.batch_size > 1 || (!hands_over && !gv_pair_is_unfinished(answer))) {
        return true;
    }
    request->handover->has_cache = true;
    if (gv_mooncake_is_used(request->plan.pd_protocol)) {
        if (!request->handover->has_transfer_id) {
            gv_handover_lose_rank(request);
        }
        return !request->handover->has_transfer_id;
    }
    gv_transfer_id_note(request, hands_over);
    if (!hands_over && strcmp(request->plan.pd_protocol, "vllm") == 0) {
        report_lost_prefill(request,
                            "it returns no kv_transfer_params, so decode may recompute each "
                            "prompt: use the NixlConnector, or --pd-protocol vllm-mooncake, or "
                            "vllm-store where both share a KV store");
    }
    return true;
}

/* ---- the retry after a failed handover ---- */

bool gv_handover_may_reuse_worker(const struct gv_request *request, uint32_t index)
{
    const struct gv_blame *blame = request->handover != NULL ? &request->handover->blame : NULL;
    if (blame == NULL || !blame->is_retried) {
        return false;
    }
    const struct gv_blame_failure *last = &blame->history.failures[blame->history.count - 1];
    return last->workers[last->reporter].index == index;
}

/* The engine that the retry has for `leg`: the worker that is reserved, or the one that it keeps.
 * false: it has none yet. */
static bool find_engine(const struct gv_request *request, uint32_t leg, uint32_t *engine)
{
    const struct gv_leg *picked = &request->legs[leg];
    const struct gv_worker *worker =
        picked->reservation.has_load ? gv_registry_find_index(request->proxy->view, picked->worker)
        : request->handover->blame.history.next[leg] != GV_BLAME_NEW
            ? gv_registry_find_index(request->proxy->view,
                                     request->handover->blame.history.next[leg])
            : NULL;
    *engine = worker != NULL ? worker->engine : 0;
    return worker != NULL;
}

/* Among workers that suit the retry equally, those come first that are known to work with its other
 * worker. */
static uint32_t rank(void *owner, const struct gv_worker *worker)
{
    const struct gv_request *request = owner;
    uint32_t leg = worker->pool == GV_POOL_PREFILL ? GV_LEG_PREFILL : GV_LEG_DECODE;
    uint32_t partner;
    enum gv_pairing pairing =
        find_engine(request, 1 - leg, &partner)
            ? gv_pairings_judge(gv_breakers_pairings(request->proxy->shared->breakers),
                                worker->engine, partner, gv_request_now_ms(request))
            : GV_PAIRING_UNKNOWN;
    return gv_blame_rank(&request->handover->blame.history, leg, worker->index, worker->engine) *
               (GV_PAIRING_AVOIDED + 1) +
           pairing;
}

void gv_handover_steer(const struct gv_request *request, struct gv_placement_query *query)
{
    if (request->handover != NULL && request->handover->blame.history.count > 0) {
        query->rank = rank;
    }
}

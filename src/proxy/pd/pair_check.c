/* pair_check.c - see pair_check.h. */
#include "proxy/pd/pair_check.h"

#include "grapevine/api/pair.h"
#include "grapevine/base/log.h"
#include "proxy/pd/mooncake.h"
#include "proxy/request/legs.h"

/* SGLang makes n samples of a prompt under one room number, where all but one would wait forever
 * for their KV cache. */
enum gv_problem gv_pair_check_request(struct gv_request *request)
{
    if (request->plan.leg_count < 2) {
        return GV_PROBLEM_NONE;
    }
    if (!gv_legs_are_sequential(request) && request->prompt.several_answers) {
        gv_request_set_detail(
            request,
            "'n' must be 1 with separate prefill and decode workers; send one request for each "
            "sample");
        return GV_PROBLEM_BAD_VALUE;
    }
    if (request->plan.batch_size > GV_PAIR_BATCH_MAX) {
        gv_request_set_detail(
            request,
            "%u prompts in one request; with separate prefill and decode workers there may be "
            "%u",
            request->plan.batch_size, GV_PAIR_BATCH_MAX);
        return GV_PROBLEM_BAD_VALUE;
    }
    return GV_PROBLEM_NONE;
}

/*
 * Prefill has computed the prompt and said nothing of where the KV cache is. Decode finds it in a
 * store that both share, or computes the prompt again: the answer is right either way, so the
 * request goes on, and the log says what may be wrong.
 */
static void report_lost_prefill(struct gv_request *request)
{
    const struct gv_endpoint *prefill = request->legs[GV_LEG_PREFILL].endpoint;
    if (!request->proxy->warned_of_lost_prefill) {
        request->proxy->warned_of_lost_prefill = true;
        gv_log(GV_LOG_ERROR, "pair.lost_prefill", GV_STR("worker", prefill->url),
               GV_STR("advice", "it returns no kv_transfer_params, so decode may compute each "
                                "prompt again: use the NixlConnector, or --pd-protocol "
                                "vllm-mooncake, or vllm-store where both share a KV store"));
    }
}

/* The kv_transfer_params of a batch are not used, see request_body.c: decode computes its prompts.
 * When the first token has ended the answer, there is nothing to hand over either. */
enum gv_handover gv_pair_check_handover(struct gv_request *request, struct gv_slice answer)
{
    const struct gv_config *config = request->proxy->shared->config;
    bool hands_over = gv_pair_hands_over(answer);
    if (request->plan.batch_size > 1 || (!hands_over && !gv_pair_is_unfinished(answer))) {
        return GV_HANDOVER_READY;
    }
    if (!hands_over && strcmp(config->pd_protocol, "vllm") == 0) {
        report_lost_prefill(request);
    }
    gv_cached_tokens_begin(&request->cached_tokens, request->client->api, answer);
    return gv_mooncake_is_used(config) ? GV_HANDOVER_ASK : GV_HANDOVER_READY;
}

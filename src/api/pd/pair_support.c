/* pair_support.c - the requests that a pair cannot serve as a whole; see pair.h. */
#include "grapevine/api/pair.h"

/*
 * Each worker has these for its own tokens only. They are packed arrays, and which rows decode
 * leaves out differs between versions of SGLang, so they are not joined. The other APIs give only
 * the last hidden state, which decode has.
 */
const char *gv_pair_find_refused(enum gv_api api, const struct gv_prompt *prompt)
{
    if (prompt->extras.routed_experts) {
        return "return_routed_experts";
    }
    if (prompt->extras.indexer_topk) {
        return "return_indexer_topk";
    }
    if (prompt->extras.hidden_states && api == GV_API_GENERATE) {
        return "return_hidden_states";
    }
    return prompt->previous.len > 0 ? "previous_response_id" : NULL;
}

/* vLLM runs its own tools itself, and sends the same kv_transfer_params with each further turn. */
static bool has_builtin_tool(struct gv_slice body)
{
    struct gv_slice tools;
    struct gv_slice tool;
    struct gv_slice type;
    if (!gv_splice_find_set(body, "tools", &tools)) {
        return false;
    }
    while (gv_splice_next(&tools, &tool)) {
        if (gv_splice_find(tool, "type", &type) && !gv_slice_is(type, "\"function\"") &&
            !gv_slice_is(type, "\"custom\"") && !gv_slice_is(type, "\"namespace\"")) {
            return true;
        }
    }
    return false;
}

/*
 * Log-probabilities of the prompt need all of it computed by the worker that answers; a chat with
 * "echo" has them, too. A stored response is at one decode worker. Without a common store, prefill
 * frees a KV cache when it has been fetched once, so it cannot serve several sequences.
 */
bool gv_pair_can_hand_over(enum gv_api api, const struct gv_prompt *prompt, struct gv_slice body,
                           bool has_store)
{
    const struct gv_prompt_extras *extras = &prompt->extras;
    if (extras->prompt_logprobs || (extras->echo && (prompt->logprobs || api == GV_API_CHAT)) ||
        prompt->previous.len > 0) {
        return false;
    }
    return has_store || (prompt->batch_size <= 1 && !prompt->several_answers && !extras->beams &&
                         !(api == GV_API_RESPONSES && has_builtin_tool(body)));
}

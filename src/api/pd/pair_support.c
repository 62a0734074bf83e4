/* pair_support.c - finds the requests that a prefill/decode pair cannot serve; see pair.h. */
#include "grapevine/api/pair.h"

/* Prefill and decode each return these outputs only for their own tokens. They cannot be merged:
 * they are packed arrays, and SGLang's versions differ in which rows decode omits. Outside
 * /generate, only the last hidden state is returned, and decode has that. */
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

/* vLLM runs built-in tools itself, and reuses the same kv_transfer_params in each further turn. */
static bool has_builtin_tool(struct gv_slice body)
{
    struct gv_slice tools;
    struct gv_slice tool;
    struct gv_slice type;
    if (!gv_splice_find_set(body, "tools", &tools)) {
        return false;
    }
    while (gv_splice_next(&tools, &tool)) {
        if (gv_splice_find(tool, "type", &type) && !gv_escape_equals(type, "\"function\"") &&
            !gv_escape_equals(type, "\"custom\"") && !gv_escape_equals(type, "\"namespace\"")) {
            return true;
        }
    }
    return false;
}

/* Log-probabilities of the prompt, which a chat with "echo" also has, require the answering worker
 * to compute the whole prompt. A previous response is stored only at a decode worker. And without a
 * shared KV store, prefill frees its cache after one fetch, so it can feed only one sequence. */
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

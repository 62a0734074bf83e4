/*
 * router_plans.c - a router reads a request, and makes its plan. See routers.h.
 */
#include "routers.h"

/* If the prompt continues the previous one of its session, it contains the answer to that. */
static void add_turn(struct routed *routed, uint64_t *chain)
{
    const struct corpus_prompt *prompt = routed->query.prompt;
    const struct corpus_prompt *asked = prompt->previous;
    struct gv_plan_leg *leg = &routed->plan.legs[0];
    corpus_chain(routed->grapevine->context.corpus, asked, chain);
    uint32_t whole = asked->full_count;
    uint64_t tokens = asked->tokens + asked->output_tokens;
    if (whole < leg->count && tokens <= prompt->tokens &&
        (whole == 0 || chain[whole - 1] == leg->chain[whole - 1])) {
        leg->asked = chain;
        leg->asked_count = asked->block_count;
        routed->plan.answered_bytes = tokens * BYTES_PER_TOKEN;
    } else if (routed->grapevine->context.corpus->grows) {
        /* An agent that has edited or cut its history still sends the answers that it has kept. */
        uint32_t kept = 0;
        while (kept < whole && kept < leg->count && chain[kept] == leg->chain[kept]) {
            kept += 1;
        }
        bool has_history = kept > routed->grapevine->context.corpus->shared_blocks;
        routed->plan.answered_bytes = has_history ? (uint64_t)kept * LAB_BLOCK_BYTES : 0;
    }
}

/* What the session's first prompt had stands before its first answer, whether a later turn has
 * kept that text or changed it. */
static uint64_t opening_bytes_of(const struct corpus_prompt *prompt)
{
    const struct corpus_prompt *first = prompt;
    while (first->previous != NULL) {
        first = first->previous;
    }
    return lab_earlier(first->tokens, prompt->tokens) * BYTES_PER_TOKEN;
}

void routers_make_plan(struct routed *routed)
{
    const struct grapevine *grapevine = routed->grapevine;
    const struct corpus_prompt *prompt = routed->query.prompt;
    bool is_raw = grapevine->context.options->has_raw_prompts;
    routed->plan = (struct gv_plan){
        .model = gv_slice_text(grapevine->models[routed->query.adapter]),
        .stream = !routed->query.is_unstreamed,
        .records = true,
        .text_bytes = prompt->tokens * BYTES_PER_TOKEN,
        .opening_bytes = is_raw ? prompt->tokens * BYTES_PER_TOKEN : opening_bytes_of(prompt),
        .leg_count = 1,
        .legs = {{.pool = GV_POOL_REGULAR, .key = key_of(routed)}}};
    routed->plan.loaded_model = gv_model_hash(routed->plan.model);
    if (!gv_policy_uses_prefix(grapevine->routers[routed->query.router].policy) ||
        prompt->block_count == 0) {
        return;
    }
    size_t asked_count = prompt->previous != NULL ? prompt->previous->block_count : 0;
    void *items = routed->chains;
    GV_ASSERT(grow_array(&items, &routed->chains_capacity, prompt->block_count + asked_count,
                         sizeof *routed->chains));
    routed->chains = items;
    corpus_chain(grapevine->context.corpus, prompt, routed->chains);
    routed->plan.legs[0].chain = routed->chains;
    routed->plan.legs[0].count = prompt->block_count;
    if (prompt->previous != NULL && !is_raw) {
        add_turn(routed, routed->chains + prompt->block_count);
    }
    routers_identify(routed);
}

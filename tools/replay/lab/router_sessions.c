/*
 * router_sessions.c - a router finds the session of a request, with
 * grapevine/routing/sessions/sessions.h as the proxy does. See routers.h.
 *
 * A corpus has no text, so the hashes of an outline are made up here. They are equal where those of
 * a text would be.
 */
#include "grapevine/routing/sessions/sessions.h"
#include "routers.h"
#include <stdlib.h>

/* What a request has of an earlier prompt. */
struct overlap {
    uint32_t blocks; /* the whole ones that it begins with */
    uint64_t end;    /* that prompt's last fingerprint; 0: the request does not extend it */
};

/* In a closed loop, a prompt also follows the last one of the client's session before. */
static const struct corpus_prompt *turn_before(const struct corpus_prompt *prompt)
{
    const struct corpus_prompt *before = prompt->previous;
    return before != NULL && before->session == prompt->session ? before : NULL;
}

static struct overlap overlap_of(const struct routed *routed, const struct corpus_prompt *earlier)
{
    const struct gv_plan_leg *leg = &routed->plan.legs[0];
    struct overlap overlap = {.blocks = 0};
    if (earlier->block_count == 0) {
        return overlap;
    }
    uint64_t *chain = gv_mem_resize(GV_MEM_GENERAL, NULL, earlier->block_count * sizeof *chain);
    GV_ASSERT(chain != NULL);
    corpus_chain(routed->grapevine->context.corpus, earlier, chain);
    overlap.blocks = (uint32_t)lab_earlier(earlier->full_count, leg->count);
    while (overlap.blocks > 0 && chain[overlap.blocks - 1] != leg->chain[overlap.blocks - 1]) {
        overlap.blocks -= 1;
    }
    if (overlap.blocks == earlier->full_count && earlier->tokens <= routed->query.prompt->tokens) {
        overlap.end = chain[earlier->block_count - 1];
    }
    gv_mem_free(GV_MEM_GENERAL, chain);
    return overlap;
}

/* A corpus has the fingerprint of a partial block only where a prompt ends. */
static uint32_t end_at(const void *owner, const struct gv_plan_leg *leg, uint32_t bytes)
{
    const struct routed *routed = owner;
    if (bytes % LAB_BLOCK_BYTES == 0 && bytes / LAB_BLOCK_BYTES <= leg->count) {
        return (uint32_t)leg->chain[bytes / LAB_BLOCK_BYTES - 1];
    }
    const struct corpus_prompt *earlier = turn_before(routed->query.prompt);
    while (earlier != NULL && earlier->tokens * BYTES_PER_TOKEN != bytes) {
        earlier = turn_before(earlier);
    }
    return earlier != NULL ? (uint32_t)overlap_of(routed, earlier).end : 0;
}

static uint32_t hash_of(const struct corpus_prompt *prompt, uint64_t turn)
{
    return (uint32_t)gv_fingerprint_rendezvous(prompt->session, gv_slice_of(&turn, sizeof turn));
}

/* A trace says where a prompt departs from the one before, but not what follows. So this is
 * assumed: a prompt that has not become shorter keeps its opening, and the last message of the one
 * before unless it departs within that message. A shorter one keeps no message behind its
 * departure. No client sends a session header. */
static struct gv_outline outline_of(const struct routed *routed)
{
    const struct corpus_prompt *prompt = routed->query.prompt;
    const struct corpus_prompt *previous = turn_before(prompt);
    const struct corpus_prompt *first = prompt;
    uint32_t turn = 0;
    for (; turn_before(first) != NULL; first = turn_before(first)) {
        turn += 1;
    }
    struct gv_outline outline = {.last = hash_of(prompt, turn),
                                 .end = (uint32_t)routed->chains[prompt->block_count - 1]};
    if (routed->grapevine->context.options->has_raw_prompts) {
        return outline;
    }
    outline.position = hash_of(prompt, 0) * GV_OUTLINE_POSITIONS + turn;
    if (previous == NULL) {
        return outline;
    }
    struct overlap kept = overlap_of(routed, previous);
    bool is_shorter = prompt->tokens < previous->tokens;
    bool departs_earlier = turn == 1 || kept.blocks < previous->previous->full_count;
    outline.history_bytes =
        (uint32_t)lab_earlier(previous->tokens, prompt->tokens) * BYTES_PER_TOKEN;
    outline.history_fingerprint = kept.end;
    outline.history_end = (uint32_t)kept.end;
    if (kept.end != 0 || (!is_shorter && departs_earlier)) {
        outline.previous = hash_of(prompt, turn - 1);
    }
    if (is_shorter && kept.blocks < first->full_count) {
        outline.position = outline.last * GV_OUTLINE_POSITIONS;
    }
    return outline;
}

void routers_identify(struct routed *routed)
{
    const struct router_node *router = &routed->grapevine->routers[routed->query.router];
    struct gv_plan *plan = &routed->plan;
    const struct gv_plan_leg *leg = &plan->legs[0];
    const struct gv_session_query query = {.legs = &leg,
                                           .leg_count = 1,
                                           .text_bytes = (uint32_t)plan->text_bytes,
                                           .end_at = end_at,
                                           .owner = routed};
    plan->legs[0].outline = outline_of(routed);
    plan->session = gv_sessions_identify(gv_tries_sessions(router->placement.tries), &query);
}

/* ---- the truth ---- */

struct judged_turn {
    uint64_t session; /* the true one */
    uint32_t id;      /* as its router has found it */
    uint32_t order;   /* in which the turns were sent */
    bool is_taken;    /* another session had the id first */
};

void routers_note_session(const struct routed *routed)
{
    struct grapevine *grapevine = routed->grapevine;
    if (routed->plan.session.id == 0) {
        return;
    }
    void *items = grapevine->turns;
    uint32_t order = grapevine->turn_count++;
    GV_ASSERT(
        grow_array(&items, &grapevine->turn_capacity, (size_t)order + 1, sizeof *grapevine->turns));
    grapevine->turns = items;
    grapevine->turns[order] = (struct judged_turn){
        .session = routed->query.prompt->session, .id = routed->plan.session.id, .order = order};
}

static int compare(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int by_id(const void *left, const void *right)
{
    const struct judged_turn *a = left;
    const struct judged_turn *b = right;
    return a->id != b->id ? compare(a->id, b->id) : compare(a->order, b->order);
}

static int by_session(const void *left, const void *right)
{
    const struct judged_turn *a = left;
    const struct judged_turn *b = right;
    return a->session != b->session ? compare(a->session, b->session) : compare(a->order, b->order);
}

double routers_judge_sessions(const struct grapevine *grapevine)
{
    struct judged_turn *turns = grapevine->turns;
    uint32_t count = grapevine->turn_count;
    uint32_t right = 0;
    if (count == 0) {
        return 0;
    }
    qsort(turns, count, sizeof *turns, by_id);
    for (uint32_t i = 0, first = 0; i < count; i++) {
        first = turns[i].id == turns[first].id ? first : i;
        turns[i].is_taken = turns[i].session != turns[first].session;
    }
    qsort(turns, count, sizeof *turns, by_session);
    for (uint32_t i = 0; i < count; i++) {
        bool is_first = i == 0 || turns[i].session != turns[i - 1].session;
        right += !turns[i].is_taken && (is_first || turns[i].id == turns[i - 1].id);
    }
    return (double)right / count;
}

/*
 * learning.c - what an answer tells of its worker; see placement.h.
 *
 * The number of cached tokens that engines report is compared with the part of the prompt that the
 * worker was given longest ago, because that is evicted first. An answer is evidence of the size
 * only if nothing else explains it:
 *
 * - A hit has nearly all of that part, and a miss nearly nothing. The part must be long enough to
 *   tell these apart, although prompts begin alike, engines cache whole pages, and only bytes are
 *   known of where it lies.
 * - A miss counts only if the engine would have had the part but for eviction: see is_expected().
 */
#include "grapevine/routing/placement.h"

#include <math.h>

#define PART_TOKENS_MIN   64.0
#define ASKING_TOKENS     4.0
#define HEADER_TOKENS_MAX 128.0 /* that a template puts before the first message */
#define NEARLY_ALL        0.75
/* A page of an engine that does not tell it, and the least step between recurrent states. */
#define PAGE_TOKENS_USUAL 64u
/* Even an engine that reports no capacity is taken to hold so many tokens, if it caches at all. */
#define SMALL_CACHE_TOKENS 2048.0

uint64_t gv_placement_predicted(const struct gv_placement *placement, const struct gv_plan *plan,
                                const struct gv_reservation *reservation, uint64_t prompt_tokens)
{
    const struct gv_decision *decision = &reservation->decision;
    double bytes = (double)decision->held_bytes;
    if (prompt_tokens == 0 || plan->text_bytes == 0) {
        return (uint64_t)(bytes /
                          gv_load_belief(placement->load, decision->worker).bytes_per_token);
    }
    uint64_t tokens = (uint64_t)(bytes * (double)prompt_tokens / (double)plan->text_bytes);
    /* Engines cache whole blocks. A match that ends with a block of the trie is rounded already. */
    uint32_t block_tokens =
        gv_engine_cache_told(gv_load_cache(placement->load, decision->worker)).block_tokens;
    bool is_rounded = decision->held_bytes % placement->block_bytes == 0;
    return is_rounded || block_tokens == 0 ? tokens : tokens - tokens % block_tokens;
}

/* ---- the cache ---- */

enum finding {
    FOUND_UNCLEAR = 0,
    FOUND_HIT,
    FOUND_MISS
};

/* One answer, and where the recalled part lies in it. Positions are in tokens, and estimated. */
struct lesson {
    const struct gv_placement *placement; /* borrowed, as the next three */
    const struct gv_plan *plan;
    const struct gv_reservation *reservation;
    struct gv_engine_cache *cache;
    struct gv_cache_told told;
    uint64_t capacity; /* blocks */
    uint64_t queued;   /* blocks that waited at the engine */
    double prompt, cached;
    double block; /* of the tries */
    double from, upto;
};

/* Bytes that a template drops make all positions seem nearer, so that a shared system prompt alone
 * could pass for the part behind it. Is more cached than it has at the usual bytes per token? */
static bool exceeds_beginning(const struct lesson *lesson)
{
    double block = lesson->placement->block_bytes / GV_LOAD_BYTES_PER_TOKEN;
    double from = lesson->reservation->recall.from * block;
    return lesson->plan->answered_bytes == 0 || from <= lesson->from + block ||
           lesson->cached >= from + block + HEADER_TOKENS_MAX;
}

static enum finding find(const struct lesson *lesson)
{
    uint32_t page = lesson->told.block_tokens;
    bool is_exact = page > 0 && lesson->told.has_full_attention;
    page = is_exact || page > PAGE_TOKENS_USUAL ? page : PAGE_TOKENS_USUAL;
    /* Other prompts may share all but a byte of the first block. The last page is not cached. */
    double begin = lesson->from + lesson->block;
    double end = lesson->upto - page;
    if (lesson->cached <= 0 && end >= PART_TOKENS_MIN) {
        return FOUND_MISS;
    }
    /* Bytes per token vary within a prompt, so a position is less sure the farther it is from both
     * ends. */
    double doubt = fmin(lesson->from, lesson->prompt - lesson->upto);
    if (end - begin < fmax(PART_TOKENS_MIN, doubt)) {
        return FOUND_UNCLEAR;
    }
    double share = (lesson->cached - begin) / (end - begin);
    if (share <= 1 - NEARLY_ALL) {
        return FOUND_MISS;
    }
    return share >= NEARLY_ALL && exceeds_beginning(lesson) ? FOUND_HIT : FOUND_UNCLEAR;
}

/* Is the recalled part the end of the prompt that the last answer in this one was made for? Only a
 * miss is worth the lookup that makes sure. */
static bool is_next_turn(const struct lesson *lesson, enum finding finding)
{
    const struct gv_plan_leg *leg = &lesson->plan->legs[lesson->reservation->leg];
    uint32_t upto = lesson->reservation->recall.upto;
    struct gv_tries_recall asked;
    if (leg->asked_count == 0 || (upto != leg->asked_count && upto + 1 != leg->asked_count)) {
        return false;
    }
    return finding == FOUND_HIT ||
           (gv_tries_recall(lesson->placement->tries, leg->key, leg->asked, leg->asked_count,
                            lesson->reservation->decision.worker, &asked) &&
            asked.upto == leg->asked_count);
}

/*
 * Would the engine have had the recalled part, had it evicted nothing? Every engine resumes a
 * prompt that it was given as a whole, if the template renders it as before. In the middle of one,
 * only an engine with full attention does, and only if there are no answers that a template may
 * render in two ways. A prompt whose answer is not known may still have been waiting in the queue.
 * With several ranks behind one worker, the request may have gone to another.
 */
static bool is_expected(const struct lesson *lesson, enum finding finding)
{
    const struct gv_plan *plan = lesson->plan;
    const struct gv_reservation *reservation = lesson->reservation;
    if (lesson->told.rank_count > 1 || plan->skips_cache) {
        return false;
    }
    if (plan->answered_bytes > 0 && reservation->recall.upto < plan->legs[reservation->leg].count) {
        return !plan->ends_round && is_next_turn(lesson, finding);
    }
    bool is_whole = reservation->recall.upto == plan->legs[reservation->leg].count;
    bool may_wait = reservation->recall.newer < lesson->queued;
    return (is_whole || lesson->told.has_full_attention) && !may_wait;
}

/* Without full attention a prompt resumes at the last page that ends in the one before it. That
 * fails if the page ends in the few tokens that asked for an answer, and the template drops them.
 */
static double stray_share(const struct lesson *lesson)
{
    double page = lesson->told.block_tokens > 0 ? lesson->told.block_tokens : PAGE_TOKENS_USUAL;
    bool is_safe = lesson->told.has_full_attention || lesson->plan->answered_bytes == 0;
    return is_safe ? 0 : fmin(ASKING_TOKENS / page, 1);
}

/*
 * Count what the request has added to the cache. What was there already takes room for longer, by
 * the share of its lifetime that had passed. A part that the engine lacked counts as if it had been
 * there: the result must not depend on the size, and some engines store no second copy.
 */
static void note_fill(const struct lesson *lesson, enum finding finding, uint64_t output_tokens)
{
    const struct gv_tries_recall *recall = &lesson->reservation->recall;
    const struct gv_plan *plan = lesson->plan;
    double known = lesson->upto;
    double surplus = lesson->cached - known;
    /* The engine has the last answer, too, and lacks what a template has changed. */
    bool is_turn =
        plan->answered_bytes > 0 && recall->upto > 0 && (finding != FOUND_MISS || plan->ends_round);
    /* It has what all prompts begin with. More than that would be a forgotten prompt. */
    bool is_beginning = surplus > 0 && surplus <= fmax(lesson->block, (lesson->prompt - known) / 2);
    known = is_turn || is_beginning ? lesson->cached : known;
    double depth = (double)recall->newer + (double)recall->beside / 2;
    double passed = fmin(depth / (double)lesson->capacity, 1);
    double blocks = plan->legs[lesson->reservation->leg].count - recall->upto +
                    passed * (recall->upto - recall->from);
    double page = fmax(lesson->told.block_tokens, 1);
    double stored = floor((lesson->prompt + (double)output_tokens) / page) * page;
    known = floor(known / page) * page;
    double tokens = stored - known + passed * fmax(known - lesson->from, 0);
    gv_engine_cache_note_fill(
        lesson->cache,
        (struct gv_cache_fill){.bytes = (uint64_t)(blocks * lesson->placement->block_bytes),
                               .tokens = (uint64_t)tokens + 1});
}

/* An engine that has nothing of a recent prompt may cache nothing at all. */
static void note_barren(const struct lesson *lesson, const struct gv_load_belief *belief,
                        uint64_t depth)
{
    double told = (double)lesson->capacity * GV_TRUST_FULL / fmax(belief->trust_permille, 1);
    double own = lesson->reservation->recall.upto;
    double recent = belief->is_unsized ? fmax(SMALL_CACHE_TOKENS / lesson->block, own) : told / 2;
    if (lesson->cached <= 0 && (double)depth <= recent) {
        gv_engine_cache_note_caching(lesson->cache, false);
    }
}

/* Returns how many prompts have shown that the cache was emptied; 0: they have not. */
static uint32_t note_finding(const struct lesson *lesson, enum finding finding)
{
    const struct gv_placement *placement = lesson->placement;
    const struct gv_reservation *reservation = lesson->reservation;
    const struct gv_tries_recall *recall = &reservation->recall;
    const struct gv_plan_leg *leg = &lesson->plan->legs[reservation->leg];
    uint32_t worker = reservation->decision.worker;
    struct gv_load_belief belief = gv_load_belief(placement->load, worker);
    struct gv_watch *watch = gv_load_watch(placement->load, worker);
    double own = recall->upto - recall->from;
    double share = (lesson->cached - lesson->from) / (lesson->upto - lesson->from);
    /* A miss had no room for the first quarter of the part. */
    uint64_t found = (uint64_t)ceil(own * (finding == FOUND_HIT ? fmin(share, 1) : 1 - NEARLY_ALL));
    struct gv_watch_seen seen = {.prompt = leg->chain[leg->count - 1],
                                 .depth = recall->newer + recall->beside + found,
                                 .capacity = lesson->capacity,
                                 .stray_share = stray_share(lesson),
                                 .sent_at = gv_stamp_from_wall_ms(reservation->wall_ms),
                                 .given_at = recall->stamp,
                                 .given_by = recall->used_by,
                                 .emptied_at = gv_tries_emptied_at(placement->tries, worker),
                                 .is_reported = !belief.is_unsized,
                                 .is_expected = is_expected(lesson, finding)};
    if (finding == FOUND_HIT) {
        /* A hit proves only the least depth that it may have: prompts of the same second may be
         * older, and those that waited may have been refused since. */
        uint64_t computed = recall->newer > lesson->queued ? recall->newer - lesson->queued : 0;
        seen.depth = computed + found;
        gv_engine_cache_note_hit(lesson->cache, seen.depth);
        gv_watch_hit(watch, lesson->cache, &seen);
        return 0;
    }
    /* Requests that ran or waited there may have evicted it, and be older by their stamps. */
    bool was_crowded = belief.memory_bytes > 0 && (double)reservation->beside_kv_bytes >
                                                      NEARLY_ALL * (double)belief.memory_bytes;
    if (recall->stamp <= seen.emptied_at || !seen.is_expected || was_crowded) {
        return 0;
    }
    note_barren(lesson, &belief, seen.depth);
    if (belief.events == GV_EVENTS_DECISIVE) { /* they would have said that it was emptied */
        gv_engine_cache_note_miss(lesson->cache, seen.depth);
        return 0;
    }
    return gv_watch_miss(watch, lesson->cache, &seen);
}

static struct lesson lesson_of(const struct gv_placement *placement, const struct gv_plan *plan,
                               const struct gv_reservation *reservation,
                               const struct gv_placement_answer *answer)
{
    uint32_t worker = reservation->decision.worker;
    uint64_t capacity = gv_tries_worker_capacity(placement->tries, worker);
    struct lesson lesson = {.placement = placement,
                            .plan = plan,
                            .reservation = reservation,
                            .cache = gv_load_cache(placement->load, worker),
                            .capacity = capacity > 0 ? capacity : 1,
                            .queued = reservation->decision.queued_bytes / placement->block_bytes,
                            .prompt = (double)answer->prompt_tokens,
                            .cached = (double)answer->cached_tokens};
    lesson.told = gv_engine_cache_told(lesson.cache);
    lesson.block = placement->block_bytes * lesson.prompt / (double)plan->text_bytes;
    lesson.from = fmin(reservation->recall.from * lesson.block, lesson.prompt);
    lesson.upto = fmin(reservation->recall.upto * lesson.block, lesson.prompt);
    return lesson;
}

/* Can these be the counts of the prompt? They are the engine's words, and go into sums. */
static bool is_plausible(const struct gv_placement_answer *answer)
{
    return answer->cached_tokens <= answer->prompt_tokens && answer->prompt_tokens <= UINT32_MAX &&
           answer->output_tokens <= UINT32_MAX;
}

static uint32_t learn_cache(const struct gv_placement *placement, const struct gv_plan *plan,
                            const struct gv_reservation *reservation,
                            const struct gv_placement_answer *answer)
{
    uint32_t worker = reservation->decision.worker;
    if (answer->prompt_tokens == 0 || plan->text_bytes == 0) {
        return 0;
    }
    gv_load_note_prompt(placement->load, worker, plan->text_bytes, answer->prompt_tokens);
    if (!gv_load_reports(placement->load, worker, plan->kind, answer->has_cached)) {
        return 0;
    }
    if (reservation->is_checkable) {
        gv_load_note_prediction(
            placement->load, worker,
            gv_placement_predicted(placement, plan, reservation, answer->prompt_tokens),
            answer->cached_tokens);
    }
    if (!reservation->recorded.is_in_trie || !is_plausible(answer)) {
        return 0;
    }
    struct lesson lesson = lesson_of(placement, plan, reservation, answer);
    enum finding finding = reservation->recall.upto > 0 ? find(&lesson) : FOUND_UNCLEAR;
    if (answer->cached_tokens > 0) {
        gv_engine_cache_note_caching(lesson.cache, true);
    }
    note_fill(&lesson, finding, plan->leg_count == 1 ? answer->output_tokens : 0);
    uint32_t count = finding != FOUND_UNCLEAR ? note_finding(&lesson, finding) : 0;
    if (count > 0) {
        struct gv_operation operation;
        gv_tries_forget(placement->tries, "*", worker, GV_WATERMARK_RESTARTED, reservation->wall_ms,
                        &operation);
        placement->publish(placement->owner, &operation);
    }
    return count;
}

/* ---- the speed ---- */

/* Bytes of the prompt that were cached: as the engine reported, or else all that it may have had,
 * because a hit that is taken for a prefill would make the engine seem far too fast. */
static uint64_t cached_bytes(const struct gv_plan *plan, uint64_t given_bytes,
                             const struct gv_placement_answer *answer)
{
    if (answer->has_cached && answer->prompt_tokens > 0 && is_plausible(answer)) {
        return plan->text_bytes * answer->cached_tokens / answer->prompt_tokens;
    }
    return given_bytes < plan->text_bytes ? given_bytes : plan->text_bytes;
}

/* A prompt begins in the nearest tier, so what was not cached is missing from the farthest. */
static void divide_by_tier(struct gv_load_served *served, const struct gv_decision *decision,
                           uint64_t cached)
{
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        served->tier_bytes[i] = decision->tier_bytes[i] < cached ? decision->tier_bytes[i] : cached;
        cached -= served->tier_bytes[i];
    }
}

/* Prefill shows how fast an engine computes a prompt, decode (if it streams) how fast it generates
 * tokens. */
static void learn_speed(const struct gv_placement *placement, const struct gv_plan *plan,
                        const struct gv_reservation *reservation,
                        const struct gv_placement_answer *answer)
{
    const struct gv_decision *decision = &reservation->decision;
    bool computes = reservation->leg == 0;
    bool generates = reservation->leg + 1 == plan->leg_count;
    if (!answer->is_timed || (!computes && !plan->stream)) {
        return;
    }
    struct gv_load_served served = {
        .load = decision->load,
        .queued_bytes = decision->queued_bytes,
        .backlog_ms = reservation->backlog_ms,
        .is_stream = plan->leg_count == 2 || plan->stream,
        .first_us = answer->first_us,
        .total_us = answer->total_us,
        .tokens = generates ? answer->output_tokens : 0,
    };
    if (computes) {
        uint64_t given = (uint64_t)reservation->recall.upto * placement->block_bytes;
        given = given > plan->answered_bytes ? given : plan->answered_bytes;
        uint64_t cached =
            cached_bytes(plan, given > decision->held_bytes ? given : decision->held_bytes, answer);
        served.missing_bytes = plan->text_bytes - cached;
        divide_by_tier(&served, decision, cached);
    }
    gv_load_note_served(placement->load, decision->worker, &served);
}

uint32_t gv_placement_learn(const struct gv_placement *placement, const struct gv_plan *plan,
                            const struct gv_reservation *reservation,
                            const struct gv_placement_answer *answer)
{
    if (!plan->records || plan->batch_size > 0) {
        return 0;
    }
    uint32_t lost_count =
        reservation->leg == 0 ? learn_cache(placement, plan, reservation, answer) : 0;
    learn_speed(placement, plan, reservation, answer);
    return lost_count;
}

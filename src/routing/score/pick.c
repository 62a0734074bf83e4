/* pick.c - scores a shortlist of the candidates, and picks the lowest. Nearly equal scores are
 * decided by a hash, so nodes with the same tries and loads pick alike. */
#include "routing/score/scoring.h"

/* Workers that only decode differ in nothing but their loads, which arrive late from other nodes.
 * So their scores count as equal within this many times the usual tolerance. */
#define DECODE_TOLERANCE 5.0

struct shortlist {
    uint32_t *candidates;
    uint32_t count;
};

static double score(const struct gv_scoring *scoring, uint32_t candidate, double eviction_risk)
{
    const struct gv_policy_facts *facts = scoring->facts;
    struct gv_offer offer = gv_scoring_offer(scoring, candidate);
    offer.eviction_risk = eviction_risk;
    facts->score[candidate] = gv_score(
        &scoring->job, &offer, candidate < facts->listed_count ? &facts->listed[candidate] : NULL);
    return facts->score[candidate];
}

/* Does the adapter or model cost less at candidate `a` than at `b`, whatever their loads are? */
static bool suits_model_better(const struct gv_scoring *scoring, uint32_t a, uint32_t b)
{
    const struct gv_residency *copies = scoring->facts->residency;
    if (copies != NULL && copies[b].state == GV_RESIDENT_NOW) {
        return a != b && &copies[a] == scoring->job.main_copy &&
               isfinite(scoring->job.evicted_age_ms);
    }
    return copies != NULL && copies[a].state < copies[b].state;
}

/*
 * The loads of other nodes arrive late, and a large fleet gets many requests in that time. If all
 * nodes took the best worker, they would queue there. So a prompt chooses from a sample that its
 * hash selects (Mitzenmacher, "How useful is old information?", 2000), and from the workers that
 * hold more of it than the best of the sample, or have its adapter. If the whole sample is busier
 * than the mean, all workers stay on the list.
 */
static void keep_sample(const struct gv_scoring *scoring, struct shortlist *list, uint64_t seed)
{
    const struct gv_policy_facts *facts = scoring->facts;
    uint32_t step = list->count / GV_SAMPLE_WORKERS;
    if (step < 2) {
        return;
    }
    uint32_t next = (uint32_t)((seed >> 1) % step);
    uint32_t best = list->candidates[next];
    bool is_busier = true;
    for (uint32_t i = next; i < list->count; i += step) {
        uint32_t candidate = list->candidates[i];
        double own = score(scoring, candidate, 0);
        best = own < facts->score[best] ? candidate : best;
        is_busier = is_busier && facts->load[candidate] > scoring->job.mean_load + 1;
    }
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        uint32_t candidate = list->candidates[i];
        if (i == next || is_busier || facts->held_bytes[candidate] > facts->held_bytes[best] ||
            suits_model_better(scoring, candidate, best) ||
            (facts->has_stores && facts->stored_bytes[candidate] > facts->stored_bytes[best]) ||
            (candidate == facts->ghost.place && facts->ghost.depth > 0)) {
            list->candidates[kept++] = candidate;
        }
        next += i == next ? step : 0;
    }
    list->count = kept;
}

/* Score the list, and return its lowest. The risk of an eviction falls with the age of the entries,
 * unless a half-empty cache could avoid it. A session with a home leaves a full cache by a move. */
static uint32_t score_list(const struct gv_scoring *scoring, struct shortlist list)
{
    const struct gv_cost_job *job = &scoring->job;
    const struct gv_policy_facts *facts = scoring->facts;
    uint32_t *workers = facts->scratch[1];
    uint32_t *ages_s = facts->scratch[2];
    uint32_t depth = 0;
    for (uint32_t i = 0; i < list.count; i++) {
        uint32_t candidate = list.candidates[i];
        depth = facts->depth[candidate] > depth ? facts->depth[candidate] : depth;
        workers[i] = facts->index[candidate];
        ages_s[i] = GV_TRIES_NO_EVICTION;
    }
    bool is_avoidable =
        job->home == NULL && !job->only_decodes &&
        gv_tries_eviction_ages(job->policy->tries, job->request->key, job->request->count - depth,
                               workers, list.count, ages_s);
    uint32_t youngest_s = GV_TRIES_NO_EVICTION;
    for (uint32_t i = 0; i < list.count; i++) {
        youngest_s = ages_s[i] < youngest_s ? ages_s[i] : youngest_s;
    }
    uint32_t lowest = list.candidates[0];
    for (uint32_t i = 0; i < list.count; i++) {
        double risk = is_avoidable ? 1 : (youngest_s + 1.0) / (ages_s[i] + 1.0);
        double own =
            score(scoring, list.candidates[i], ages_s[i] != GV_TRIES_NO_EVICTION ? risk : 0);
        lowest = own < facts->score[lowest] ? list.candidates[i] : lowest;
    }
    return lowest;
}

uint32_t gv_scoring_pick(const struct gv_scoring *scoring)
{
    const struct gv_policy_request *request = scoring->job.request;
    const struct gv_policy_facts *facts = scoring->facts;
    struct gv_best best = gv_best_of(request, gv_policy_seed(request, facts));
    struct shortlist list = {.candidates = facts->scratch[0]};
    for (uint32_t i = 0; i < facts->listed_count; i++) {
        (void)score(scoring, i, 0); /* `explain` also shows those that are not on the shortlist */
    }
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        list.candidates[list.count] = i;
        list.count += !facts->is_full[i];
    }
    keep_sample(scoring, &list, best.seed);
    uint32_t lowest = score_list(scoring, list);
    bool only_decodes = scoring->job.only_decodes;
    /* Scores count as equal within what one more sequence in the batch adds to a response. */
    const struct gv_service_time *service = facts->service[lowest];
    double limit = facts->score[lowest] + service->crowd_ms * service->answer_tokens *
                                              (only_decodes ? DECODE_TOLERANCE : 1);
    /* Loads are estimates but cached prefixes are known, so one that holds less is no equal. */
    for (uint32_t i = 0; i < list.count; i++) {
        uint32_t candidate = list.candidates[i];
        if (facts->score[candidate] <= limit && !suits_model_better(scoring, lowest, candidate) &&
            (only_decodes || facts->held_bytes[candidate] >= facts->held_bytes[lowest])) {
            gv_best_consider(&best, candidate, 0, 0);
        }
    }
    return best.candidate;
}

/* causes.c - see causes.h. */
#include "run.h"

/* ---- the truth ---- */

static uint64_t cached_at(const struct lab_engine *engine, const struct corpus_prompt *prompt)
{
    uint64_t device = lab_engine_cached(engine, prompt);
    uint64_t host = lab_cache_find(&engine->host, prompt);
    return device > host ? device : host;
}

static uint64_t most_cached(const struct lab *lab, const struct corpus_prompt *prompt,
                            const struct lab_engine *but)
{
    uint64_t most = 0;
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        for (uint32_t at = 0; lab->sums[i].up && at < lab_rank_count(&lab->engines[i]); at++) {
            const struct lab_engine *rank = lab_rank_at(&lab->engines[i], at);
            uint64_t tokens = rank != but ? cached_at(rank, prompt) : 0;
            most = tokens > most ? tokens : most;
        }
    }
    return most;
}

static uint32_t *computed_of(struct lab_computed *computed, uint32_t segment)
{
    void *items = computed->blocks;
    GV_ASSERT(grow_array(&items, &computed->capacity, (size_t)segment + 1, sizeof(uint32_t)));
    computed->blocks = items;
    while (computed->count <= segment) {
        computed->blocks[computed->count++] = 0;
    }
    return &computed->blocks[segment];
}

static uint64_t ever_computed(struct lab *lab, const struct corpus_prompt *prompt)
{
    uint64_t blocks = 0;
    for (uint32_t i = 0; i < prompt->path_count; i++) {
        uint32_t segment = lab->corpus->paths[prompt->path + i];
        uint32_t count = *computed_of(&lab->computed, segment);
        blocks += count;
        if (count < lab->corpus->segments[segment].count) {
            break;
        }
    }
    return lab_earlier(blocks, prompt->full_count) * LAB_BLOCK_TOKENS;
}

static void note_computed(struct lab *lab, const struct corpus_prompt *prompt)
{
    uint32_t left = prompt->whole_count;
    for (uint32_t i = 0; i < prompt->whole_path_count; i++) {
        uint32_t segment = lab->corpus->paths[prompt->path + i];
        uint32_t count = (uint32_t)lab_earlier(left, lab->corpus->segments[segment].count);
        uint32_t *known = computed_of(&lab->computed, segment);
        *known = count > *known ? count : *known;
        left -= count;
    }
}

void causes_on_arrival(struct lab *lab, struct flight *flight)
{
    const struct corpus_prompt *prompt = flight->job.prompt;
    if (!lab->options->judges_causes) {
        return;
    }
    flight->whereabouts = (struct lab_whereabouts){.on_arrival = most_cached(lab, prompt, NULL),
                                                   .ever = ever_computed(lab, prompt)};
    if (prompt->previous != NULL) {
        uint64_t tokens = (uint64_t)prompt->previous->full_count * LAB_BLOCK_TOKENS;
        flight->whereabouts.resent = ever_computed(lab, prompt->previous) == tokens ? tokens : 0;
    }
}

void causes_on_submit(struct lab *lab, struct flight *flight)
{
    const struct corpus_prompt *prompt = flight->job.prompt;
    if (lab->options->judges_causes) {
        uint32_t named = flight->job.named_rank;
        const struct lab_engine *rank =
            lab_rank_at(&lab->engines[flight->engine], named > 0 ? named - 1 : 0);
        flight->whereabouts.elsewhere = most_cached(lab, prompt, rank);
        if (flight->turn.is_stray) {
            flight->whereabouts.stray = cached_at(rank, prompt);
        }
    }
}

static void find_truth(const struct flight *flight, uint64_t truth[GV_PREFILL_CAUSE_COUNT])
{
    const struct lab_whereabouts *where = &flight->whereabouts;
    bool has_waited = flight->sent_us > flight->arrived_us;
    const struct {
        uint64_t end;
        enum gv_prefill_cause cause;
    } stretches[] = {{where->stray, GV_PREFILL_UNEXPLAINED},
                     {has_waited ? where->on_arrival : 0, GV_PREFILL_SUSPENSION},
                     {where->elsewhere, GV_PREFILL_LOAD},
                     {where->ever, GV_PREFILL_EVICTED},
                     {where->resent, GV_PREFILL_CHANGED_MESSAGE},
                     {UINT64_MAX, GV_PREFILL_NEW}};
    uint64_t at = flight->job.work.cached_tokens;
    for (size_t i = 0; i < sizeof stretches / sizeof stretches[0]; i++) {
        uint64_t end = lab_earlier(stretches[i].end, flight->job.work.prompt_tokens);
        if (end > at) {
            truth[stretches[i].cause] = end - at;
            at = end;
        }
    }
}

void causes_on_end(struct lab *lab, const struct flight *flight, const struct gv_attribution *said)
{
    struct lab_causes *causes = &lab->result->causes;
    uint64_t truth[GV_PREFILL_CAUSE_COUNT] = {0};
    if (!lab->options->judges_causes) {
        return;
    }
    note_computed(lab, flight->job.prompt);
    if (lab->now_us < lab->counts_from_us) {
        return;
    }
    find_truth(flight, truth);
    causes->prompt += flight->job.work.prompt_tokens;
    for (uint32_t i = 0; i < GV_PREFILL_CAUSE_COUNT; i++) {
        causes->said[i] += said->tokens[i];
        causes->truth[i] += truth[i];
        causes->computed += truth[i];
        causes->right += lab_earlier(said->tokens[i], truth[i]);
    }
    for (uint32_t i = 0; i < GV_LARGER_CACHES; i++) {
        causes->avoidable[i] += said->avoidable_tokens[i];
    }
}

/* ---- the result ---- */

double causes_right_share(const struct lab_causes *causes)
{
    return (double)causes->right / fmax((double)causes->computed, 1);
}

double causes_predicted_hits(const struct lab_causes *causes, uint32_t which)
{
    uint64_t cached = causes->prompt + causes->avoidable[which];
    for (uint32_t i = 0; i < GV_PREFILL_CAUSE_COUNT; i++) {
        cached -= causes->said[i];
    }
    return (double)cached / fmax((double)causes->prompt, 1);
}

json_t *causes_json(const struct lab_causes *causes)
{
    json_t *shares = json_object();
    json_t *hits = json_object();
    double computed = fmax((double)causes->computed, 1);
    for (enum gv_prefill_cause i = 0; i < GV_PREFILL_CAUSE_COUNT; i++) {
        if (causes->said[i] + causes->truth[i] > 0) {
            json_object_set_new(shares, gv_prefill_cause_name(i),
                                json_pack("{s:f,s:f}", "said", (double)causes->said[i] / computed,
                                          "true", (double)causes->truth[i] / computed));
        }
    }
    for (uint32_t i = 0; i < GV_LARGER_CACHES; i++) {
        json_object_set_new(hits, gv_larger_caches[i].name,
                            json_real(causes_predicted_hits(causes, i)));
    }
    return json_pack("{s:f,s:o,s:o}", "right", causes_right_share(causes), "shares", shares,
                     "hits_with_memory", hits);
}

/* prefill_sums.c - see prefill_sums.h. */
#include "admin/prefill/prefill_sums.h"

#include "grapevine/diagnosis/prefill.h"

static double tokens_of(const struct gv_prefill_sums *sums, enum gv_prefill_cause cause)
{
    const double *tokens = &sums->of[GV_PREFILL_SUM_TOKENS];
    double partial = fmin(sums->of[GV_PREFILL_SUM_PARTIAL], tokens[GV_PREFILL_NEW]);
    if (cause == GV_PREFILL_PARTIAL_BLOCK) {
        return partial;
    }
    return tokens[cause] - (cause == GV_PREFILL_NEW ? partial : 0);
}

static double total(const double *values, uint32_t count)
{
    double sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        sum += values[i];
    }
    return sum;
}

double gv_prefill_computed(const struct gv_prefill_sums *sums)
{
    return total(&sums->of[GV_PREFILL_SUM_TOKENS], GV_PREFILL_PARTIAL_BLOCK);
}

static double prompt_of(const struct gv_prefill_sums *sums)
{
    return gv_prefill_computed(sums) + sums->of[GV_PREFILL_SUM_CACHED];
}

static double ratio(double part, double whole)
{
    return whole > 0 ? part / whole : 0;
}

static uint64_t rounded(double value)
{
    return (uint64_t)llround(fmax(value, 0));
}

/* The cause up to `last` that has the most tokens, other than NEW. */
static enum gv_prefill_cause largest_cause(const struct gv_prefill_sums *sums,
                                           enum gv_prefill_cause last)
{
    enum gv_prefill_cause largest = GV_PREFILL_NEW + 1;
    for (enum gv_prefill_cause cause = largest; cause <= last; cause++) {
        largest = tokens_of(sums, cause) > tokens_of(sums, largest) ? cause : largest;
    }
    return largest;
}

/* NEW: no other cause is worth naming. */
static enum gv_prefill_cause main_cause(const struct gv_prefill_sums *sums)
{
    enum gv_prefill_cause cause = largest_cause(sums, GV_PREFILL_CAUSE_COUNT - 1);
    double share = ratio(tokens_of(sums, cause), gv_prefill_computed(sums));
    return share >= GV_PREFILL_FINDING_SHARE ? cause : GV_PREFILL_NEW;
}

static struct gv_prefill_evidence evidence_of(const struct gv_prefill_sums *sums,
                                              enum gv_prefill_cause cause)
{
    struct gv_prefill_evidence evidence = {
        .request_count = sums->of[GV_PREFILL_SUM_REQUESTS],
        .block_tokens =
            ratio(sums->of[GV_PREFILL_SUM_BLOCK_SIZES], tokens_of(sums, GV_PREFILL_PARTIAL_BLOCK)),
        .evicted_age_s = ratio(sums->of[GV_PREFILL_SUM_AGES], tokens_of(sums, GV_PREFILL_EVICTED))};
    if (gv_prefill_cause_is_change(cause)) {
        uint32_t section = cause - GV_PREFILL_CHANGED_SALT;
        evidence.change_count = sums->of[GV_PREFILL_SUM_CHANGES + section];
        evidence.offset_bytes =
            ratio(sums->of[GV_PREFILL_SUM_OFFSETS + section], evidence.change_count);
    }
    return evidence;
}

static struct gv_report_prefill_sums describe_sums(struct gv_report_memory *memory,
                                                   const struct gv_prefill_sums *sums,
                                                   enum gv_prefill_cause cause)
{
    const struct gv_prefill_evidence evidence = evidence_of(sums, cause);
    struct gv_report_prefill_sums described = {
        .requests = rounded(ceil(sums->of[GV_PREFILL_SUM_REQUESTS])),
        .cached_tokens = rounded(sums->of[GV_PREFILL_SUM_CACHED]),
        .loaded_tokens = rounded(sums->of[GV_PREFILL_SUM_LOADED]),
        .estimated_tokens = rounded(sums->of[GV_PREFILL_SUM_ESTIMATED]),
        .predicted_tokens = rounded(sums->of[GV_PREFILL_SUM_PREDICTED]),
        .evicted_age_secs = rounded(evidence.evicted_age_s),
        .cause = cause != GV_PREFILL_NEW ? gv_prefill_cause_name(cause) : nullptr};
    gv_prefill_explain(memory, &described, &evidence);
    for (enum gv_prefill_cause i = 0; i < GV_PREFILL_CAUSE_COUNT; i++) {
        const struct gv_report_named_count tokens = {gv_prefill_cause_name(i),
                                                     rounded(tokens_of(sums, i))};
        described.computed_tokens += tokens.count;
        GV_REPORT_APPEND(memory, &described.causes, &tokens);
    }
    described.prompt_tokens = described.cached_tokens + described.computed_tokens;
    return described;
}

struct gv_report_prefill_model gv_prefill_describe_model(struct gv_report_memory *memory,
                                                         const char *name,
                                                         const struct gv_prefill_sums *sums)
{
    struct gv_report_prefill_model model = {.model = gv_report_string(memory, name),
                                            .sums = describe_sums(memory, sums, main_cause(sums))};
    for (uint32_t i = 0; i < GV_LARGER_CACHES; i++) {
        double cached = sums->of[GV_PREFILL_SUM_CACHED] + sums->of[GV_PREFILL_SUM_AVOIDABLE + i];
        const struct gv_report_named_number hits = {gv_larger_caches[i].name,
                                                    fmin(ratio(cached, prompt_of(sums)), 1)};
        GV_REPORT_APPEND(memory, &model.hits_with_memory, &hits);
    }
    return model;
}

void gv_prefill_describe_sender(struct gv_report_memory *memory,
                                struct gv_report_prefill_sender *sender,
                                const struct gv_prefill_sums *sums,
                                const struct gv_prefill_sums *model_sums)
{
    double changed =
        total(&sums->of[GV_PREFILL_SUM_TOKENS + GV_PREFILL_CHANGED_SALT], GV_SECTION_COUNT);
    sender->waste_share = fmin(ratio(changed, gv_prefill_computed(model_sums)), 1);
    sender->is_wasteful =
        sender->waste_share >= GV_PREFILL_WASTE_SHARE &&
        changed >= GV_PREFILL_WASTE_SHARE * prompt_of(sums) &&
        total(&sums->of[GV_PREFILL_SUM_CHANGES], GV_SECTION_COUNT) >= GV_PREFILL_WASTE_REQUESTS;
    sender->sums = describe_sums(
        memory, sums,
        sender->is_wasteful ? largest_cause(sums, GV_PREFILL_CHANGED_MESSAGE) : main_cause(sums));
}

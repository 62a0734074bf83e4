/* prefill_findings.c - see prefill_findings.h. */
#include "admin/prefill/prefill_findings.h"

#include <stdio.h>

#define EACH_REQUEST_SHARE 0.8 /* first turns change nothing, so "each" is less than all */
#define OFFSET_STEP_BYTES  256.0
#define PHRASE_BYTES       64

static const struct {
    const char *finding, *advice;
} texts[GV_PREFILL_CAUSE_COUNT] = {
    [GV_PREFILL_NEW] = {"", ""},
    [GV_PREFILL_CHANGED_SALT] = {"the cache salt or the adapter changes",
                                 "keep one cache_salt and one adapter for a whole session"},
    [GV_PREFILL_CHANGED_OPTIONS] = {"the options change",
                                    "keep the model, the reasoning effort and chat_template_kwargs "
                                    "for a whole session; log-probabilities of the prompt also "
                                    "bypass the cache"},
    [GV_PREFILL_CHANGED_TOOLS] = {"the tools or their order change",
                                  "send the same tools in the same order at each turn, and choose "
                                  "among them with tool_choice"},
    [GV_PREFILL_CHANGED_SYSTEM] = {"the system prompt changes",
                                   "move what varies, such as the time or an id, out of the system "
                                   "prompt and into the newest message"},
    [GV_PREFILL_CHANGED_MESSAGE] = {"earlier messages are compacted, dropped or edited",
                                    "only append to a history; if it must be shortened, do that "
                                    "seldom and by much; leave a document in the message where it "
                                    "first stood, or in the system prompt"},
    [GV_PREFILL_EVICTED] = {"prompts are evicted before they are used again",
                            "add engines, KV memory or a cache in host memory, as far as the hits "
                            "predicted for more memory justify"},
    [GV_PREFILL_LOAD] =
        {"prompts go to another worker than the one that has them, to spread the load",
         "a little of this is normal; otherwise add engines, and check that "
         "--policy is prefix_cost"},
    [GV_PREFILL_FAILURE] = {"the workers that had the prompts have failed, restarted or lost their "
                            "caches",
                            "`vinectl events` names them; their logs say why"},
    [GV_PREFILL_DRAIN] =
        {"the workers that had the prompts were drained or removed",
         "this ends once each session has moved; `vinectl events` names the workers"},
    [GV_PREFILL_SUSPENSION] = {"sessions lose their cache while they are queued",
                               "add engines or KV memory; a --swap-share or a TTFT target adds "
                               "prefill to shorten queue times"},
    [GV_PREFILL_UNEXPLAINED] = {"engines miss prompts that they should have cached",
                                "run `vinectl doctor`; if prefix caching works, look for clients "
                                "that bypass Grapevine, or a chat template that rewrites earlier "
                                "turns"},
    [GV_PREFILL_PARTIAL_BLOCK] =
        {"the end of each history is computed again, since engines cache only whole blocks",
         "more KV memory does not help; lower vLLM's --block-size or SGLang's --page-size, or set "
         "vLLM's --prefix-match-unit for a hybrid model"},
};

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

static double evicted_age_s(const struct gv_prefill_sums *sums)
{
    return ratio(sums->of[GV_PREFILL_SUM_AGES], tokens_of(sums, GV_PREFILL_EVICTED));
}

/* Say how often a section changes, and where on average. */
static const char *change_finding(struct gv_report_memory *memory,
                                  const struct gv_prefill_sums *sums, enum gv_section section)
{
    double changes = sums->of[GV_PREFILL_SUM_CHANGES + section];
    double requests = sums->of[GV_PREFILL_SUM_REQUESTS];
    double offset = round(ratio(sums->of[GV_PREFILL_SUM_OFFSETS + section], changes));
    const char *whose = section == GV_SECTION_SYSTEM ? "its" : "their";
    char often[PHRASE_BYTES] = "with each request";
    char where[PHRASE_BYTES] = "";
    if (changes < EACH_REQUEST_SHARE * requests) {
        (void)snprintf(often, sizeof often, "in %.0f of %.0f requests", ceil(changes),
                       ceil(requests));
    }
    if (section >= GV_SECTION_TOOLS && offset <= 1024) {
        (void)snprintf(where, sizeof where, ", within %s first %.0f bytes", whose,
                       fmax(ceil(offset / OFFSET_STEP_BYTES), 1) * OFFSET_STEP_BYTES);
    } else if (section >= GV_SECTION_TOOLS) {
        (void)snprintf(where, sizeof where, ", about %.1f KiB from %s start", offset / 1024, whose);
    }
    return gv_report_print(memory, "%s %s%s", texts[gv_prefill_cause_of(section)].finding, often,
                           where);
}

static const char *finding_of(struct gv_report_memory *memory, const struct gv_prefill_sums *sums,
                              enum gv_prefill_cause cause)
{
    if (gv_prefill_cause_is_change(cause)) {
        return change_finding(memory, sums, (enum gv_section)(cause - GV_PREFILL_CHANGED_SALT));
    }
    if (cause == GV_PREFILL_PARTIAL_BLOCK) {
        return gv_report_print(memory, "%s of %.0f tokens", texts[cause].finding,
                               ratio(sums->of[GV_PREFILL_SUM_BLOCK_SIZES], tokens_of(sums, cause)));
    }
    return cause == GV_PREFILL_EVICTED
               ? gv_report_print(memory, "%s, which is after %.0f s on average",
                                 texts[cause].finding, evicted_age_s(sums))
               : texts[cause].finding;
}

static struct gv_report_prefill_sums describe_sums(struct gv_report_memory *memory,
                                                   const struct gv_prefill_sums *sums,
                                                   enum gv_prefill_cause cause)
{
    struct gv_report_prefill_sums described = {
        .requests = rounded(ceil(sums->of[GV_PREFILL_SUM_REQUESTS])),
        .cached_tokens = rounded(sums->of[GV_PREFILL_SUM_CACHED]),
        .loaded_tokens = rounded(sums->of[GV_PREFILL_SUM_LOADED]),
        .estimated_tokens = rounded(sums->of[GV_PREFILL_SUM_ESTIMATED]),
        .predicted_tokens = rounded(sums->of[GV_PREFILL_SUM_PREDICTED]),
        .evicted_age_secs = rounded(evicted_age_s(sums)),
        .cause = cause != GV_PREFILL_NEW ? gv_prefill_cause_name(cause) : nullptr,
        .finding = finding_of(memory, sums, cause),
        .advice = texts[cause].advice};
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

/* A sender is called by its tenant, or else by its key or its program, and its address: "curl
 * at 10.0.0.7". */
json_t *gv_prefill_sender_name(const struct gv_prefill_sender *sender)
{
    struct gv_slice tenant = sender->names[GV_PREFILL_TENANT];
    struct gv_slice key = sender->names[GV_PREFILL_KEY];
    struct gv_slice client = key.len > 0 ? key : sender->names[GV_PREFILL_CLIENT];
    struct gv_slice address = sender->names[GV_PREFILL_ADDRESS];
    if (tenant.len > 0) {
        return json_stringn((const char *)tenant.data, tenant.len);
    }
    return json_sprintf("%.*s%s%.*s", (int)client.len, (const char *)client.data,
                        client.len > 0 && address.len > 0 ? " at " : "", (int)address.len,
                        (const char *)address.data);
}

static const char *copy_name(struct gv_report_memory *memory, struct gv_slice name)
{
    return gv_report_print(memory, "%.*s", (int)name.len, (const char *)name.data);
}

struct gv_report_prefill_sender gv_prefill_describe_sender(struct gv_report_memory *memory,
                                                           const struct gv_prefill_sender *sender,
                                                           const struct gv_prefill_sums *sums,
                                                           const struct gv_prefill_sums *model_sums)
{
    double changed =
        total(&sums->of[GV_PREFILL_SUM_TOKENS + GV_PREFILL_CHANGED_SALT], GV_SECTION_COUNT);
    double waste_share = fmin(ratio(changed, gv_prefill_computed(model_sums)), 1);
    bool is_wasteful =
        waste_share >= GV_PREFILL_WASTE_SHARE &&
        changed >= GV_PREFILL_WASTE_SHARE * prompt_of(sums) &&
        total(&sums->of[GV_PREFILL_SUM_CHANGES], GV_SECTION_COUNT) >= GV_PREFILL_WASTE_REQUESTS;
    return (struct gv_report_prefill_sender){
        .name =
            gv_or_empty(json_string_value(gv_report_keep(memory, gv_prefill_sender_name(sender)))),
        .tenant = copy_name(memory, sender->names[GV_PREFILL_TENANT]),
        .key = copy_name(memory, sender->names[GV_PREFILL_KEY]),
        .client = copy_name(memory, sender->names[GV_PREFILL_CLIENT]),
        .address = copy_name(memory, sender->names[GV_PREFILL_ADDRESS]),
        .model = copy_name(memory, sender->names[GV_PREFILL_MODEL]),
        .sums = describe_sums(memory, sums,
                              is_wasteful ? largest_cause(sums, GV_PREFILL_CHANGED_MESSAGE)
                                          : main_cause(sums)),
        .waste_share = waste_share,
        .is_wasteful = is_wasteful};
}

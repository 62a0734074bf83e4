/* prefill.c - see prefill.h. */
#include "grapevine/diagnosis/prefill.h"

#include <math.h>

constexpr double EACH_REQUEST_SHARE =
    0.8; /* first turns change nothing, so "each" is less than all */
constexpr double OFFSET_STEP_BYTES = 256;
/* Agents must compact a history that fills the context, which takes more than ten turns. */
constexpr double COMPACTION_SHARE = 0.1;

static const struct wording {
    const char *cause, *label;
    const char *finding, *advice;
    const char *whose; /* of a section that is long enough to say where it changes; else NULL */
} wordings[] = {
    {"changed_salt", "salt or adapter changed", "the cache salt or the adapter changes",
     "keep one cache_salt and one adapter for a whole session", nullptr},
    {"changed_options", "options changed", "the options change",
     "keep the model, the reasoning effort and chat_template_kwargs for a whole session; "
     "log-probabilities of the prompt also bypass the cache",
     nullptr},
    {"changed_tools", "tools changed", "the tools or their order change",
     "send the same tools in the same order at each turn, and choose among them with tool_choice",
     "their"},
    {"changed_system", "system prompt changed", "the system prompt changes",
     "move what varies, such as the time or an id, out of the system prompt and into the newest "
     "message",
     "its"},
    {"changed_message", "history changed", "earlier messages are compacted, dropped or edited",
     "shorten a history seldom and by much, not a little at each turn; leave a "
     "document in the message where it first stood, or in the system prompt",
     "their"},
    {"evicted", "evicted", "prompts are evicted before they are used again",
     "add engines, KV memory or a cache in host memory, as far as the hits predicted for more "
     "memory justify",
     nullptr},
    {"elsewhere_load", "cached elsewhere",
     "prompts go to another worker than the one that has them, to spread the load",
     "a little of this is normal; otherwise add engines, and check that --policy is prefix_cost",
     nullptr},
    {"elsewhere_failure", "worker failed",
     "the workers that had the prompts have failed, restarted or lost their caches",
     "`vinectl events` names them; their logs say why", nullptr},
    {"elsewhere_drain", "worker drained",
     "the workers that had the prompts were drained or removed",
     "this ends once each session has moved; `vinectl events` names the workers", nullptr},
    {"elsewhere_suspension", "lost while queued", "sessions lose their cache while they are queued",
     "add engines or KV memory; a --swap-share or a TTFT target adds prefill to shorten queue "
     "times",
     nullptr},
    {"unexplained", "unexplained", "engines miss prompts that they should have cached",
     "run `vinectl doctor`; if prefix caching works, look for clients that bypass Grapevine, or a "
     "chat template that rewrites earlier turns",
     nullptr},
    {"partial_block", "partial block",
     "the end of each history is computed again, since engines cache only whole blocks",
     "more KV memory does not help; lower vLLM's --block-size or SGLang's --page-size, or set "
     "vLLM's --prefix-match-unit for a hybrid model",
     nullptr},
};

/* Say how often a section changes, and where on average. */
static const char *describe_change(struct gv_report_memory *memory, const struct wording *wording,
                                   const struct gv_prefill_evidence *seen)
{
    double offset = round(seen->offset_bytes);
    const char *often = "with each request";
    const char *where = "";
    if (seen->change_count < EACH_REQUEST_SHARE * seen->request_count) {
        often = gv_report_print(memory, "in %.0f of %.0f requests", ceil(seen->change_count),
                                ceil(seen->request_count));
    }
    if (wording->whose != nullptr && offset <= 1024) {
        where = gv_report_print(memory, ", within %s first %.0f bytes", wording->whose,
                                fmax(ceil(offset / OFFSET_STEP_BYTES), 1) * OFFSET_STEP_BYTES);
    } else if (wording->whose != nullptr) {
        where = gv_report_print(memory, ", about %.1f KiB from %s start", offset / 1024,
                                wording->whose);
    }
    return gv_report_print(memory, "%s %s%s", wording->finding, often, where);
}

static const char *finding_of(struct gv_report_memory *memory, const struct wording *wording,
                              const struct gv_prefill_evidence *seen)
{
    if (strncmp(wording->cause, "changed_", 8) == 0) {
        return describe_change(memory, wording, seen);
    }
    if (strcmp(wording->cause, "partial_block") == 0) {
        return gv_report_print(memory, "%s of %.0f tokens", wording->finding, seen->block_tokens);
    }
    return strcmp(wording->cause, "evicted") == 0
               ? gv_report_print(memory, "%s, which is after %.0f s on average", wording->finding,
                                 seen->evicted_age_s)
               : wording->finding;
}

static const struct wording *find_wording(const char *cause)
{
    for (size_t i = 0; i < sizeof wordings / sizeof wordings[0]; i++) {
        if (gv_text_is(cause, wordings[i].cause)) {
            return &wordings[i];
        }
    }
    return nullptr;
}

const char *gv_prefill_label(const char *cause)
{
    const struct wording *wording = find_wording(cause);
    return wording != nullptr ? wording->label : cause;
}

void gv_prefill_explain(struct gv_report_memory *memory, struct gv_report_prefill_sums *sums,
                        const struct gv_prefill_evidence *evidence)
{
    const struct wording *wording = find_wording(sums->cause);
    sums->finding = wording != nullptr ? finding_of(memory, wording, evidence) : "";
    sums->advice = wording != nullptr ? wording->advice : "";
    /* A single change is no habit, however few requests there are. */
    if (gv_text_is(sums->cause, "changed_message") &&
        evidence->change_count <= fmax(COMPACTION_SHARE * evidence->request_count, 1)) {
        sums->advice = "this is the usual cost of compaction, and needs no fix";
    }
}

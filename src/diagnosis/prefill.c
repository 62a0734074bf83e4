/* prefill.c - see prefill.h. */
#include "grapevine/diagnosis/prefill.h"

#include <math.h>

constexpr double EACH_REQUEST_SHARE =
    0.8; /* first turns change nothing, so "each" is less than all */
constexpr double OFFSET_STEP_BYTES = 256;

static const struct wording {
    const char *cause;
    const char *finding, *advice;
    const char *whose; /* of a section that is long enough to say where it changes; else NULL */
} wordings[] = {
    {"changed_salt", "the cache salt or the adapter changes",
     "keep one cache_salt and one adapter for a whole session", nullptr},
    {"changed_options", "the options change",
     "keep the model, the reasoning effort and chat_template_kwargs for a whole session; "
     "log-probabilities of the prompt also bypass the cache",
     nullptr},
    {"changed_tools", "the tools or their order change",
     "send the same tools in the same order at each turn, and choose among them with tool_choice",
     "their"},
    {"changed_system", "the system prompt changes",
     "move what varies, such as the time or an id, out of the system prompt and into the newest "
     "message",
     "its"},
    {"changed_message", "earlier messages are compacted, dropped or edited",
     "only append to a history; if it must be shortened, do that seldom and by much; leave a "
     "document in the message where it first stood, or in the system prompt",
     "their"},
    {"evicted", "prompts are evicted before they are used again",
     "add engines, KV memory or a cache in host memory, as far as the hits predicted for more "
     "memory justify",
     nullptr},
    {"elsewhere_load",
     "prompts go to another worker than the one that has them, to spread the load",
     "a little of this is normal; otherwise add engines, and check that --policy is prefix_cost",
     nullptr},
    {"elsewhere_failure",
     "the workers that had the prompts have failed, restarted or lost their caches",
     "`vinectl events` names them; their logs say why", nullptr},
    {"elsewhere_drain", "the workers that had the prompts were drained or removed",
     "this ends once each session has moved; `vinectl events` names the workers", nullptr},
    {"elsewhere_suspension", "sessions lose their cache while they are queued",
     "add engines or KV memory; a --swap-share or a TTFT target adds prefill to shorten queue "
     "times",
     nullptr},
    {"unexplained", "engines miss prompts that they should have cached",
     "run `vinectl doctor`; if prefix caching works, look for clients that bypass Grapevine, or a "
     "chat template that rewrites earlier turns",
     nullptr},
    {"partial_block",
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

void gv_prefill_explain(struct gv_report_memory *memory, struct gv_report_prefill_sums *sums,
                        const struct gv_prefill_evidence *evidence)
{
    sums->finding = sums->advice = "";
    for (size_t i = 0; i < sizeof wordings / sizeof wordings[0]; i++) {
        if (gv_text_is(sums->cause, wordings[i].cause)) {
            sums->finding = finding_of(memory, &wordings[i], evidence);
            sums->advice = wordings[i].advice;
        }
    }
}

/* waste.c - findings about prefill that a cache should have saved; see findings.h. */
#include "admin/verdict/findings.h"

#include <string.h>

/* Misses are a notice from this share of a model's computed tokens on, and a warning from this
 * share of all its prompt tokens on. */
#define MISSED_SHARE 0.33

static json_t *evidence_of(const json_t *row)
{
    char cached[64];
    double prompt = gv_tally_get(row, "prompt_tokens");
    (void)snprintf(cached, sizeof cached, "%.0f%% of its prompt tokens are cached.",
                   prompt > 0 ? 100 * gv_tally_get(row, "cached_tokens") / prompt : 0);
    return gv_findings_sentence(gv_json_input_member_text(row, "finding"), cached);
}

/* "Sent by tenant a, client b, address c." */
static json_t *culprit_of(const json_t *sender)
{
    static const char *const traits[] = {"tenant", "key", "client", "address"};
    json_t *text = NULL;
    for (size_t i = 0; i < sizeof traits / sizeof traits[0]; i++) {
        const char *value = gv_json_input_member_text(sender, traits[i]);
        if (value[0] != '\0') {
            json_t *longer = text == NULL
                                 ? json_sprintf("Sent by %s %s.", traits[i], value)
                                 : json_sprintf("%.*s, %s %s.", (int)json_string_length(text) - 1,
                                                json_string_value(text), traits[i], value);
            json_decref(text);
            text = longer;
        }
    }
    return text;
}

static void judge_sender(json_t *findings, const json_t *sender)
{
    const char *name = gv_json_input_member_text(sender, "name");
    const char *model = gv_json_input_member_text(sender, "model");
    if (!json_is_true(json_object_get(sender, "is_wasteful"))) {
        return;
    }
    gv_findings_add(findings,
                    (struct gv_finding){
                        .severity = GV_SEVERITY_WARNING,
                        .kind = "waste",
                        .subject = json_sprintf("%s wastes prefill of %s", name, model),
                        .title = json_sprintf("%s wastes %.0f%% of the prefill of %s", name,
                                              100 * gv_tally_get(sender, "waste_share"), model),
                        .evidence = evidence_of(sender),
                        .culprit = culprit_of(sender),
                        .remedy = gv_findings_sentence(gv_json_input_member_text(sender, "advice"),
                                                       "`vinectl cache` lists all senders.")});
}

static void judge_model(json_t *findings, const json_t *row)
{
    const char *cause = gv_json_input_member_text(row, "cause");
    const char *model = gv_json_input_member_text(row, "model");
    double computed = gv_tally_get(row, "computed_tokens");
    double tokens = gv_tally_get(json_object_get(row, "causes"), cause);
    if (tokens <= MISSED_SHARE * computed ||
        gv_tally_get(row, "requests") < GV_FINDINGS_REQUESTS_MIN ||
        (strcmp(cause, "unexplained") != 0 && strcmp(cause, "evicted") != 0)) {
        return;
    }
    gv_findings_add(findings,
                    (struct gv_finding){
                        .severity = tokens > MISSED_SHARE * gv_tally_get(row, "prompt_tokens")
                                        ? GV_SEVERITY_WARNING
                                        : GV_SEVERITY_NOTICE,
                        .kind = "misses",
                        .subject = json_sprintf("%s misses its caches", model),
                        .title = json_sprintf("%.0f%% of the prefill of %s repeats earlier work",
                                              100 * tokens / computed, model),
                        .evidence = evidence_of(row),
                        .remedy = gv_findings_sentence(gv_json_input_member_text(row, "advice"),
                                                       "`vinectl cache` has the figures.")});
}

void gv_findings_of_prefill(json_t *findings, const json_t *prefill)
{
    size_t at;
    json_t *row;
    json_array_foreach(json_object_get(prefill, "senders"), at, row)
    {
        judge_sender(findings, row);
    }
    json_array_foreach(json_object_get(prefill, "models"), at, row)
    {
        judge_model(findings, row);
    }
}

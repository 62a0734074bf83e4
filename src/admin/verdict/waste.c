/* waste.c - findings about prefill that a cache should have saved; see findings.h. */
#include "admin/verdict/findings.h"

#include "admin/prefill/prefill_findings.h"

#include <math.h>
#include <string.h>

/* Misses are a notice from this share of a model's computed tokens on, and a warning from this
 * share of all its prompt tokens on. */
#define MISSED_SHARE 0.33
/* Of a small sender's prompt tokens. One compaction among a few turns stays below it. */
#define CROWD_SHARE 0.5

static json_t *evidence_of(const json_t *row)
{
    char cached[64];
    double prompt = gv_tally_get(row, "prompt_tokens");
    (void)snprintf(cached, sizeof cached, "%.0f%% of its prompt tokens are cached.",
                   prompt > 0 ? 100 * gv_tally_get(row, "cached_tokens") / prompt : 0);
    return gv_findings_sentence(gv_json_text(row, "finding"), cached);
}

/* "Sent by tenant a, client b, address c." */
static json_t *culprit_of(const json_t *sender)
{
    static const char *const traits[] = {"tenant", "key", "client", "address"};
    json_t *text = NULL;
    for (size_t i = 0; i < sizeof traits / sizeof traits[0]; i++) {
        const char *value = gv_json_text(sender, traits[i]);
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
    const char *name = gv_json_text(sender, "name");
    const char *model = gv_json_text(sender, "model");
    if (!json_is_true(json_object_get(sender, "is_wasteful"))) {
        return;
    }
    gv_findings_add(
        findings,
        (struct gv_finding){.severity = GV_SEVERITY_WARNING,
                            .id = GV_FINDING_WASTE,
                            .subject = json_sprintf("%s wastes prefill of %s", name, model),
                            .title = json_sprintf("%s wastes %.0f%% of the prefill of %s", name,
                                                  100 * gv_tally_get(sender, "waste_share"), model),
                            .evidence = evidence_of(sender),
                            .culprit = culprit_of(sender),
                            .remedy = gv_findings_sentence(gv_json_text(sender, "advice"),
                                                           "`vinectl cache` lists all senders.")});
}

static double changed_tokens(const json_t *row)
{
    double sum = 0;
    const char *cause;
    json_t *tokens;
    json_object_foreach(json_object_get(row, "causes"), cause, tokens)
    {
        sum += strncmp(cause, "changed_", 8) == 0 ? json_number_value(tokens) : 0;
    }
    return sum;
}

/* The senders of a model that keep changing their prompts, but are too small to be named alone. */
struct crowd {
    json_t *names; /* owned, as the next one; their changed tokens */
    json_t *clients;
    const json_t *worst; /* borrowed */
    double tokens;
    double unlisted_tokens; /* changed by senders that the list has no room for */
    double request_count;
};

static struct crowd gather_crowd(const json_t *model, const json_t *senders)
{
    struct crowd crowd = {
        .names = json_object(), .clients = json_object(), .unlisted_tokens = changed_tokens(model)};
    for (size_t i = 0; i < json_array_size(senders); i++) {
        const json_t *sender = json_array_get(senders, i);
        double tokens = fmin(changed_tokens(sender), 0x1p48);
        if (!json_equal(json_object_get(sender, "model"), json_object_get(model, "model"))) {
            continue;
        }
        crowd.unlisted_tokens -= tokens;
        if (!json_is_true(json_object_get(sender, "is_wasteful")) &&
            tokens > CROWD_SHARE * gv_tally_get(sender, "prompt_tokens")) {
            gv_tally_count(crowd.names, gv_json_text(sender, "name"), (json_int_t)tokens);
            gv_tally_count(crowd.clients, gv_json_text(sender, "client"), (json_int_t)tokens);
            crowd.worst = crowd.worst != NULL ? crowd.worst : sender;
            crowd.tokens += tokens;
            crowd.request_count += gv_tally_get(sender, "requests");
        }
    }
    return crowd;
}

/* One faulty program that many people use. */
static void judge_crowd(json_t *findings, const json_t *row, const json_t *senders)
{
    const char *model = gv_json_text(row, "model");
    struct crowd crowd = gather_crowd(row, senders);
    double share =
        (crowd.tokens + crowd.unlisted_tokens) / fmax(gv_tally_get(row, "computed_tokens"), 1);
    if (share >= GV_PREFILL_WASTE_SHARE && crowd.request_count >= 2 * GV_PREFILL_WASTE_REQUESTS) {
        struct gv_tally_text clients = gv_tally_leaders(crowd.clients, crowd.tokens);
        gv_findings_add(
            findings,
            (struct gv_finding){
                .severity = GV_SEVERITY_WARNING,
                .id = GV_FINDING_WASTE,
                .subject = json_sprintf("Several senders waste prefill of %s", model),
                .title = json_sprintf("Several senders together waste %.0f%% of the prefill of %s",
                                      100 * share, model),
                .evidence = gv_findings_sentence(gv_json_text(crowd.worst, "finding"), ""),
                .culprit = json_sprintf(
                    "Sent by %s%s%s.", gv_tally_leaders(crowd.names, crowd.tokens).text,
                    clients.text[0] != '\0' ? ", with client " : "", clients.text),
                .remedy = gv_findings_sentence(gv_json_text(crowd.worst, "advice"),
                                               "`vinectl cache` lists all senders.")});
    }
    json_decref(crowd.clients);
    json_decref(crowd.names);
}

static void judge_model(json_t *findings, const json_t *row)
{
    const char *cause = gv_json_text(row, "cause");
    const char *model = gv_json_text(row, "model");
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
                        .id = GV_FINDING_MISSES,
                        .subject = json_sprintf("%s misses its caches", model),
                        .title = json_sprintf("%.0f%% of the prefill of %s repeats earlier work",
                                              100 * tokens / computed, model),
                        .evidence = evidence_of(row),
                        .remedy = gv_findings_sentence(gv_json_text(row, "advice"),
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
        judge_crowd(findings, row, json_object_get(prefill, "senders"));
        judge_model(findings, row);
    }
}

void gv_findings_extrapolate_prefill(json_t *prefill, uint32_t node_count)
{
    size_t at;
    json_t *sender;
    json_array_foreach(json_object_get(prefill, "senders"), at, sender)
    {
        double requests = gv_tally_get(sender, "requests");
        double changes =
            requests * changed_tokens(sender) / fmax(gv_tally_get(sender, "prompt_tokens"), 1);
        /* A single change may be a compaction. */
        if (changes > 1.5 && changes * node_count >= GV_PREFILL_WASTE_REQUESTS &&
            changes > CROWD_SHARE * requests &&
            gv_tally_get(sender, "waste_share") >= GV_PREFILL_WASTE_SHARE) {
            json_object_set_new(sender, "is_wasteful", json_true());
        }
    }
}

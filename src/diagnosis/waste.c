/* waste.c - findings about prefill that a cache should have saved; see traffic.h. */
#include "grapevine/diagnosis/traffic.h"

#include "grapevine/diagnosis/prefill.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

/* Misses are a notice from this share of a model's computed tokens on, and a warning from this
 * share of all its prompt tokens on. */
#define MISSED_SHARE 0.33
/* Of a small sender's prompt tokens. One compaction among a few turns stays below it. */
#define CROWD_SHARE 0.5

static const char *evidence_of(struct gv_report_memory *memory,
                               const struct gv_report_prefill_sums *sums)
{
    char cached[64];
    double prompt = (double)sums->prompt_tokens;
    (void)snprintf(cached, sizeof cached, "%.0f%% of its prompt tokens are cached.",
                   prompt > 0 ? 100 * (double)sums->cached_tokens / prompt : 0);
    return gv_findings_sentence(memory, sums->finding, cached);
}

/* "Sent by tenant a, client b, address c." */
static const char *culprit_of(struct gv_report_memory *memory,
                              const struct gv_report_prefill_sender *sender)
{
    static const char *const traits[] = {"tenant", "key", "client", "address"};
    const char *const values[] = {sender->tenant, sender->key, sender->client, sender->address};
    struct gv_report_line_list known = {};
    for (size_t i = 0; i < sizeof traits / sizeof traits[0]; i++) {
        if (values[i][0] != '\0') {
            gv_report_add_line(memory, &known,
                               gv_report_print(memory, "%s %s", traits[i], values[i]));
        }
    }
    return known.count > 0
               ? gv_report_print(memory, "Sent by %s.", gv_report_join(memory, &known, SIZE_MAX))
               : nullptr;
}

static void judge_sender(struct gv_findings *findings,
                         const struct gv_report_prefill_sender *sender)
{
    struct gv_report_memory *memory = findings->memory;
    const char *name = sender->name;
    const char *model = sender->model;
    if (!sender->is_wasteful) {
        return;
    }
    gv_findings_add(findings,
                    (struct gv_finding){
                        .severity = GV_SEVERITY_WARNING,
                        .id = GV_FINDING_WASTE,
                        .subject = gv_report_print(memory, "%s wastes prefill of %s", name, model),
                        .title = gv_report_print(memory, "%s wastes %.0f%% of the prefill of %s",
                                                 name, 100 * sender->waste_share, model),
                        .evidence = evidence_of(memory, &sender->sums),
                        .culprit = culprit_of(memory, sender),
                        .remedy = gv_findings_sentence(memory, sender->sums.advice,
                                                       "`vinectl cache` lists all senders.")});
}

static double changed_tokens(const struct gv_report_prefill_sums *sums)
{
    double sum = 0;
    GV_EACH (cause, sums->causes) {
        sum += strncmp(cause->name, "changed_", 8) == 0 ? (double)cause->count : 0;
    }
    return sum;
}

/* The senders of a model that keep changing their prompts, but are too small to be named alone. */
struct crowd {
    struct gv_report_named_count_list names, clients; /* their changed tokens */
    const struct gv_report_prefill_sums *worst;       /* borrowed */
    double tokens;
    double unlisted_tokens; /* changed by senders that the list has no room for */
    double request_count;
};

static struct crowd gather_crowd(struct gv_report_memory *memory,
                                 const struct gv_report_prefill_model *model,
                                 const struct gv_report_prefill_sender_list *senders)
{
    struct crowd crowd = {.unlisted_tokens = changed_tokens(&model->sums)};
    GV_EACH (sender, *senders) {
        double tokens = fmin(changed_tokens(&sender->sums), 0x1p48);
        if (strcmp(sender->model, model->model) != 0) {
            continue;
        }
        crowd.unlisted_tokens -= tokens;
        if (!sender->is_wasteful && tokens > CROWD_SHARE * (double)sender->sums.prompt_tokens) {
            gv_tally_count(memory, &crowd.names, sender->name, (uint64_t)tokens);
            gv_tally_count(memory, &crowd.clients, sender->client, (uint64_t)tokens);
            crowd.worst = crowd.worst != NULL ? crowd.worst : &sender->sums;
            crowd.tokens += tokens;
            crowd.request_count += (double)sender->sums.requests;
        }
    }
    return crowd;
}

/* One faulty program that many people use. */
static void judge_crowd(struct gv_findings *findings, const struct gv_report_prefill_model *row,
                        const struct gv_report_prefill_sender_list *senders)
{
    struct gv_report_memory *memory = findings->memory;
    const char *model = row->model;
    struct crowd crowd = gather_crowd(memory, row, senders);
    double share =
        (crowd.tokens + crowd.unlisted_tokens) / fmax((double)row->sums.computed_tokens, 1);
    if (crowd.worst != nullptr && share >= GV_PREFILL_WASTE_SHARE &&
        crowd.request_count >= 2 * GV_PREFILL_WASTE_REQUESTS) {
        const char *clients = gv_tally_leaders(memory, &crowd.clients, (uint64_t)crowd.tokens);
        gv_findings_add(
            findings,
            (struct gv_finding){
                .severity = GV_SEVERITY_WARNING,
                .id = GV_FINDING_WASTE,
                .subject = gv_report_print(memory, "Several senders waste prefill of %s", model),
                .title = gv_report_print(
                    memory, "Several senders together waste %.0f%% of the prefill of %s",
                    100 * share, model),
                .evidence = gv_findings_sentence(memory, crowd.worst->finding, ""),
                .culprit =
                    gv_report_print(memory, "Sent by %s%s%s.",
                                    gv_tally_leaders(memory, &crowd.names, (uint64_t)crowd.tokens),
                                    clients[0] != '\0' ? ", with client " : "", clients),
                .remedy = gv_findings_sentence(memory, crowd.worst->advice,
                                               "`vinectl cache` lists all senders.")});
    }
}

static void judge_model(struct gv_findings *findings, const struct gv_report_prefill_model *row)
{
    struct gv_report_memory *memory = findings->memory;
    const char *cause = gv_or_empty(row->sums.cause);
    const char *model = row->model;
    double computed = (double)row->sums.computed_tokens;
    double tokens = (double)gv_report_count_of(&row->sums.causes, cause);
    if (tokens <= MISSED_SHARE * computed || row->sums.requests < GV_FINDINGS_REQUESTS_MIN ||
        (strcmp(cause, "unexplained") != 0 && strcmp(cause, "evicted") != 0)) {
        return;
    }
    gv_findings_add(
        findings,
        (struct gv_finding){
            .severity = tokens > MISSED_SHARE * (double)row->sums.prompt_tokens
                            ? GV_SEVERITY_WARNING
                            : GV_SEVERITY_NOTICE,
            .id = GV_FINDING_MISSES,
            .subject = gv_report_print(memory, "%s misses its caches", model),
            .title = gv_report_print(memory, "%.0f%% of the prefill of %s repeats earlier work",
                                     100 * tokens / computed, model),
            .evidence = evidence_of(memory, &row->sums),
            .remedy = gv_findings_sentence(memory, row->sums.advice,
                                           "`vinectl cache` has the figures.")});
}

void gv_findings_of_prefill(struct gv_findings *findings, const struct gv_report_prefill *prefill)
{
    GV_EACH (sender, prefill->senders) {
        judge_sender(findings, sender);
    }
    GV_EACH (model, prefill->models) {
        judge_crowd(findings, model, &prefill->senders);
        judge_model(findings, model);
    }
}

void gv_findings_extrapolate_prefill(struct gv_report_prefill *prefill, uint32_t node_count)
{
    GV_EACH (sender, prefill->senders) {
        double requests = (double)sender->sums.requests;
        double changes =
            requests * changed_tokens(&sender->sums) / fmax((double)sender->sums.prompt_tokens, 1);
        /* A single change may be a compaction. */
        if (changes > 1.5 && changes * node_count >= GV_PREFILL_WASTE_REQUESTS &&
            changes > CROWD_SHARE * requests && sender->waste_share >= GV_PREFILL_WASTE_SHARE) {
            sender->is_wasteful = true;
        }
    }
}

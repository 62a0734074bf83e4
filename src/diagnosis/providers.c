/* providers.c - findings about providers' models that take no requests, or reject some; see
 * traffic.h. */
#include "grapevine/diagnosis/traffic.h"

#include <string.h>

static void judge_state(struct gv_findings *findings, const struct gv_report_provider *provider,
                        const struct gv_report_provider_model *model)
{
    struct gv_report_memory *memory = findings->memory;
    const char *name = model->name;
    const char *state = model->state;
    if (strcmp(state, "ready") == 0 || strcmp(state, "rejecting") == 0) {
        return;
    }
    const char *title = gv_report_print(memory, "The provider's model %s takes no requests", name);
    gv_findings_add(
        findings,
        (struct gv_finding){
            /* Rate limits come and go without an operator. */
            .severity = strcmp(state, "throttled") == 0 ? GV_SEVERITY_NOTICE : GV_SEVERITY_WARNING,
            .id = GV_FINDING_PROVIDER,
            .title = title,
            .evidence =
                gv_report_print(memory, "Its state is `%s`, so nothing overflows to it.", state),
            .culprit = gv_report_print(memory, "Provider %s.", provider->name),
            .remedy = gv_findings_sentence(memory, model->advice, "")});
}

/* A few rejections may be the mistakes of single clients. */
static void judge_rejections(struct gv_findings *findings,
                             const struct gv_report_provider *provider,
                             const struct gv_report_provider_model *model)
{
    struct gv_report_memory *memory = findings->memory;
    const struct gv_report_rejections *rejections = model->rejections;
    if (rejections == nullptr) {
        return;
    }
    const struct gv_wording *wording = &gv_catalogue[GV_FINDING_PROVIDER_REJECTS];
    bool is_most = strcmp(model->state, "rejecting") == 0;
    const char *title =
        gv_report_print(memory, "The provider's model %s rejects requests", model->name);
    gv_findings_add(
        findings,
        (struct gv_finding){
            .severity = is_most ? GV_SEVERITY_WARNING : GV_SEVERITY_NOTICE,
            .id = GV_FINDING_PROVIDER_REJECTS,
            .title = title,
            .evidence = gv_findings_sentence(memory, rejections->summary, wording->consequence),
            .culprit = gv_report_print(memory, "Provider %s.", provider->name),
            .remedy = wording->remedy});
}

void gv_findings_of_providers(struct gv_findings *findings,
                              const struct gv_report_provider_list *providers)
{
    GV_EACH (provider, *providers) {
        GV_EACH (model, provider->models) {
            judge_state(findings, provider, model);
            judge_rejections(findings, provider, model);
        }
    }
}

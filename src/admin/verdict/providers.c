/* providers.c - findings about providers' models that take no requests, or reject some; see
 * findings.h. */
#include "admin/verdict/findings.h"

#include "admin/api/providers_api.h"

#include <string.h>

static void judge_state(json_t *findings, const json_t *provider, const json_t *model)
{
    const char *name = gv_json_text(model, "name");
    const char *state = gv_json_text(model, "state");
    if (strcmp(state, "ready") == 0 || strcmp(state, "rejecting") == 0) {
        return;
    }
    json_t *title = json_sprintf("The provider's model %s takes no requests", name);
    gv_findings_add(
        findings,
        (struct gv_finding){
            /* Rate limits come and go without an operator. */
            .severity = strcmp(state, "throttled") == 0 ? GV_SEVERITY_NOTICE : GV_SEVERITY_WARNING,
            .id = GV_FINDING_PROVIDER,
            .subject = json_incref(title),
            .title = title,
            .evidence = json_sprintf("Its state is `%s`, so nothing overflows to it.", state),
            .culprit = json_sprintf("Provider %s.", gv_json_text(provider, "name")),
            .remedy = gv_findings_sentence(gv_json_text(model, "advice"), "")});
}

/* A few rejections may be the mistakes of single clients. */
static void judge_rejections(json_t *findings, const json_t *provider, const json_t *model)
{
    const json_t *rejections = json_object_get(model, "rejections");
    if (!json_is_object(rejections)) {
        return;
    }
    const struct gv_wording *wording = &gv_catalogue[GV_FINDING_PROVIDER_REJECTS];
    bool is_most = strcmp(gv_json_text(model, "state"), "rejecting") == 0;
    json_t *title =
        json_sprintf("The provider's model %s rejects requests", gv_json_text(model, "name"));
    gv_findings_add(
        findings,
        (struct gv_finding){.severity = is_most ? GV_SEVERITY_WARNING : GV_SEVERITY_NOTICE,
                            .id = GV_FINDING_PROVIDER_REJECTS,
                            .subject = json_incref(title),
                            .title = title,
                            .evidence = gv_findings_sentence(gv_json_text(rejections, "summary"),
                                                             wording->consequence),
                            .culprit = json_sprintf("Provider %s.", gv_json_text(provider, "name")),
                            .remedy = json_string(wording->remedy)});
}

void gv_findings_of_providers(json_t *findings, const struct gv_proxy_shared *shared)
{
    json_t *state = gv_providers_state(shared);
    size_t at;
    json_t *provider;
    json_array_foreach(json_object_get(state, "providers"), at, provider)
    {
        const json_t *models = json_object_get(provider, "models");
        for (size_t i = 0; i < json_array_size(models); i++) {
            judge_state(findings, provider, json_array_get(models, i));
            judge_rejections(findings, provider, json_array_get(models, i));
        }
    }
    json_decref(state);
}

/* fallback_metrics.c - see fallback_metrics.h. */
#include "proxy/names/fallback_metrics.h"

#include "grapevine/base/metric.h"

GV_METRIC(requests_family, COUNTER, "gv_fallback_requests_total",
          "Requests for which a fallback was due, by the preferred model, the model that they got, "
          "and why.",
          .labels = {"model", "served_by", "reason"},
          .remark =
              "[providers.md](../serve/providers.md#monitor-overflow) lists the reasons. Where "
              "`served_by` equals `model`, the request has stayed or returned.");
GV_METRIC(tokens_family, COUNTER, "gv_fallback_tokens_total",
          "Tokens of the requests that a fallback has served in the place of a model.",
          .labels = {"model", "served_by", "kind"},
          .remark = "`kind` is `prompt`, `output`, or a part of `prompt`: `cached`, or "
                    "`unreported` if the engine did not say how much was cached.");

/* Clients can invent any number of names that match a pattern, so a label has the pattern. */
static const char *label_of(const struct gv_model_plans *plans, uint32_t option)
{
    const char *model = plans->options[option].model;
    return strcmp(model, plans->name) == 0 ? plans->rule : model;
}

void gv_fallback_metrics_count(const struct gv_model_plans *plans, const struct gv_spent *spent)
{
    if (plans == NULL || plans->reason == GV_FALLBACK_NONE) {
        return;
    }
    const char *model = label_of(plans, 0);
    const char *served_by = label_of(plans, plans->current);
    gv_metric_add(
        GV_CELL(requests_family, model, served_by, gv_fallback_reason_name(plans->reason)), 1);
    if (plans->current > 0) {
        gv_metric_add(GV_CELL(tokens_family, model, served_by, "prompt"), spent->prompt_tokens);
        gv_metric_add(GV_CELL(tokens_family, model, served_by, "cached"),
                      spent->has_cached ? spent->cached_tokens : 0);
        gv_metric_add(GV_CELL(tokens_family, model, served_by, "unreported"),
                      spent->has_cached ? 0 : spent->prompt_tokens);
        gv_metric_add(GV_CELL(tokens_family, model, served_by, "output"), spent->output_tokens);
    }
}

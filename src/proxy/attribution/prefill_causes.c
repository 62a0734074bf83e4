/* prefill_causes.c - see prefill_causes.h. */
#include "proxy/attribution/prefill_causes.h"

#include "grapevine/api/caller.h"
#include "grapevine/proxy/attribution/prefill_totals.h"
#include <stdio.h>

void gv_prefill_causes_trace(const struct gv_request *request, struct gv_reservation *reservation)
{
    const struct gv_placement *placement = &request->proxy->placement;
    const struct gv_plan *plan = &request->plan;
    const struct gv_provenance_query query = {
        .view = request->proxy->view,
        .excluded = request->failures.excluded,
        .excluded_count = request->failures.excluded_count,
        .first_hold = request->placing.first_hold,
        .may_change_key = request->model_plans != NULL || plan->other != NULL ||
                          plan->legs[0].pool != GV_POOL_REGULAR};
    gv_provenance_trace(placement, plan, &query, reservation);
}

static void describe(const struct gv_attribution *attribution, char text[GV_RECOMPUTED_TEXT_BYTES])
{
    for (enum gv_prefill_cause cause = GV_PREFILL_NEW + 1; cause < GV_PREFILL_CAUSE_COUNT;
         cause++) {
        char detail[16] = "";
        if (attribution->tokens[cause] == 0) {
            continue;
        }
        if (cause == GV_PREFILL_EVICTED) {
            (void)snprintf(detail, sizeof detail, "@%us", attribution->age_s);
        } else if (gv_prefill_cause_is_change(cause)) {
            (void)snprintf(detail, sizeof detail, "@%uB", attribution->change_bytes);
        }
        size_t used = strlen(text);
        (void)snprintf(text + used, GV_RECOMPUTED_TEXT_BYTES - used, "%s%s:%u%s",
                       used > 0 ? "," : "", gv_prefill_cause_name(cause),
                       (uint32_t)attribution->tokens[cause], detail);
    }
}

bool gv_prefill_causes_count(const struct gv_request *request,
                             const struct gv_access_record *record,
                             struct gv_attribution *attribution,
                             char text[GV_RECOMPUTED_TEXT_BYTES])
{
    const struct gv_config *config = request->proxy->shared->config;
    const struct gv_plan *plan = &request->plan;
    const struct gv_leg *leg = &request->legs[0];
    text[0] = '\0';
    if (config->prefill_history_bytes == 0 || leg->endpoint == NULL || plan->leg_count == 0 ||
        plan->provider != NULL || record->spent.prompt_tokens == 0 ||
        record->spent.prompt_tokens > UINT32_MAX ||
        !(request->legs[plan->leg_count - 1].reader.has_output ||
          request->continuation.count > 0)) {
        return false;
    }
    const struct gv_placement_answer answer = {.prompt_tokens = record->spent.prompt_tokens,
                                               .cached_tokens = record->spent.cached_tokens,
                                               .has_cached = record->spent.has_cached};
    gv_attribute(&request->proxy->placement, plan, &leg->reservation, &answer, attribution);
    struct gv_prefill_sender sender = {
        {[GV_PREFILL_MODEL] = gv_slice_text(strchr(plan->legs[0].key, ':') + 2),
         [GV_PREFILL_TENANT] = gv_slice_text(record->tenant),
         [GV_PREFILL_KEY] = gv_slice_text(record->api_key),
         [GV_PREFILL_CLIENT] = gv_caller_kind(&request->client->head)}};
    if (sender.names[GV_PREFILL_TENANT].len == 0) {
        sender.names[GV_PREFILL_ADDRESS] =
            gv_slice_of(record->client.ip, record->client.family == 6 ? 16 : record->client.family);
    }
    const struct gv_worker *worker = gv_registry_find_index(request->proxy->view, leg->worker);
    const struct gv_prefill_labels labels = {.model = gv_worker_first_model(worker),
                                             .pairs_max = config->tenant_metrics_max};
    gv_prefill_totals_add(&sender, attribution, labels, gv_loop_now_ms(request->proxy->loop));
    if (attribution->cause != GV_PREFILL_NEW) {
        describe(attribution, text);
    }
    return true;
}

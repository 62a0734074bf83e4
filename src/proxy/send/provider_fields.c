/* provider_fields.c - see provider_fields.h. */
#include "proxy/send/provider_fields.h"

#include "grapevine/api/provider_body.h"
#include "grapevine/base/metric.h"

GV_METRIC(dropped_fields, COUNTER, "gv_provider_dropped_fields_total",
          "Requests that went to a provider without a field that might have changed the response.",
          .labels = {"provider", "field"}, .shown = GV_SHOWN_ONCE_USED);

/* This takes `list` apart. */
static void count_fields(const char *provider, char *list)
{
    while (*list != '\0') {
        char *field = list;
        size_t len = strcspn(list, ",");
        list += len + strspn(list + len, ", ");
        field[len] = '\0';
        gv_metric_add(GV_CELL(dropped_fields, provider, field), 1);
    }
}

enum gv_err gv_provider_fields_make_body(const struct gv_request *request, struct gv_leg *leg,
                                         const struct gv_provider_model *model)
{
    char dropped[GV_PROVIDER_DROPPED_MAX];
    struct gv_provider_target target = {.dialect = model->provider->dialect,
                                        .model = model->remote,
                                        .api = gv_public_api_of(&request->client->head)};
    enum gv_err err =
        gv_provider_body_make(gv_buf_slice(&request->body), target, &leg->added, dropped);
    leg->body = gv_buf_slice(&leg->added);
    gv_mem_free(GV_MEM_REQUEST, leg->dropped);
    leg->dropped = NULL;
    if (err != GV_OK || dropped[0] == '\0') {
        return err;
    }
    leg->dropped = gv_mem_copy_text(GV_MEM_REQUEST, dropped);
    if (leg->dropped == NULL) {
        return GV_ENOMEM;
    }
    count_fields(model->provider->name, dropped);
    return GV_OK;
}

/* waiting_tenants.c - see waiting_tenants.h. */
#include "admin/dashboard/waiting_tenants.h"

#include "admin/api/queue_state.h"
#include "admin/json_input.h"
#include "grapevine/routing/admission/queues.h"

#include <string.h>

/* Limited, so that no sum over nodes overflows. */
static json_int_t number_in(const json_t *json, const char *name)
{
    const json_int_t most = (json_int_t)1 << 48;
    json_int_t number = json_integer_value(json_object_get(json, name));
    return number < 0 ? 0 : number < most ? number : most;
}

static void keep_greater(json_t *sum, const json_t *tenant, const char *name)
{
    json_int_t a = number_in(sum, name), b = number_in(tenant, name);
    json_object_set_new(sum, name, json_integer(a > b ? a : b));
}

static enum gv_priority class_of(const json_t *tenant)
{
    enum gv_priority priority = 0;
    while (priority < GV_PRIORITY_COUNT &&
           strcmp(gv_priority_name(priority), gv_json_text(tenant, "class")) != 0) {
        priority++;
    }
    return priority;
}

static void add_tenant(json_t *list, const json_t *tenant)
{
    const char *name = gv_json_text(tenant, "tenant");
    size_t at;
    json_t *sum;
    json_array_foreach(list, at, sum)
    {
        if (strcmp(gv_json_text(sum, "tenant"), name) == 0 && class_of(sum) == class_of(tenant)) {
            break;
        }
    }
    if (at == json_array_size(list)) {
        json_array_append_new(list,
                              json_pack("{s:s, s:s, s:f}", "tenant", name, "class",
                                        gv_json_text(tenant, "class"), "weight",
                                        json_number_value(json_object_get(tenant, "weight"))));
    }
    sum = json_array_get(list, at);
    json_object_set_new(sum, "waiting",
                        json_integer(number_in(sum, "waiting") + number_in(tenant, "waiting")));
    keep_greater(sum, tenant, "longest_wait_ms");
    keep_greater(sum, tenant, "served_tokens"); /* each node has the sum over all */
}

void gv_waiting_tenants_add(json_t *sums, const json_t *admission)
{
    const json_t *queues = json_object_get(admission, "queues");
    for (size_t q = 0; q < json_array_size(queues) && q < GV_QUEUES_MAX; q++) {
        const char *key = gv_json_text(json_array_get(queues, q), "key");
        const json_t *tenants = json_object_get(json_array_get(queues, q), "tenants");
        if (json_object_get(sums, key) == NULL) {
            json_object_set_new(sums, key, json_array());
        }
        for (size_t i = 0; i < json_array_size(tenants) && i < GV_QUEUE_STATE_FLOWS_MAX; i++) {
            add_tenant(json_object_get(sums, key), json_array_get(tenants, i));
        }
    }
}

static bool is_before(const json_t *a, const json_t *b)
{
    return class_of(a) != class_of(b) ? class_of(a) < class_of(b)
                                      : number_in(a, "waiting") > number_in(b, "waiting");
}

void gv_waiting_tenants_set(json_t *admission, const json_t *sums)
{
    size_t at;
    json_t *queue;
    json_array_foreach(json_object_get(admission, "queues"), at, queue)
    {
        const json_t *list = json_object_get(sums, gv_json_text(queue, "key"));
        json_t *sorted = json_array();
        for (size_t i = 0; i < json_array_size(list); i++) {
            size_t place = json_array_size(sorted);
            while (place > 0 &&
                   is_before(json_array_get(list, i), json_array_get(sorted, place - 1))) {
                place -= 1;
            }
            json_array_insert(sorted, place, json_array_get(list, i));
            json_array_remove(sorted, GV_QUEUE_STATE_FLOWS_MAX);
        }
        json_object_set_new(queue, "tenants", sorted);
    }
}

/*
 * routing_key.c - see routing_key.h.
 */
#include "proxy/request/routing_key.h"

struct gv_slice gv_routing_key_of(const struct gv_config *config, const struct gv_head *head)
{
    const struct gv_config_list *names = &config->routing_key_headers;
    if (names->count == 0) {
        return gv_head_find(head, "x-smg-routing-key");
    }
    struct gv_slice key = gv_slice_of(NULL, 0);
    for (size_t i = 0; i < names->count && key.len == 0; i++) {
        key = gv_head_find(head, names->items[i]);
    }
    return key;
}

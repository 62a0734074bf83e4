/* client_address.c - see client_address.h. */
#include "proxy/client/client_address.h"

#include "grapevine/base/network.h"
#include "proxy/proxy_internal.h"

static bool is_trusted(const struct gv_config_list *proxies, const struct gv_addr *addr)
{
    for (size_t i = 0; i < proxies->count; i++) {
        struct gv_network network;
        if (gv_network_parse(gv_slice_text(proxies->items[i]), &network) &&
            gv_network_has(&network, addr)) {
            return true;
        }
    }
    return false;
}

static struct gv_slice take_last_item(struct gv_slice *list)
{
    size_t start = list->len;
    while (start > 0 && list->data[start - 1] != ',') {
        start -= 1;
    }
    struct gv_slice item = gv_slice_trim(gv_slice_of(list->data + start, list->len - start));
    list->len = start > 0 ? start - 1 : 0;
    return item;
}

/* A proxy that listens on both families may write an IPv4 address as ::ffff:a.b.c.d. */
static bool parse_hop(struct gv_slice item, struct gv_addr *addr)
{
    static const char mapped[] = "::ffff:";
    if (gv_slice_starts_with(item, mapped) && gv_slice_find(item, gv_slice_text(".")) != NULL) {
        item = gv_slice_of(item.data + strlen(mapped), item.len - strlen(mapped));
    }
    struct gv_network bare;
    if (gv_slice_find(item, gv_slice_text("/")) == NULL && gv_network_parse(item, &bare)) {
        *addr = bare.addr;
        addr->port = 0;
        return true;
    }
    return gv_addr_parse(item, 0, addr) == GV_OK;
}

struct gv_addr gv_client_address(const struct gv_client *client)
{
    const struct gv_config_list *proxies = &client->proxy->shared->config->trusted_proxies;
    struct gv_addr addr = gv_stream_peer(client->stream);
    if (!client->has_head || !is_trusted(proxies, &addr)) {
        return addr;
    }
    for (size_t i = client->head.header_count; i-- > 0;) {
        const struct gv_header *header = &client->head.headers[i];
        struct gv_slice list = header->value;
        if (!gv_slice_equal_nocase(header->name, gv_slice_text("x-forwarded-for"))) {
            continue;
        }
        while (list.len > 0) {
            struct gv_slice item = take_last_item(&list);
            if (item.len > 0 && (!parse_hop(item, &addr) || !is_trusted(proxies, &addr))) {
                return addr;
            }
        }
    }
    return addr;
}

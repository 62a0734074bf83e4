/* kv_ports.c - see kv_ports.h. */
#include "grapevine/routing/workers/kv_ports.h"

#include "grapevine/base/addr.h"
#include "grapevine/base/switch.h"
#include "grapevine/routing/workers/labels.h"

#include <string.h>

bool gv_kv_ports_parse(struct gv_slice text, struct gv_kv_ports *ports)
{
    const uint8_t *slash = text.len > 0 ? memchr(text.data, '/', text.len) : NULL;
    size_t len = slash != NULL ? (size_t)(slash - text.data) : text.len;
    struct gv_kv_ports parsed = {.events = 0};
    if (gv_switch_is_off(text)) {
        *ports = parsed;
        return true;
    }
    if (!gv_addr_parse_port(gv_slice_of(text.data, len), &parsed.events) ||
        (slash != NULL &&
         !gv_addr_parse_port(gv_slice_of(slash + 1, text.len - len - 1), &parsed.replay))) {
        return false;
    }
    *ports = parsed;
    return true;
}

bool gv_kv_ports_of(const struct gv_worker *worker, struct gv_kv_ports *ports)
{
    return gv_kv_ports_parse(gv_worker_label(worker, GV_KV_PORTS_LABEL), ports);
}

struct gv_kv_ports gv_kv_ports_choose(const struct gv_worker *worker, struct gv_kv_ports option,
                                      struct gv_kv_ports reported, uint32_t first_rank)
{
    struct gv_kv_ports given = option;
    bool has_label = gv_kv_ports_of(worker, &given);
    if (!has_label && option.events == 0) {
        return reported;
    }
    int32_t named = gv_worker_url_rank(worker->url);
    uint32_t rank = named >= 0 ? first_rank + (uint32_t)named : has_label ? 0 : first_rank;
    if (given.events == 0 || given.events + rank > UINT16_MAX || given.replay + rank > UINT16_MAX) {
        return (struct gv_kv_ports){.events = 0};
    }
    return (struct gv_kv_ports){.events = (uint16_t)(given.events + rank),
                                .replay = given.replay != 0 ? (uint16_t)(given.replay + rank) : 0};
}

bool gv_kv_pulls_parse(struct gv_slice text, uint16_t *port)
{
    if (gv_switch_is_off(text)) {
        *port = 0;
        return true;
    }
    return gv_addr_parse_port(text, port);
}

uint16_t gv_kv_pulls_port(const struct gv_worker *worker, const char *option, uint32_t rank)
{
    uint16_t port = 0;
    if (option == NULL || !gv_addr_parse_port(gv_slice_text(option), &port) ||
        worker->pool == GV_POOL_DECODE || worker->provider != NULL) {
        return 0;
    }
    (void)gv_kv_pulls_parse(gv_worker_label(worker, GV_KV_PULLS_LABEL), &port);
    return port > 0 && port + rank <= UINT16_MAX ? (uint16_t)(port + rank) : 0;
}

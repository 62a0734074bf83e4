/* member_urls.c - see member_urls.h. */
#include "mesh/member_urls.h"

#include <stdio.h>
#include <string.h>

static bool has_same_host(struct gv_addr a, const struct gv_addr *b)
{
    a.port = b->port;
    return gv_addr_equal(&a, b);
}

void gv_member_urls_separate(const struct gv_config *config, const char *own_url,
                             const struct gv_addr *own_addr, struct gv_member *members,
                             uint32_t count)
{
    bool is_shared = false;
    for (uint32_t i = 0; i < count && !is_shared; i++) {
        is_shared = members[i].status <= GV_MEMBER_SUSPECT &&
                    strcmp(members[i].http_url, own_url) == 0 &&
                    !has_same_host(members[i].gossip_addr, own_addr);
    }
    const char *host = strstr(own_url, "://");
    bool is_given = config->advertise_url != NULL && config->advertise_url[0] != '\0';
    struct gv_addr api;
    if (!is_shared || is_given || host == NULL ||
        gv_addr_parse(gv_slice_text(host + 3), 0, &api) != GV_OK || gv_addr_is_loopback(&api)) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        char text[GV_ADDR_TEXT_BYTES];
        struct gv_addr addr = members[i].gossip_addr;
        addr.port = api.port;
        if (strcmp(members[i].http_url, own_url) == 0) {
            (void)snprintf(members[i].http_url, sizeof members[i].http_url, "%.*s://%s",
                           (int)(host - own_url), own_url, gv_addr_format(&addr, text));
        }
    }
}

/* origin.c - see origin.h. */
#include "grapevine/http/origin.h"

#include "grapevine/base/addr.h"
#include "grapevine/base/text.h"

/* `host` without the port that its scheme implies. */
static struct gv_slice without_default_port(struct gv_slice host, const char *port)
{
    size_t len = strlen(port);
    bool has = host.len > len && gv_slice_is(gv_slice_of(host.data + host.len - len, len), port);
    return has ? gv_slice_of(host.data, host.len - len) : host;
}

/* Is `origin` a page that the node itself has under the name `host`? A tunnel in front may end
 * TLS, so the schemes are not compared. */
static bool is_own(struct gv_slice origin, struct gv_slice host)
{
    static const struct {
        const char *scheme;
        const char *port;
    } schemes[] = {{"http://", ":80"}, {"https://", ":443"}};
    for (size_t i = 0; i < sizeof schemes / sizeof schemes[0]; i++) {
        size_t len = strlen(schemes[i].scheme);
        if (gv_slice_starts_with(origin, schemes[i].scheme)) {
            struct gv_slice site = gv_slice_of(origin.data + len, origin.len - len);
            return gv_slice_equal_nocase(without_default_port(site, schemes[i].port),
                                         without_default_port(host, schemes[i].port));
        }
    }
    return false; /* A page without a site, such as a local file, has the origin "null". */
}

bool gv_origin_has_fixed_host(const struct gv_head *head)
{
    struct gv_slice host = gv_head_find(head, "host");
    struct gv_addr addr;
    return host.len == 0 || gv_addr_parse(host, 80, &addr) == GV_OK ||
           gv_slice_equal_nocase(gv_text_take_until(&host, ':'), gv_slice_text("localhost"));
}

bool gv_origin_is_foreign_page(const struct gv_head *head)
{
    struct gv_slice origin = gv_head_find(head, "origin");
    struct gv_slice site = gv_head_find(head, "sec-fetch-site");
    if (site.len > 0 && !gv_slice_is(site, "same-origin") && !gv_slice_is(site, "none")) {
        return true;
    }
    return origin.len > 0 &&
           !(is_own(origin, gv_head_find(head, "host")) && gv_origin_has_fixed_host(head));
}

bool gv_origin_is_proxied(const struct gv_head *head)
{
    static const char *const names[] = {"forwarded",         "x-forwarded-for", "x-forwarded-host",
                                        "x-forwarded-proto", "x-real-ip",       "via"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (gv_head_find(head, names[i]).data != nullptr) {
            return true;
        }
    }
    return false;
}

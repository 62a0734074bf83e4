/* http_proxy.c - see http_proxy.h. */
#include "grapevine/http/http_proxy.h"

#include "grapevine/base/encoding.h"
#include "grapevine/base/network.h"
#include "http/parser/authority.h"
#include <stdio.h>

static struct gv_slice skip(struct gv_slice text, size_t count)
{
    return gv_slice_of(text.data + count, text.len - count);
}

/* ---- HTTPS_PROXY ---- */

/* Two bytes of 0 must follow the `len` of `data`. */
static void write_base64(const uint8_t *data, size_t len, char *out)
{
    static const char digits[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/=";
    for (size_t at = 0; at < len; at += 3) {
        uint32_t bits = (uint32_t)data[at] << 16 | (uint32_t)data[at + 1] << 8 | data[at + 2];
        for (size_t i = 0; i < 4; i++) {
            *out++ = digits[at + i <= len ? bits >> (18 - 6 * i) & 63 : 64];
        }
    }
    *out = '\0';
}

static enum gv_err set_credentials(struct gv_slice user, struct gv_http_proxy *proxy)
{
    uint8_t plain[GV_HTTP_PROXY_USER_BYTES_MAX + 2] = {0};
    size_t len = 0;
    bool lacks_colon = memchr(user.data, ':', user.len) == NULL;
    if (user.len + lacks_colon > GV_HTTP_PROXY_USER_BYTES_MAX) {
        return GV_ETOOBIG;
    }
    for (size_t at = 0; at < user.len; at++) {
        bool has_room = user.data[at] == '%' && at + 2 < user.len;
        int high = has_room ? gv_encoding_hex_digit(user.data[at + 1]) : -1;
        int low = high >= 0 ? gv_encoding_hex_digit(user.data[at + 2]) : -1;
        plain[len++] = low >= 0 ? (uint8_t)(high * 16 + low) : user.data[at];
        at += low >= 0 ? 2 : 0;
    }
    if (lacks_colon) {
        plain[len++] = ':';
    }
    write_base64(plain, len, proxy->credentials);
    return GV_OK;
}

enum gv_err gv_http_proxy_parse(struct gv_slice text, struct gv_http_proxy *proxy)
{
    static const struct gv_slice scheme = GV_SLICE("http://");
    if (text.len >= scheme.len &&
        gv_slice_equal_nocase(gv_slice_of(text.data, scheme.len), scheme)) {
        text = skip(text, scheme.len);
    } else if (gv_slice_find(text, gv_slice_text("://")) != NULL) {
        return GV_EUNSUPPORTED;
    }
    size_t host_at = text.len;
    while (host_at > 0 && text.data[host_at - 1] != '@') {
        host_at -= 1;
    }
    char url[GV_URI_BYTES_MAX] = "http://";
    if (!gv_slice_copy_text(skip(text, host_at), url + scheme.len, sizeof url - scheme.len)) {
        return GV_ETOOBIG;
    }
    proxy->credentials[0] = '\0';
    enum gv_err err = gv_uri_parse(gv_slice_text(url), &proxy->uri);
    return err == GV_OK && host_at > 1 ? set_credentials(gv_slice_of(text.data, host_at - 1), proxy)
                                       : err;
}

/* ---- NO_PROXY ---- */

static bool is_in_domain(struct gv_slice host, struct gv_slice domain)
{
    host.len -= host.data[host.len - 1] == '.';
    domain.len -= domain.data[domain.len - 1] == '.';
    return host.len >= domain.len &&
           gv_slice_equal_nocase(skip(host, host.len - domain.len), domain) &&
           (host.len == domain.len || host.data[host.len - domain.len - 1] == '.');
}

static bool names_target(struct gv_slice item, const struct gv_uri *target)
{
    struct gv_network address;
    struct gv_network network;
    struct gv_authority authority;
    if (gv_slice_is(item, "*")) {
        return true;
    }
    item = skip(item, gv_slice_starts_with(item, "*.")  ? 2
                      : gv_slice_starts_with(item, ".") ? 1
                                                        : 0);
    bool is_host = gv_authority_parse(item, &authority);
    if (is_host && authority.port != 0 && authority.port != target->port) {
        return false;
    }
    if (gv_network_parse(gv_slice_text(target->host), &address)) {
        return gv_network_parse(is_host ? authority.host : item, &network) &&
               gv_network_has(&network, &address.addr);
    }
    return is_host && is_in_domain(gv_slice_text(target->host), authority.host);
}

bool gv_http_proxy_is_bypassed(const char *list, const struct gv_uri *target)
{
    while (*list != '\0') {
        size_t len = strcspn(list, ", \t\r\n");
        if (len > 0 && names_target(gv_slice_of(list, len), target)) {
            return true;
        }
        list += len > 0 ? len : 1;
    }
    return false;
}

/* ---- the tunnel ---- */

enum gv_err gv_http_proxy_write_connect(const struct gv_http_proxy *proxy,
                                        const struct gv_uri *target, struct gv_buf *out)
{
    char place[sizeof target->authority]; /* with the port, also if that is the default */
    (void)snprintf(place, sizeof place, strchr(target->host, ':') != NULL ? "[%s]:%u" : "%s:%u",
                   target->host, target->port);
    enum gv_err err =
        gv_buf_append_format(out, "CONNECT %s HTTP/1.1\r\nHost: %s\r\n", place, place);
    if (err == GV_OK && proxy->credentials[0] != '\0') {
        err = gv_buf_append_format(out, "Proxy-Authorization: Basic %s\r\n", proxy->credentials);
    }
    return err == GV_OK ? gv_buf_append_text(out, "\r\n") : err;
}

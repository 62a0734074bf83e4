/*
 * http_proxy.h - a forward proxy as the variables HTTPS_PROXY and NO_PROXY name it, and the request
 * that opens a tunnel through it (RFC 9110, 9.3.6). Pure.
 */
#ifndef GV_HTTP_HTTP_PROXY_H
#define GV_HTTP_HTTP_PROXY_H

#include "grapevine/base/buf.h"
#include "grapevine/http/uri.h"

/* Limit of models, in bytes: `USER:PASSWORD` in HTTPS_PROXY. Beyond: The configuration is refused.
 */
#define GV_HTTP_PROXY_USER_BYTES_MAX 3072

struct gv_http_proxy {
    struct gv_uri uri;
    char credentials[GV_HTTP_PROXY_USER_BYTES_MAX / 3 * 4 + 1]; /* in base64, or ""; never shown */
};

/** Parse "[http://][USER[:PASSWORD]@]HOST[:PORT]", where user and password may have %XX escapes.
 * Errors: GV_EUNSUPPORTED another scheme; GV_EINVAL, GV_ETOOBIG. */
GV_MUST_USE enum gv_err gv_http_proxy_parse(struct gv_slice text, struct gv_http_proxy *proxy);

/** Does `list`, the value of NO_PROXY, name `target`? Commas or spaces separate its items. Each is
 * "*", a network, or an address or domain with an optional port. A domain includes those below it.
 */
bool gv_http_proxy_is_bypassed(const char *list, const struct gv_uri *target);

/** Append the CONNECT request for `target`. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_http_proxy_write_connect(const struct gv_http_proxy *proxy,
                                                    const struct gv_uri *target,
                                                    struct gv_buf *out);

#endif

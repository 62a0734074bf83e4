/*
 * origin.h - tells from the head of a request whether a web page or a proxy has sent it.
 *
 * A page can send requests from its visitor's browser to addresses that only the visitor reaches
 * (cross-site request forgery). Browsers mark such requests with Origin or Sec-Fetch-Site. A site
 * can also point its own name at such an address (DNS rebinding). Its pages then have the node's
 * origin, and only the name in Host gives them away. Programs send neither mark. Pure.
 */
#ifndef GV_HTTP_ORIGIN_H
#define GV_HTTP_ORIGIN_H

#include "grapevine/http/head.h"

/** Is Host an IP address or "localhost", which no site can take for itself? Also true without one.
 */
bool gv_origin_has_fixed_host(const struct gv_head *head);

/** Has a page sent the request that is not known to be the node's own? */
bool gv_origin_is_foreign_page(const struct gv_head *head);

/** Has the request a header that reverse proxies add? */
bool gv_origin_is_proxied(const struct gv_head *head);

#endif

/*
 * routing_key.h - the routing key of a request: what keeps the requests of one session together.
 */
#ifndef GV_PROXY_REQUEST_ROUTING_KEY_H
#define GV_PROXY_REQUEST_ROUTING_KEY_H

#include "grapevine/config/config.h"
#include "grapevine/http/head.h"

/** The value of the first header of --routing-key-headers that the request has. Empty: none.
 * Borrowed from `head`. */
struct gv_slice gv_routing_key_of(const struct gv_config *config, const struct gv_head *head);

#endif

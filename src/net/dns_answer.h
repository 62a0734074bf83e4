/*
 * dns_answer.h - parses the SRV records of a DNS message, with their TTL.
 *
 * Written because c-ares 1.18 parses SRV records but does not return their TTL. The message comes
 * from the network and is not trusted. Pure. Private to net/.
 */
#ifndef GV_NET_DNS_ANSWER_H
#define GV_NET_DNS_ANSWER_H

#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"
#include "grapevine/net/resolve.h"

#define GV_SRV_MAX GV_RESOLVE_MAX /* records per message; further ones are ignored */

/**
 * Parse the SRV records of `message`, sorted in the order in which they are to be tried. The target
 * ".", which means that there is no such service, is left out. `ttl_s` is the smallest TTL.
 * Errors: GV_EPROTO the message is malformed.
 */
GV_MUST_USE enum gv_err gv_srv_decode(struct gv_slice message,
                                      struct gv_srv_record records[GV_SRV_MAX], size_t *count,
                                      uint32_t *ttl_s);

#endif

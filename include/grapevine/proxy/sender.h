/*
 * sender.h - whose request it is, how urgent, and how long it may wait: what its header fields ask
 * for, within what the operator allows (config/terms.h).
 *
 * These fields are hints. One that cannot be read is ignored, and never refuses a request. Pure.
 */
#ifndef GV_PROXY_SENDER_H
#define GV_PROXY_SENDER_H

#include "grapevine/config/terms.h"
#include "grapevine/http/head.h"

#define GV_SENDER_TTL_HEADER "x-llm-d-inference-ttl"

struct gv_wait_limit {
    uint64_t ms;        /* 0: there is none */
    const char *source; /* static: the header field or the option that sets it */
};

/** The tenant that a header field names, if the operator trusts that; else empty. Borrowed. */
struct gv_slice gv_sender_named_tenant(const struct gv_config *config, const struct gv_head *head);

/** The class that the header fields ask for; GV_PRIORITY_DEFAULT if they ask for none. */
enum gv_priority gv_sender_asked_class(const struct gv_config *config, const struct gv_head *head);

/** The sender of a request of `tenant` (empty: none) that asks for a class. */
struct gv_sender gv_sender_of(const struct gv_config *config, struct gv_slice tenant,
                              enum gv_priority asked);

/** The shortest of the limits of the client, of its tenant and of the operator. */
struct gv_wait_limit gv_sender_wait_limit(const struct gv_config *config, struct gv_slice tenant,
                                          const struct gv_head *head);

#endif

/*
 * other_nodes.h - sends an operator's request on to the other nodes of the cluster.
 *
 * They are asked at the URL that they advertise, with a query key (own_keys.h). The caller's key is
 * sent only to a node that cannot check one: in a mesh without a key ring, or during an upgrade
 * from 0.7.0. A key that came over TLS is not sent on without it. The service thread.
 */
#ifndef GV_ADMIN_OTHER_NODES_H
#define GV_ADMIN_OTHER_NODES_H

#include "admin/fan_out.h"
#include "grapevine/config/key_file.h"
#include "grapevine/mesh/view.h"

#define GV_OTHER_NODES_WHY_BYTES 512
/* Limit of administration, in ms: The wait for another node to take an abort or the end of a
 * session. Beyond: The response names that node, with the status 206. */
#define GV_OTHER_NODES_TIMEOUT_MS 3000u

struct gv_other_node {
    struct gv_member member;
    bool is_self;
    const char *why_not_asked; /* static; NULL: it is asked; "": it is dead, or this node */
    struct gv_worker target;   /* the form in which the HTTP client takes a URL */
};

/* The members that have not left, as they were when the request came. */
struct gv_other_nodes {
    char api_key[GV_API_KEY_BYTES_MAX + 1];
    uint32_t count;
    struct gv_other_node nodes[];
};

/** List the members, of which at most `asked_max` are to be asked. The caller frees the list
 * (GV_MEM_GENERAL). NULL: out of memory. */
struct gv_other_nodes *gv_other_nodes_new(const struct gv_admin_parts *parts,
                                          const struct gv_admin_request *request,
                                          uint32_t asked_max);

/** As gv_fan_out_new(). The replies are in the order of the nodes that are asked. `nodes` must be
 * owned by the state of `plan`. */
struct gv_fan_out *gv_other_nodes_ask(const struct gv_admin_parts *parts,
                                      struct gv_other_nodes *nodes, struct gv_fan_out_plan plan,
                                      struct gv_response *response);

/** The JSON with which `node` has replied, which names it as a `responder`; `memory` owns it. NULL:
 * `why` says what went wrong. */
json_t *gv_other_nodes_read(struct gv_report_memory *memory, const struct gv_fan_out_reply *reply,
                            const struct gv_other_node *node, char why[GV_OTHER_NODES_WHY_BYTES]);

/* A change that the caller has made at this node, and that all others are to make too. */
struct gv_node_order {
    const char *path;     /* of a POST */
    struct gv_slice body; /* JSON */
    /* Borrowed, an object. At the end it gets the fields of `told_nodes`, and is the response. */
    json_t *report;
};

/** Send `order` to all other nodes. Returns as gv_fan_out_new(). */
struct gv_fan_out *gv_other_nodes_tell(const struct gv_admin_parts *parts,
                                       const struct gv_admin_request *request,
                                       struct gv_node_order order, struct gv_response *response);

#endif

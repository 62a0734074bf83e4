/*
 * members.h - the nodes of the cluster, as the endpoint lists them.
 *
 * A name with several addresses is asked at each. So a host that is gone does not hold up the
 * command, and a node that has not found the others does not pass for the whole cluster. But a node
 * that has taken over the URL of a member, as an outdated DNS record may show it, is no member.
 */
#ifndef GV_VINECTL_MEMBERS_H
#define GV_VINECTL_MEMBERS_H

#include "vinectl/request.h"

#define ANSWERS_MAX 2048

/* A member, the way to it, and what it said last. */
struct answer {
    char node[64];    /* its name */
    char status[12];  /* "alive", "suspect", "dead", "left"; "unknown": only others list it */
    char url[128];    /* of its API; "": it advertises none */
    uint64_t boot_id; /* tells it from nodes of the same name; 0: it is not known */
    struct gv_addr endpoint_addr; /* where the endpoint led to it; unset: nowhere */
    bool is_own;                  /* `status` of all members is this node's view */
    bool is_via_endpoint;         /* it is asked at endpoint_addr instead of `url` */
    bool is_unreachable;
    json_t *json;            /* owned; NULL: no answer */
    char error[ERROR_BYTES]; /* why there is no answer */
};

struct answers {
    struct answer *items; /* owned; sorted by node name */
    size_t count;
    size_t silent;           /* members without an answer that have not left */
    size_t answered;         /* members with an answer */
    char tls_name[256];      /* to verify at the nodes' own URLs; "": their hosts */
    char error[ERROR_BYTES]; /* why the endpoint did not answer */
};

/**
 * Fill `answers` with the members, without answers yet. False: the endpoint did not answer; the
 * reason is in answers->error and on stderr, `*outcome` is set, and nothing is to be freed.
 */
bool members_list(const struct context *context, struct answers *answers, enum outcome *outcome);

/**
 * For a change that one node took and that the mesh spreads: name the members that it does not
 * reach now, on stderr and as "unreached" in `result`. OUTCOME_PARTIAL: there are some.
 */
enum outcome members_name_absent(const struct context *context, json_t *result);

/** The node that has sent this list of members; empty if it does not list itself. */
struct gv_report_member members_sender(const struct gv_report_nodes *list);

bool member_has_status(const struct answer *member, const char *status);

void answers_deinit(struct answers *answers);

#endif

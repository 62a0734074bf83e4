/*
 * open_bill.h - what a node must know to bill a background response (background.h), and the JSON
 * in which that outlasts a restart. Pure.
 */
#ifndef GV_PROXY_OPEN_BILL_H
#define GV_PROXY_OPEN_BILL_H

#include "grapevine/api/stored.h"
#include "proxy/telemetry/access_log.h"
#include <jansson.h>

struct gv_open_bill {
    struct gv_spent first_estimate; /* the tokens as estimated when the client's request ended */
    uint64_t begun_wall_ms;
    /* Copied from the request, for the second line in the access log. */
    struct gv_addr client;
    enum gv_access_protocol protocol;
    uint32_t session;
    const char *url, *tenant, *api_key, *request_id; /* owned */
    const char *worker;                              /* owned: the URL that the registry knows */
    char model[GV_WORKER_MODEL_MAX];
    char path[GV_STORED_ID_BYTES_MAX + 32];
};

/** Replace the borrowed texts of `bill` by copies. false: memory is short, and it owns nothing. */
GV_MUST_USE bool gv_open_bill_own_texts(struct gv_open_bill *bill);

void gv_open_bill_deinit(struct gv_open_bill *bill);

/** NULL: memory is short. */
json_t *gv_open_bill_write(const struct gv_open_bill *bill);

/** Read a bill whose texts are borrowed from `json`. false: it is none. */
GV_MUST_USE bool gv_open_bill_read(json_t *json, struct gv_open_bill *bill);

#endif

/*
 * fetch.h - sends several small HTTP requests at the same time and waits for all of them.
 */
#ifndef GV_VINECTL_FETCH_H
#define GV_VINECTL_FETCH_H

#include "grapevine/base/addr.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/crypto/operator_key.h"

/* Limit of administration: Addresses of one endpoint's name that vinectl tries. Beyond: Further
 * ones are not used. */
#define FETCH_ADDRS_MAX 16
#define FETCH_GRACE_MS  2000 /* for optional requests, from the first response of a batch on */

#define FETCH_WAIT_MS 5000 /* between two calls of `on_wait` */

struct gv_head;

struct fetch {
    const char *url;      /* borrowed: of the node, "http://host:port" */
    const char *path;     /* borrowed: "/grapevine/v1/status" */
    struct gv_slice body; /* borrowed; data NULL: GET, else POST */
    const char *method;   /* static; NULL: GET or POST, depending on the body */
    const char *tls_name; /* borrowed: to verify in the certificate; NULL: the host of `url` */
    struct gv_addr addr;  /* to connect to; unset: the first address of the host that accepts */
    bool is_optional;     /* it is given up after FETCH_GRACE_MS, since its host may be gone */
    bool is_anonymous;    /* it goes without the API key */
    /* For a response that is read as it comes; each may be NULL. */
    void (*on_head)(const struct fetch *fetch, const struct gv_head *head);
    void (*on_reply)(const struct fetch *fetch); /* `reply` has grown */
    void *owner;                                 /* borrowed */
    /* the result */
    enum gv_err err;                /* GV_OK: there is a response */
    uint16_t status;                /* of the response */
    struct gv_buf reply;            /* owned; fetch_deinit() */
    char detail[256];               /* what `err` does not say; "" */
    struct gv_addr reached;         /* where the response is from */
    char own_key[GV_OWN_KEY_BYTES]; /* of a node on this host, if it has named the file; else "" */
};

/* The same for all requests of a batch. Everything is borrowed. */
struct fetch_options {
    const char *api_key; /* NULL: none */
    /* GV_OWN_KEY_BYTES for the operator key of a node on this host. Once one has named its file,
     * that key is sent in place of `api_key`. NULL: none is looked for. */
    char *found_key;
    /* Called if a node at `addr` refuses a request without any key; it may set `found_key`. May be
     * NULL. */
    void (*find_key)(const struct gv_addr *addr, char found_key[GV_OWN_KEY_BYTES]);
    const char *ca;      /* https: PEM file of the certificate authority; NULL: the system's */
    const char *cert;    /* https: PEM file of the client certificate; NULL: none */
    const char *key;     /* https: PEM file of its key */
    uint64_t timeout_ms; /* for the whole batch */
    /* Called now and then while a response is missing; may be NULL. */
    void (*on_wait)(uint64_t waited_ms);
};

/** Carry out `count` requests. Sets the result of each; call fetch_deinit() on each afterwards. */
void fetch_all(struct fetch *fetches, size_t count, const struct fetch_options *options);

/** Only look up the host of `fetch`. Returns the number of addresses; 0: `fetch` has the reason.
 * Call fetch_deinit() afterwards. */
size_t fetch_addresses(struct fetch *fetch, const struct fetch_options *options,
                       struct gv_addr addrs[FETCH_ADDRS_MAX]);

void fetch_deinit(struct fetch *fetch);

#endif

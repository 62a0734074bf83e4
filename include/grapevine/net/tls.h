/*
 * tls.h - a TLS context (OpenSSL): the certificate, key and trusted CAs for one kind of connection.
 *
 * A stream takes the current context when its handshake begins (gv_stream_secure(),
 * gv_listener_options.tls). gv_tls_reload() reads the files again; established connections keep
 * their context. TLS 1.2 and newer with forward secrecy, without renegotiation and compression,
 * ALPN "http/1.1", and "h2" where the accepting side offers it.
 *
 * The accepting side issues session tickets, except when it asks for client certificates. Each
 * reload replaces the ticket keys, which happens at least twice a day.
 *
 * Opened, reloaded and freed on one thread, used on any. It must outlive its streams.
 */
#ifndef GV_NET_TLS_H
#define GV_NET_TLS_H

#include "grapevine/base/err.h"
#include <stddef.h>
#include <stdint.h>

#define GV_TLS_TROUBLE_BYTES 256 /* of an error message, with its NUL */

struct gv_tls;

enum gv_tls_side {
    GV_TLS_ACCEPTING = 0,
    GV_TLS_CONNECTING
};

/* Must a client present a certificate signed by a CA in `ca_paths`? */
enum gv_tls_proof {
    GV_TLS_PROOF_NONE = 0,
    GV_TLS_PROOF_OPTIONAL, /* it may present none, but not an invalid one */
    GV_TLS_PROOF_REQUIRED
};

/* All borrowed for the life of the gv_tls. */
struct gv_tls_options {
    const char *name; /* the kind of peer in logs and metrics: "clients", "workers", ... */
    enum gv_tls_side side;
    const char *cert_path; /* PEM: our certificate and its chain; connecting side: NULL or "" for
                              none */
    const char *key_path;  /* PEM, without a passphrase */
    char *const *ca_paths; /* PEM: trusted CAs; connecting side: none means those of the system */
    size_t ca_count;
    enum gv_tls_proof proof;             /* accepting side */
    uint64_t handshake_timeout_ms;       /* 0: the owner of the stream limits the time */
    uint32_t handshakes_max;             /* concurrent handshakes; more are reset; 0: no limit */
    uint32_t handshakes_per_address_max; /* the same per IPv4 address or IPv6 /64 */
    const char *plain_answer;            /* accepting side: the answer to plain HTTP; NULL: none */
    bool offers_http2;                   /* accepting side */
};

/**
 * Read the files and make a context. On failure `trouble` has a message for the operator.
 * Errors: GV_ENOTFOUND a file does not exist; GV_EAUTH a file is not readable; GV_EINVAL a file is
 *         invalid, or certificate and key do not match; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_tls_open(const struct gv_tls_options *options, struct gv_tls **tls,
                                    char trouble[GV_TLS_TROUBLE_BYTES]);

/**
 * Read the files again when they have changed, when half a day has passed, or when `forced`. If
 * they are invalid, the old context stays in use; this is logged, and the metric gv_tls_files_bad
 * is 1 until the files are valid again. Blocks while it reads files.
 */
void gv_tls_reload(struct gv_tls *tls, bool forced);

/** Free the context; no stream may use it any more. NULL is fine. */
void gv_tls_free(struct gv_tls *tls);

#endif

/*
 * tls_session.h - a TLS session without a socket: decrypts received and encrypts outgoing bytes.
 *
 *     HANDSHAKE --> OPEN --> ENDED (the peer has sent close_notify)
 *         |           |
 *         +-----------+----> FAILED (see gv_tls_session_trouble())
 *
 * Bytes for the peer are appended to `out`. The caller must send them also when the function fails,
 * because they may contain the alert with the reason. One thread. Private to net/.
 */
#ifndef GV_NET_TLS_SESSION_H
#define GV_NET_TLS_SESSION_H

#include "grapevine/base/addr.h"
#include "grapevine/base/buf.h"
#include "grapevine/net/tls.h"

struct gv_tls_session;

enum gv_tls_phase {
    GV_TLS_HANDSHAKE = 0,
    GV_TLS_OPEN,
    GV_TLS_ENDED,
    GV_TLS_FAILED
};

/* The outcomes of a handshake, with their labels in metrics. */
#define GV_TLS_OUTCOME_LIST(X)                                                                     \
    X(OK, "ok")                                                                                    \
    X(EXPIRED, "certificate_expired")                                                              \
    X(NOT_YET, "certificate_not_yet_valid")                                                        \
    X(HOST, "wrong_host")                                                                          \
    X(CA, "unknown_ca")                                                                            \
    X(CERTIFICATE, "bad_certificate")                                                              \
    X(NO_CERTIFICATE, "no_certificate")                                                            \
    X(ALERT, "refused_by_peer")                                                                    \
    X(VERSION, "no_common_version")                                                                \
    X(PLAIN, "plain_text")                                                                         \
    X(GARBAGE, "broken")                                                                           \
    X(CLOSED, "closed")                                                                            \
    X(TIMEOUT, "timeout")                                                                          \
    X(LIMIT, "too_many")                                                                           \
    X(ADDRESS_LIMIT, "too_many_of_address")

enum gv_tls_outcome {
#define GV_TLS_OUTCOME_ENUM(name, text) GV_TLS_OUTCOME_##name,
    GV_TLS_OUTCOME_LIST(GV_TLS_OUTCOME_ENUM)
#undef GV_TLS_OUTCOME_ENUM
    GV_TLS_OUTCOME_COUNT
};

/**
 * Make a session with the current context of `tls`. `host` is the name or address that the
 * certificate of the peer must be valid for; NULL on the accepting side. `peer` is the address
 * whose handshakes are limited; NULL: no such limit.
 * Errors: GV_EFULL too many handshakes are in progress, in total or of this peer; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_tls_session_new(struct gv_tls *tls, const char *host,
                                           const struct gv_addr *peer,
                                           struct gv_tls_session **session);

/** Free the session. A handshake in progress is counted as closed. NULL is fine. */
void gv_tls_session_free(struct gv_tls_session *session);

/**
 * Process received `bytes` and append the decrypted data to `plain`. On the connecting side a first
 * call without bytes begins the handshake.
 * Errors: GV_EAUTH a certificate was rejected by us or by the peer; GV_EPROTO the peer violates the
 *         protocol; GV_ENOMEM. The phase is then FAILED.
 */
GV_MUST_USE enum gv_err gv_tls_session_feed(struct gv_tls_session *session, struct gv_slice bytes,
                                            struct gv_buf *plaintext, struct gv_buf *out);

/** Encrypt `bytes`, in the phase OPEN or ENDED. Errors: GV_EPROTO, GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_tls_session_encrypt(struct gv_tls_session *session,
                                               struct gv_slice bytes, struct gv_buf *out);

/** Write the close_notify alert, after which nothing can be encrypted. Does nothing unless the
 * phase is OPEN or ENDED. */
void gv_tls_session_send_close_notify(struct gv_tls_session *session, struct gv_buf *out);

/** Abort the handshake for a reason outside of the session: a timeout or a closed connection. */
void gv_tls_session_abort(struct gv_tls_session *session, enum gv_tls_outcome outcome);

enum gv_tls_phase gv_tls_session_phase(const struct gv_tls_session *session);

/** Has the handshake agreed on HTTP/2 (ALPN "h2")? */
bool gv_tls_session_speaks_http2(const struct gv_tls_session *session);

/** Was a part of a TLS record received that is not complete yet? */
bool gv_tls_session_has_partial_record(const struct gv_tls_session *session);

/** The error message when the phase is FAILED, otherwise "". Valid as long as the session. */
const char *gv_tls_session_trouble(const struct gv_tls_session *session);

/** The options of the gv_tls that the session was made with. */
const struct gv_tls_options *gv_tls_session_options(const struct gv_tls_session *session);

/* ---- implemented in tls.c for tls_session.c ---- */

struct ssl_ctx_st;

/** A new reference to the current context; the caller must free it. */
struct ssl_ctx_st *gv_tls_context(struct gv_tls *tls);

const struct gv_tls_options *gv_tls_options_of(const struct gv_tls *tls);

/** Count a new handshake with `peer` (may be NULL). false: a limit is reached. */
bool gv_tls_handshake_begin(struct gv_tls *tls, const struct gv_addr *peer);

/** A handshake that gv_tls_handshake_begin() has admitted is over. */
void gv_tls_handshake_end(struct gv_tls *tls, const struct gv_addr *peer,
                          enum gv_tls_outcome outcome);

#endif

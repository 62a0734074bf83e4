/*
 * session.h - an encrypted and mutually authenticated channel for messages between two nodes.
 *
 * A state machine without sockets: the caller moves the bytes.
 *
 *     OPENING --opening came--> DECIDING --accept--> CONFIRMING --confirm came--> ESTABLISHED
 *        |                           |                   |                           |
 *        +---------------------------+--- error, refuse, refused ------------------------+
 *                                          v
 *                                        ENDED
 *
 * 1. Each side immediately sends its opening in clear text: protocol version, key ids, an ephemeral
 *    X25519 key, the public key of the node, and a hello of the caller.
 * 2. Each side examines the opening of the other (DECIDING) and accepts or refuses it. As both have
 *    both openings by then, both can log a difference, of the cluster ids for example.
 * 3. A side that accepts sends its confirm: a signature of both openings, encrypted with keys that
 *    are derived from the X25519 secret, a cluster key and both openings.
 * 4. Each message is then one frame of a libsodium secretstream (XChaCha20-Poly1305) per direction,
 *    so that no message can be modified, dropped, repeated or reordered.
 *
 * The cluster key is one that both key rings have: the active key of the initiator if possible,
 * otherwise that of the acceptor, otherwise the one with the lowest id. Nodes without keys (on
 * loopback, or with --mesh-insecure) use the same frames without encryption; a node with keys and
 * one without cannot establish a session.
 *
 * Usage: gv_session_new() appends the opening to `out`. After each gv_session_feed(), call
 * gv_session_next() until the event is NONE. Always send what was appended to `out`. There are no
 * callbacks. One thread per session.
 */
#ifndef GV_CRYPTO_SESSION_H
#define GV_CRYPTO_SESSION_H

#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/crypto/identity.h"
#include "grapevine/crypto/keyring.h"

#define GV_SESSION_VERSION   1
#define GV_SESSION_HELLO_MAX 4096          /* bytes of a hello */
#define GV_SESSION_TEXT_MAX  256           /* bytes of the text of a refusal, with its NUL */
#define GV_SESSION_FEED_MAX  (1024 * 1024) /* bytes per gv_session_feed() */

/* Bytes added to a message: length, type and secretstream tag. */
#define GV_SESSION_FRAME_OVERHEAD 22

enum gv_session_role {
    GV_SESSION_INITIATOR = 0, /* the side that opened the connection */
    GV_SESSION_ACCEPTOR
};

enum gv_session_event_type {
    GV_SESSION_NONE = 0,    /* more data is needed, or the decision of the caller after OPENED */
    GV_SESSION_OPENED,      /* the opening of the peer came: accept or refuse it now */
    GV_SESSION_ESTABLISHED, /* the peer is authenticated; messages may be sent */
    GV_SESSION_MESSAGE,     /* `bytes` is one message */
    GV_SESSION_REFUSED /* the peer refused: see `code`; `bytes` is its text in printable ASCII */
};

/** What the peer's opening message carries. Not authenticated before ESTABLISHED. */
struct gv_session_peer {
    uint16_t version;
    struct gv_key_id key; /* its active key; zeros: it has none */
    bool has_our_key;     /* its ring has the key that is active here; false without keys */
    uint8_t identity[GV_IDENTITY_BYTES];
};

struct gv_session_event {
    enum gv_session_event_type type;
    /**
     * OPENED: GV_OK, or the error that accepting would return: GV_EMISMATCH for another protocol
     * version (`bytes` is empty then), for no common key, and when only one side has keys.
     */
    enum gv_err verdict;
    struct gv_slice bytes; /* OPENED: the hello of the peer. Borrowed until the next call. */
    uint32_t code;         /* REFUSED: the code that the peer passed to gv_session_refuse() */
};

struct gv_session_options {
    enum gv_session_role role;
    const struct gv_keyring *ring;      /* borrowed while the session exists; NULL: no encryption */
    const struct gv_identity *identity; /* borrowed while the session exists */
    struct gv_slice hello;              /* copied; at most GV_SESSION_HELLO_MAX bytes */
    size_t max_message_bytes;           /* limit for messages in both directions */
};

struct gv_sealed_session;

/**
 * Make a session and append its opening to `out`.
 * Errors: GV_ETOOBIG the hello is too long; GV_ENOMEM; those of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_session_new(struct gv_session_options options, struct gv_buf *out,
                                       struct gv_sealed_session **session);

/** Wipe and free the session. NULL is fine. */
void gv_session_free(struct gv_sealed_session *session);

/**
 * Pass in received bytes, at most GV_SESSION_FEED_MAX. Then call gv_session_next() until NONE.
 * Errors: GV_ETOOBIG too many bytes, in this call or not yet processed; GV_ENOMEM; GV_ECLOSED the
 *         session has ended.
 */
GV_MUST_USE enum gv_err gv_session_feed(struct gv_sealed_session *session, struct gv_slice bytes);

/**
 * The next event. After an error the session has ended: close the stream.
 *
 * Errors: GV_EPROTO    an invalid or unexpected frame, or our own opening was sent back;
 *         GV_ETOOBIG   a frame exceeds its limit, which is about 4 KiB before ESTABLISHED;
 *         GV_EAUTH     the peer does not have the key or the identity that it claims, or a frame
 *                      was modified;
 *         GV_ECLOSED   the session had ended before;
 *         GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_session_next(struct gv_sealed_session *session,
                                        struct gv_session_event *event);

/**
 * After OPENED: accept the peer, and append the confirm to `out`.
 * Errors: GV_EMISMATCH as in the event's `verdict`: refuse instead; GV_EAUTH the ephemeral key of
 *         the peer is a degenerate point; those of gv_buf_append(). The state is unchanged then.
 */
GV_MUST_USE enum gv_err gv_session_accept(struct gv_sealed_session *session, struct gv_buf *out);

/**
 * After OPENED: refuse the peer. Appends a refusal to `out` with a `code` that the caller defines
 * and a `text` for the log of the peer, cut at 255 bytes. The session has ended: send `out`, then
 * close the stream. Errors: those of gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_session_refuse(struct gv_sealed_session *session, uint32_t code,
                                          const char *text, struct gv_buf *out);

/**
 * Encrypt `message` and append it to `out` as one frame.
 * Errors: GV_EAGAIN the session is not established yet; GV_ETOOBIG the message is longer than
 *         max_message_bytes; GV_ECLOSED the session has ended; those of gv_buf_append(). The
 *         session can still be used after an error.
 */
GV_MUST_USE enum gv_err gv_session_send(struct gv_sealed_session *session, struct gv_slice message,
                                        struct gv_buf *out);

/** The content of the peer's opening message; zeros before OPENED. Borrowed while the session
 * exists. */
const struct gv_session_peer *gv_session_peer(const struct gv_sealed_session *session);

/** The key that was active here when the session began; zeros without keys. */
struct gv_key_id gv_session_own_key(const struct gv_sealed_session *session);

/** The cluster key that the session uses; zeros before ESTABLISHED and without keys. */
struct gv_key_id gv_session_key(const struct gv_sealed_session *session);

bool gv_session_is_established(const struct gv_sealed_session *session);

#endif

/*
 * handshake_check.h - may this peer join? Compares its hello with ours and names the difference.
 *
 * Private to mesh/. The mesh thread.
 */
#ifndef GV_MESH_HANDSHAKE_CHECK_H
#define GV_MESH_HANDSHAKE_CHECK_H

#include "mesh/transport/links.h"

#define GV_HANDSHAKE_CHECK_VALUE_BYTES GV_MESH_ID_MAX

/* Why a peer is refused; the number is sent to it. */
enum gv_refusal {
    GV_REFUSAL_NONE = 0,
    GV_REFUSAL_CLUSTER = 1,
    GV_REFUSAL_BLOCK = 2,
    GV_REFUSAL_PROTOCOL = 3,
    GV_REFUSAL_KEY = 4,
    GV_REFUSAL_HELLO = 5,
    GV_REFUSAL_CLOCK = 6,
    GV_REFUSAL_STRANGER = 7
};

struct gv_handshake_check {
    enum gv_refusal refusal; /* NONE: the peer may join */
    const char *what;        /* static; the name of what differs */
    char ours[GV_HANDSHAKE_CHECK_VALUE_BYTES];
    char theirs[GV_HANDSHAKE_CHECK_VALUE_BYTES];
};

/**
 * Check the peer's part of the handshake and fill the link's hello. The key comes first: without a
 * common key nothing else in the hello can be trusted. Only a release that is too old is named
 * before it, since no key would help that peer.
 */
void gv_handshake_check_make(struct gv_link *link, const struct gv_session_event *event,
                             struct gv_handshake_check *check);

/** Fill in the refusal of a node whose `version` is older than GV_OLDEST_PEER. */
void gv_handshake_check_too_old(const char *version, struct gv_handshake_check *check);

/** What an operator can do about a refusal; static text. */
const char *gv_handshake_check_advice(const struct gv_handshake_check *check);

/** Add a refusal to the counter of its kind. */
void gv_handshake_check_count(struct gv_mesh_counters *counters, enum gv_refusal refusal);

#endif

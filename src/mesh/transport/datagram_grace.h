/*
 * datagram_grace.h - tells datagrams of a member that was not known yet from those of a stranger.
 *
 * While nodes join, one may hear of another and probe it before the other has heard of the first.
 * Such a datagram cannot be authenticated and is dropped. Whether that deserves an alarm is decided
 * later: it does not if the sender becomes known within GV_DATAGRAM_GRACE_MS.
 *
 * No clock and no allocation. Private to mesh/. One thread.
 */
#ifndef GV_MESH_DATAGRAM_GRACE_H
#define GV_MESH_DATAGRAM_GRACE_H

#include <stdint.h>

#define GV_DATAGRAM_GRACE_MS  10000u
#define GV_DATAGRAM_GRACE_MAX 256u /* senders at a time */

struct gv_unknown_sender {
    uint64_t name_hash;
    uint64_t boot_id;
    uint64_t first_at_ms;
    uint64_t datagram_count;
};

/* Zeroed, it is empty. */
struct gv_datagram_grace {
    struct gv_unknown_sender senders[GV_DATAGRAM_GRACE_MAX];
    uint32_t count;
};

/** A datagram of this unknown sender was dropped. false: there is no room to decide later. */
bool gv_datagram_grace_add(struct gv_datagram_grace *grace, uint64_t name_hash, uint64_t boot_id,
                           uint64_t now_ms);

/** The sender is known now. Returns the number of its datagrams that came too early. */
uint64_t gv_datagram_grace_take(struct gv_datagram_grace *grace, uint64_t name_hash,
                                uint64_t boot_id);

/** Time has passed. Returns the number of datagrams whose senders have stayed unknown. */
uint64_t gv_datagram_grace_expire(struct gv_datagram_grace *grace, uint64_t now_ms);

#endif

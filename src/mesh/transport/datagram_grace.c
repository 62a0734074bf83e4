/*
 * datagram_grace.c - see datagram_grace.h.
 */
#include "mesh/transport/datagram_grace.h"

/* The position of the sender; `grace->count`: it is not there. */
static uint32_t place_of(const struct gv_datagram_grace *grace, uint64_t name_hash,
                         uint64_t boot_id)
{
    uint32_t at = 0;
    while (at < grace->count &&
           (grace->senders[at].name_hash != name_hash || grace->senders[at].boot_id != boot_id)) {
        at += 1;
    }
    return at;
}

static uint64_t take_at(struct gv_datagram_grace *grace, uint32_t at)
{
    uint64_t datagram_count = grace->senders[at].datagram_count;
    grace->count -= 1;
    grace->senders[at] = grace->senders[grace->count];
    return datagram_count;
}

bool gv_datagram_grace_add(struct gv_datagram_grace *grace, uint64_t name_hash, uint64_t boot_id,
                           uint64_t now_ms)
{
    uint32_t at = place_of(grace, name_hash, boot_id);
    if (at == GV_DATAGRAM_GRACE_MAX) {
        return false;
    }
    if (at == grace->count) {
        grace->senders[grace->count++] = (struct gv_unknown_sender){
            .name_hash = name_hash, .boot_id = boot_id, .first_at_ms = now_ms};
    }
    grace->senders[at].datagram_count += 1;
    return true;
}

uint64_t gv_datagram_grace_take(struct gv_datagram_grace *grace, uint64_t name_hash,
                                uint64_t boot_id)
{
    uint32_t at = place_of(grace, name_hash, boot_id);
    return at < grace->count ? take_at(grace, at) : 0;
}

uint64_t gv_datagram_grace_expire(struct gv_datagram_grace *grace, uint64_t now_ms)
{
    uint64_t datagram_count = 0;
    for (uint32_t at = grace->count; at-- > 0;) {
        if (now_ms >= grace->senders[at].first_at_ms + GV_DATAGRAM_GRACE_MS) {
            datagram_count += take_at(grace, at);
        }
    }
    return datagram_count;
}

/*
 * member.c - see member.h.
 */
#include "gossip/membership/member.h"

#include <mesh.pb-c.h>

#include "grapevine/base/assert.h"

bool gv_member_supersedes(const struct gv_member *record, const struct gv_member *known)
{
    if (record->incarnation != known->incarnation) {
        return record->incarnation > known->incarnation;
    }
    if (record->status != known->status) {
        return record->status > known->status;
    }
    if (record->boot_id != known->boot_id) {
        return record->boot_id > known->boot_id; /* two starts within one millisecond */
    }
    return record->is_forgotten && !known->is_forgotten;
}

const char *gv_member_status_name(enum gv_member_status status)
{
    switch (status) {
    case GV_MEMBER_ALIVE:
        return "alive";
    case GV_MEMBER_SUSPECT:
        return "suspect";
    case GV_MEMBER_DEAD:
        return "dead";
    case GV_MEMBER_LEFT:
        return "left";
    case GV_MEMBER_STATUS_COUNT:
        break;
    }
    return "?";
}

/* Only nodes have an address. The version of an observer is that of another program. */
static bool is_too_old(const char *version, const struct gv_addr *addr)
{
    return addr->family != 0 && gv_slice_starts_with(gv_slice_text(version), "0.") &&
           version[2] >= '1' && version[2] <= '6' && version[3] == '.';
}

bool gv_member_is_too_old(const struct gv_member *record)
{
    return record->status <= GV_MEMBER_SUSPECT && is_too_old(record->version, &record->gossip_addr);
}

bool gv_gossip_hello_is_too_old(const struct gv_gossip_hello *hello)
{
    return (hello->features & MESH__FEATURE__TYPED_RECORDS) == 0 ||
           is_too_old(hello->version, &hello->gossip_addr);
}

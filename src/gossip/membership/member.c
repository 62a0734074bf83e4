/*
 * member.c - see member.h.
 */
#include "gossip/membership/member.h"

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

/* caller.c - see caller.h. */
#include "grapevine/api/caller.h"

struct gv_slice gv_caller_kind(const struct gv_head *head)
{
    struct gv_slice agent = gv_head_find(head, "user-agent");
    size_t len = 0;
    while (len < agent.len && len < GV_CALLER_KIND_BYTES && agent.data[len] > ' ' &&
           agent.data[len] != 0x7f) {
        if (agent.data[len] == '/' && len + 1 < agent.len && agent.data[len + 1] >= '0' &&
            agent.data[len + 1] <= '9') {
            break;
        }
        len += 1;
    }
    /* The limit does not split a character of UTF-8, which has up to three continuation bytes. */
    while (len < agent.len && len + 3 > GV_CALLER_KIND_BYTES && (agent.data[len] & 0xc0) == 0x80) {
        len -= 1;
    }
    return gv_slice_of(agent.data, len);
}

struct gv_slice gv_caller_session(const struct gv_head *head)
{
    /* A subagent of Claude Code or Codex has a conversation of its own under the session of its
     * parent, so its id goes first. */
    static const struct gv_slice names[] = {GV_SLICE("x-claude-code-agent-id"),
                                            GV_SLICE("thread-id"),
                                            GV_SLICE("x-claude-code-session-id"),
                                            GV_SLICE("x-session-id"),
                                            GV_SLICE("session-id"),
                                            GV_SLICE("session_id"),
                                            GV_SLICE("x-session-affinity"),
                                            GV_SLICE("x-litellm-session-id")};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        /* Most requests have none of these, so the call is saved where possible. */
        if (head->name_lengths != 0 &&
            (head->name_lengths & gv_head_length_bit(names[i].len)) == 0) {
            continue;
        }
        struct gv_slice id = gv_head_search(head, names[i]);
        if (id.len > 0) {
            return id;
        }
    }
    return gv_slice_of(NULL, 0);
}

struct gv_slice gv_caller_parent(const struct gv_head *head)
{
    struct gv_slice id = gv_head_find(head, "x-codex-parent-thread-id");
    id = id.len > 0 ? id : gv_head_find(head, "x-parent-session-id"); /* from opencode */
    return id.len == 0 && gv_head_find(head, "x-claude-code-agent-id").len > 0
               ? gv_head_find(head, "x-claude-code-session-id")
               : id;
}

/* link_state.c - see link_state.h. */
#include "admin/api/link_state.h"

#include "grapevine/net/loop.h"

const char *gv_link_state_address(struct gv_report_memory *memory, const struct gv_addr *addr)
{
    char text[GV_ADDR_TEXT_BYTES];
    return gv_report_string(memory, gv_addr_format(addr, text));
}

static uint64_t age_ms(const struct gv_link_failure *failure)
{
    return gv_clock_us() / 1000 - failure->at_ms;
}

static bool is_about(const struct gv_link_failure *failure, const struct gv_member *member)
{
    return strcmp(failure->peer, member->name) == 0 ||
           gv_addr_equal(&failure->addr, &member->gossip_addr);
}

static bool is_about_any(const struct gv_link_failure *failure, const struct gv_mesh_view *view)
{
    for (uint32_t i = 0; i < view->member_count; i++) {
        if (is_about(failure, &view->members[i])) {
            return true;
        }
    }
    return false;
}

/* `member` NULL: of those that are about no member. */
static const struct gv_link_failure *find_last_failure(const struct gv_mesh_view *view,
                                                       const struct gv_member *member)
{
    const struct gv_link_failure *last = NULL;
    for (uint32_t i = 0; i < view->failure_count; i++) {
        const struct gv_link_failure *failure = &view->failures[i];
        if ((last == NULL || failure->at_ms > last->at_ms) &&
            (member != NULL ? is_about(failure, member) : !is_about_any(failure, view))) {
            last = failure;
        }
    }
    return last;
}

const struct gv_link_failure *gv_link_state_join_failure(const struct gv_mesh_view *view)
{
    return find_last_failure(view, NULL);
}

const struct gv_report_link *gv_link_state_describe(struct gv_report_memory *memory,
                                                    const struct gv_mesh_view *view,
                                                    const struct gv_member *member)
{
    static const char *const names[] = {
        [GV_LINK_UNKNOWN] = "unknown", [GV_LINK_OK] = "ok", [GV_LINK_FAILING] = "failing"};
    const enum gv_link_result *results = member->link.results;
    const struct gv_link_failure *failure = find_last_failure(view, member);
    bool is_checked = member->connected || results[GV_LINK_TCP] != GV_LINK_UNKNOWN ||
                      gv_link_is_failing(&member->link);
    if (strcmp(member->name, view->node) == 0 || (!is_checked && failure == NULL)) {
        return NULL;
    }
    struct gv_report_link link = {.tcp = names[results[GV_LINK_TCP]],
                                  .udp = names[results[GV_LINK_UDP]],
                                  .large_messages = names[results[GV_LINK_LARGE]]};
    for (uint32_t i = 0; i < view->session_count; i++) {
        if (strcmp(view->sessions[i].peer, member->name) == 0) {
            link.observed_address = gv_link_state_address(memory, &view->sessions[i].addr);
        }
    }
    if (failure != NULL) {
        link.last_error = gv_report_text(memory, failure->text);
        link.last_error_age_ms = gv_known_count(age_ms(failure));
    }
    return GV_REPORT_COPY(memory, &link);
}

void gv_link_state_add_failures(struct gv_report_memory *memory, const struct gv_mesh_view *view,
                                struct gv_report_mesh *mesh)
{
    for (uint32_t i = 0; i < view->failure_count; i++) {
        const struct gv_link_failure *failure = &view->failures[i];
        if (failure->advice != NULL && failure->peer[0] != '\0') {
            const struct gv_report_refused_node refused = {
                .node = gv_report_text(memory, failure->peer),
                .address = gv_link_state_address(memory, &failure->addr),
                .reason = gv_report_text(memory, failure->text),
                .advice = failure->advice,
                .age_ms = age_ms(failure)};
            GV_REPORT_APPEND(memory, &mesh->refused, &refused);
        }
    }
    const struct gv_link_failure *last = gv_link_state_join_failure(view);
    if (last != nullptr) {
        mesh->join_error =
            gv_report_print(memory, "%s: %s", gv_link_state_address(memory, &last->addr),
                            gv_report_text(memory, last->text));
    }
}

/* link_state.c - see link_state.h. */
#include "admin/api/link_state.h"

#include "admin/dashboard/dashboard.h"
#include "grapevine/net/loop.h"

#include <stdio.h>
#include <string.h>

static json_t *address_json(const struct gv_addr *addr)
{
    char text[GV_ADDR_TEXT_BYTES];
    return json_string(gv_addr_format(addr, text));
}

static json_t *age_json(const struct gv_link_failure *failure)
{
    return json_integer((json_int_t)(gv_clock_us() / 1000 - failure->at_ms));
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

json_t *gv_link_state_join_error(const struct gv_mesh_view *view)
{
    const struct gv_link_failure *failure = find_last_failure(view, NULL);
    char addr[GV_ADDR_TEXT_BYTES];
    char text[sizeof addr + sizeof failure->text + 2];
    if (failure == NULL) {
        return NULL;
    }
    (void)snprintf(text, sizeof text, "%s: %s", gv_addr_format(&failure->addr, addr),
                   failure->text);
    return gv_dashboard_text(text);
}

json_t *gv_link_state_json(const struct gv_mesh_view *view, const struct gv_member *member)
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
    json_t *json =
        json_pack("{s:s, s:s, s:s}", "tcp", names[results[GV_LINK_TCP]], "udp",
                  names[results[GV_LINK_UDP]], "large_messages", names[results[GV_LINK_LARGE]]);
    for (uint32_t i = 0; i < view->session_count; i++) {
        if (strcmp(view->sessions[i].peer, member->name) == 0) {
            json_object_set_new(json, "observed_address", address_json(&view->sessions[i].addr));
        }
    }
    if (failure != NULL) {
        json_object_set_new(json, "last_error", gv_dashboard_text(failure->text));
        json_object_set_new(json, "last_error_age_ms", age_json(failure));
    }
    return json;
}

json_t *gv_link_state_refused(const struct gv_mesh_view *view)
{
    json_t *list = json_array();
    for (uint32_t i = 0; i < view->failure_count; i++) {
        const struct gv_link_failure *failure = &view->failures[i];
        if (failure->advice != NULL && failure->peer[0] != '\0') {
            json_array_append_new(list, json_pack("{s:o, s:o, s:o, s:s, s:o}", "node",
                                                  gv_dashboard_text(failure->peer), "address",
                                                  address_json(&failure->addr), "reason",
                                                  gv_dashboard_text(failure->text), "advice",
                                                  failure->advice, "age_ms", age_json(failure)));
        }
    }
    return list;
}

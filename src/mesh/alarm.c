/*
 * alarm.c - turns every drop, refusal and failure of the mesh into a state that is on or off.
 *
 * Most alarms watch counters: such an alarm is on for a minute after one of its counters has grown.
 * Those about clocks and links watch the members. An alarm is logged when it goes on and when it
 * goes off; the metric gv_mesh_alarm and the status of the node show its present state.
 */
#include "grapevine/base/metric.h"
#include "mesh/mesh_internal.h"

#define ALARM_STAYS_MS 60000 /* after the counter has grown last */

GV_METRIC(family, GAUGE, "gv_mesh_alarm",
          "1 while this alarm of the mesh is raised; vinectl status has the details",
          .labels = {"alarm"}, .shown = GV_SHOWN_WITH_MESH,
          .remark = "[The alarms](#alarms-of-the-mesh) are listed below, and `vinectl gossip -o "
                    "wide` explains each.");

static const char *const names[GV_ALARM_COUNT] = {
#define ALARM_NAME(id, name, text) [GV_ALARM_##id] = name,
    GV_ALARM_LIST(ALARM_NAME)
#undef ALARM_NAME
};

static const char *const meanings[GV_ALARM_COUNT] = {
#define ALARM_TEXT(id, name, text) [GV_ALARM_##id] = text,
    GV_ALARM_LIST(ALARM_TEXT)
#undef ALARM_TEXT
};

const char *gv_alarm_name(enum gv_alarm alarm)
{
    return names[alarm];
}

const char *gv_alarm_text(enum gv_alarm alarm)
{
    return meanings[alarm];
}

/* The sum of the counters that an alarm watches; 0 for alarms about members. */
static uint64_t sum_watched(const struct gv_mesh *mesh, enum gv_alarm alarm)
{
    const struct gv_gossip_counters *gossip = gv_gossip_counters(mesh->gossip);
    const struct gv_mesh_counters *own = &mesh->counters;
    switch (alarm) {
    case GV_ALARM_CLOCKS_DIFFER:
    case GV_ALARM_OPERATIONS_MISSING:
    case GV_ALARM_ALONE:
    case GV_ALARM_LINK_FAILING:
    case GV_ALARM_COUNT:
        return 0;
    case GV_ALARM_QUEUE_OVERFLOWED:
        return gossip->queue_overflows + own->publish_dropped;
    case GV_ALARM_LIMIT_REACHED:
        return own->apply_refused + own->loads_dropped + own->numbers_beyond +
               gossip->records_refused + gv_tries_refused_keys(mesh->options.tries);
    case GV_ALARM_RECORDS_FORGED:
        return gossip->forged;
    case GV_ALARM_NONSENSE_RECEIVED:
        return gossip->malformed + own->frames_broken;
    case GV_ALARM_PEERS_REFUSED:
        return own->refused_cluster + own->refused_block + own->refused_protocol +
               own->refused_key + own->refused_clock + own->refused_handshake;
    case GV_ALARM_DATAGRAMS_DROPPED:
        return own->packets_unsealed + own->packets_replayed + own->packets_unsent;
    case GV_ALARM_STATE_UNWRITTEN:
        return own->state_failed;
    }
    return 0;
}

static void check_members(const struct gv_mesh *mesh, bool on[GV_ALARM_COUNT])
{
    const struct gv_mesh_view *now = gv_view_last(mesh);
    for (uint32_t i = 0; i < now->member_count; i++) {
        const struct gv_member *member = &now->members[i];
        on[GV_ALARM_CLOCKS_DIFFER] = on[GV_ALARM_CLOCKS_DIFFER] || gv_member_clock_is_off(member);
        on[GV_ALARM_OPERATIONS_MISSING] = on[GV_ALARM_OPERATIONS_MISSING] || member->refused > 0;
        on[GV_ALARM_LINK_FAILING] = on[GV_ALARM_LINK_FAILING] || gv_link_is_failing(&member->link);
    }
}

static void set_alarm(struct gv_mesh *mesh, enum gv_alarm alarm, bool on)
{
    struct gv_alarms *alarms = &mesh->alarms;
    const char *labels[] = {names[alarm]};
    gv_metric_set(gv_metric_get(&family, labels), on ? 1 : 0);
    if (alarms->on[alarm] == on) {
        return;
    }
    alarms->on[alarm] = on;
    mesh->dirty = true;
    if (on) {
        /* Event: An alarm of the mesh was raised. [metrics.md](metrics.md#alarms-of-the-mesh) lists
         * them. */
        gv_log(GV_LOG_WARN, "mesh.alarm", GV_STR("alarm", names[alarm]),
               GV_STR("meaning", meanings[alarm]));
    } else {
        /* Event: An alarm of the mesh has cleared. */
        gv_log(GV_LOG_INFO, "mesh.alarm_over", GV_STR("alarm", names[alarm]));
    }
}

void gv_alarms_refresh(struct gv_mesh *mesh)
{
    struct gv_alarms *alarms = &mesh->alarms;
    uint64_t now_ms = gv_mesh_now().now_ms;
    bool on[GV_ALARM_COUNT] = {false};
    check_members(mesh, on);
    on[GV_ALARM_ALONE] = mesh->synced && gv_config_has_seeds(mesh->options.config) &&
                         gv_gossip_is_alone(mesh->gossip);
    for (unsigned i = 0; i < GV_ALARM_COUNT; i++) {
        uint64_t count = sum_watched(mesh, (enum gv_alarm)i);
        if (count > alarms->counted[i]) {
            alarms->counted[i] = count;
            alarms->grown_at_ms[i] = now_ms;
        }
        on[i] = on[i] ||
                (alarms->grown_at_ms[i] != 0 && now_ms - alarms->grown_at_ms[i] < ALARM_STAYS_MS);
        set_alarm(mesh, (enum gv_alarm)i, on[i]);
    }
}

/* session_gauge.c - see session_gauge.h. */
#include "admin/sessions/session_gauge.h"

#include "grapevine/base/metric.h"
#include "grapevine/proxy/telemetry/turn_log.h"
#include "grapevine/routing/sessions/sessions.h"

GV_METRIC(sessions_family, GAUGE, "gv_sessions",
          "This node's part of the cluster's sessions, by state; take the sum over all nodes.",
          .labels = {"state"},
          .remark = "`state` is `running`, `queued`, `provider` or `idle`. One node's part of the "
                    "last two [can be negative](../features/sessions.md#session-metrics).");
GV_METRIC(
    records_family, GAUGE, "gv_session_records",
    "Records in this node's table of the cluster's sessions, by kind.", .labels = {"kind"},
    .remark =
        "`kind` is [`session`, `first_turn` or `superseded`](../features/sessions.md#memory-use).");
GV_METRIC(evictions_family, COUNTER, "gv_session_evictions_total",
          "Records that were evicted from the full session table, by kind.", .labels = {"kind"});
GV_METRIC(evicted_age_family, GAUGE, "gv_session_eviction_age_seconds",
          "Age of the turn that was last evicted from the session table, by kind.",
          .labels = {"kind"},
          .remark = "A session that pauses for longer gets a new id. The series appears with the "
                    "first eviction.");

struct tally {
    const struct gv_tries *tries;        /* borrowed */
    const struct gv_registry_view *view; /* a reference */
    uint64_t now_ms;
    uint32_t now_stamp;
    double counts[GV_SESSION_ENDED + 1];
};

/* The state in which the node that has sent `latest` counts the session once that turn is over. */
static enum gv_session_state state_elsewhere(const struct tally *tally,
                                             const struct gv_session *latest)
{
    if (tally->now_stamp > latest->stamp + GV_SESSION_IDLE_MAX_S) {
        return GV_SESSION_ENDED;
    }
    const struct gv_worker *worker = gv_registry_find_index(tally->view, latest->worker);
    return worker != NULL && worker->provider != NULL ? GV_SESSION_PROVIDER : GV_SESSION_IDLE;
}

static void count_session(void *owner, const struct gv_turn_view *view)
{
    struct tally *tally = owner;
    enum gv_session_state state = gv_turn_session_state(&view->turn, tally->now_ms);
    struct gv_session latest =
        gv_sessions_latest(gv_tries_sessions(tally->tries), view->turn.session);
    if (latest.id == 0 && view->sums.sent_order > 0 && view->turn.outcome != NULL) {
        return; /* Routing has forgotten it, so each of its nodes would take itself for the last. */
    }
    if (view->sums.sent_order >= gv_turn_sent_order(latest.turns, latest.stamp)) {
        tally->counts[state] += 1;
    } else if (state == GV_SESSION_QUEUED) {
        tally->counts[state] += 1;
        tally->counts[state_elsewhere(tally, &latest)] -= 1;
    }
}

static void update_table(struct gv_sessions_stats stats)
{
    static const char *const names[GV_RECORD_KINDS] = {[GV_RECORD_SUPERSEDED] = "superseded",
                                                       [GV_RECORD_FIRST_TURN] = "first_turn",
                                                       [GV_RECORD_SESSION] = "session"};
    for (uint32_t kind = 0; kind < GV_RECORD_KINDS; kind++) {
        gv_metric_set(GV_CELL(records_family, names[kind]), stats.records[kind]);
        gv_metric_set(GV_CELL(evictions_family, names[kind]), (double)stats.evictions[kind]);
        if (stats.evictions[kind] > 0) {
            gv_metric_set(GV_CELL(evicted_age_family, names[kind]), stats.evicted_age_s[kind]);
        }
    }
}

void gv_session_gauge_update(const struct gv_proxy_shared *shared)
{
    update_table(gv_sessions_stats(gv_tries_sessions(shared->tries)));
    if (shared->turn_log == NULL) {
        return;
    }
    struct tally tally = {.tries = shared->tries,
                          .view = gv_registry_acquire(shared->registry),
                          .now_ms = gv_clock_us() / 1000,
                          .now_stamp = gv_tries_now(shared->tries, gv_clock_wall_ms())};
    enum gv_err err = gv_turn_log_each(shared->turn_log, 0, tally.now_ms, count_session, &tally);
    gv_registry_release(shared->registry, tally.view);
    for (enum gv_session_state state = 0; err == GV_OK && state < GV_SESSION_ENDED; state++) {
        gv_metric_set(GV_CELL(sessions_family, gv_session_state_name(state)), tally.counts[state]);
    }
}

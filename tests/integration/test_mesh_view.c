/*
 * test_mesh_view.c - what a node shows of the cluster: its view, metrics, alarms and settings.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/mesh/keys.h"
#include "integration/stepped_mesh.h"

#define VIEW(node) gv_test_mesh_summary(&(node))

static struct {
    int synced, left, settings, conflicts;
    char setting[64];
} events;

static void on_synced(void *owner)
{
    CU_ASSERT_PTR_EQUAL(owner, &events);
    events.synced += 1;
}

static void on_left(void *owner)
{
    CU_ASSERT_PTR_EQUAL(owner, &events);
    events.left += 1;
}

static void on_setting(void *owner, const char *name, const char *value)
{
    CU_ASSERT_PTR_EQUAL(owner, &events);
    events.settings += 1;
    (void)snprintf(events.setting, sizeof events.setting, "%s=%s", name,
                   value != NULL ? value : "(unset)");
}

static void on_conflict(void *owner, const struct gv_addr *other)
{
    CU_ASSERT_PTR_EQUAL(owner, &events);
    CU_ASSERT_EQUAL(other->port, gv_mesh_addr(a.mesh).port);
    events.conflicts += 1;
}

static void watch(struct gv_test_mesh_node *node)
{
    memset(&events, 0, sizeof events);
    node->options.events = (struct gv_mesh_events){on_synced, on_setting, on_conflict};
    node->options.owner = &events;
}

static void the_view_describes_the_node_from_the_start(void)
{
    begin();
    gv_test_mesh_open(&a, NULL);
    struct gv_mesh_view view = VIEW(a);
    struct gv_addr bound = gv_mesh_addr(a.mesh);
    CU_ASSERT_STRING_EQUAL(view.node, "a");
    CU_ASSERT_STRING_EQUAL(view.cluster_id, "test");
    CU_ASSERT_EQUAL(view.boot_id, a.mesh->boot_id);
    CU_ASSERT_TRUE(gv_addr_equal(&view.bound, &bound) && gv_addr_equal(&view.advertised, &bound));
    CU_ASSERT_TRUE(view.enabled && view.clock_is_right);
    CU_ASSERT_FALSE(view.encrypted || view.ready || view.leaving);
    CU_ASSERT_EQUAL(view.status_count[GV_MEMBER_ALIVE], 1);
    gv_test_mesh_put(&a, WORKER);
    settle();
    CU_ASSERT_EQUAL(gv_mesh_estimated_version(a.mesh), gv_registry_version(a.registry));
    CU_ASSERT_NOT_EQUAL(memcmp(VIEW(a).digest, view.digest, sizeof view.digest), 0);
    end();
}

static void members_and_sessions_are_shown_in_the_order_of_their_names(void)
{
    struct gv_mesh_view view;
    begin_alone();
    mark_time();
    start(&c);
    start(&b);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(a.mesh, &view), GV_OK);
    CU_ASSERT_EQUAL_FATAL(view.member_count, 3);
    CU_ASSERT_EQUAL_FATAL(view.session_count, 2);
    CU_ASSERT_STRING_EQUAL(view.members[2].name, "c");
    CU_ASSERT_STRING_EQUAL(view.members[2].http_url, "http://127.0.0.1:1");
    CU_ASSERT_STRING_EQUAL(view.members[2].version, GV_VERSION);
    CU_ASSERT_STRING_EQUAL(view.sessions[0].peer, "b");
    CU_ASSERT_STRING_EQUAL(view.sessions[1].peer, "c");
    CU_ASSERT_TRUE(gv_addr_is_loopback(&view.sessions[1].addr));
    CU_ASSERT_FALSE(view.sessions[1].encrypted);
    CU_ASSERT_EQUAL(view.sessions[1].queued_bytes, 0);
    GV_ASSERT_BETWEEN(view.sessions[1].age_ms, 300, gv_mesh_now().now_ms - marked_at_ms);
    CU_ASSERT_TRUE(view.clock_is_right);
    gv_mesh_view_deinit(&view);
    CU_ASSERT_EQUAL(view.member_count + view.session_count, 0);
    gv_mesh_view_deinit(&view);
    end();
}

static void the_metrics_follow_the_view(void)
{
    begin_pair();
    route_prompt(&a, WORKER);
    gv_mesh_metrics_refresh(a.mesh);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_members", "alive"), 2, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_sessions", NULL), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_synced", NULL), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_queue_bytes", NULL), 0, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_operations_published_total", NULL), 1, 0);
    leave(&b);
    settle();
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_members", "alive"), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_members", "left"), 1, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_sessions", NULL), 0, 0);
    GV_ASSERT_THAT(metric("gv_mesh_sessions_closed_total", NULL), >=, 1);
    CU_ASSERT_EQUAL(VIEW(a).mesh.sessions_closed, VIEW(a).mesh.sessions_opened);
    end();
}

static void exactly_one_live_node_is_chosen_for_each_task(void)
{
    char task[8];
    int at_a = 0;
    begin_pair();
    for (int i = 0; i < 64; i++) {
        (void)snprintf(task, sizeof task, "%d", i);
        bool is_at_a = gv_mesh_is_chosen(a.mesh, gv_slice_text(task));
        CU_ASSERT_NOT_EQUAL(gv_mesh_is_chosen(b.mesh, gv_slice_text(task)), is_at_a);
        at_a += is_at_a;
    }
    GV_ASSERT_BETWEEN(at_a, 16, 48);
    leave(&b);
    for (int i = 0; i < 64; i++) {
        (void)snprintf(task, sizeof task, "%d", i);
        CU_ASSERT_TRUE(gv_mesh_is_chosen(a.mesh, gv_slice_text(task)));
    }
    end();
}

static bool have_same_secret(struct gv_test_mesh_node *one, struct gv_test_mesh_node *other)
{
    uint8_t secrets[2][GV_KEY_BYTES] = {{1}, {2}};
    return gv_mesh_keys_digest_secret(one->mesh, secrets[0]) &&
           gv_mesh_keys_digest_secret(other->mesh, secrets[1]) &&
           memcmp(secrets[0], secrets[1], GV_KEY_BYTES) == 0;
}

static void nodes_without_keys_share_a_secret_that_changes_with_the_members(void)
{
    uint8_t before[GV_KEY_BYTES], after[GV_KEY_BYTES];
    begin_pair();
    start(&c);
    CU_ASSERT_TRUE(have_same_secret(&a, &c));
    CU_ASSERT_TRUE(gv_mesh_keys_digest_secret(c.mesh, before));
    leave(&a);
    CU_ASSERT_TRUE(have_same_secret(&b, &c));
    CU_ASSERT_TRUE(gv_mesh_keys_digest_secret(c.mesh, after));
    CU_ASSERT_NOT_EQUAL(memcmp(before, after, sizeof after), 0);
    a.config.enable_mesh = 0;
    start(&a);
    CU_ASSERT_FALSE(gv_mesh_keys_digest_secret(a.mesh, after));
    end();
}

/* ---- settings ---- */

static void set(const char *name, const char *value)
{
    CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, name, value), GV_OK);
    settle();
}

static void a_setting_reaches_the_other_nodes_and_so_does_its_end(void)
{
    struct gv_mesh_setting settings[GV_SETTINGS_MAX];
    begin_alone();
    watch(&b);
    start(&b);
    uint64_t before_ms = gv_clock_wall_ms();
    set("x", "1");
    set("y", "2");
    CU_ASSERT_STRING_EQUAL(events.setting, "y=2");
    CU_ASSERT_EQUAL(gv_mesh_settings(b.mesh, settings), 2);
    set("x", NULL);
    CU_ASSERT_STRING_EQUAL(events.setting, "x=(unset)");
    set("x", NULL);
    set("never set", NULL);
    CU_ASSERT_EQUAL(events.settings, 3);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_settings(b.mesh, settings), 1);
    CU_ASSERT_STRING_EQUAL(settings[0].name, "y");
    CU_ASSERT_STRING_EQUAL(settings[0].value, "2");
    CU_ASSERT_STRING_EQUAL(settings[0].origin, "a");
    GV_ASSERT_BETWEEN(settings[0].version_ms, before_ms, gv_clock_wall_ms());
    CU_ASSERT_EQUAL(logged("setting.unwritten"), 0);
    end();
}

static void settings_have_limits_of_length_and_number(void)
{
    char name[GV_SETTING_NAME_MAX + 1] = "", value[GV_SETTING_VALUE_MAX + 1] = "";
    struct gv_mesh_setting settings[GV_SETTINGS_MAX];
    begin_alone();
    CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, name, "1"), GV_EINVAL);
    memset(name, 'n', GV_SETTING_NAME_MAX);
    memset(value, 'v', GV_SETTING_VALUE_MAX);
    CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, name, "1"), GV_EINVAL);
    CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, "n", value), GV_EINVAL);
    for (int i = 0; i <= GV_SETTINGS_MAX; i++) {
        name[1] = (char)('0' + i);
        CU_ASSERT_EQUAL(gv_mesh_put_setting(a.mesh, name + 1, value + 1), GV_OK);
    }
    settle();
    CU_ASSERT_EQUAL(gv_mesh_settings(a.mesh, settings), GV_SETTINGS_MAX);
    CU_ASSERT_STRING_EQUAL(settings[GV_SETTINGS_MAX - 1].value, value + 1);
    CU_ASSERT_EQUAL(logged("setting.unwritten"), 1);
    end();
}

/* ---- coming and going ---- */

static void a_node_that_reaches_no_seed_goes_on_alone_and_raises_an_alarm(void)
{
    begin_alone();
    watch(&b);
    gv_test_mesh_add_seed(&b, &a);
    (void)strcpy(b.cluster_id, "other");
    b.config.mesh_sync_timeout_ms = 2000;
    mark_time();
    gv_test_mesh_open(&b, NULL);
    gv_alarms_refresh(b.mesh);
    gv_mesh_metrics_refresh(b.mesh);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_alarm", "alone"), 0, 0);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_synced", NULL), 0, 0);
    ASSERT_BEGINS_AFTER(2000, 200, events.synced > 0);
    CU_ASSERT_TRUE(gv_mesh_is_synced(b.mesh));
    settle();
    CU_ASSERT_TRUE(VIEW(b).alarms[GV_ALARM_ALONE]);
    CU_ASSERT_FALSE(VIEW(a).alarms[GV_ALARM_ALONE]);
    CU_ASSERT_EQUAL(logged("mesh.alone"), 1);
    CU_ASSERT_EQUAL(events.synced, 1);
    start(&c);
    CU_ASSERT_FALSE(VIEW(c).alarms[GV_ALARM_ALONE]);
    CU_ASSERT_EQUAL(logged("mesh.alone"), 1);
    end();
}

static void a_node_is_told_when_its_name_is_taken(void)
{
    begin_alone();
    pass(1000);
    (void)strcpy(b.name, "a");
    watch(&b);
    gv_test_mesh_add_seed(&b, &a);
    gv_test_mesh_open(&b, NULL);
    PASS_UNTIL(events.conflicts > 0);
    CU_ASSERT_EQUAL(logged("mesh.conflict"), events.conflicts);
    end();
}

static void a_node_leaves_once_and_for_good(void)
{
    begin();
    watch(&a);
    start(&a);
    start(&b);
    gv_mesh_set_ready(a.mesh, true);
    gv_commands_handle_all(a.mesh);
    gv_view_refresh(a.mesh);
    CU_ASSERT_TRUE(VIEW(a).ready);
    mark_time();
    gv_mesh_leave(a.mesh, on_left, &events);
    ASSERT_BEGINS_AFTER(0, 100, events.left > 0);
    gv_mesh_set_ready(a.mesh, false);
    gv_mesh_leave(a.mesh, on_left, &events);
    settle();
    CU_ASSERT_EQUAL(events.left, 1);
    CU_ASSERT_TRUE(VIEW(a).leaving);
    CU_ASSERT_EQUAL(gv_test_mesh_status(&b, "a"), GV_MEMBER_LEFT);
    CU_ASSERT_EQUAL(logged("sent=true"), 1);
    uint64_t opened = VIEW(a).mesh.sessions_opened;
    gv_test_mesh_add_seed(&c, &a);
    gv_test_mesh_open(&c, NULL);
    settle();
    CU_ASSERT_EQUAL(VIEW(a).mesh.sessions_opened, opened);
    end();
}

static void only_a_member_that_is_gone_can_be_forgotten(void)
{
    begin_pair();
    CU_ASSERT_EQUAL(gv_mesh_forget_member(a.mesh, "b"), GV_OK);
    settle();
    CU_ASSERT_EQUAL(gv_test_mesh_status(&a, "b"), GV_MEMBER_ALIVE);
    leave(&b);
    CU_ASSERT_EQUAL(gv_mesh_forget_member(a.mesh, "b"), GV_OK);
    settle();
    CU_ASSERT_EQUAL(gv_test_mesh_status(&a, "b"), GV_MEMBER_STATUS_COUNT);
    CU_ASSERT_EQUAL(logged("member.kept member=b"), 1);
    end();
}

/* ---- alarms ---- */

static void assert_only_alarm(enum gv_alarm raised)
{
    gv_alarms_refresh(a.mesh);
    gv_view_refresh(a.mesh);
    for (enum gv_alarm alarm = 0; alarm < GV_ALARM_COUNT; alarm++) {
        CU_ASSERT_EQUAL(VIEW(a).alarms[alarm], alarm == raised);
        CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_alarm", gv_alarm_name(alarm)), alarm == raised, 0);
    }
}

static void each_watched_counter_raises_its_alarm_and_no_other(void)
{
    begin_alone();
    struct gv_mesh_counters *own = &a.mesh->counters;
    struct gv_gossip_counters *gossip = (void *)(uintptr_t)gv_gossip_counters(a.mesh->gossip);
    const struct {
        uint64_t *counter;
        enum gv_alarm alarm;
    } rows[] = {{&gossip->queue_overflows, GV_ALARM_QUEUE_OVERFLOWED},
                {&own->apply_refused, GV_ALARM_LIMIT_REACHED},
                {&own->loads_dropped, GV_ALARM_LIMIT_REACHED},
                {&own->numbers_beyond, GV_ALARM_LIMIT_REACHED},
                {&gossip->records_refused, GV_ALARM_LIMIT_REACHED},
                {&gossip->forged, GV_ALARM_RECORDS_FORGED},
                {&gossip->malformed, GV_ALARM_NONSENSE_RECEIVED},
                {&own->frames_broken, GV_ALARM_NONSENSE_RECEIVED},
                {&own->refused_cluster, GV_ALARM_PEERS_REFUSED},
                {&own->refused_block, GV_ALARM_PEERS_REFUSED},
                {&own->refused_protocol, GV_ALARM_PEERS_REFUSED},
                {&own->refused_key, GV_ALARM_PEERS_REFUSED},
                {&own->refused_handshake, GV_ALARM_PEERS_REFUSED},
                {&own->packets_unsealed, GV_ALARM_DATAGRAMS_DROPPED},
                {&own->packets_replayed, GV_ALARM_DATAGRAMS_DROPPED},
                {&own->packets_unsent, GV_ALARM_DATAGRAMS_DROPPED},
                {&own->state_failed, GV_ALARM_STATE_UNWRITTEN},
                {&own->packets_early, GV_ALARM_COUNT}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        *rows[i].counter += 1;
        assert_only_alarm(rows[i].alarm);
        gv_test_skip_ms(60000);
        assert_only_alarm(GV_ALARM_COUNT);
    }
    gv_lost_operations_add(&a.mesh->commands.lost, 1);
    gv_view_refresh(a.mesh);
    assert_only_alarm(GV_ALARM_QUEUE_OVERFLOWED);
    end();
}

static void an_alarm_stays_for_a_minute_and_is_logged_at_both_ends(void)
{
    begin_alone();
    mark_time();
    a.mesh->counters.state_failed += 1;
    settle();
    CU_ASSERT_EQUAL(logged("mesh.alarm alarm=state_unwritten"), 1);
    CU_ASSERT_EQUAL(logged(gv_alarm_text(GV_ALARM_STATE_UNWRITTEN)), 1);
    jump(59000);
    ASSERT_BEGINS_AFTER(60000, 220, !VIEW(a).alarms[GV_ALARM_STATE_UNWRITTEN]);
    CU_ASSERT_EQUAL(logged("mesh.alarm_over alarm=state_unwritten"), 1);
    CU_ASSERT_EQUAL(logged("mesh.alarm"), 2);
    end();
}

static void a_clock_is_off_from_half_a_minute_on_if_its_node_lives(void)
{
    struct gv_member member = {.knows_clock = true, .status = GV_MEMBER_SUSPECT};
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        member.clock_offset_ms = sign * (GV_CLOCK_OFF_MS - 1);
        CU_ASSERT_FALSE(gv_member_clock_is_off(&member));
        member.clock_offset_ms = sign * GV_CLOCK_OFF_MS;
        CU_ASSERT_TRUE(gv_member_clock_is_off(&member));
    }
    member.status = GV_MEMBER_DEAD;
    CU_ASSERT_FALSE(gv_member_clock_is_off(&member));
    member.status = GV_MEMBER_ALIVE;
    member.knows_clock = false;
    CU_ASSERT_FALSE(gv_member_clock_is_off(&member));
}

/* The nodes of one process share their clock, so the test writes into the view of `a`. */
static void a_member_with_a_wrong_clock_is_logged_and_raises_an_alarm(void)
{
    begin_pair();
    pass(1000);
    CU_ASSERT_EQUAL(logged("mesh.clock"), 0);
    gv_test_skip_ms(1000);
    gv_view_last(a.mesh)->members[1].refused = 1;
    gv_clock_check(a.mesh);
    CU_ASSERT_EQUAL(logged("mesh.clocks_differ member=b"), 1);
    CU_ASSERT_EQUAL(logged("most_agree_with_us=true"), 1);
    assert_only_alarm(GV_ALARM_OPERATIONS_MISSING);
    gv_test_skip_ms(60000);
    gv_view_last(a.mesh)->members[1].clock_offset_ms = GV_CLOCK_OFF_MS;
    gv_clock_check(a.mesh);
    CU_ASSERT_EQUAL(logged("mesh.clocks_differ member=b"), 2);
    assert_only_alarm(GV_ALARM_CLOCKS_DIFFER);
    end();
}

/* With equal seeds, nodes would choose the same peers and back off in step. */
static void each_node_draws_its_own_random_numbers(void)
{
    begin_pair();
    CU_ASSERT_NOT_EQUAL(a.mesh->gossip->options.seed, b.mesh->gossip->options.seed);
    end();
}

GV_SUITE("integration/mesh_view", GV_CASE(the_view_describes_the_node_from_the_start),
         GV_CASE(members_and_sessions_are_shown_in_the_order_of_their_names),
         GV_CASE(each_node_draws_its_own_random_numbers), GV_CASE(the_metrics_follow_the_view),
         GV_CASE(exactly_one_live_node_is_chosen_for_each_task),
         GV_CASE(nodes_without_keys_share_a_secret_that_changes_with_the_members),
         GV_CASE(a_setting_reaches_the_other_nodes_and_so_does_its_end),
         GV_CASE(settings_have_limits_of_length_and_number),
         GV_CASE(a_node_that_reaches_no_seed_goes_on_alone_and_raises_an_alarm),
         GV_CASE(a_node_is_told_when_its_name_is_taken), GV_CASE(a_node_leaves_once_and_for_good),
         GV_CASE(only_a_member_that_is_gone_can_be_forgotten),
         GV_CASE(each_watched_counter_raises_its_alarm_and_no_other),
         GV_CASE(an_alarm_stays_for_a_minute_and_is_logged_at_both_ends),
         GV_CASE(a_clock_is_off_from_half_a_minute_on_if_its_node_lives),
         GV_CASE(a_member_with_a_wrong_clock_is_logged_and_raises_an_alarm))

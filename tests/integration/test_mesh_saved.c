/*
 * test_mesh_saved.c - what a node writes to its state directory, and what it makes of it after a
 * restart.
 */
#include "grapevine/routing/tenants/daily_tokens.h"
#include "integration/stepped_mesh.h"

#include <errno.h>
#include <sys/stat.h>

static void prepare_saving(void)
{
    begin();
    give_state_dir(&a);
}

static void begin_saving(void)
{
    prepare_saving();
    start(&a);
}

static void write_state_file(const char *name, const char *text)
{
    (void)mkdir(a.state_dir, 0700);
    gv_test_write(state_file(&a, name), text);
}

static bool exists(const char *name)
{
    return access(state_file(&a, name), F_OK) == 0;
}

static int lines_in(const char *name, const char *text)
{
    return exists(name) ? gv_test_count_lines(state_file(&a, name), text) : 0;
}

static unsigned mode_of(const char *path)
{
    struct stat status = {.st_mode = 0};
    CU_ASSERT_EQUAL(stat(path, &status), 0);
    return status.st_mode & 0777;
}

/* A folder in the place of the new file makes each write fail, also for root. */
static void block(const char *new_file)
{
    CU_ASSERT_EQUAL(mkdir(state_file(&a, new_file), 0700), 0);
}

static void unblock(const char *new_file)
{
    CU_ASSERT_EQUAL(rmdir(state_file(&a, new_file)), 0);
}

/* ---- any file ---- */

static bool write_half(void *owner, int fd)
{
    (void)owner;
    CU_ASSERT_TRUE(gv_state_dir_write(fd, gv_slice_text("half")));
    errno = ENOSPC;
    return false;
}

static void a_file_is_replaced_as_a_whole_or_not_at_all(void)
{
    char text[32];
    const char *path = gv_test_path("file");
    gv_test_file("file.new", "left by a crash");
    CU_ASSERT_TRUE(gv_saved_state_replace_file(path, gv_slice_text("1")));
    CU_ASSERT_FALSE(gv_state_dir_replace(path, write_half, NULL));
    CU_ASSERT_EQUAL(errno, ENOSPC);
    CU_ASSERT_TRUE(gv_test_read(path, text, sizeof text));
    CU_ASSERT_STRING_EQUAL(text, "1");
    CU_ASSERT_EQUAL(access(gv_test_path("file.new"), F_OK), -1);
    CU_ASSERT_EQUAL(mkdir(gv_test_path("folder"), 0700), 0);
    CU_ASSERT_FALSE(gv_saved_state_replace_file(gv_test_path("folder"), gv_slice_text("1")));
    CU_ASSERT_EQUAL(errno, EISDIR);
    CU_ASSERT_FALSE(gv_state_dir_write(-1, gv_slice_text("1")));
}

/* ---- workers.json ---- */

static void an_added_worker_returns_with_all_its_settings_and_its_key(void)
{
    begin_saving();
    put(&a, unusual_worker(WORKER));
    uint64_t version_ms = gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(WORKER))->version_ms;
    list(&a, flag_worker(OTHER));
    restart(&a);
    assert_settings(worker_at(&a, WORKER), unusual_worker(WORKER));
    CU_ASSERT_STRING_EQUAL(key_at(&a, WORKER), "secret");
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_API);
    CU_ASSERT_TRUE(worker_at(&a, WORKER).by_operator);
    CU_ASSERT_EQUAL(gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(WORKER))->version_ms,
                    version_ms);
    CU_ASSERT_EQUAL(state_at(&a, OTHER), ABSENT);
    CU_ASSERT_EQUAL(logged("records=1 refused=0"), 1);
    CU_ASSERT_EQUAL(logged("WARN"), 0);
    CU_ASSERT_EQUAL(mode_of(a.state_dir), 0700);
    CU_ASSERT_EQUAL(mode_of(state_file(&a, "workers.json")), 0600);
    end();
}

static void a_worker_of_another_node_is_saved_without_a_key(void)
{
    begin_saving();
    start(&b);
    add(&b, WORKER);
    list(&a, flag_worker(WORKER));
    leave(&b);
    restart(&a);
    CU_ASSERT_EQUAL(worker_at(&a, WORKER).source, GV_SOURCE_MESH);
    CU_ASSERT_TRUE(
        gv_slice_is(gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(WORKER))->origin, "b"));
    CU_ASSERT_EQUAL(lines_in("workers.json", "secret"), 0);
    end();
}

static void drains_removals_and_their_ends_survive_a_restart(void)
{
    begin_saving();
    add(&a, WORKER);
    restart(&a);
    act(&a, WORKER, GV_ACTION_DRAIN);
    restart(&a);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_DRAINING);
    act(&a, WORKER, GV_ACTION_UNDRAIN);
    list(&a, flag_worker(OTHER));
    act(&a, OTHER, GV_ACTION_REMOVE);
    restart(&a);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    CU_ASSERT_TRUE(has_override(&a, GV_KIND_REMOVAL, OTHER));
    CU_ASSERT_TRUE(gv_worker_records_is_removed(a.mesh, gv_slice_text(OTHER)));
    act(&a, OTHER, GV_ACTION_READMIT);
    restart(&a);
    CU_ASSERT_FALSE(has_override(&a, GV_KIND_REMOVAL, OTHER));
    put(&a, flag_worker(WORKER)); /* it is no longer the operator's */
    restart(&a);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    end();
}

#define TWO_DAYS_MS (UINT64_C(2) * 86400 * 1000)

static void let_tombstones_expire(void)
{
    jump(TWO_DAYS_MS);
    PASS_UNTIL(gv_gossip_find_worker(a.mesh->gossip, gv_slice_text(WORKER)) == NULL);
}

/* The node that knows of the removal runs on, restarts, or also rewrites its file in between. */
static void a_node_that_was_down_for_days_brings_no_removed_worker_back(void)
{
    for (int restart_count = 0; restart_count <= 2; restart_count++) {
        begin_saving();
        give_state_dir(&b);
        start(&b);
        add(&a, WORKER);
        add(&a, OTHER);
        leave(&b);
        act(&a, WORKER, GV_ACTION_REMOVE);
        let_tombstones_expire();
        for (int i = 0; i < restart_count; i++) {
            restart(&a);
            act(&a, OTHER, i == 0 ? GV_ACTION_DRAIN : GV_ACTION_UNDRAIN);
        }
        start(&b);
        PASS_UNTIL(state_at(&b, WORKER) == ABSENT);
        CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
        CU_ASSERT_NOT_EQUAL(state_at(&b, OTHER), ABSENT);

        let_tombstones_expire();
        add(&b, WORKER);
        PASS_UNTIL(state_at(&a, WORKER) != ABSENT);
        end();
    }
}

static void the_oldest_past_removal_is_forgotten_at_the_limit(void)
{
    struct gv_past_removals removals;
    const Mesh__Worker added = {.by_operator = true};
    struct gv_shared_record record = {.key = gv_slice_text("1"), .worker = &added};
    gv_past_removals_init(&removals);
    for (unsigned i = 1; i <= GV_PAST_REMOVALS_MAX; i++) {
        char url[16];
        (void)snprintf(url, sizeof url, "%u", i);
        gv_past_removals_add(&removals, gv_slice_text(url), i);
    }
    CU_ASSERT_TRUE(gv_past_removals_outdate(&removals, &record));
    gv_past_removals_add(&removals, gv_slice_text("last"), GV_PAST_REMOVALS_MAX + 1);
    CU_ASSERT_FALSE(gv_past_removals_outdate(&removals, &record));
    record.key = gv_slice_text("2");
    CU_ASSERT_TRUE(gv_past_removals_outdate(&removals, &record));
    gv_past_removals_deinit(&removals);
}

static void workers_are_written_after_a_change_and_at_most_once_a_second(void)
{
    begin_saving();
    list(&a, flag_worker("http://flag:1"));
    CU_ASSERT_FALSE(exists("workers.json"));
    mark_time();
    add(&a, WORKER);
    CU_ASSERT_EQUAL(lines_in("workers.json", WORKER), 1);
    add(&a, OTHER);
    ASSERT_BEGINS_AFTER(1000, 300, lines_in("workers.json", OTHER) == 1);
    gv_test_mesh_kill(&a);
    gv_test_mesh_open(&a, NULL);
    CU_ASSERT_EQUAL(unlink(state_file(&a, "workers.json")), 0);
    pass(1200);
    CU_ASSERT_FALSE(exists("workers.json"));
    end();
}

static void a_failed_write_of_the_workers_is_counted_and_repeated(void)
{
    begin_saving();
    block("workers.json.new");
    gv_test_mesh_put(&a, WORKER);
    PASS_UNTIL(a.mesh->counters.state_failed > 0);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 1);
    PASS_UNTIL(a.mesh->counters.state_failed == 2);
    CU_ASSERT_EQUAL(logged("workers.unsaved"), 1);
    CU_ASSERT_EQUAL(logged(strerror(EISDIR)), 1);
    unblock("workers.json.new");
    PASS_UNTIL(exists("workers.json"));
    end();
}

static void an_unusable_file_of_workers_is_set_aside(void)
{
    static const char *const files[][2] = {
        {"{\"version\": 1,\n secret", "line 2 is not JSON"},
        {"{\"version\": 2, \"records\": []}", "no records of version 1"},
        {"{\"version\": 1, \"records\": {}}", "no records of version 1"}};
    for (size_t i = 0; i < 3; i++) {
        prepare_saving();
        write_state_file("workers.json", files[i][0]);
        gv_test_mesh_open(&a, NULL);
        CU_ASSERT_EQUAL(logged(files[i][1]), 1);
        CU_ASSERT_EQUAL(logged("workers.json.unusable"), 1);
        CU_ASSERT_EQUAL(logged("workers.restored"), 0);
        CU_ASSERT_EQUAL(lines_in("workers.json.unusable", "version"), 1);
        CU_ASSERT_FALSE(exists("workers.json"));
        end();
    }
}

static void a_damaged_record_is_counted_but_an_expired_one_is_not(void)
{
    prepare_saving();
    write_state_file(
        "workers.json",
        "{\"version\": 1, \"records\": [{\"version_ms\": 1, \"origin\": \"a\"},"
        "{\"url\": \"http://old:1\", \"version_ms\": 1, \"origin\": \"a\", \"deleted\": true},"
        "{\"url\": \"" WORKER "\", \"version_ms\": 1, \"origin\": \"a\"}]}");
    gv_test_mesh_open(&a, NULL);
    CU_ASSERT_EQUAL(logged("records=3 refused=1"), 1);
    CU_ASSERT_EQUAL(state_at(&a, WORKER), GV_WORKER_PENDING);
    end();
}

/* ---- mesh.state and node.key ---- */

static void a_node_begins_above_its_saved_incarnation_and_not_below_its_clock(void)
{
    char text[64];
    uint64_t ahead_ms = gv_clock_wall_ms() + GV_INCARNATION_AHEAD_MAX_MS / 2;
    prepare_saving();
    write_state_file("mesh.state", "grapevine-mesh 1\nincarnation 5\n");
    uint64_t before_ms = gv_clock_wall_ms();
    gv_test_mesh_open(&a, NULL);
    GV_ASSERT_BETWEEN(gv_test_mesh_summary(&a).incarnation, before_ms, gv_clock_wall_ms());
    (void)snprintf(text, sizeof text, "grapevine-mesh 1\nincarnation %llu\n",
                   (unsigned long long)ahead_ms);
    write_state_file("mesh.state", text);
    for (uint64_t starts = 1; starts <= 2; starts++) {
        gv_test_mesh_kill(&a);
        gv_test_mesh_open(&a, NULL);
        CU_ASSERT_EQUAL(gv_test_mesh_summary(&a).incarnation, ahead_ms + starts);
    }
    gv_mesh_set_ready(a.mesh, true); /* each change of its record raises the incarnation */
    settle();
    uint64_t last = gv_test_mesh_summary(&a).incarnation;
    jump(5000);
    restart(&a);
    CU_ASSERT_EQUAL(gv_test_mesh_summary(&a).incarnation, last + 1);
    CU_ASSERT_EQUAL(logged("state."), 0);
    end();
}

static void the_other_members_are_saved_at_most_every_five_seconds(void)
{
    prepare_saving();
    mark_time();
    start(&a);
    start(&b);
    start(&c);
    ASSERT_BEGINS_AFTER(5000, 200, lines_in("mesh.state", "member 127.0.0.1:") == 2);
    leave(&b);
    PASS_UNTIL(lines_in("mesh.state", "member") == 1);
    CU_ASSERT_EQUAL(lines_in("mesh.state", " c"), 1);
    CU_ASSERT_EQUAL(unlink(state_file(&a, "mesh.state")), 0);
    pass(5200);
    CU_ASSERT_FALSE(exists("mesh.state")); /* nothing has changed */
    end();
}

static void saved_members_are_kept_until_others_are_known(void)
{
    struct gv_gossip_seed members[3] = {{.node = ""}};
    prepare_saving();
    a.config.enable_mesh = 0; /* so it does not call them */
    write_state_file("mesh.state", "grapevine-mesh 1\nmember 127.0.0.1:1 b\nmember nonsense c\n"
                                   "of a later version\nmember 127.0.0.1:2\n");
    start(&a);
    restart(&a);
    CU_ASSERT_EQUAL(gv_saved_state_members(a.mesh, members, 1), 1);
    CU_ASSERT_EQUAL(members[0].addr.port, 1);
    CU_ASSERT_EQUAL(members[1].addr.port, 0);
    CU_ASSERT_EQUAL(gv_saved_state_members(a.mesh, members, 3), 2);
    CU_ASSERT_EQUAL(members[1].addr.port, 2);
    CU_ASSERT_STRING_EQUAL(members[0].node, "b");
    CU_ASSERT_STRING_EQUAL(members[1].node, "");
    end();
}

static void a_failed_write_of_the_state_is_counted_and_repeated(void)
{
    prepare_saving();
    write_state_file("mesh.state", "");
    block("mesh.state.new");
    gv_test_mesh_open(&a, NULL);
    CU_ASSERT_EQUAL(logged("it is empty"), 1);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 1);
    jump(5000);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 2);
    CU_ASSERT_EQUAL(logged("state.unwritten"), 1);
    unblock("mesh.state.new");
    jump(5000);
    CU_ASSERT_EQUAL(lines_in("mesh.state", "incarnation"), 1);
    end();
}

static bool keeps_identity_over_a_restart(void)
{
    struct gv_gossip_hello before, after;
    gv_gossip_hello(a.mesh->gossip, &before);
    restart(&a);
    gv_gossip_hello(a.mesh->gossip, &after);
    CU_ASSERT_NOT_EQUAL(before.boot_id, after.boot_id);
    return memcmp(before.identity, after.identity, sizeof after.identity) == 0;
}

static void a_node_keeps_its_identity_unless_the_file_is_unusable(void)
{
    begin_saving();
    CU_ASSERT_TRUE(keeps_identity_over_a_restart());
    CU_ASSERT_EQUAL(chmod(state_file(&a, "node.key"), 0640), 0);
    CU_ASSERT_FALSE(keeps_identity_over_a_restart());
    CU_ASSERT_EQUAL(logged("chmod 600"), 1);
    write_state_file("node.key", "nonsense");
    CU_ASSERT_EQUAL(chmod(state_file(&a, "node.key"), 0600), 0);
    CU_ASSERT_FALSE(keeps_identity_over_a_restart());
    CU_ASSERT_EQUAL(logged("it is not a node key"), 1);
    end();
}

static void a_node_without_a_state_directory_misses_no_file(void)
{
    begin_alone();
    add(&a, WORKER);
    CU_ASSERT_FALSE(keeps_identity_over_a_restart());
    CU_ASSERT_EQUAL(state_at(&a, WORKER), ABSENT);
    CU_ASSERT_EQUAL(logged("WARN"), 0);
    end();
}

/* ---- provider-tokens.state ---- */

#define TOKENS_FILE "provider-tokens.state"
#define ACCOUNT     7

/* Each run of a node has a count of its own. */
static void start_counting(struct gv_test_mesh_node *node)
{
    static uint64_t origin;
    if (origin == 0) { /* so that no day ends during a case */
        gv_test_skip_ms(GV_DAY_MS - gv_clock_wall_ms() % GV_DAY_MS);
    }
    CU_ASSERT_EQUAL_FATAL(gv_daily_tokens_new(++origin, &node->options.daily_tokens), GV_OK);
    start(node);
}

static void stop_counting(struct gv_test_mesh_node *node)
{
    gv_test_mesh_kill(node);
    gv_daily_tokens_free(node->options.daily_tokens);
}

static struct gv_daily_reservation spend(struct gv_test_mesh_node *node, uint64_t tokens)
{
    struct gv_daily_reservation spent = {.account = ACCOUNT, .tokens = tokens};
    CU_ASSERT_TRUE(
        gv_daily_tokens_reserve(node->options.daily_tokens, &spent, 0, gv_clock_wall_ms()));
    return spent;
}

static uint64_t spent_today(struct gv_test_mesh_node *node)
{
    return gv_daily_tokens_sum(node->options.daily_tokens, ACCOUNT, gv_clock_wall_ms());
}

static void daily_tokens_are_saved_every_five_seconds_and_at_the_end(void)
{
    prepare_saving();
    start_counting(&a);
    CU_ASSERT_FALSE(exists(TOKENS_FILE));
    mark_time();
    (void)spend(&a, 100);
    ASSERT_BEGINS_AFTER(0, 50, exists(TOKENS_FILE));
    CU_ASSERT_EQUAL(unlink(state_file(&a, TOKENS_FILE)), 0);
    (void)spend(&a, 20);
    ASSERT_BEGINS_AFTER(5000, 100, exists(TOKENS_FILE));
    (void)spend(&a, 3);
    stop_counting(&a);
    start_counting(&a);
    CU_ASSERT_EQUAL(spent_today(&a), 123);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 0);
    CU_ASSERT_EQUAL(logged("provider.count"), 0);
    stop_counting(&a);
    end();
}

static void a_file_of_daily_tokens_that_cannot_be_read_or_written_is_logged(void)
{
    prepare_saving();
    write_state_file(TOKENS_FILE, "nonsense\n");
    block(TOKENS_FILE ".new");
    start_counting(&a);
    CU_ASSERT_EQUAL(logged("it is damaged, or of another version"), 1);
    (void)spend(&a, 100);
    PASS_UNTIL(a.mesh->counters.state_failed > 0);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 1);
    jump(5000);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 2);
    CU_ASSERT_EQUAL(logged(strerror(EISDIR)), 1);
    stop_counting(&a);
    end();
}

static void daily_tokens_count_on_all_nodes_and_outlive_the_one_that_spent_them(void)
{
    begin();
    start_counting(&a);
    start_counting(&b);
    struct gv_daily_reservation reserved = spend(&b, 100);
    PASS_UNTIL(spent_today(&a) == 100);
    gv_daily_tokens_settle(b.options.daily_tokens, &reserved, 40);
    PASS_UNTIL(spent_today(&a) == 40);
    leave(&b);
    stop_counting(&b);
    start_counting(&c);
    PASS_UNTIL(spent_today(&c) == 40);
    CU_ASSERT_EQUAL(a.mesh->counters.loads_dropped, 0);
    CU_ASSERT_EQUAL(a.mesh->counters.state_failed, 0);
    stop_counting(&c);
    stop_counting(&a);
    end();
}

GV_SUITE("integration/mesh_saved", GV_CASE(a_file_is_replaced_as_a_whole_or_not_at_all),
         GV_CASE(an_added_worker_returns_with_all_its_settings_and_its_key),
         GV_CASE(a_worker_of_another_node_is_saved_without_a_key),
         GV_CASE(drains_removals_and_their_ends_survive_a_restart),
         GV_CASE(a_node_that_was_down_for_days_brings_no_removed_worker_back),
         GV_CASE(the_oldest_past_removal_is_forgotten_at_the_limit),
         GV_CASE(workers_are_written_after_a_change_and_at_most_once_a_second),
         GV_CASE(a_failed_write_of_the_workers_is_counted_and_repeated),
         GV_CASE(an_unusable_file_of_workers_is_set_aside),
         GV_CASE(a_damaged_record_is_counted_but_an_expired_one_is_not),
         GV_CASE(a_node_begins_above_its_saved_incarnation_and_not_below_its_clock),
         GV_CASE(the_other_members_are_saved_at_most_every_five_seconds),
         GV_CASE(saved_members_are_kept_until_others_are_known),
         GV_CASE(a_failed_write_of_the_state_is_counted_and_repeated),
         GV_CASE(a_node_keeps_its_identity_unless_the_file_is_unusable),
         GV_CASE(a_node_without_a_state_directory_misses_no_file),
         GV_CASE(daily_tokens_are_saved_every_five_seconds_and_at_the_end),
         GV_CASE(a_file_of_daily_tokens_that_cannot_be_read_or_written_is_logged),
         GV_CASE(daily_tokens_count_on_all_nodes_and_outlive_the_one_that_spent_them))

/*
 * test_rotation.c - the key ring of three nodes is changed while they exchange operations: no peer
 * is refused and nothing is lost, and a node that missed steps can be brought up to date.
 */
#include "grapevine/base/lock.h"
#include "grapevine/mesh/keys.h"
#include "support/keys.h"
#include "support/log_capture.h"
#include "support/test_mesh.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define PATH_BYTES 160
#define CHAIN      8
#define CHAINS_MAX 4096
#define WORKER     "http://10.1.1.1:8000"

static char folder[64];
static struct gv_test_mesh_node nodes[3];
static char ring_paths[3][PATH_BYTES];
static struct gv_keyring *present; /* the ring of all nodes at the start */
static struct gv_keyring *fresh;   /* has the new key */
static struct gv_key_id old_id;
static struct gv_key_id new_id;

static void prepare(struct gv_test_mesh_node *node, const char *name, char path[PATH_BYTES],
                    const struct gv_test_mesh_node *seed)
{
    gv_test_mesh_prepare(node, name);
    (void)snprintf(path, PATH_BYTES, "%s/%s.keys", folder, name);
    node->config.mesh_keyring = path;
    if (seed != NULL) {
        gv_test_mesh_add_seed(node, seed);
    }
    CU_ASSERT_EQUAL_FATAL(gv_keyring_save(present, path), GV_OK);
}

static bool is_applied(struct gv_test_mesh_node *node)
{
    struct gv_mesh_keys keys;
    gv_mesh_keys_list(node->mesh, &keys);
    return keys.applied;
}

static void begin(void)
{
    static const char *const names[] = {"a", "b", "c"};
    (void)snprintf(folder, sizeof folder, "/tmp/test_rotation_XXXXXX");
    CU_ASSERT_PTR_NOT_NULL_FATAL(mkdtemp(folder));
    present = gv_test_ring(&old_id);
    fresh = gv_test_ring(&new_id);
    for (int i = 0; i < 3; i++) {
        prepare(&nodes[i], names[i], ring_paths[i], i == 0 ? NULL : &nodes[0]);
        gv_test_mesh_start_with(&nodes[i], present);
    }
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(gv_test_mesh_alive(&nodes[i]) == 3 &&
                 gv_test_mesh_summary(&nodes[i]).session_count == 2);
    }
}

static void end(void)
{
    for (int i = 0; i < 3; i++) {
        gv_test_mesh_kill(&nodes[i]);
        (void)unlink(ring_paths[i]);
    }
    gv_keyring_free(present);
    gv_keyring_free(fresh);
    (void)rmdir(folder);
}

/* ---- the steps, on all nodes -------------------------------------------------------------------
 */

static void install(void)
{
    char sealed[GV_KEY_SEALED_TEXT];
    CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(fresh, new_id, present, sealed), GV_OK);
    for (int i = 0; i < 3; i++) {
        struct gv_key_id id;
        CU_ASSERT_EQUAL(gv_mesh_keys_install(nodes[i].mesh, gv_slice_text(sealed), &id), GV_OK);
        CU_ASSERT_TRUE(gv_key_id_equal(id, new_id));
    }
}

static void use(void)
{
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_mesh_keys_use(nodes[i].mesh, new_id), GV_OK);
    }
}

static void retire(void)
{
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_mesh_keys_retire(nodes[i].mesh, old_id), GV_OK);
    }
}

static void await_applied(void)
{
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(is_applied(&nodes[i]));
    }
}

/* ---- traffic -----------------------------------------------------------------------------------
 */

static _Atomic bool busy;
static uint32_t recorded[3]; /* chains by node */

static void make_chain(uint64_t chain[CHAIN], uint64_t node, uint64_t number)
{
    for (uint64_t i = 0; i < CHAIN; i++) {
        chain[i] = (node + 1) << 48 | number << 16 | (i + 1);
    }
}

static void *talk(void *unused)
{
    (void)unused;
    while (atomic_load(&busy)) {
        for (uint32_t i = 0; i < 3 && recorded[i] < CHAINS_MAX; i++) {
            uint64_t chain[CHAIN];
            make_chain(chain, i, recorded[i]++);
            gv_test_mesh_record(&nodes[i], WORKER, chain, CHAIN);
        }
        usleep(1000);
    }
    return NULL;
}

static bool has_everything(struct gv_test_mesh_node *node)
{
    for (uint32_t i = 0; i < 3; i++) {
        for (uint32_t n = 0; n < recorded[i]; n++) {
            uint64_t chain[CHAIN];
            make_chain(chain, i, n);
            if (gv_test_mesh_depth(node, WORKER, chain, CHAIN) != CHAIN) {
                return false;
            }
        }
    }
    return true;
}

/* ---- rotations
 * -----------------------------------------------------------------------------------
 */

static void a_rotation_under_traffic_refuses_no_peer_and_loses_no_operation(void)
{
    pthread_t talker;
    memset(recorded, 0, sizeof recorded);
    begin();
    atomic_store(&busy, true);
    CU_ASSERT_EQUAL_FATAL(pthread_create(&talker, NULL, talk, NULL), 0);
    install();
    await_applied();
    use();
    await_applied();
    uint64_t opened[3];
    for (int i = 0; i < 3; i++) {
        opened[i] = gv_test_mesh_counters(&nodes[i]).sessions_opened;
    }
    retire();
    await_applied();
    for (int i = 0; i < 3; i++) { /* sessions with the old key were replaced */
        GV_AWAIT_THAT(gv_test_mesh_counters(&nodes[i]).sessions_opened, >=, opened[i] + 2);
        GV_AWAIT(gv_test_mesh_summary(&nodes[i]).session_count == 2 &&
                 gv_test_mesh_alive(&nodes[i]) == 3);
    }
    atomic_store(&busy, false);
    pthread_join(talker, NULL);
    GV_ASSERT_THAT(recorded[0], >, 10);
    for (int i = 0; i < 3; i++) {
        GV_AWAIT(has_everything(&nodes[i]));
        struct gv_mesh_view view = gv_test_mesh_summary(&nodes[i]);
        CU_ASSERT_EQUAL(view.mesh.refused_key, 0);
        CU_ASSERT_EQUAL(view.mesh.refused_handshake, 0);
        CU_ASSERT_EQUAL(view.gossip.deaths, 0);
        CU_ASSERT_EQUAL(view.gossip.forged, 0);
    }
    end();
}

static void every_step_is_saved_and_fingerprints_stay_the_same(void)
{
    uint8_t before[GV_KEY_BYTES];
    uint8_t after[GV_KEY_BYTES];
    begin();
    CU_ASSERT_EQUAL(gv_keyring_fingerprint(present, before), GV_OK);
    install();
    use();
    retire();
    for (int i = 0; i < 3; i++) {
        struct gv_keyring *kept = NULL;
        struct gv_keyring_fault fault;
        struct stat about;
        CU_ASSERT_EQUAL_FATAL(gv_keyring_load(ring_paths[i], &kept, &fault), GV_OK);
        CU_ASSERT_EQUAL(gv_keyring_count(kept), 1);
        CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(kept), new_id));
        CU_ASSERT_EQUAL(gv_keyring_fingerprint(kept, after), GV_OK);
        CU_ASSERT_EQUAL(memcmp(before, after, sizeof before), 0);
        CU_ASSERT_EQUAL(stat(ring_paths[i], &about), 0);
        CU_ASSERT_EQUAL(about.st_mode & 0777, 0600);
        gv_keyring_free(kept);
    }
    end();
}

static void a_step_out_of_order_changes_nothing(void)
{
    char sealed[GV_KEY_SEALED_TEXT];
    struct gv_key_id id;
    struct gv_mesh_keys keys;
    begin();
    CU_ASSERT_EQUAL(gv_mesh_keys_use(nodes[0].mesh, new_id), GV_ENOTFOUND);
    CU_ASSERT_EQUAL(gv_mesh_keys_retire(nodes[0].mesh, old_id), GV_EREFUSED);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(fresh, new_id, fresh, sealed), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_keys_install(nodes[0].mesh, gv_slice_text(sealed), &id),
                    GV_ENOTFOUND); /* sealed under a key that the node does not have */
    CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(fresh, new_id, present, sealed), GV_OK);
    sealed[100] = sealed[100] == '0' ? '1' : '0';
    CU_ASSERT_EQUAL(gv_mesh_keys_install(nodes[0].mesh, gv_slice_text(sealed), &id), GV_EAUTH);
    gv_mesh_keys_list(nodes[0].mesh, &keys);
    CU_ASSERT_EQUAL(keys.count, 1);
    CU_ASSERT_TRUE(gv_key_id_equal(keys.active, old_id));
    end();
}

/* The folder is missing. A key that is not saved would be unknown after a restart, so it is not
 * used. */
static void a_ring_that_cannot_be_written_is_not_changed(void)
{
    char sealed[GV_KEY_SEALED_TEXT];
    struct gv_key_id id;
    struct gv_mesh_keys keys;
    begin();
    (void)snprintf(ring_paths[0], sizeof ring_paths[0], "%s/gone/a.keys", folder);
    CU_ASSERT_EQUAL_FATAL(gv_keyring_seal_key(fresh, new_id, present, sealed), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_keys_install(nodes[0].mesh, gv_slice_text(sealed), &id), GV_EIO);
    gv_mesh_keys_list(nodes[0].mesh, &keys);
    CU_ASSERT_EQUAL(keys.count, 1);
    end();
    (void)snprintf(ring_paths[0], sizeof ring_paths[0], "%s/a.keys", folder);
    (void)unlink(ring_paths[0]);
    (void)rmdir(folder);
}

/* ---- nodes that missed a rotation
 * --------------------------------------------------------------------------------------
 */

static void a_node_with_an_outdated_ring_logs_both_key_ids(void)
{
    char old_text[GV_KEY_ID_TEXT_BYTES];
    char new_text[GV_KEY_ID_TEXT_BYTES];
    char ours[64];
    char theirs[64];
    gv_capture_open();
    begin();
    install();
    await_applied();
    use();
    await_applied();
    retire();
    await_applied();
    static struct gv_test_mesh_node late;
    static char late_path[PATH_BYTES];
    prepare(&late, "late", late_path, &nodes[0]);
    gv_test_mesh_start_with(&late, present);
    (void)snprintf(ours, sizeof ours, "ours=%s", gv_key_id_format(new_id, new_text));
    (void)snprintf(theirs, sizeof theirs, "theirs=%s", gv_key_id_format(old_id, old_text));
    GV_AWAIT_THAT(gv_capture_lines("peer=late", ours, theirs), ==, 1);
    (void)snprintf(ours, sizeof ours, "ours=%s", old_text);
    (void)snprintf(theirs, sizeof theirs, "theirs=%s", new_text);
    GV_AWAIT_THAT(gv_capture_lines("peer=a", ours, theirs), ==, 1);
    CU_ASSERT_EQUAL(gv_test_mesh_alive(&late), 1);
    gv_test_mesh_kill(&late);
    (void)unlink(late_path);
    end();
    gv_capture_close();
}

/* Did a member answer a probe by datagram? */
static bool has_probed(struct gv_test_mesh_node *node, const char *name)
{
    struct gv_mesh_view view;
    bool found = false;
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(node->mesh, &view), GV_OK);
    for (uint32_t i = 0; i < view.member_count; i++) {
        found = found || (strcmp(view.members[i].name, name) == 0 && view.members[i].rtt_us > 0);
    }
    gv_mesh_view_deinit(&view);
    return found;
}

/* The node has the new key, but its active key is one that the others have retired. */
static void a_node_that_missed_half_a_rotation_joins_and_can_complete_it(void)
{
    char ours[64];
    char theirs[64];
    char id[GV_KEY_ID_TEXT_BYTES];
    struct gv_keyring *kept = NULL;
    struct gv_keyring_fault fault;
    gv_capture_open();
    begin();
    install();
    await_applied();
    gv_test_mesh_kill(&nodes[2]);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(gv_mesh_keys_use(nodes[i].mesh, new_id), GV_OK);
        GV_AWAIT(is_applied(&nodes[i]));
    }
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(gv_mesh_keys_retire(nodes[i].mesh, old_id), GV_OK);
        GV_AWAIT(is_applied(&nodes[i]));
    }
    CU_ASSERT_EQUAL_FATAL(gv_keyring_load(ring_paths[2], &kept, &fault), GV_OK);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(kept), old_id));
    CU_ASSERT_EQUAL(gv_keyring_count(kept), 2);
    gv_test_mesh_prepare(&nodes[2], "c");
    nodes[2].config.mesh_keyring = ring_paths[2];
    gv_test_mesh_add_seed(&nodes[2], &nodes[0]);
    gv_test_mesh_start_with(&nodes[2], kept);
    GV_AWAIT(gv_test_mesh_alive(&nodes[0]) == 3 && gv_test_mesh_alive(&nodes[2]) == 3);
    GV_AWAIT(has_probed(&nodes[1], "c") && has_probed(&nodes[2], "a"));
    (void)snprintf(ours, sizeof ours, "ours=%s", gv_key_id_format(old_id, id));
    (void)snprintf(theirs, sizeof theirs, "theirs=%s", gv_key_id_format(new_id, id));
    GV_AWAIT_THAT(gv_capture_lines("key.unshared peer=a", ours, theirs), ==, 1);
    (void)snprintf(ours, sizeof ours, "ours=%s", gv_key_id_format(new_id, id));
    (void)snprintf(theirs, sizeof theirs, "theirs=%s", gv_key_id_format(old_id, id));
    GV_AWAIT_THAT(gv_capture_lines("key.unshared peer=c", ours, theirs), >=, 1);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(nodes[2].mesh, new_id), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_keys_retire(nodes[2].mesh, old_id), GV_OK);
    GV_AWAIT(is_applied(&nodes[2]));
    GV_AWAIT(gv_test_mesh_alive(&nodes[0]) == 3 &&
             gv_test_mesh_summary(&nodes[2]).session_count == 2);
    gv_keyring_free(kept);
    end();
    gv_capture_close();
}

GV_SUITE("integration/rotation",
         GV_CASE(a_rotation_under_traffic_refuses_no_peer_and_loses_no_operation),
         GV_CASE(every_step_is_saved_and_fingerprints_stay_the_same),
         GV_CASE(a_step_out_of_order_changes_nothing),
         GV_CASE(a_ring_that_cannot_be_written_is_not_changed),
         GV_CASE(a_node_with_an_outdated_ring_logs_both_key_ids),
         GV_CASE(a_node_that_missed_half_a_rotation_joins_and_can_complete_it))

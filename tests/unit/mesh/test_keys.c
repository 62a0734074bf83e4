/*
 * test_keys.c - changes to the key ring of a running node. The test is the mesh thread.
 */
#include "grapevine/mesh/keys.h"
#include "mesh/mesh_internal.h"
#include "support/files.h"
#include "support/keys.h"
#include "support/log_capture.h"
#include "support/test_mesh.h"

#include <unistd.h>

static struct gv_test_mesh_node node;
static struct gv_keyring *ring;    /* the operator's: it has the first key, and the second */
static struct gv_keyring *initial; /* what the node has started with */
static struct gv_key_id first, second;
static char sealed[GV_KEY_SEALED_TEXT]; /* the second key */

/* The node has only the first key. */
static void begin(const char *path)
{
    ring = gv_test_ring(&first);
    initial = gv_keyring_clone(ring);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &second), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_seal_key(ring, second, ring, sealed), GV_OK);
    gv_capture_open();
    gv_test_mesh_prepare(&node, "a");
    node.config.mesh_keyring = gv_record_text(path);
    gv_test_mesh_open(&node, initial);
}

static void end(void)
{
    gv_test_mesh_kill(&node);
    gv_capture_close();
    gv_keyring_free(initial);
    gv_keyring_free(ring);
}

static struct gv_mesh_keys shown(void)
{
    struct gv_mesh_keys keys;
    gv_mesh_keys_list(node.mesh, &keys);
    return keys;
}

static enum gv_err install(void)
{
    struct gv_key_id id;
    enum gv_err err = gv_mesh_keys_install(node.mesh, gv_slice_text(sealed), &id);
    CU_ASSERT_EQUAL(gv_key_id_equal(id, second), err != GV_EMISMATCH);
    return err;
}

/* The change is shown and saved at once, and the mesh uses it once it has followed. */
static void assert_changes_to(uint32_t count, struct gv_key_id active)
{
    struct gv_keyring *saved = NULL;
    struct gv_keyring_fault fault;
    CU_ASSERT_EQUAL(shown().count, count);
    CU_ASSERT_TRUE(gv_key_id_equal(shown().active, active));
    CU_ASSERT_FALSE(shown().applied);
    gv_keys_follow(node.mesh);
    CU_ASSERT_TRUE(shown().applied);
    CU_ASSERT_EQUAL(gv_keyring_count(gv_keys_live(node.mesh)), count);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(gv_keys_live(node.mesh)), active));
    CU_ASSERT_EQUAL(gv_keyring_load(node.config.mesh_keyring, &saved, &fault), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_count(saved), count);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_keyring_active(saved), active));
    gv_keyring_free(saved);
}

static void each_step_of_a_rotation_is_saved_shown_and_then_used(void)
{
    begin(gv_test_path("rotated"));
    CU_ASSERT_TRUE(shown().applied);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(node.mesh, second), GV_ENOTFOUND);
    CU_ASSERT_EQUAL(install(), GV_OK);
    assert_changes_to(2, first);
    CU_ASSERT_TRUE(gv_key_id_equal(shown().ids[0], first) &&
                   gv_key_id_equal(shown().ids[1], second));
    CU_ASSERT_EQUAL(install(), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_keys_retire(node.mesh, first), GV_EREFUSED);
    CU_ASSERT_TRUE(shown().applied);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(node.mesh, second), GV_OK);
    assert_changes_to(2, second);
    CU_ASSERT_EQUAL(gv_mesh_keys_retire(node.mesh, first), GV_OK);
    assert_changes_to(1, second);
    CU_ASSERT_TRUE(gv_key_id_equal(shown().fingerprint, gv_keyring_fingerprint_id(ring)));
    CU_ASSERT_EQUAL(gv_capture_lines("key.unchanged", "", ""), 2);
    CU_ASSERT_EQUAL(gv_capture_lines("INFO", "key.installed", ""), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("INFO", "key.used", ""), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("INFO", "key.retired", ""), 1);
    end();
}

static void a_change_needs_its_file_if_there_is_one(void)
{
    begin(gv_test_path("missing/ring"));
    CU_ASSERT_EQUAL(install(), GV_EIO);
    CU_ASSERT_EQUAL(shown().count, 1);
    end();
    begin(NULL);
    CU_ASSERT_EQUAL(install(), GV_OK);
    gv_mesh_keys_reload(node.mesh);
    CU_ASSERT_EQUAL(shown().count, 2);
    CU_ASSERT_EQUAL(gv_capture_lines("keyring.", "", ""), 0);
    end();
}

static void a_node_without_keys_takes_none(void)
{
    gv_test_mesh_prepare(&node, "a");
    node.config.mesh_keyring = gv_record_text(gv_test_path("none"));
    gv_test_mesh_open(&node, NULL);
    CU_ASSERT_EQUAL(install(), GV_EMISMATCH);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(node.mesh, first), GV_EMISMATCH);
    CU_ASSERT_EQUAL(gv_mesh_keys_retire(node.mesh, first), GV_EMISMATCH);
    gv_mesh_keys_reload(node.mesh);
    CU_ASSERT_EQUAL(shown().count, 0);
    gv_test_mesh_kill(&node);
}

static void the_secret_for_digests_is_derived_from_the_active_key(void)
{
    uint8_t secret[GV_KEY_BYTES], wanted[GV_KEY_BYTES];
    begin(NULL);
    CU_ASSERT_EQUAL(install(), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(node.mesh, second), GV_OK);
    CU_ASSERT_TRUE(gv_mesh_keys_digest_secret(node.mesh, secret));
    CU_ASSERT_EQUAL(gv_keyring_derive(ring, second, GV_KEY_DIGEST, gv_slice_text(""), wanted),
                    GV_OK);
    CU_ASSERT_EQUAL(memcmp(secret, wanted, sizeof wanted), 0);
    CU_ASSERT_EQUAL(shown().count, 2);
    end();
}

/* ---- changes that others make to the file ---- */

static void reload(const struct gv_keyring *written)
{
    CU_ASSERT_EQUAL(gv_keyring_save(written, node.config.mesh_keyring), GV_OK);
    gv_mesh_keys_reload(node.mesh);
}

static void a_changed_file_is_taken_even_if_it_skips_one_step(void)
{
    struct gv_key_id third, fourth;
    begin(gv_test_path("reloaded"));
    CU_ASSERT_EQUAL(gv_keyring_use(ring, second), GV_OK);
    reload(ring); /* the node has missed the installation */
    assert_changes_to(2, second);
    reload(ring);
    CU_ASSERT_TRUE(shown().applied);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &third), GV_OK);
    reload(ring);
    assert_changes_to(3, second);
    CU_ASSERT_EQUAL(gv_keyring_use(ring, first), GV_OK);
    reload(ring);
    assert_changes_to(3, first);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, second), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_generate(ring, &fourth), GV_OK);
    reload(ring); /* only a key that is not in use differs */
    assert_changes_to(3, first);
    CU_ASSERT_EQUAL(gv_keyring_use(ring, third), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, first), GV_OK);
    reload(ring); /* it has missed the use */
    assert_changes_to(2, third);
    CU_ASSERT_EQUAL(gv_capture_lines("keyring.reloaded", "", ""), 5);
    end();
}

static void a_file_that_would_cut_the_node_off_is_logged_once_and_not_taken(void)
{
    struct gv_keyring *foreign = gv_test_ring(NULL);
    begin(gv_test_path("kept"));
    reload(foreign);
    reload(foreign);
    CU_ASSERT_EQUAL(gv_keyring_use(ring, second), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_remove(ring, first), GV_OK);
    reload(ring);
    CU_ASSERT_EQUAL(unlink(node.config.mesh_keyring), 0);
    gv_mesh_keys_reload(node.mesh);
    CU_ASSERT_TRUE(shown().applied && gv_key_id_equal(shown().active, first));
    CU_ASSERT_EQUAL(gv_capture_lines("keyring.kept", "the ring of another cluster", ""), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("keyring.kept", "no key in use", "rotation were skipped"), 1);
    CU_ASSERT_EQUAL(gv_capture_lines("keyring.kept", "", ""), 3);
    end();
    gv_keyring_free(foreign);
}

GV_SUITE("mesh/keys", GV_CASE(each_step_of_a_rotation_is_saved_shown_and_then_used),
         GV_CASE(a_change_needs_its_file_if_there_is_one), GV_CASE(a_node_without_keys_takes_none),
         GV_CASE(the_secret_for_digests_is_derived_from_the_active_key),
         GV_CASE(a_changed_file_is_taken_even_if_it_skips_one_step),
         GV_CASE(a_file_that_would_cut_the_node_off_is_logged_once_and_not_taken))

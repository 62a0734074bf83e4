/*
 * test_saved_state.c - the identities in `mesh.state`, and the seeds with which they hold.
 */
#include "grapevine/base/text.h"
#include "mesh/mesh_internal.h"
#include "support/files.h"
#include "support/test_mesh.h"

#include <stdio.h>
#include <string.h>

#define KEY "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1eff"

static const uint8_t no_identity[GV_GOSSIP_IDENTITY_BYTES];
static struct gv_test_mesh_node node;

/* Without a mesh the node reads and writes its state, but dials nobody. */
static void prepare(const char *seed)
{
    gv_test_mesh_prepare(&node, "a");
    (void)snprintf(node.state_dir, sizeof node.state_dir, "%s", gv_test_folder());
    (void)snprintf(node.seed_text[0], sizeof node.seed_text[0], "%s", seed);
    node.seed_items[0] = node.seed_text[0];
    node.config.seeds.items = node.seed_items;
    node.config.seeds.count = 1;
    node.config.enable_mesh = 0;
}

static const char *seeds_line(const char *seed)
{
    static char line[64];
    prepare(seed);
    (void)snprintf(line, sizeof line, "seeds %llu\n",
                   (unsigned long long)gv_seeds_identify(&node.config).ids[0]);
    return line;
}

static void write_state(const char *seeds, const char *key)
{
    char text[256];
    (void)snprintf(text, sizeof text, "grapevine-mesh 1\n%smember 127.0.0.1:1 b %s\n", seeds, key);
    gv_test_file("mesh.state", text);
}

/* The member that a node with this seed remembers. The node writes the file anew. */
static struct gv_gossip_seed remembered_with(const char *seed)
{
    struct gv_gossip_seed member = {.node = ""};
    prepare(seed);
    gv_test_mesh_open(&node, NULL);
    CU_ASSERT_EQUAL(gv_saved_state_members(node.mesh, &member, 1), 1);
    gv_test_mesh_kill(&node);
    CU_ASSERT_STRING_EQUAL(member.node, "b");
    CU_ASSERT_EQUAL(member.addr.port, 1);
    CU_ASSERT_EQUAL(member.source, GV_SEED_REMEMBERED);
    return member;
}

static bool has_identity(struct gv_gossip_seed member)
{
    return memcmp(member.identity, no_identity, sizeof no_identity) != 0;
}

static bool is_saved(const char *text)
{
    char saved[1024];
    return gv_test_read(gv_test_path("mesh.state"), saved, sizeof saved) &&
           strstr(saved, text) != NULL;
}

static void identities_outlast_restarts_with_the_same_seeds(void)
{
    write_state(seeds_line("routers.test"), KEY);
    for (int start = 0; start < 2; start++) {
        struct gv_gossip_seed member =
            remembered_with(start == 0 ? "routers.test" : "Routers.test.");
        for (size_t i = 0; i < sizeof member.identity; i++) {
            CU_ASSERT_EQUAL(member.identity[i], i < 31 ? i : 255);
        }
        CU_ASSERT_TRUE(is_saved("incarnation"));
        CU_ASSERT_TRUE(is_saved("member 127.0.0.1:1 b " KEY "\n"));
    }
}

static void other_seeds_end_the_identities_for_good_but_not_the_addresses(void)
{
    write_state(seeds_line("production.test"), KEY);
    CU_ASSERT_FALSE(has_identity(remembered_with("staging.test")));
    CU_ASSERT_TRUE(is_saved(seeds_line("staging.test")));
    CU_ASSERT_FALSE(has_identity(remembered_with("staging.test")));
    CU_ASSERT_FALSE(has_identity(remembered_with("production.test")));
}

static void an_identity_needs_the_line_of_the_seeds_and_all_its_digits(void)
{
    write_state("", KEY);
    CU_ASSERT_FALSE(has_identity(remembered_with("routers.test")));
    write_state(seeds_line("routers.test"), &KEY[1]);
    CU_ASSERT_FALSE(has_identity(remembered_with("routers.test")));
    write_state(seeds_line("routers.test"), KEY "0");
    CU_ASSERT_FALSE(has_identity(remembered_with("routers.test")));
    write_state(seeds_line("routers.test"), KEY " of a later version");
    CU_ASSERT_TRUE(has_identity(remembered_with("routers.test")));
}

static void the_identity_of_a_running_member_is_saved(void)
{
    static struct gv_test_mesh_node other;
    struct gv_mesh_view view;
    char line[128] = " b ";
    gv_test_file("mesh.state", "grapevine-mesh 1\n");
    gv_test_mesh_join(&other, "b", NULL, NULL);
    CU_ASSERT_EQUAL_FATAL(gv_mesh_view_get(other.mesh, &view), GV_OK);
    GV_ASSERT_THAT_FATAL(view.member_count, ==, 1);
    CU_ASSERT_NOT_EQUAL(memcmp(view.members[0].identity, no_identity, sizeof no_identity), 0);
    for (size_t i = 0; i < GV_GOSSIP_IDENTITY_BYTES; i++) {
        gv_text_hex(view.members[0].identity[i], 2, line + 3 + 2 * i);
    }
    gv_mesh_view_deinit(&view);
    gv_test_mesh_prepare(&node, "a");
    (void)snprintf(node.state_dir, sizeof node.state_dir, "%s", gv_test_folder());
    gv_test_mesh_add_seed(&node, &other);
    gv_test_mesh_start(&node);
    GV_AWAIT(is_saved(line));
    gv_test_mesh_kill(&node);
    gv_test_mesh_kill(&other);
}

GV_SUITE("mesh/saved_state", GV_CASE(identities_outlast_restarts_with_the_same_seeds),
         GV_CASE(other_seeds_end_the_identities_for_good_but_not_the_addresses),
         GV_CASE(an_identity_needs_the_line_of_the_seeds_and_all_its_digits),
         GV_CASE(the_identity_of_a_running_member_is_saved))

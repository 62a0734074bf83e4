/*
 * test_refusal.c - two real nodes with different settings refuse to form a cluster, and both log
 * both values.
 */
#include "support/harness.h"

/* Create a key ring with vinectl; its path goes to `path`. */
static void make_keys(const char *name, char *path, size_t size)
{
    snprintf(path, size, "%s", gv_test_path(name));
    gv_test_generate_keys(path);
}

/* The id of the key in a key ring file, from its line "key ". */
static void read_id(const char *path, char *id, size_t size)
{
    char line[256];
    FILE *file = fopen(path, "re");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    id[0] = '\0';
    while (fgets(line, sizeof line, file) != NULL) {
        if (strncmp(line, "key ", 4) == 0) {
            snprintf(id, size, "%.16s", line + 4);
        }
    }
    fclose(file);
}

/* Start a node with `first`, and one with `second` that has it as a seed. Both must refuse the
 * other. */
static void expect_refusal(const char *const *first, const char *const *second, const char *mine,
                           const char *theirs)
{
    char line[1024];
    gv_world_add_node(&world, first);
    gv_world_add_node(&world, second);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_TRUE_FATAL(
            gv_process_await(&world.nodes[i].process, "mesh.refused", line, sizeof line));
        GV_ASSERT_CONTAINS(line, mine);
        GV_ASSERT_CONTAINS(line, theirs);
    }
    CU_ASSERT_TRUE(gv_world_await_members(&world, 1));
    gv_world_end(&world);
}

static void another_cluster_id_is_refused_and_logged_on_both_sides(void)
{
    const char *const first[] = {"--cluster-id", "vineyard", NULL};
    const char *const second[] = {"--cluster-id", "orchard", NULL};
    expect_refusal(first, second, "vineyard", "orchard");
}

static void another_block_size_is_refused_and_logged_on_both_sides(void)
{
    const char *const first[] = {"--block-bytes", "256", NULL};
    const char *const second[] = {"--block-bytes", "512", NULL};
    expect_refusal(first, second, "256", "512");
}

static void another_key_is_refused_and_logged_on_both_sides(void)
{
    char path[2][200];
    char id[2][20];
    make_keys("one.keys", path[0], sizeof path[0]);
    make_keys("two.keys", path[1], sizeof path[1]);
    read_id(path[0], id[0], sizeof id[0]);
    read_id(path[1], id[1], sizeof id[1]);
    const char *const first[] = {"--mesh-keyring", path[0], NULL};
    const char *const second[] = {"--mesh-keyring", path[1], NULL};
    expect_refusal(first, second, id[0], id[1]);
}

static void a_node_without_keys_is_refused_by_one_with_keys(void)
{
    char path[200];
    char id[20];
    make_keys("only.keys", path, sizeof path);
    read_id(path, id, sizeof id);
    const char *const first[] = {"--mesh-keyring", path, NULL};
    const char *const second[] = {"--mesh-insecure", NULL};
    expect_refusal(first, second, id, "none");
}

static void nodes_with_the_same_key_form_a_cluster(void)
{
    char path[200];
    make_keys("same.keys", path, sizeof path);
    const char *const flags[] = {"--mesh-keyring", path, NULL};
    gv_world_add_node(&world, flags);
    gv_world_add_node(&world, flags);
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    gv_world_end(&world);
}

GV_SUITE("integration/refusal", GV_CASE(another_cluster_id_is_refused_and_logged_on_both_sides),
         GV_CASE(another_block_size_is_refused_and_logged_on_both_sides),
         GV_CASE(another_key_is_refused_and_logged_on_both_sides),
         GV_CASE(a_node_without_keys_is_refused_by_one_with_keys),
         GV_CASE(nodes_with_the_same_key_form_a_cluster))

/*
 * test_long_keys.c - a key as long as the options allow reaches an engine whole.
 */
#include "../programs/vinectl_run.h"
#include "grapevine/config/key_file.h"

static char key[GV_API_KEY_BYTES_MAX + 1];
static char path[200];

/* Keys differ only in their last byte, as tokens of one issuer share their beginning. */
static void write_key(char last_byte)
{
    memset(key, 'k', GV_API_KEY_BYTES_MAX);
    key[GV_API_KEY_BYTES_MAX - 1] = last_byte;
    (void)snprintf(path, sizeof path, "%s/long.key", gv_test_folder());
    gv_test_write(path, key);
}

/* Start an engine that demands the key. */
static struct gv_world_worker *start_engine(void)
{
    static const char *const flags[] = {"--worker-api-key", key, NULL};
    write_key('1');
    world = (struct gv_world){.worker_flags = flags};
    return gv_world_add_worker(&world, "regular");
}

static int chat_with(const struct gv_world_node *node, const char *shown)
{
    char *body = gv_world_chat_body("hello", false);
    int status =
        gv_talk_finish(gv_talk_post_with(node->port, CHAT, gv_talk_bearer(shown), body)).status;
    free(body);
    return status;
}

static void the_only_client_key_reaches_the_engine_whole(void)
{
    (void)start_engine();
    struct gv_world_node *node = gv_world_add_node(&world, ARGS("--api-key-file", path));
    CU_ASSERT_TRUE_FATAL(gv_process_await(&node->process, "state=ready", NULL, 0));
    CU_ASSERT_EQUAL(chat_with(node, key), 200);
    gv_world_end(&world);
}

/* The second node learns the worker over the mesh. */
static void a_worker_key_reaches_the_engine_whole_from_every_node_and_after_a_reload(void)
{
    struct gv_world_worker *engine = start_engine();
    (void)gv_world_add_node(&world, ARGS("--worker-api-key-file", path));
    world.worker_count = 0;
    (void)gv_world_add_node(&world, ARGS("--worker-api-key-file", path));
    world.worker_count = 1;
    for (size_t i = 0; i < world.node_count; i++) {
        GV_AWAIT_THAT(chat_with(&world.nodes[i], "of-a-client"), ==, 200);
    }
    write_key('2');
    gv_process_kill(&engine->process);
    for (size_t i = 0; i < world.node_count; i++) {
        CU_ASSERT_EQUAL(run(world.nodes[i].port, ARGS("reload")), 0);
    }
    gv_world_restart_worker(&world, engine);
    for (size_t i = 0; i < world.node_count; i++) {
        GV_AWAIT_THAT(chat_with(&world.nodes[i], "of-a-client"), ==, 200);
    }
    gv_world_end(&world);
}

GV_SUITE("integration/long_keys", GV_CASE(the_only_client_key_reaches_the_engine_whole),
         GV_CASE(a_worker_key_reaches_the_engine_whole_from_every_node_and_after_a_reload))

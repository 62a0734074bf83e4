/*
 * test_reload.c - SIGHUP and vinectl reload apply all changes of the configuration, or none.
 */
#include "../programs/vinectl_run.h"

/* Send SIGHUP, and wait until the node says what became of it. */
static void reload(struct gv_world_node *node, const char *event)
{
    gv_process_signal(&node->process, SIGHUP);
    CU_ASSERT_TRUE_FATAL(gv_process_await(&node->process, event, NULL, 0));
}

#define NO_MODELS 503 /* The key was accepted, and the node has no workers. */

static void client_keys_are_read_again_on_sighup(void)
{
    const char *path = gv_test_file("clients", "first\n");
    const char *const flags[] = {"--api-key-file", path, NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "first"), NO_MODELS);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "second"), 401);
    (void)gv_test_file("clients", "first\nsecond\n");
    reload(node, "keys.replaced");
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "first"), NO_MODELS);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "second"), NO_MODELS);
    (void)gv_test_file("clients", "second\n");
    reload(node, "keys.replaced node=");
    CU_ASSERT_TRUE(gv_process_await(&node->process, "clients=1", NULL, 0));
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "first"), 401);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "second"), NO_MODELS);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->metrics_port, "/v1/models", "first"), 401);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->metrics_port, "/v1/models", "second"), NO_MODELS);
    gv_world_end(&world);
}

static void keys_of_tenants_and_operators_are_read_again(void)
{
    const char *tenants = gv_test_file("tenants", "acme:old-tenant\n");
    const char *operators = gv_test_file("operators", "1:Olivia:admin:old-operator\n");
    const char *const flags[] = {"--tenant-api-keys-file", tenants, "--control-plane-api-keys-file",
                                 operators, NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/workers", "old-operator"), 200);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/embeddings", "old-tenant"),
                    405); /* it got that far */
    (void)gv_test_file("tenants", "acme:new-tenant\n");
    (void)gv_test_file("operators", "1:Olivia:admin:new-operator\n");
    reload(node, "keys.replaced");
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/workers", "old-operator"), 401);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/workers", "new-operator"), 200);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/embeddings", "old-tenant"), 401);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/embeddings", "new-tenant"), 405);
    gv_world_end(&world);
}

/* A file may be caught while it is written, which must not open the port. */
static void bad_or_empty_key_file_is_refused_and_opens_nothing(void)
{
    static const char *const texts[] = {"", "# nothing\n", "\"quoted\"\n", "two words\n", NULL};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const char *path = gv_test_file("clients", "good\n");
        const char *const flags[] = {"--api-key-file", path, NULL};
        struct gv_world_node *node = gv_world_start_alone(&world, flags);
        if (texts[i] == NULL) {
            CU_ASSERT_EQUAL(remove(path), 0);
        } else {
            (void)gv_test_file("clients", texts[i]);
        }
        reload(node, "reload.refused");
        gv_test_outlast_ms(5000); /* until the node has read the file on its own, too */
        GV_AWAIT_THAT(gv_talk_get_with_key(node->port, "/v1/models", "good"), ==,
                      (texts[i] == NULL ? NO_MODELS : 401));
        CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models", "other"), 401);
        CU_ASSERT_EQUAL(gv_talk_get(node->port, "/v1/models"), 401);
        gv_world_end(&world);
    }
}

static void last_key_of_a_kind_is_taken_away_by_a_restart_only(void)
{
    const char *path = gv_test_file("node.yaml", "control_plane_api_keys: '1:Olivia:admin:hers'\n");
    const char *const flags[] = {"--config", path, NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    (void)gv_test_file("node.yaml", "queue_size: 7\n");
    reload(node, "only a restart takes away the last");
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/workers", "hers"), 200);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/workers", "other"), 401);
    gv_world_end(&world);
}

/* ---- other options ---- */

static struct gv_world engines; /* of their own, so that nodes have them from the file alone */

/* Write the file with engines[0] and these lines. */
static const char *write_config(const char *lines)
{
    char text[1000];
    (void)snprintf(text, sizeof text, "worker_urls:\n- %s\n%s\n", engines.workers[0].url, lines);
    return gv_test_file("node.yaml", text);
}

static struct gv_world_node *begin(const char *lines)
{
    memset(&engines, 0, sizeof engines);
    (void)gv_world_add_worker(&engines, "regular");
    struct gv_world_node *node =
        gv_world_start_alone(&world, ARGS("--config", write_config(lines)));
    CU_ASSERT_TRUE_FATAL(gv_process_await(&node->process, "node.ready", NULL, 0));
    return node;
}

/* An orderly end frees all generations, and checks that no permit is left. */
static void end(void)
{
    CU_ASSERT_EQUAL(gv_process_stop(&world.nodes[0].process), 0);
    gv_world_end(&world);
    gv_world_end(&engines);
}

static int reload_with(struct gv_world_node *node, const char *lines)
{
    (void)write_config(lines);
    return run(node->port, ARGS("reload"));
}

static int hold_request(struct gv_world_node *node, long load)
{
    long before = gv_world_stat(&engines.workers[0], "requests");
    gv_world_fault(&engines.workers[0], "{\"kind\":\"hang_before_head\"}");
    int fd = gv_world_send_chat(node, "hello", false);
    CU_ASSERT_TRUE(gv_world_await_stat(&engines.workers[0], "requests", before + 1));
    CU_ASSERT_TRUE(gv_world_await_load(node, engines.workers[0].url, load));
    return fd;
}

static void concurrency_limit_comes_shrinks_and_goes_under_running_requests(void)
{
    struct gv_world_node *node = begin("");
    int fds[4] = {hold_request(node, 1)};
    CU_ASSERT_EQUAL(reload_with(node, "max_concurrent_requests: 2"), 0);
    fds[1] = hold_request(node, 2);
    fds[2] = hold_request(node, 3);
    CU_ASSERT_EQUAL(reload_with(node, "max_concurrent_requests: 1\nqueue_size: 0"), 0);
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", NULL, 0), 429);
    CU_ASSERT_EQUAL(reload_with(node, "max_concurrent_requests: 1"), 0);
    fds[3] = gv_world_send_chat(node, "hello", false);
    CU_ASSERT_EQUAL(reload_with(node, ""), 0);
    CU_ASSERT_EQUAL(gv_talk_read_status(fds[3]), 200);
    CU_ASSERT_TRUE(gv_world_await_load(node, engines.workers[0].url, 3)); /* none was cut */
    for (int i = 0; i < 4; i++) {
        close(fds[i]);
    }
    end();
}

static int send_padded(int fd, int padding)
{
    char text[8192];
    (void)snprintf(text, sizeof text,
                   "POST /v1/completions HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer "
                   "acme-key\r\nContent-Type: application/json\r\nContent-Length: "
                   "%d\r\n\r\n{\"prompt\":\"%*s\"}",
                   padding + 13, padding, "x");
    CU_ASSERT_TRUE(gv_talk_send_text(fd, text));
    return gv_talk_read_status(fd);
}

static void payload_limit_changes_and_open_connections_stay(void)
{
    struct gv_world_node *node = begin("max_payload_size: 1KiB");
    CU_ASSERT_EQUAL(reload_with(node, "max_payload_size: 8KiB"), 0);
    int fd = gv_talk_connect(node->port);
    CU_ASSERT_EQUAL(send_padded(fd, 5000), 200);
    CU_ASSERT_EQUAL(reload_with(node, "max_payload_size: 1KiB"), 0);
    CU_ASSERT_EQUAL(send_padded(fd, 10), 200);
    CU_ASSERT_EQUAL(send_padded(fd, 5000), 200); /* it keeps the limit that it began with */
    close(fd);
    fd = gv_talk_connect(node->port);
    CU_ASSERT_EQUAL(send_padded(fd, 5000), 413);
    close(fd);
    end();
}

static void tenant_limit_comes_and_goes(void)
{
    struct gv_world_node *node = begin("tenant_api_keys: ['acme:acme-key']");
    int fd = gv_talk_connect(node->port);
    (void)write_config("tenant_api_keys: ['acme:acme-key']\ntenant_rate_limit: [acme=0.01]");
    reload(node, "option=tenant-rate-limit");
    CU_ASSERT_EQUAL(send_padded(fd, 1), 200);
    CU_ASSERT_EQUAL(send_padded(fd, 1), 429);
    (void)write_config("tenant_api_keys: ['acme:acme-key']\nlog_json: true");
    reload(node, "\"reload.done\"");
    CU_ASSERT_EQUAL(send_padded(fd, 1), 200);
    CU_ASSERT_EQUAL(run(node->port, ARGS("reload")), 0); /* with the node's own operator key */
    close(fd);
    end();
}

static double general_bytes(const struct gv_world_node *node)
{
    double bytes = gv_world_metric(node, "\ngv_memory_bytes{kind=\"general\"} ");
    GV_ASSERT_THAT_FATAL(bytes, >=, 0);
    return bytes;
}

static void request_outlives_the_table_of_its_key(void)
{
    static char keys[10000 * 16];
    size_t len = (size_t)sprintf(keys, "acme@ci:acme-key\n");
    for (unsigned i = 0; i < 9000; i++) {
        len += (size_t)sprintf(keys + len, "t%u:key-%u\n", i, i);
    }
    char lines[300];
    (void)snprintf(lines, sizeof lines, "tenant_api_keys_file: %s",
                   gv_test_file("many", "beta:beta-key\n"));
    struct gv_world_node *node = begin(lines);
    (void)gv_test_file("many", keys);
    reload(node, "tenants=9001");
    int fd = gv_talk_connect(node->port);
    CU_ASSERT(gv_talk_send_text(fd, "POST /v1/completions HTTP/1.1\r\nHost: h\r\nAuthorization: "
                                    "Bearer acme-key\r\nExpect: 100-continue\r\n"
                                    "Content-Length: 14\r\n\r\n"));
    CU_ASSERT(gv_talk_read_until(fd, "\r\n\r\n", lines, sizeof lines));
    double before = general_bytes(node);
    (void)gv_test_file("many", "beta:beta-key\n");
    reload(node, "tenants=1 ");
    GV_AWAIT_THAT(general_bytes(node), <, before - 1e6);
    CU_ASSERT(gv_talk_send_text(fd, "{\"prompt\":\"x\"}"));
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    CU_ASSERT(gv_process_await(&node->process, "api_key=ci", NULL, 0));
    CU_ASSERT_EQUAL(send_padded(fd, 1), 401);
    close(fd);
    end();
}

static void workers_their_key_and_the_policy_follow_the_file(void)
{
    char lines[200], first[64], second[64];
    struct gv_world_node *node = begin("policy: passthrough\nworker_api_key: old-key");
    const char *url = gv_world_add_worker(&engines, "regular")->url;
    (void)snprintf(lines, sizeof lines, "- %s\npolicy: round_robin\nworker_api_key: new-key", url);
    for (int round = 0; round < 2; round++) {
        CU_ASSERT_EQUAL(reload_with(node, lines), 0);
        CU_ASSERT_TRUE(printed("changed worker-urls") && printed("changed policy"));
        CU_ASSERT_EQUAL(run(node->port, ARGS("workers", "wait", url, "--for=ready")), 0);
        CU_ASSERT_EQUAL(gv_world_chat(node, "hello", first, sizeof first), 200);
        CU_ASSERT_EQUAL(gv_world_chat(node, "hello", second, sizeof second), 200);
        CU_ASSERT_STRING_NOT_EQUAL(first, second);
        CU_ASSERT_TRUE(gv_world_was_sent(&engines.workers[0], "Bearer new-key"));
        if (round == 0) { /* a worker that is new in the file comes, although it was removed once */
            CU_ASSERT_EQUAL(run(node->port, ARGS("workers", "remove", url)), 0);
        }
        CU_ASSERT_EQUAL(reload_with(node, "policy: passthrough"), 0);
        CU_ASSERT_TRUE(gv_world_await_load(node, url, -1));
    }
    end();
}

static void refused_reload_changes_nothing_and_says_why(void)
{
    static const char *const cases[][2] = {
        {"api_key: k\npolicy: random\nblock_bytes: 512",
         "block-bytes has changed, which needs a restart"},
        {"api_key: k\npolicy: random\nqueue_size: many", "node.yaml:5"},
        {"api_key: k\npolicy: random\naccess_log: /dev/null/log", "access-log"},
    };
    struct gv_world_node *node = begin("");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(reload_with(node, cases[i][0]), 1);
        CU_ASSERT_TRUE(printed(cases[i][1]) && said("REFUSED"));
        CU_ASSERT_EQUAL(gv_world_chat(node, "hello", NULL, 0), 200);
    }
    (void)gv_test_file("node.yaml", "# caught while it is written\n");
    CU_ASSERT_EQUAL(run(node->port, ARGS("reload")), 1);
    CU_ASSERT_EQUAL(reload_with(node, ""), 0);
    CU_ASSERT(said("0 of 1 nodes asked had changes"));
    end();
}

static void config_shows_values_in_force_with_their_sources_and_no_key(void)
{
    struct gv_world_node *node = begin("worker_api_key: hidden-key\npolicy: cache_aware");
    (void)gv_world_add_node(&world, ARGS("--config", write_config("policy: cache_aware")));
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    CU_ASSERT_EQUAL(run(node->port, ARGS("config")), 0);
    CU_ASSERT(printed("(1, not shown)"));
    GV_ASSERT_LACKS(all, "hidden-key");
    CU_ASSERT_EQUAL(run(node->port, ARGS("config", "threads")), 0);
    CU_ASSERT(printed("flag"));
    CU_ASSERT(printed("restart"));
    CU_ASSERT_EQUAL(run(node->port, ARGS("settings", "set", "cache-threshold", "0.75")), 0);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    CU_ASSERT_TRUE(gv_process_await(&world.nodes[1].process, "setting.changed", NULL, 0));
    (void)write_config("policy: cache_aware\ncache_threshold: 0.25\nqueue_size: 77");
    CU_ASSERT_EQUAL(run(node->port, ARGS("reload", "--all-nodes")), 0);
    CU_ASSERT(said("2 of 2"));
    CU_ASSERT_EQUAL(run(node->port, ARGS("config", "queue_size")), 0);
    CU_ASSERT(printed("  file"));
    CU_ASSERT(printed(" 77"));
    CU_ASSERT_EQUAL(run(node->port, ARGS("config", "cache-threshold")), 0);
    CU_ASSERT(printed("setting"));
    CU_ASSERT(printed("0.75"));
    CU_ASSERT_EQUAL(run(node->port, ARGS("config", "no-such")), 2);
    end();
}

GV_SUITE("integration/reload", GV_CASE(client_keys_are_read_again_on_sighup),
         GV_CASE(keys_of_tenants_and_operators_are_read_again),
         GV_CASE(bad_or_empty_key_file_is_refused_and_opens_nothing),
         GV_CASE(last_key_of_a_kind_is_taken_away_by_a_restart_only),
         GV_CASE(concurrency_limit_comes_shrinks_and_goes_under_running_requests),
         GV_CASE(payload_limit_changes_and_open_connections_stay),
         GV_CASE(tenant_limit_comes_and_goes), GV_CASE(request_outlives_the_table_of_its_key),
         GV_CASE(workers_their_key_and_the_policy_follow_the_file),
         GV_CASE(refused_reload_changes_nothing_and_says_why),
         GV_CASE(config_shows_values_in_force_with_their_sources_and_no_key))

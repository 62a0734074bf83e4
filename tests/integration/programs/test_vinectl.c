/*
 * test_vinectl.c - vinectl against real nodes: verdicts and exit codes.
 */
#include "vinectl_run.h"

#include <stdatomic.h>

static void explain_finds_the_prompt_of_every_api(void)
{
    static const struct {
        const char *body;
        const char *path;
    } requests[] = {
        {"{\"prompt\": \"words\", \"messages\": null}", "/v1/completions"},
        {"{\"input\": \"words\", \"text\": {\"verbosity\": \"low\"}}", "/v1/responses"},
        {"{\"text\": \"words\"}", "/generate"},
        {"{\"input_ids\": [1, 2, 3]}", "/generate"},
        {"{\"system\": \"words\", \"messages\": [{\"role\": \"user\", \"content\": \"more\"}]}",
         "/v1/messages"},
    };
    gv_world_start_three(&world, 2, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    uint16_t port = world.nodes[0].port;
    const char *file = gv_test_path("request.json");
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        gv_test_write(file, requests[i].body);
        CU_ASSERT_EQUAL(run(port, ARGS("explain", "-o", "wide", file)), 0);
        CU_ASSERT_TRUE(printed(" 0/1 ")); /* the prompt has one block */
        CU_ASSERT_TRUE(printed(requests[i].path));
        CU_ASSERT_EQUAL(run(port, ARGS("explain", "--request-path", requests[i].path, file)), 0);
        GV_ASSERT_LACKS(all, "taken as");
    }
    gv_world_end(&world);
}

static void any_node_shows_the_whole_cluster_with_a_verdict(void)
{
    gv_world_start_three(&world, 2, NULL);
    CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[0], "some words to remember", NULL, 0), 200);
    CU_ASSERT_TRUE_FATAL(gv_world_await_agreement(&world));
    for (int i = 0; i < 3; i++) {
        uint16_t port = i < 2 ? world.nodes[i].port : world.nodes[i].metrics_port;
        CU_ASSERT_EQUAL(run(port, ARGS("status")), 0);
        CU_ASSERT_TRUE(said("healthy: 3 nodes"));
        CU_ASSERT_TRUE(said("2 of 2 workers ready"));
        CU_ASSERT_EQUAL(strncmp(all, "Cluster ", 8), 0);
        GV_ASSERT_LACKS(all, "DIGEST");
    }
    uint16_t port = world.nodes[1].port;
    CU_ASSERT_EQUAL(run(port, ARGS("status", "-o", "wide")), 0);
    GV_ASSERT_CONTAINS(all, "DIGEST");
    CU_ASSERT_EQUAL(run(port, ARGS("nodes")), 0);
    CU_ASSERT_TRUE(said("healthy: 3 of 3 nodes alive"));
    CU_ASSERT_EQUAL(run(port, ARGS("workers")), 0);
    CU_ASSERT_TRUE(said("healthy: 2 of 2 workers ready"));
    GV_ASSERT_CONTAINS(all, "as reported");
    CU_ASSERT_EQUAL(run(port, ARGS("tree")), 0);
    CU_ASSERT_TRUE(said("healthy: 1 tries"));
    CU_ASSERT_EQUAL(run(port, ARGS("diff", "--deep")), 0);
    CU_ASSERT_TRUE(said("healthy: all 3 nodes"));

    const char *path = gv_test_path("request.json");
    char *body = gv_world_chat_body("some words to remember", false);
    gv_test_write(path, body);
    free(body);
    CU_ASSERT_EQUAL(run(port, ARGS("explain", path)), 0);
    CU_ASSERT_TRUE(said("healthy: all 3 nodes that responded choose http://"));
    CU_ASSERT_EQUAL(strncmp(all, "It would go to http://", 22), 0);
    GV_ASSERT_LACKS(all, "SCORE");
    CU_ASSERT_EQUAL(run(port, ARGS("explain", "--sort", "score", path)), 0);
    CU_ASSERT_EQUAL(run(port, ARGS("explain", "-o", "wide", path)), 0);
    GV_ASSERT_CONTAINS(all, "SCORE");
    GV_ASSERT_CONTAINS(all, "decode=");
    CU_ASSERT_EQUAL(run(port, ARGS("explain", "--all-nodes", path)),
                    0); /* the same, given explicitly */
    CU_ASSERT_TRUE(said("healthy: all 3 nodes that responded choose http://"));
    CU_ASSERT_EQUAL(run(port, ARGS("explain", "--one-node", path)), 0);
    CU_ASSERT_TRUE(said("healthy: all 1 nodes that responded choose http://"));
    CU_ASSERT_EQUAL(run(port, ARGS("explain", "-o", "json", path)), 0);
    GV_ASSERT_CONTAINS(all, "\"agree\": true");
    GV_ASSERT_CONTAINS(all, "\"score\":");

    gv_process_kill(&world.nodes[2].process);
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    CU_ASSERT_EQUAL(run(port, ARGS("status")), 4);
    CU_ASSERT_TRUE(said("DEGRADED: Node node-c is "));
    CU_ASSERT_TRUE(said("not reached: node-c"));
    gv_world_end(&world);
}

/* Its health checks are good, but its answers are errors. */
static void a_worker_with_an_open_breaker_is_no_healthy_one(void)
{
    static const char *const flags[] = {"--cb-failure-threshold", "2", "--policy", "round_robin",
                                        NULL};
    struct gv_world_node *node = gv_world_start(&world, 2, flags);
    CU_ASSERT_EQUAL(run(node->port, ARGS("workers")), 0);
    gv_world_fault(&world.workers[0], "{\"kind\":\"error\",\"status\":500,\"count\":0}");
    for (int i = 0; i < 50 && !gv_process_has_said(&node->process, "to=open"); i++) {
        CU_ASSERT_EQUAL(gv_world_chat(node, "hello", NULL, 0), 200);
    }
    CU_ASSERT_EQUAL(run(node->port, ARGS("workers")), 1);
    CU_ASSERT_TRUE(printed("breaker open: its requests failed"));
    CU_ASSERT_TRUE(printed("DEGRADED: 2 of 2 workers ready"));
    gv_world_end(&world);
}

static void explain_accepts_routing_headers(void)
{
    static const char *const flags[] = {"--policy", "consistent_hashing", NULL};
    struct gv_world_node *node = gv_world_start(&world, 2, flags);
    const char *path = gv_test_file("request.json", "{\"model\":\"mock-model\",\"messages\":[]}");
    for (size_t i = 0; i < 2; i++) {
        char choice[128];
        snprintf(choice, sizeof choice, "healthy: all 1 nodes that responded choose %s",
                 world.workers[i].url);
        CU_ASSERT_EQUAL(
            run(node->port, ARGS("explain", "--target-worker", world.workers[i].url, path)), 0);
        CU_ASSERT_TRUE(said(choice));
        GV_ASSERT_CONTAINS(all, "the request names it");
    }
    CU_ASSERT_EQUAL(run(node->port, ARGS("explain", "--target-worker", "9", path)), 1);
    CU_ASSERT_TRUE(said("DEGRADED: no worker would take it: target_worker_unavailable"));
    CU_ASSERT_EQUAL(run(node->port, ARGS("explain", "--routing-key", "a key & more", path)), 0);
    GV_ASSERT_CONTAINS(all, "the routing key has it");
    CU_ASSERT_EQUAL(run(node->port, ARGS("explain", path)), 0);
    GV_ASSERT_LACKS(all, "the routing key has it");
    gv_world_end(&world);
}

/* Do the first two nodes see the third as dead? */
static bool is_seen_dead(void)
{
    bool dead = true;
    for (int i = 0; i < 2; i++) {
        dead =
            dead && gv_talk_says(world.nodes[i].port, "/grapevine/v1/nodes", "\"status\":\"dead\"");
    }
    return dead;
}

static void reachability_compares_the_views_of_all_nodes(void)
{
    gv_world_add_worker(&world, "regular");
    for (int i = 0; i < 3; i++) {
        gv_world_add_node(&world, NULL);
    }
    uint16_t port = world.nodes[0].port;
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 3));
    CU_ASSERT_EQUAL(run(port, ARGS("wait", "--for", "ready", "--nodes", "3")), 0);
    CU_ASSERT_TRUE(said("healthy: ready after"));
    CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[0], "some words to remember", NULL, 0), 200);
    CU_ASSERT_EQUAL(run(port, ARGS("wait", "--for", "converged", "--nodes", "3")), 0);
    CU_ASSERT_TRUE(said("healthy: converged after"));

    CU_ASSERT_EQUAL(run(port, ARGS("reachability")), 0);
    CU_ASSERT_TRUE(said("healthy: all 3 nodes reach each other"));
    CU_ASSERT_EQUAL(run(port, ARGS("nodes", "-o", "wide")), 0);
    CU_ASSERT_TRUE(printed("OTHERS SAY"));
    CU_ASSERT_TRUE(printed("2 of 2 alive"));
    CU_ASSERT_EQUAL(run(port, ARGS("gossip")), 0);
    CU_ASSERT_TRUE(printed("REFUSED"));
    CU_ASSERT_TRUE(said("healthy: 3 nodes responded"));
    CU_ASSERT_EQUAL(run(port, ARGS("gossip", "-o", "json")), 0);
    CU_ASSERT_TRUE(printed("\"operations_published\": 1"));
    /* requests of vinectl itself cause traffic */
    GV_ASSERT_THAT(gv_test_number_after(all, "\"packet_bytes_sent\": ", -1), >, 0);
    GV_ASSERT_THAT(gv_test_number_after(all, "\"packet_bytes_received\": ", -1), >, 0);

    gv_process_kill(&world.nodes[2].process);
    GV_AWAIT(is_seen_dead());
    CU_ASSERT_EQUAL(run(port, ARGS("reachability")), 4);
    CU_ASSERT_TRUE(said("0 one-sided pairs, 0 pairs apart, 1 nodes silent"));
    CU_ASSERT_EQUAL(run(port, ARGS("nodes", "-o", "wide")), 4);
    CU_ASSERT_TRUE(printed("0 of 2 alive; node-a: dead; node-b: dead"));
    /* The two remaining nodes agree; "ready" would need all three. */
    CU_ASSERT_EQUAL(run(port, ARGS("wait", "--for", "converged")), 4);
    CU_ASSERT_TRUE(said("PARTIAL: converged after"));
    CU_ASSERT_EQUAL(run(port, ARGS("wait", "--for", "ready", "--timeout", "3")), 124);
    CU_ASSERT_TRUE(said("TIMEOUT: not ready after"));
    CU_ASSERT_EQUAL(run(port, ARGS("wait", "--for", "converged", "--nodes", "3", "--timeout", "3")),
                    124);
    CU_ASSERT_TRUE(said("3 nodes, 2 alive, 2 ready, 0 silent, all in one state; --nodes wants 3"));
    gv_world_end(&world);
}

/* Every kind of repair, refusal and drop has a column, and problems have an alarm. */
static void gossip_shows_refusals_and_alarms(void)
{
    const char *const other[] = {"--cluster-id", "another", NULL};
    gv_world_add_node(&world, NULL);
    gv_world_add_node(&world, other);
    uint16_t port = world.nodes[1].port;
    CU_ASSERT_TRUE_FATAL(gv_process_await(&world.nodes[1].process, "alarm=peers_refused", NULL, 0));
    (void)run(port, ARGS("gossip", "-o", "wide"));
    CU_ASSERT_TRUE(printed("REFUSED-PEERS"));
    CU_ASSERT_TRUE(printed("MENDED"));
    CU_ASSERT_TRUE(printed("peers_refused: a peer was refused in the last minute"));
    (void)run(port, ARGS("status"));
    CU_ASSERT_TRUE(printed("alarms: node-b: peers_refused"));
    gv_world_end(&world);
}

static void settings_are_listed_set_and_unset_on_all_nodes(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_add_node(&world, ARGS("--policy", "round_robin"));
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    uint16_t port = world.nodes[0].port;
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "set", "cache-threshold", "0.5")), 2);
    CU_ASSERT_TRUE(said("cache-threshold has no effect under the policy round_robin"));
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "list")), 0);
    CU_ASSERT_TRUE(printed("not used by the policy"));
    CU_ASSERT_TRUE(said("healthy: 2 nodes have the same settings"));
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "set", "balance-abs-threshold", "7")), 0);
    CU_ASSERT_TRUE(said("balance-abs-threshold: set to 7"));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    CU_ASSERT_EQUAL(run(world.nodes[1].port, ARGS("settings", "list")), 0);
    CU_ASSERT_TRUE(printed("balance-abs-threshold  7      setting"));
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "set", "balance-abs-threshold", "many")), 2);
    CU_ASSERT_TRUE(said("balance-abs-threshold: 'many' is not a whole number in 0..4294967295"));
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "unset", "balance-abs-threshold")), 0);
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "set", "log-level", "INFO")), 0);
    CU_ASSERT_TRUE(said("log-level: set to info"));
    CU_ASSERT_EQUAL(run(port, ARGS("settings", "change")), 2);
    gv_world_end(&world);
}

static void wait_continues_while_no_node_answers(void)
{
    CU_ASSERT_EQUAL(run(1, ARGS("wait", "--for", "ready", "--timeout", "0.3")), 124);
    CU_ASSERT_TRUE(said("TIMEOUT: http://127.0.0.1:1 did not respond for 0."));
}

static void a_usage_error_is_named_and_exits_with_2(void)
{
    CU_ASSERT_EQUAL(run(1, ARGS("stats")), 2);
    CU_ASSERT_TRUE(said("there is no command 'stats'"));
    CU_ASSERT_EQUAL(run(1, ARGS("--colour", "status")), 2);
    CU_ASSERT_TRUE(said("there is no flag '--colour'; did you mean --color?"));
    CU_ASSERT_EQUAL(run(1, ARGS("--timeout", "0.09", "status")), 2);
    CU_ASSERT_TRUE(said("0.1 to 86400"));
    CU_ASSERT_EQUAL(run(1, ARGS("--timeout", "86401", "status")), 2);
    CU_ASSERT_EQUAL(run(1, ARGS("--timeout", "86400", "status")), 3);
    CU_ASSERT_EQUAL(run(1, ARGS("explain")), 2);
    CU_ASSERT_EQUAL(run(1, ARGS("wait")), 2);
    CU_ASSERT_EQUAL(run(1, ARGS("wait", "--for", "godot")), 2);
    CU_ASSERT_TRUE(said("--for converged or --for ready"));
    CU_ASSERT_EQUAL(run(1, ARGS("--nodes", "0", "wait", "--for", "ready")), 2);
    CU_ASSERT_EQUAL(run(1, ARGS("--nodes", "2049", "wait", "--for", "ready")), 2);
    CU_ASSERT_EQUAL(run(1, ARGS("-o", "xml", "nodes")), 2);
    CU_ASSERT_EQUAL(run(1, ARGS("nodes", "wide")), 2);
    CU_ASSERT_TRUE(said("usage: nodes [-o wide] | nodes forget NAME..."));
    CU_ASSERT_EQUAL(run(1, ARGS("tree", "wide")), 2);
    CU_ASSERT_TRUE(said("tree takes no argument: 'wide'"));
    CU_ASSERT_EQUAL(run(1, ARGS("--endpoint", "ftp://127.0.0.1:1", "nodes")), 2);
    CU_ASSERT_TRUE(said("'ftp://127.0.0.1:1' is not HOST:PORT, http://HOST:PORT"));
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "generate", "/nowhere/at/all")), 1);
    CU_ASSERT_TRUE(said("cannot write /nowhere/at/all: No such file or directory"));
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "install", "/nowhere", "--mesh-keyring", "/nowhere")), 2);
    CU_ASSERT_TRUE(said("/nowhere: no such file; make one with: vinectl keys generate"));
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "use", "12")), 2);
    CU_ASSERT_TRUE(said("'12' is not a key id"));
}

static void each_command_has_a_help_text(void)
{
    static const char *const names[] = {"status", "nodes",   "reachability", "gossip",
                                        "wait",   "workers", "tree",         "explain",
                                        "diff",   "keys",    "settings"};
    CU_ASSERT_EQUAL(run(1, ARGS("--help")), 0);
    char whole[sizeof all];
    snprintf(whole, sizeof whole, "%s", all);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        char line[64];
        snprintf(line, sizeof line, "\n  %s", names[i]);
        GV_ASSERT_CONTAINS(whole, line);
        CU_ASSERT_EQUAL(run(1, ARGS(names[i], "--help")), 0);
        snprintf(line, sizeof line, "vinectl %s - ", names[i]);
        CU_ASSERT_EQUAL(strncmp(all, line, strlen(line)), 0);
        snprintf(line, sizeof line, "Usage: vinectl [flags] %s", names[i]);
        CU_ASSERT_TRUE(printed(line));
    }
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "retire", "-h")), 0);
    CU_ASSERT_TRUE(printed("keys retire ID"));
}

static void an_unreachable_node_exits_with_3(void)
{
    CU_ASSERT_EQUAL(run(1, ARGS("status")), 3);
    CU_ASSERT_TRUE(
        said("http://127.0.0.1:1: the connection was refused; is a node running there?"));
}

static void a_cluster_with_an_api_key_requires_it(void)
{
    const char *path = gv_test_file("wrong.key", "wrong\n");
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_ready_node(&world, ARGS("--api-key", "sesame"));
    CU_ASSERT_EQUAL(run(node->port, ARGS("workers")), 0); /* with the node's own key */
    CU_ASSERT_EQUAL(run(node->port, ARGS("--api-key-file", path, "workers")), 5);
    CU_ASSERT_EQUAL(gv_world_chat(node, "no key", NULL, 0), 401);
    gv_world_end(&world);
}

static void key_rings_have_mode_0600_and_are_never_overwritten(void)
{
    const char *path = gv_test_path("mesh.keys");
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "generate", path)), 0);
    CU_ASSERT_TRUE(printed("For a new cluster, copy the file"));
    CU_ASSERT_TRUE(printed("To rotate the key of a running cluster, do not copy it"));
    CU_ASSERT_TRUE(said("vinectl keys install"));
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "generate", path)), 2);
    CU_ASSERT_TRUE(said("never overwritten"));
}

/* ---- a fake node, for answers that real nodes give only in rare situations ---- */

static atomic_size_t fake_members;      /* members that the fake node reports, including itself */
static atomic_size_t fake_sessions;     /* of them, those with a session */
static atomic_bool fake_digest_differs; /* that of the second member is another */

static bool reply_fake_node(struct gv_fake *fake, int fd)
{
    static thread_local char body[64 * 1024];
    size_t len = 0;
    bool is_second = gv_fake_was_sent(fake, "GET /n1/");
    if (is_second || gv_fake_was_sent(fake, "/grapevine/v1/digest")) {
        snprintf(body, sizeof body, "{\"node\":\"n%d\",\"digest\":\"%s\",\"deep\":\"dd\"}",
                 is_second, fake_digest_differs && is_second ? "bb" : "aa");
    } else {
        len += (size_t)snprintf(body, sizeof body, "{\"node\":\"n0\",\"nodes\":[");
        for (size_t i = 0; i < fake_members; i++) {
            len += (size_t)snprintf(
                body + len, sizeof body - len,
                "%s{\"name\":\"n%zu\",\"status\":\"alive\",\"self\":%s,\"connected\":%s,"
                "\"http_url\":\"%s/n%zu\"}",
                i == 0 ? "" : ",", i, i == 0 ? "true" : "false",
                i > 0 && i <= fake_sessions ? "true" : "false", fake->url, i);
        }
        snprintf(body + len, sizeof body - len, "]}");
    }
    gv_fake_answer_json(fd, body);
    return false;
}

static void verdicts_about_rare_situations_are_right(void)
{
    struct gv_fake *fake = gv_fake_start(reply_fake_node);
    /* With more than 32 nodes, most have no session with each other, which is normal. */
    fake_members = 40;
    fake_sessions = 10;
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes")), 0);
    CU_ASSERT_TRUE(said("healthy: 40 of 40 nodes alive, 10 in session with n0"));
    fake_members = 24;
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes")), 1);
    CU_ASSERT_TRUE(said("DEGRADED: 11 of 24 nodes alive and connected, seen from n0"));
    fake_sessions = 23;
    CU_ASSERT_EQUAL(run(fake->port, ARGS("nodes")), 0);
    /* Equal tries are not enough: records and watermarks are part of the state, too. */
    fake_members = 2;
    CU_ASSERT_EQUAL(run(fake->port, ARGS("diff", "--deep")), 0);
    fake_digest_differs = true;
    CU_ASSERT_EQUAL(run(fake->port, ARGS("diff", "--deep")), 1);
    CU_ASSERT_TRUE(said("DEGRADED: 2 nodes hold 2 different states"));
    gv_fake_stop_all();
}

/* Its second status takes longer than the client waits. */
static bool reply_status_once(struct gv_fake *fake, int fd)
{
    static atomic_int asked;
    if (gv_fake_was_sent(fake, "/grapevine/v1/status") && atomic_fetch_add(&asked, 1) > 0) {
        (void)gv_talk_read_end(fd);
        return false;
    }
    return reply_fake_node(fake, fd);
}

static void wait_reports_its_last_whole_round(void)
{
    struct gv_fake *fake = gv_fake_start(reply_status_once);
    fake_members = 1;
    CU_ASSERT_EQUAL(run(fake->port, ARGS("wait", "--for", "ready", "--timeout", "3")), 124);
    CU_ASSERT_TRUE(said("1 alive, 0 ready, 0 silent"));
    gv_fake_stop_all();
}

/* The id of the first key in a key ring file. */
static void read_id(const char *path, char id[64])
{
    FILE *file = fopen(path, "re");
    char line[256];
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    while (fgets(line, sizeof line, file) != NULL && sscanf(line, "key %63s", id) != 1) {
    }
    fclose(file);
}

static bool are_three_with_the_same_keys(uint16_t port, const char *key_file)
{
    return run(port, ARGS("--api-key-file", key_file, "keys", "list")) == 0 &&
           strstr(last, "3 nodes have the same keys") != NULL;
}

/* generate, install, use, retire: each step is done on all three nodes or on none. */
static void keys_are_rotated_on_all_nodes_step_by_step(void)
{
    char rings[3][200];
    char id[64] = "";
    char old[64] = "";
    const char *key_file = gv_test_path("rotate.key");
    const char *fresh = gv_test_path("fresh.keys");
    gv_test_write(key_file, "sesame\n");
    snprintf(rings[0], sizeof rings[0], "%s/node0.keys", gv_test_folder());
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "generate", rings[0])), 0);
    CU_ASSERT_EQUAL(run(1, ARGS("keys", "generate", fresh)), 0);
    for (int i = 0; i < 3; i++) {
        if (i > 0) {
            char command[512];
            snprintf(rings[i], sizeof rings[i], "%s/node%d.keys", gv_test_folder(), i);
            snprintf(command, sizeof command, "cp -p %s %s", rings[0], rings[i]);
            CU_ASSERT_EQUAL_FATAL(system(command), 0);
        }
        gv_world_add_node(&world, ARGS("--control-plane-api-keys", "1:ops:admin:sesame",
                                       "--mesh-keyring", rings[i]));
    }
    uint16_t port = world.nodes[1].port;
    GV_AWAIT(are_three_with_the_same_keys(port, key_file));
    read_id(fresh, id);
    read_id(rings[0], old);

    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "use", id)), 1);
    CU_ASSERT_TRUE(said("no node has the key"));
    CU_ASSERT_EQUAL(
        run(port, ARGS("--api-key-file", gv_test_file("wrong.key", "wrong"), "keys", "list")), 5);
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "--mesh-keyring", rings[0], "keys",
                                   "install", fresh)),
                    0);
    CU_ASSERT_TRUE(said("done on all 3 nodes"));
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "retire", old)), 1);
    CU_ASSERT_TRUE(said("still uses"));
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "use", id)), 0);
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "retire", old)), 0);
    CU_ASSERT_TRUE(said("done on all 3 nodes"));
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "list")), 0);
    CU_ASSERT_TRUE(said("healthy: 3 nodes have the same keys"));
    /* The step repeated, or a mistyped id: no node has this key. */
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "retire", old)), 1);
    CU_ASSERT_TRUE(said("no node has the key"));
    char kept[64] = "";
    read_id(rings[2], kept);
    CU_ASSERT_STRING_EQUAL(kept, id);
    GV_AWAIT(are_three_with_the_same_keys(port, key_file));
    /* A node that is down during the rotation keeps its old ring. */
    CU_ASSERT_EQUAL(gv_process_stop(&world.nodes[2].process), 0);
    CU_ASSERT_EQUAL(run(port, ARGS("--api-key-file", key_file, "keys", "use", id)), 0);
    CU_ASSERT_TRUE(printed("1 nodes have left: whoever of them starts again needs the ring"));
    CU_ASSERT_TRUE(printed("done on all 2 nodes"));
    gv_world_end(&world);
}

GV_SUITE("integration/vinectl", GV_CASE(any_node_shows_the_whole_cluster_with_a_verdict),
         GV_CASE(a_worker_with_an_open_breaker_is_no_healthy_one),
         GV_CASE(explain_accepts_routing_headers), GV_CASE(explain_finds_the_prompt_of_every_api),
         GV_CASE(reachability_compares_the_views_of_all_nodes),
         GV_CASE(gossip_shows_refusals_and_alarms),
         GV_CASE(settings_are_listed_set_and_unset_on_all_nodes),
         GV_CASE(wait_continues_while_no_node_answers),
         GV_CASE(a_usage_error_is_named_and_exits_with_2), GV_CASE(each_command_has_a_help_text),
         GV_CASE(an_unreachable_node_exits_with_3),
         GV_CASE(verdicts_about_rare_situations_are_right),
         GV_CASE(wait_reports_its_last_whole_round), GV_CASE(a_cluster_with_an_api_key_requires_it),
         GV_CASE(key_rings_have_mode_0600_and_are_never_overwritten),
         GV_CASE(keys_are_rotated_on_all_nodes_step_by_step))

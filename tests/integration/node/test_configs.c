/*
 * test_configs.c - every folder of cluster-configs/ starts as its README says. The files are used
 * as they are; flags only override addresses and ports for this machine.
 */
#include "support/certs.h"
#include "support/harness.h"

#include <sys/stat.h>

static char keys[200];

static void make_keys(void)
{
    snprintf(keys, sizeof keys, "%s/mesh.keys", gv_test_folder());
    if (access(keys, R_OK) != 0) {
        gv_test_generate_keys(keys);
    }
}

static void path_of(const char *file, char path[400])
{
    const char *source = getenv("GV_SOURCE");
    snprintf(path, 400, "%s/cluster-configs/%s", source == NULL ? "." : source, file);
}

/* Run grapevine --config FILE --config-test, with only the path of the key ring changed. */
static void expect_valid(const char *file)
{
    struct gv_process router_path;
    char path[400];
    path_of(file, path);
    const char *const argv[] = {"grapevine", "--config",      path, "--mesh-keyring",
                                keys,        "--config-test", NULL};
    CU_ASSERT_EQUAL(gv_process_run(&router_path, "config-test", argv), 0);
}

/* Start a node from a file. Flags override the file, so everything specific to this machine is in
 * flags. */
static struct gv_world_node *start(const char *file)
{
    char path[400];
    path_of(file, path);
    const char *const flags[] = {"--config", path, "--mesh-keyring", keys, NULL};
    return gv_world_add_node(&world, flags);
}

static void the_cluster_config_starts_three_nodes_that_serve(void)
{
    make_keys();
    expect_valid("three-nodes/node-a.yaml");
    expect_valid("three-nodes/node-b.yaml");
    expect_valid("three-nodes/node-c.yaml");
    gv_world_add_worker(&world, "regular");
    start("three-nodes/node-a.yaml");
    start("three-nodes/node-b.yaml");
    start("three-nodes/node-c.yaml");
    CU_ASSERT_TRUE(gv_world_await_members(&world, 3));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[i], "hello", NULL, 0), 200);
    }
    gv_world_end(&world);
}

static void the_prefill_decode_config_serves(void)
{
    make_keys();
    expect_valid("prefill-decode/node.yaml");
    gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "decode");
    start("prefill-decode/node.yaml");
    start("prefill-decode/node.yaml");
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[0], "hello", NULL, 0), 200);
    CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[1], "hello", NULL, 0), 200);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 2);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[1], "requests"), 2);
    gv_world_end(&world);
}

static void the_mixed_pools_config_serves_on_both_sides(void)
{
    make_keys();
    expect_valid("mixed-pools/node.yaml");
    struct gv_world_worker *regular = gv_world_add_worker(&world, "regular");
    struct gv_world_worker *prefill = gv_world_add_worker(&world, "prefill");
    gv_world_add_worker(&world, "decode");
    start("mixed-pools/node.yaml");
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    for (int seed = 0; seed < 40; seed++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(&world.nodes[0], seed, NULL), 200);
    }
    GV_ASSERT_THAT(gv_world_stat(regular, "requests"), >, 0);
    GV_ASSERT_THAT(gv_world_stat(prefill, "requests"), >, 0);
    gv_world_end(&world);
}

/* Copy the worker file of shared-store/, with the ports of the world's engines. */
static void write_worker_file(const char *copy)
{
    char path[400];
    char line[200];
    path_of("shared-store/workers.json", path);
    FILE *from = fopen(path, "re");
    FILE *into = fopen(copy, "we");
    CU_ASSERT_PTR_NOT_NULL_FATAL(from);
    CU_ASSERT_PTR_NOT_NULL_FATAL(into);
    for (size_t count = 0; fgets(line, sizeof line, from) != NULL;) {
        char *url = strstr(line, "http:");
        if (url != NULL) {
            fprintf(into, "%.*s%s", (int)(url - line), line, world.workers[count++].url);
        }
        fputs(url != NULL ? url + strcspn(url, "\"") : line, into);
    }
    fclose(from);
    fclose(into);
}

static bool do_all_load(const struct gv_world_node *node)
{
    struct gv_reply reply =
        gv_talk_ask(node->metrics_port, "POST", "/grapevine/v1/doctor", JSON, "{}");
    size_t count = 0;
    for (const char *at = reply.body; (at = strstr(at, "\"store\":true")) != NULL; at++) {
        count += 1;
    }
    return count == world.worker_count;
}

static void the_shared_store_config_names_a_store_for_each_zone(void)
{
    char config[400];
    const char *workers = gv_test_path("workers.json");
    make_keys();
    path_of("shared-store/node.yaml", config);
    for (int zone = 0; zone < 2; zone++) {
        gv_world_add_workers(&world, 2, ARGS("--shared-store-tokens", "100000"));
    }
    write_worker_file(workers);
    char seed[32];
    snprintf(seed, sizeof seed, "127.0.0.1:%u", (unsigned)gv_test_reserve_port());
    world.worker_count = 0; /* so that only the file lists them */
    struct gv_world_node *node = gv_world_add_node(
        &world, ARGS("--config", config, "--mesh-keyring", keys, "--discovery-file", workers,
                     "--seeds", seed, "--mesh-port", strchr(seed, ':') + 1));
    world.worker_count = 4;
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", NULL, 0), 200);
    GV_AWAIT(do_all_load(node));
    gv_world_end(&world);
}

/* ---- guarded: HTTPS, tenants, operators, settings ---- */

static const char *write_file(const char *name, const char *text)
{
    const char *path = gv_test_file(name, text);
    CU_ASSERT_EQUAL(chmod(path, 0600), 0);
    return path;
}

/* Does curl get `status` for a chat request over HTTPS with this key? */
static bool is_answered(const struct gv_world_node *node, const char *key, const char *status)
{
    struct gv_process curl;
    char url[80];
    char header[80];
    snprintf(url, sizeof url, "https://localhost:%u/v1/chat/completions", (unsigned)node->port);
    snprintf(header, sizeof header, "Authorization: Bearer %s", key);
    char *body = gv_world_chat_body("hello", false);
    const char *const argv[] = {"/usr/bin/env",
                                "curl",
                                "-sS",
                                "--max-time",
                                "60",
                                "-w",
                                " status=%{http_code}\n",
                                "--cacert",
                                gv_cert("ca.pem"),
                                "-H",
                                header,
                                "-d",
                                body,
                                url,
                                NULL};
    (void)gv_process_run(&curl, "curl", argv);
    free(body);
    char wanted[32];
    snprintf(wanted, sizeof wanted, " status=%s", status);
    return gv_process_await(&curl, wanted, NULL, 0);
}

/* Run vinectl settings with an operator's key. Does it print `words`? */
static bool prints_settings(const struct gv_world_node *node, const char *key_file,
                            const char *const words[4])
{
    struct gv_process vinectl;
    char url[80];
    snprintf(url, sizeof url, "http://127.0.0.1:%u", (unsigned)node->metrics_port);
    const char *const argv[] = {"vinectl",  "--endpoint", url,      "--api-key-file", key_file,
                                "settings", words[0],     words[1], words[2],         NULL};
    (void)gv_process_run(&vinectl, "vinectl", argv);
    return gv_process_has_said(&vinectl, words[3]);
}

static bool is_set(const struct gv_world_node *node, const char *key_file)
{
    static const char *const words[4] = {"list", NULL, NULL, "debug"};
    return prints_settings(node, key_file, words);
}

/* Create the files that node.yaml names, in the folder in which the nodes are started. */
static void make_guarded_files(void)
{
    make_keys();
    CU_ASSERT_TRUE(gv_cert_replace("server.pem", gv_test_path("router.pem")));
    CU_ASSERT_TRUE(gv_cert_replace("server.key", gv_test_path("router.key")));
    (void)write_file("tenants.keys", "acme:sk-acme-1\n");
    (void)write_file("operators.keys", "op1:Olivia:admin:sk-op-1\n");
}

static void start_guarded(void)
{
    char config[400];
    char before[400];
    path_of("guarded/node.yaml", config);
    CU_ASSERT_PTR_NOT_NULL_FATAL(getcwd(before, sizeof before));
    CU_ASSERT_EQUAL_FATAL(chdir(gv_test_folder()), 0);
    const char *const flags[] = {"--config", config, NULL};
    for (int i = 0; i < 2; i++) {
        (void)gv_world_add_node(&world, flags);
    }
    CU_ASSERT_EQUAL_FATAL(chdir(before), 0);
}

static void the_guarded_config_serves_tenants_and_operators(void)
{
    make_guarded_files();
    const char *olivia = write_file("operator.key", "sk-op-1\n");
    gv_world_add_worker(&world, "regular");
    start_guarded();
    for (int i = 0; i < 2; i++) {
        GV_AWAIT_THAT(gv_talk_get(world.nodes[i].metrics_port, "/readiness"), ==, 200);
        CU_ASSERT_TRUE(is_answered(&world.nodes[i], "sk-acme-1", "200"));
        CU_ASSERT_TRUE(is_answered(&world.nodes[i], "sk-nobody", "401"));
    }
    static const char *const change[4] = {"set", "log-level", "debug", ""};
    (void)prints_settings(&world.nodes[0], olivia, change);
    GV_AWAIT(is_set(&world.nodes[1], olivia));
    const char *tenant = write_file("tenant.key", "sk-acme-1\n");
    CU_ASSERT_FALSE(is_set(&world.nodes[1], tenant)); /* a tenant's key does not administer */
    gv_world_end(&world);
}

/* ---- behind-dns: one name, three addresses of the loopback network
 * ------------------------------- */

/* Start the name server of the folder, with another port in a copy of its file. */
static bool write_dns_file(uint16_t port, char copy[400])
{
    char path[400];
    char line[200];
    path_of("behind-dns/dnsmasq.conf", path);
    snprintf(copy, 400, "%s/dnsmasq.conf", gv_test_folder());
    FILE *from = fopen(path, "re");
    FILE *into = fopen(copy, "we");
    while (from != NULL && into != NULL && fgets(line, sizeof line, from) != NULL) {
        if (strncmp(line, "port=", 5) == 0) {
            snprintf(line, sizeof line, "port=%u\n", (unsigned)port);
        }
        fputs(line, into);
    }
    bool written = from != NULL && into != NULL;
    if (from != NULL) {
        fclose(from);
    }
    if (into != NULL) {
        fclose(into);
    }
    return written;
}

static bool start_dns(struct gv_process *dns, uint16_t port)
{
    static const char *const places[] = {"/usr/sbin/dnsmasq", "/usr/bin/dnsmasq"};
    char copy[400];
    char flag[420];
    if (!write_dns_file(port, copy)) {
        return false;
    }
    snprintf(flag, sizeof flag, "--conf-file=%s", copy);
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        if (access(places[i], X_OK) == 0) {
            const char *const argv[] = {
                places[i], "--keep-in-foreground", "--log-facility=-", "--pid-file=", flag, NULL};
            return gv_process_start(dns, "dnsmasq", argv) &&
                   gv_process_await(dns, "started", NULL, 0);
        }
    }
    return false;
}

static void start_behind_dns(struct gv_world_node *node, int i, uint16_t dns, uint16_t mesh)
{
    char path[400];
    char host[32];
    char port[8];
    char seeds[64];
    char servers[32];
    path_of("behind-dns/node.yaml", path);
    snprintf(host, sizeof host, "127.0.0.%d", i + 1);
    snprintf(node->name, sizeof node->name, "dns-%c", '1' + i);
    snprintf(port, sizeof port, "%u", (unsigned)mesh);
    snprintf(seeds, sizeof seeds, "grapevine.internal:%u", (unsigned)mesh);
    snprintf(servers, sizeof servers, "127.0.0.1:%u", (unsigned)dns);
    setenv("GRAPEVINE_DNS_SERVERS", servers, 1);
    const char *const *flags = ARGS(
        "--config", path, "--mesh-keyring", keys, "--host", host, "--port", "0", "--mesh-host",
        host, "--mesh-port", port, "--seeds", seeds, "--node-name", node->name, "--prometheus-host",
        host, "--prometheus-port", "0", "--threads", "1", "--log-level", "debug");
    CU_ASSERT_TRUE_FATAL(gv_world_launch(node, flags, NULL));
}

/* The members are updated a moment after the log lines. */
static bool sees_three_alive(const char *endpoint)
{
    const char *const argv[] = {"vinectl", "--endpoint", endpoint, "nodes", NULL};
    struct gv_process vinectl;
    (void)gv_process_run(&vinectl, "vinectl", argv);
    return gv_process_has_said(&vinectl, "3 of 3 nodes alive");
}

static void the_dns_config_lets_routers_find_each_other(void)
{
    struct gv_process dns;
    struct gv_world_node nodes[3];
    make_keys();
    expect_valid("behind-dns/node.yaml");
    uint16_t dns_port = gv_test_reserve_port();
    uint16_t mesh_port = gv_test_reserve_port();
    CU_ASSERT_TRUE_FATAL(start_dns(&dns, dns_port));
    for (int i = 0; i < 3; i++) {
        start_behind_dns(&nodes[i], i, dns_port, mesh_port);
    }
    unsetenv("GRAPEVINE_DNS_SERVERS");
    /* There are no engines here, so no node becomes ready. The name is used to find members. */
    for (int i = 0; i < 3; i++) {
        for (int other = 0; other < 3; other++) {
            char words[32];
            snprintf(words, sizeof words, "member=dns-%d", other + 1);
            if (other != i) {
                CU_ASSERT_TRUE_FATAL(gv_process_await(&nodes[i].process, words, NULL, 0));
            }
        }
    }
    char endpoint[80];
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.2:%u", (unsigned)nodes[1].port);
    GV_AWAIT(sees_three_alive(endpoint));
    for (int i = 0; i < 3; i++) {
        gv_process_kill(&nodes[i].process);
    }
    gv_process_kill(&dns);
}

GV_SUITE("integration/configs", GV_CASE(the_cluster_config_starts_three_nodes_that_serve),
         GV_CASE(the_prefill_decode_config_serves),
         GV_CASE(the_mixed_pools_config_serves_on_both_sides),
         GV_CASE(the_shared_store_config_names_a_store_for_each_zone),
         GV_CASE(the_guarded_config_serves_tenants_and_operators),
         GV_CASE(the_dns_config_lets_routers_find_each_other))

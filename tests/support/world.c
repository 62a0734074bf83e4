#include "support/world.h"

#include "support/fake.h"
#include "support/ports.h"
#include "support/suite.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* A NULL-terminated list of arguments while it is built. Texts are copied, flags are borrowed. */
struct arguments {
    char texts[GV_PROCESS_ARGS_MAX][160];
    const char *list[GV_PROCESS_ARGS_MAX + 1];
    size_t count;
};

static void add(struct arguments *arguments, const char *text)
{
    if (arguments->count < GV_PROCESS_ARGS_MAX) {
        char *into = arguments->texts[arguments->count];
        snprintf(into, sizeof arguments->texts[0], "%s", text);
        arguments->list[arguments->count++] = into;
        arguments->list[arguments->count] = NULL;
    }
}

static void add_pair(struct arguments *arguments, const char *flag, const char *value)
{
    add(arguments, flag);
    add(arguments, value);
}

static void add_number(struct arguments *arguments, const char *flag, unsigned value)
{
    char text[16];
    snprintf(text, sizeof text, "%u", value);
    add_pair(arguments, flag, text);
}

static uint16_t port_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    return colon == NULL ? 0 : (uint16_t)atoi(colon + 1);
}

/* Flags may be long, and are not copied. */
static void add_flags(struct arguments *arguments, const char *const *flags)
{
    for (size_t i = 0; flags != NULL && flags[i] != NULL && arguments->count < GV_PROCESS_ARGS_MAX;
         i++) {
        arguments->list[arguments->count++] = flags[i];
        arguments->list[arguments->count] = NULL;
    }
}

void gv_world_launch_worker(struct gv_world_worker *worker, const char *const *flags)
{
    struct arguments arguments = {.count = 0};
    const char *role = worker->role[0] != '\0' ? worker->role : "regular";
    char line[512];
    add(&arguments, "mockworker");
    add_number(&arguments, "--port", worker->port);
    add_pair(&arguments, "--speed", "0");
    add_pair(&arguments, "--role", role);
    add_number(&arguments, "--bootstrap-port", worker->bootstrap_port);
    add_flags(&arguments, flags);
    if (!gv_process_start(&worker->process, role, arguments.list) ||
        !gv_process_await(&worker->process, "ready on", line, sizeof line)) {
        exit(2);
    }
    char *bootstrap = strstr(line, " bootstrap ");
    if (bootstrap != NULL) {
        worker->bootstrap_port = (uint16_t)atoi(bootstrap + sizeof " bootstrap " - 1);
        *bootstrap = '\0';
    }
    worker->port = port_of(line);
    snprintf(worker->url, sizeof worker->url, "http://127.0.0.1:%u", (unsigned)worker->port);
}

struct gv_world_worker *gv_world_add_worker(struct gv_world *world, const char *role)
{
    struct gv_world_worker *worker = &world->workers[world->worker_count++];
    memset(worker, 0, sizeof *worker);
    snprintf(worker->role, sizeof worker->role, "%s", role);
    worker->port = gv_test_reserve_port(); /* it may be stopped or restarted */
    gv_world_launch_worker(worker, world->worker_flags);
    return worker;
}

void gv_world_restart_worker(struct gv_world *world, struct gv_world_worker *worker)
{
    gv_world_launch_worker(worker, world->worker_flags);
}

struct gv_world_worker *gv_world_worker_at(struct gv_world *world, const char *url)
{
    for (size_t i = 0; i < world->worker_count; i++) {
        if (strcmp(world->workers[i].url, url) == 0) {
            return &world->workers[i];
        }
    }
    return NULL;
}

static void add_workers(const struct gv_world *world, struct arguments *arguments)
{
    bool disaggregated = false;
    for (size_t i = 0; i < world->worker_count; i++) {
        const struct gv_world_worker *worker = &world->workers[i];
        if (strcmp(worker->role, "regular") == 0) {
            add_pair(arguments, "--worker-urls", worker->url);
        } else if (strcmp(worker->role, "prefill") == 0) {
            add_pair(arguments, "--prefill", worker->url);
            char port[16];
            snprintf(port, sizeof port, "%u", (unsigned)worker->bootstrap_port);
            add(arguments, port);
            disaggregated = true;
        } else {
            add_pair(arguments, "--decode", worker->url);
            disaggregated = true;
        }
    }
    if (disaggregated) {
        add(arguments, "--pd-disaggregation");
    }
}

static void add_seeds(const struct gv_world *world, const struct gv_world_node *node,
                      struct arguments *arguments)
{
    char seeds[160] = "";
    for (size_t i = 0; i < world->node_count; i++) {
        size_t len = strlen(seeds);
        if (&world->nodes[i] != node && world->nodes[i].mesh_port != 0) {
            snprintf(seeds + len, sizeof seeds - len, "%s127.0.0.1:%u", len > 0 ? "," : "",
                     (unsigned)world->nodes[i].mesh_port);
        }
    }
    if (seeds[0] != '\0') {
        add_pair(arguments, "--seeds", seeds);
    }
}

bool gv_world_launch(struct gv_world_node *node, const char *const *common,
                     const char *const *flags)
{
    struct arguments arguments = {.count = 0};
    char line[1024];
    char address[128];
    add(&arguments, "grapevine");
    add_flags(&arguments, common);
    add_flags(&arguments, flags);
    if (!gv_process_start(&node->process, node->name, arguments.list) ||
        !gv_process_await(&node->process, "node.listening", line, sizeof line)) {
        return false;
    }
    char key_path[sizeof line];
    snprintf(key_path, sizeof key_path, "%s.state/" GV_OPERATOR_KEY_FILE, node->process.log);
    if (!gv_operator_key_read(key_path, node->key)) {
        node->key[0] = '\0';
    }
    node->port = gv_line_value(line, "http", address, sizeof address) ? port_of(address) : 0;
    node->mesh_port = gv_line_value(line, "mesh", address, sizeof address) ? port_of(address) : 0;
    node->metrics_port =
        gv_line_value(line, "metrics", address, sizeof address) ? port_of(address) : 0;
    return node->port != 0;
}

static bool start_node(struct gv_world *world, struct gv_world_node *node, const char *const *flags)
{
    struct arguments arguments = {.count = 0};
    add_pair(&arguments, "--host", "127.0.0.1");
    add_number(&arguments, "--port", node->port);
    add_pair(&arguments, "--prometheus-host", "127.0.0.1");
    add_number(&arguments, "--prometheus-port", node->metrics_port);
    add(&arguments, "--enable-mesh");
    add_pair(&arguments, "--mesh-host", "127.0.0.1");
    add_number(&arguments, "--mesh-port", node->mesh_port);
    add_pair(&arguments, "--node-name", node->name);
    add_pair(&arguments, "--threads", "2");
    add(&arguments, "--decision-headers");
    add_pair(&arguments, "--drain-settle-secs", "0");
    add_pair(&arguments, "--log-level", "debug");
    add_workers(world, &arguments);
    add_seeds(world, node, &arguments);
    add_flags(&arguments, world->node_flags);
    return gv_world_launch(node, arguments.list, flags);
}

struct gv_world_node *gv_world_add_node(struct gv_world *world, const char *const *flags)
{
    struct gv_world_node *node = &world->nodes[world->node_count++];
    memset(node, 0, sizeof *node);
    node->port = gv_test_reserve_port();
    node->metrics_port = gv_test_reserve_port();
    node->mesh_port = gv_test_reserve_port();
    snprintf(node->name, sizeof node->name, "node-%c", (char)('a' + world->node_count - 1));
    if (!start_node(world, node, flags)) {
        exit(2);
    }
    return node;
}

bool gv_world_restart_node(struct gv_world *world, struct gv_world_node *node,
                           const char *const *flags)
{
    return start_node(world, node, flags);
}

static bool is_ready(void *owner)
{
    struct gv_world *world = owner;
    for (size_t i = 0; i < world->node_count; i++) {
        if (world->nodes[i].process.pid == 0) {
            continue;
        }
        struct gv_reply reply = gv_talk_ask(world->nodes[i].port, "GET", "/readiness", NULL, NULL);
        bool ready = reply.status == 200 &&
                     gv_reply_number(&reply, "healthy_workers") == (long)world->worker_count;
        if (!ready) {
            return false;
        }
    }
    return true;
}

bool gv_world_await_ready(struct gv_world *world)
{
    return gv_test_await(is_ready, world, 0);
}

bool gv_world_node_is_ready(void *node)
{
    uint16_t port = ((struct gv_world_node *)node)->port;
    return gv_talk_status(port, "GET", "/readiness", NULL, NULL) == 200;
}

static bool has_started(void *owner)
{
    struct gv_world_node *node = owner;
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/readiness", NULL, NULL);
    return reply.status == 200 || strstr(reply.body, "insufficient") != NULL;
}

void gv_world_init(struct gv_world *world, int workers, const char *const *worker_flags)
{
    memset(world, 0, sizeof *world);
    world->worker_flags = worker_flags;
    for (int i = 0; i < workers; i++) {
        gv_world_add_worker(world, "regular");
    }
}

struct gv_world_node *gv_world_add_ready_node(struct gv_world *world, const char *const *flags)
{
    struct gv_world_node *node = gv_world_add_node(world, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(world));
    return node;
}

void gv_world_add_cluster(struct gv_world *world, int count, const char *const *flags)
{
    for (int i = 0; i < count; i++) {
        gv_world_add_node(world, flags);
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(world, count));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(world));
}

struct gv_world_node *gv_world_start(struct gv_world *world, int workers, const char *const *flags)
{
    return gv_world_start_with(world, workers, NULL, flags);
}

struct gv_world_node *gv_world_start_alone(struct gv_world *world, const char *const *flags)
{
    gv_world_init(world, 0, NULL);
    return gv_world_add_node(world, flags);
}

bool gv_world_await_started(struct gv_world_node *node)
{
    return gv_test_await(has_started, node, 0);
}

int gv_world_alive(const struct gv_world_node *node)
{
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/grapevine/v1/nodes", NULL, NULL);
    return gv_test_count(reply.body, "\"status\":\"alive\"");
}

static bool has_members(const struct gv_world *world, int count)
{
    for (size_t i = 0; i < world->node_count; i++) {
        const struct gv_world_node *node = &world->nodes[i];
        if (node->process.pid != 0 && gv_world_alive(node) != count) {
            return false;
        }
    }
    return true;
}

bool gv_world_await_members(struct gv_world *world, int count)
{
    bool holds;
    GV_POLL(holds, has_members(world, count));
    return holds;
}

bool gv_world_has_digest(const struct gv_world_node *node, char first[GV_WORLD_DIGEST_BYTES])
{
    char digest[40], deep[40], both[GV_WORLD_DIGEST_BYTES];
    struct gv_reply reply =
        gv_talk_ask(node->port, "GET", "/grapevine/v1/digest?deep=1", NULL, NULL);
    if (!gv_reply_text(&reply, "digest", digest, sizeof digest) ||
        !gv_reply_text(&reply, "deep", deep, sizeof deep)) {
        return false;
    }
    snprintf(both, sizeof both, "%s%s", digest, deep);
    if (first[0] == '\0') {
        memcpy(first, both, sizeof both);
    }
    return strcmp(first, both) == 0;
}

static bool agrees(void *owner)
{
    struct gv_world *world = owner;
    char first[GV_WORLD_DIGEST_BYTES] = "";
    for (size_t i = 0; i < world->node_count; i++) {
        if (world->nodes[i].process.pid != 0 && !gv_world_has_digest(&world->nodes[i], first)) {
            return false;
        }
    }
    return true;
}

bool gv_world_await_agreement(struct gv_world *world)
{
    return gv_test_await(agrees, world, 0);
}

void gv_world_prompt(char *prompt, size_t size, int seed)
{
    size_t len = 0;
    prompt[0] = '\0';
    for (int word = 0; len + 32 < size; word++) {
        len += (size_t)snprintf(prompt + len, size - len, "text%d-%d ", seed, word);
    }
}

void gv_world_worker_id(struct gv_world_node *node, const char *url, char id[64])
{
    static const char mark[] = "{\"id\":\"";
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/workers", NULL, NULL);
    const char *at = strstr(reply.body, url);
    while (at != NULL && at > reply.body &&
           (strncmp(at, mark, sizeof mark - 1) != 0 || at[sizeof mark + 35] != '"')) {
        at--;
    }
    snprintf(id, 64, "%.36s", at == NULL ? "" : at + sizeof mark - 1);
}

int gv_world_remove_worker(struct gv_world_node *node, const char *url)
{
    char id[64];
    char path[96];
    gv_world_worker_id(node, url, id);
    snprintf(path, sizeof path, "/workers/%s", id);
    return gv_talk_status(node->port, "DELETE", path, NULL, NULL);
}

long gv_world_number(struct gv_world_node *node, const char *path, const char *after,
                     const char *name)
{
    char quoted[96];
    struct gv_reply reply = gv_talk_ask(node->port, "GET", path, NULL, NULL);
    snprintf(quoted, sizeof quoted, "\"%s\":", name);
    const char *at = strstr(reply.body, after);
    at = at == NULL ? NULL : strstr(at, quoted);
    long number = at == NULL ? -1 : strtol(at + strlen(quoted), NULL, 10);
    gv_reply_deinit(&reply);
    return number;
}

long gv_world_healthy(struct gv_world_node *node)
{
    return gv_world_number(node, "/readiness", "", "healthy_workers");
}

char *gv_world_chat_body(const char *prompt, bool stream)
{
    size_t size = strlen(prompt) + 200;
    char *body = malloc(size);
    if (body != NULL) {
        snprintf(body, size,
                 "{\"model\":\"mock-model\",\"stream\":%s,\"max_tokens\":4,\"messages\":"
                 "[{\"role\":\"user\",\"content\":\"%s\"}]}",
                 stream ? "true" : "false", prompt);
    }
    return body;
}

int gv_world_chat(struct gv_world_node *node, const char *prompt, char *worker, size_t size)
{
    struct gv_reply reply = gv_world_ask(node, "/v1/chat/completions", NULL, prompt);
    if (worker != NULL && !gv_reply_header(&reply, "x-grapevine-worker", worker, size)) {
        worker[0] = '\0';
    }
    int status = reply.whole ? reply.status : 0;
    if (status != 200) {
        printf("chat on %s: %d %s\n", node->name, reply.status, reply.body);
    }
    gv_reply_deinit(&reply);
    return status;
}

int gv_world_chat_seed(struct gv_world_node *node, int seed, char *worker)
{
    char prompt[900];
    gv_world_prompt(prompt, sizeof prompt, seed);
    return gv_world_chat(node, prompt, worker, GV_WORLD_URL_BYTES);
}

int gv_world_send_chat(struct gv_world_node *node, const char *prompt, bool stream)
{
    char *body = gv_world_chat_body(prompt, stream);
    int fd = gv_talk_post_with(node->port, "/v1/chat/completions",
                               "Content-Type: application/json\r\n", body);
    free(body);
    return fd;
}

bool gv_world_explain(struct gv_world_node *node, const char *prompt, char *worker, size_t size)
{
    struct gv_reply reply = gv_world_ask(node, "/grapevine/v1/explain", NULL, prompt);
    return gv_reply_text(&reply, "worker", worker, size);
}

void gv_world_fault(struct gv_world_worker *worker, const char *json)
{
    gv_world_control(worker, "/_mock/fault", json);
}

bool gv_world_was_sent(struct gv_world_worker *worker, const char *text)
{
    return gv_talk_says(worker->port, "/_mock/stats", text);
}

long gv_world_stat(struct gv_world_worker *worker, const char *name)
{
    struct gv_reply reply = gv_talk_ask(worker->port, "GET", "/_mock/stats", NULL, NULL);
    return gv_reply_number(&reply, name);
}

bool gv_world_await_stat(struct gv_world_worker *worker, const char *name, long value)
{
    bool holds;
    GV_POLL(holds, gv_world_stat(worker, name) == value);
    return holds;
}

long gv_world_sum(struct gv_world *world, const char *name)
{
    long sum = 0;
    for (size_t i = 0; i < world->worker_count; i++) {
        struct gv_world_worker *worker = &world->workers[i];
        sum += worker->process.pid != 0 || worker->is_guest ? gv_world_stat(worker, name) : 0;
    }
    return sum;
}

bool gv_world_await_sum(struct gv_world *world, const char *name, long value)
{
    bool holds;
    GV_POLL(holds, gv_world_sum(world, name) == value);
    return holds;
}

void gv_world_order(struct gv_world_worker *worker, const char *order)
{
    char path[64];
    snprintf(path, sizeof path, "/_mock/%s", order);
    gv_world_control(worker, path, "");
}

long gv_world_load(struct gv_world_node *node, const char *url)
{
    return gv_world_number(node, "/grapevine/v1/workers", url, "in_flight");
}

bool gv_world_await_load(struct gv_world_node *node, const char *url, long value)
{
    bool holds;
    GV_POLL(holds, gv_world_load(node, url) == value);
    return holds;
}

static bool counts_nothing(struct gv_world *world, struct gv_world_node *node)
{
    bool nothing = gv_world_number(node, "/grapevine/v1/status", "", "in_flight") == 0;
    for (size_t i = 0; nothing && i < world->worker_count; i++) {
        const char *url = world->workers[i].url;
        nothing = gv_world_load(node, url) <= 0 && /* -1: the node does not have it */
                  gv_world_number(node, "/grapevine/v1/workers", url, "queued_bytes") <= 0;
    }
    return nothing;
}

static bool is_idle(void *owner)
{
    struct gv_world *world = owner;
    for (size_t i = 0; i < world->node_count; i++) {
        if (world->nodes[i].process.pid != 0 && !counts_nothing(world, &world->nodes[i])) {
            return false;
        }
    }
    return gv_world_sum(world, "in_flight") == 0;
}

bool gv_world_await_idle(struct gv_world *world)
{
    return gv_test_await(is_idle, world, 0);
}

void gv_world_end(struct gv_world *world)
{
    bool well = true;
    for (size_t i = 0; i < world->node_count; i++) {
        well = gv_process_end(&world->nodes[i].process) && well;
    }
    for (size_t i = 0; i < world->worker_count; i++) {
        well = gv_process_end(&world->workers[i].process) && well;
    }
    gv_fake_stop_all();
    memset(world, 0, sizeof *world);
    if (!well) {
        exit(2);
    }
}

struct gv_world_node *gv_world_add_node_for_fakes(struct gv_world *world, size_t prefills,
                                                  const char *const *flags)
{
    struct arguments arguments = {.count = 0};
    add(&arguments, prefills > 0 ? "--pd-disaggregation" : "--worker-urls");
    for (size_t i = 0; i < gv_fake_count; i++) {
        if (prefills > 0) {
            add(&arguments, i < prefills ? "--prefill" : "--decode");
        }
        add(&arguments, gv_fakes[i].url);
    }
    add_flags(&arguments, flags);
    return gv_world_add_node(world, arguments.list);
}

static const char *find_metric(const struct gv_world_node *node, const char *text)
{
    const char *key = node->key[0] != '\0' ? gv_talk_bearer(node->key) : NULL;
    struct gv_reply reply = gv_talk_ask(node->metrics_port, "GET", "/metrics", key, NULL);
    return reply.status == 200 ? strstr(reply.body, text) : NULL;
}

bool gv_world_has_metric(const struct gv_world_node *node, const char *text)
{
    return find_metric(node, text) != NULL;
}

double gv_world_metric(const struct gv_world_node *node, const char *mark)
{
    const char *found = find_metric(node, mark);
    return found != NULL ? strtod(found + strlen(mark), NULL) : -1;
}

void gv_world_control(const struct gv_world_worker *worker, const char *path, const char *json)
{
    struct gv_reply reply = gv_talk_ask(worker->port, "POST", path, NULL, json);
    if (reply.status != 200) {
        printf("%s %s refused: %d %s\n", path, json, reply.status, reply.body);
        exit(2);
    }
}

struct gv_reply gv_world_ask(const struct gv_world_node *node, const char *path,
                             const char *headers, const char *prompt)
{
    char *json = gv_world_chat_body(prompt, false);
    struct gv_reply reply = gv_talk_ask(node->port, "POST", path, headers, json);
    free(json);
    return reply;
}

struct gv_world_node *gv_world_start_with(struct gv_world *world, int workers,
                                          const char *const *worker_flags, const char *const *flags)
{
    gv_world_init(world, workers, worker_flags);
    return gv_world_add_ready_node(world, flags);
}

void gv_world_start_three(struct gv_world *world, int workers, const char *const *worker_flags)
{
    gv_world_init(world, workers, worker_flags);
    gv_world_add_cluster(world, 3, NULL);
}

/*
 * test_auth.c - who may call which path of the admin port: keys, roles, and pages of other sites.
 */
#include "fixture.h"

#include <unistd.h>

static void mesh_keys_are_changed_only_with_an_api_key(void)
{
    static const char id[] = "{\"id\":\"1f0c1f0c1f0c1f0c\"}";
    static const char bearer[] = "Authorization: Bearer sesame\r\n";
    struct fixture fixture;
    set_up(&fixture, NULL); /* everything else is open on this node */
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/grapevine/v1/keys", NULL, NULL), 200);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/use", NULL, id), 403);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/retire", NULL, id), 403);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/install", NULL, id), 403);
    tear_down(&fixture);
    char *flags[] = {"--control-plane-api-keys", "1:ann:admin:sesame", NULL};
    set_up(&fixture, flags);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/grapevine/v1/keys", NULL, NULL), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/use", NULL, id), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/use", bearer, id), 409);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/use", bearer, "[]"), 400);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/keys/use", bearer, "{\"id\":1}"), 400);
    tear_down(&fixture);
}

/* Every path that a router serves itself, and what it needs of a caller. */
static const struct {
    const char *method;
    const char *path;
    enum {
        OPEN,
        ANY_KEY,
        READ,
        CHANGE
    } need;
} doors[] = {
    {"GET", "/metrics", READ},
    {"GET", "/health", OPEN},
    {"GET", "/liveness", OPEN},
    {"GET", "/readiness", OPEN},
    {"GET", "/grapevine/v1/openapi.json", OPEN},
    {"GET", "/v1/models", ANY_KEY},
    {"GET", "/v1/models/m", ANY_KEY},
    {"GET", "/get_model_info", ANY_KEY},
    {"GET", "/get_server_info", ANY_KEY},
    {"GET", "/health_generate", OPEN},
    {"POST", "/flush_cache", CHANGE},
    {"GET", "/get_loads", READ},
    {"GET", "/workers", READ},
    {"POST", "/workers", CHANGE},
    {"GET", "/workers/x", READ},
    {"PUT", "/workers/x", CHANGE},
    {"PATCH", "/workers/x", CHANGE},
    {"DELETE", "/workers/x", CHANGE},
    {"GET", "/grapevine/v1/status", READ},
    {"GET", "/grapevine/v1/nodes", READ},
    {"GET", "/grapevine/v1/workers", READ},
    {"GET", "/grapevine/v1/trees", READ},
    {"GET", "/grapevine/v1/digest", READ},
    {"GET", "/grapevine/v1/keys", READ},
    {"POST", "/grapevine/v1/keys/install", CHANGE},
    {"POST", "/grapevine/v1/keys/use", CHANGE},
    {"POST", "/grapevine/v1/keys/retire", CHANGE},
    {"GET", "/grapevine/v1/models", READ},
    {"POST", "/grapevine/v1/models", CHANGE},
    {"GET", "/grapevine/v1/settings", READ},
    {"PUT", "/grapevine/v1/settings/log-level", CHANGE},
    {"DELETE", "/grapevine/v1/settings/log-level", CHANGE},
    {"POST", "/grapevine/v1/explain", READ},
    {"PUT", "/grapevine/v1/drained/x", CHANGE},
    {"DELETE", "/grapevine/v1/drained/x", CHANGE},
};

static void users_may_read_admins_may_change_and_wrong_keys_are_refused(void)
{
    static const struct {
        const char *header;
        int read; /* 0: accepted, as in the next two */
        int change;
        int models;
    } callers[] = {
        {NULL, 401, 401, 401},
        {"Authorization: Bearer sesame\r\n", 401, 401, 0}, /* a key for clients */
        {"Authorization: Bearer bobs\r\n", 0, 403, 0},     /* the role is user */
        {"Authorization: Bearer \r\n", 401, 401, 401},
        {"Authorization: Bearer wrong\r\n", 401, 401, 401},
        {"Authorization: Basic anns\r\n", 401, 401, 401},
        {"Authorization: Bearer anns\r\n", 0, 0, 0},
        {"authorization: bearer  anns\r\n", 0, 0, 0},
    };
    struct fixture fixture;
    char *flags[] = {"--api-key",
                     "sesame",
                     "--control-plane-api-keys",
                     "1:ann:admin:anns",
                     "--control-plane-api-keys",
                     "2:bob:user:bobs",
                     NULL};
    set_up(&fixture, flags);
    for (size_t i = 0; i < sizeof doors / sizeof doors[0]; i++) {
        for (size_t k = 0; k < sizeof callers / sizeof callers[0]; k++) {
            int status = ask(&fixture, doors[i].method, doors[i].path, callers[k].header,
                             strcmp(doors[i].method, "POST") == 0 ? "{" : NULL);
            int refused = doors[i].need == CHANGE    ? callers[k].change
                          : doors[i].need == READ    ? callers[k].read
                          : doors[i].need == ANY_KEY ? callers[k].models
                                                     : 0;
            if (refused == 0) {
                CU_ASSERT_NOT_EQUAL(status, 401);
                CU_ASSERT_NOT_EQUAL(status, 403);
                CU_ASSERT_NOT_EQUAL(status, 405);
            } else {
                CU_ASSERT_EQUAL(status, refused);
            }
        }
    }
    tear_down(&fixture);
}

static int ask_with_key(struct fixture *fixture, const char *key)
{
    int fd = gv_talk_connect(fixture->port);
    CU_ASSERT(gv_talk_send_text(fd, "GET /workers HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "));
    CU_ASSERT(gv_talk_send_text(fd, key));
    CU_ASSERT(gv_talk_send_text(fd, "\r\n\r\n"));
    struct gv_reply reply = gv_talk_read(fd);
    close(fd);
    return reply.status;
}

static void the_longest_key_that_can_be_configured_is_accepted(void)
{
    static char key[4098];
    struct fixture fixture;
    char *flags[] = {"--api-key", key, "--admin-access", "clients", NULL};
    for (int len = 600; len <= 4096; len += 4096 - 600) {
        memset(key, 0, sizeof key);
        memset(key, 'k', (size_t)len);
        set_up(&fixture, flags);
        CU_ASSERT_EQUAL(ask_with_key(&fixture, key), 200);
        key[len] = 'k';
        CU_ASSERT_EQUAL(ask_with_key(&fixture, key), 401);
        tear_down(&fixture);
    }
}

/* A browser says which site a page is from; programs say nothing. */
static void a_page_of_another_site_cannot_change_a_node_without_keys(void)
{
    static const char worker[] = "{\"url\":\"http://127.0.0.1:9\",\"priority\":1}";
    static const struct {
        const char *headers;
        int status;
    } cases[] = {
        {"Origin: https://evil.example\r\nContent-Type: text/plain\r\n", 401},
        {"Origin: https://evil.example\r\nContent-Type: application/json\r\n", 401},
        {"Origin: null\r\n", 401},
        {"Origin: http://127.0.0.1.evil.example\r\n", 401},
        {"Content-Type: text/plain;charset=UTF-8\r\n", 202}, /* fetch() of Node.js */
        {"Origin: https://ops.example\r\nContent-Type: application/json\r\n", 401}, /* listed */
        {"Content-Type: application/json\r\n", 202},
        {"Content-Type: application/x-www-form-urlencoded\r\n", 202}, /* curl -d */
        {NULL, 202},
    };
    struct fixture fixture;
    char own[100];
    char *flags[] = {"--cors-allowed-origins", "https://ops.example", NULL};
    set_up(&fixture, flags);
    struct gv_worker known = {.url = "http://127.0.0.1:9"};
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(fixture.shared.registry, &known), GV_OK);
    gv_worker_identify(&known);
    char path[80];
    snprintf(path, sizeof path, "/workers/%s", known.id);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, cases[i].headers, worker), cases[i].status);
    }
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, cases[0].headers, NULL), 401);
    snprintf(own, sizeof own, "Origin: http://127.0.0.1:%u\r\n", (unsigned)fixture.port);
    CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, own, worker), 202);
    tear_down(&fixture);
    char *keyed[] = {"--control-plane-api-keys", "1:ann:admin:sesame",
                     NULL}; /* which a foreign page does not know */
    set_up(&fixture, keyed);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers",
                        "Origin: https://ui.example\r\nAuthorization: Bearer sesame\r\n", worker),
                    202);
    tear_down(&fixture);
}

static void paths_that_are_not_public_need_an_api_key(void)
{
    struct fixture fixture;
    char *flags[] = {"--control-plane-api-keys", "1:ann:admin:sesame", NULL};
    set_up(&fixture, flags);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", NULL, NULL), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", "Authorization: Bearer sesam\r\n", NULL), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", "Authorization: bearer sesame\r\n", NULL),
                    200);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", "Authorization: Bearer sesame\r\n", NULL),
                    200);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/grapevine/v1/status", NULL, NULL), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/metrics", NULL, NULL), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/health", NULL, NULL), 200);
    tear_down(&fixture);
}

static void with_control_plane_keys_those_of_clients_open_nothing(void)
{
    struct fixture fixture;
    char *flags[] = {"--api-key",
                     "sesame",
                     "--control-plane-api-keys",
                     "1:ann:admin:a:b",
                     "--control-plane-api-keys",
                     "2:bob:user:bobs",
                     NULL};
    set_up(&fixture, flags);
    struct gv_reply reply = gv_talk_ask(fixture.port, "GET", "/workers", NULL, NULL);
    char value[64] = "";
    CU_ASSERT_EQUAL(reply.status, 401);
    CU_ASSERT_TRUE(gv_reply_header(&reply, "WWW-Authenticate", value, sizeof value));
    CU_ASSERT_STRING_EQUAL(value, "Bearer realm=\"control-plane\"");
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", "Authorization: Bearer sesame\r\n", NULL),
                    401); /* the clients' */
    CU_ASSERT_TRUE(says(&fixture, "Invalid authentication token"));
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", "Authorization: Bearer a:b\r\n", NULL), 200);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers", "Authorization: Bearer a\r\n", NULL), 401);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", "Authorization: Bearer bobs\r\n",
                        "{\"url\":\"http://127.0.0.1:9\"}"),
                    403);
    CU_ASSERT_TRUE(says(&fixture, "Admin role required for control plane access"));
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", "Authorization: Bearer a:b\r\n",
                        "{\"url\":\"http://127.0.0.1:9\"}"),
                    202);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/health", NULL, NULL), 200);
    tear_down(&fixture);
}

GV_SUITE("admin/auth", GV_CASE(paths_that_are_not_public_need_an_api_key),
         GV_CASE(users_may_read_admins_may_change_and_wrong_keys_are_refused),
         GV_CASE(the_longest_key_that_can_be_configured_is_accepted),
         GV_CASE(a_page_of_another_site_cannot_change_a_node_without_keys),
         GV_CASE(with_control_plane_keys_those_of_clients_open_nothing),
         GV_CASE(mesh_keys_are_changed_only_with_an_api_key))

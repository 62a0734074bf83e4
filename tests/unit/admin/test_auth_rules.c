/* test_auth_rules.c - the verdict for each need, key and kind of node, without a server. */
#include "admin/auth.h"
#include "grapevine/proxy/tenants.h"
#include "support/suite.h"

#include <string.h>

#define CLIENTS "--api-key=client"
#define TENANTS "--tenant-api-keys=acme:tenant"
#define USERS   "--control-plane-api-keys=u1:Una:user:user"
#define ADMINS  "--control-plane-api-keys=a1:Ada:admin:admin"

#define FLAGS(...) ((const char *const[]){__VA_ARGS__, NULL})

static struct gv_config config;
static struct gv_proxy_shared shared;
static const struct gv_admin_parts parts = {.shared = &shared};
static struct gv_admin_request request;
static struct gv_response response;
static const char *peer; /* The node is at 10.0.0.1, and at loopback. */
static struct gv_header extra;

static void begin(const char *const *flags)
{
    char *argv[16] = {(char[]){"grapevine"}, (char[]){"--worker-urls=http://unused"}};
    int argc = 2;
    for (; *flags != NULL; flags++) {
        argv[argc++] = (char *)(uintptr_t)*flags;
    }
    CU_ASSERT_EQUAL_FATAL(gv_config_load(argc, argv, NULL, &config), GV_CONFIG_RUN);
    shared = (struct gv_proxy_shared){.config = &config};
    if (config.api_keys.count + config.tenant_api_keys.count > 0) {
        CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&config, NULL, &shared.tenants), GV_OK);
    }
    request = (struct gv_admin_request){.path = "/path", .key = ""};
    peer = "127.0.0.1:5000";
    extra = (struct gv_header){GV_SLICE("Accept"), GV_SLICE("*/*")};
}

static void end(void)
{
    gv_tenants_free(shared.tenants);
    gv_config_deinit(&config);
}

static void show(const char *authorization)
{
    struct gv_header headers[] = {{gv_slice_text("Authorization"), gv_slice_text(authorization)},
                                  extra,
                                  {GV_SLICE("Host"), GV_SLICE("localhost:30000")}};
    const struct gv_head head = {.headers = headers, .header_count = 3};
    struct gv_addr from;
    struct gv_addr to;
    CU_ASSERT_EQUAL(gv_addr_parse(gv_slice_text(peer), 0, &from), GV_OK);
    CU_ASSERT_EQUAL(
        gv_addr_parse(gv_slice_text(gv_addr_is_loopback(&from) ? peer : "10.0.0.1"), 30000, &to),
        GV_OK);
    gv_principal_find(gv_proxy_known_keys(&shared), &head, &request.principal);
    gv_principal_locate(&request.principal, &head, &from, &to);
}

static bool admits(enum gv_auth_need need, const char *authorization)
{
    response = (struct gv_response){.problem = GV_PROBLEM_NONE};
    show(authorization);
    return gv_auth_admit(&parts, &request, need, &response);
}

/* There is a letter for no key, a wrong one, and those of a client, a tenant, a user and an admin:
 * Yes, Unauthorized or Forbidden. */
static const char *verdicts(enum gv_auth_need need)
{
    static const char *const keys[] = {
        "", "Bearer wrong", "Bearer client", "Bearer tenant", "Bearer user", "Bearer admin"};
    static char text[7];
    for (size_t i = 0; i < 6; i++) {
        bool is_admitted = admits(need, keys[i]);
        CU_ASSERT_EQUAL(response.problem == GV_PROBLEM_NONE, is_admitted);
        text[i] = "YUF?"[is_admitted                                   ? 0
                         : response.problem == GV_PROBLEM_UNAUTHORIZED ? 1
                         : response.problem == GV_PROBLEM_FORBIDDEN    ? 2
                                                                       : 3];
    }
    return text;
}

static void each_key_opens_what_its_role_allows_on_each_kind_of_node(void)
{
    const struct {
        const char *const *flags;
        const char *models, *inference, *metrics, *read, *change;
    } rows[] = {
        {FLAGS("--port=1"), "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY"},
        {FLAGS(CLIENTS), "UUYUUU", "UUYUUU", "UUUUUU", "UUUUUU", "UUUUUU"},
        {FLAGS(TENANTS), "UUUYUU", "UUUYUU", "UUUUUU", "UUUUUU", "UUUUUU"},
        {FLAGS(ADMINS), "YYYYYY", "YYYYYY", "UUUUUY", "UUUUUY", "UUUUUY"},
        {FLAGS(CLIENTS, TENANTS, USERS, ADMINS), "UUYYYY", "UUYYUU", "UUUUYY", "UUUUYY", "UUUUFY"},
        {FLAGS("--admin-access=operators"), "YYYYYY", "YYYYYY", "YYYYYY", "UUUUUU", "UUUUUU"},
        {FLAGS("--admin-access=clients", USERS), "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY"},
        {FLAGS("--admin-access=clients", CLIENTS, TENANTS, USERS), "UUYYYU", "UUYYUU", "UUYUYU",
         "UUYUYU", "UUYUFU"},
        {FLAGS("--prometheus-require-key"), "YYYYYY", "YYYYYY", "UUUUUU", "YYYYYY", "YYYYYY"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin(rows[i].flags);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_NOTHING), "YYYYYY");
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_ANY_KEY), rows[i].models);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_INFERENCE), rows[i].inference);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_METRICS), rows[i].metrics);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_READ), rows[i].read);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_CHANGE), rows[i].change);
        end();
    }
}

static void without_keys_only_programs_on_loopback_administer(void)
{
    static const struct {
        const char *peer, *name, *value;
        bool is_local, is_client; /* it is admitted with these values of --admin-access */
        const char *advice;
    } rows[] = {
        {"127.0.0.1:1", "Host", "127.0.0.1:30000", true, true, ""},
        {"127.8.8.8:1", "Host", "LOCALHOST", true, true, ""},
        {"[::1]:1", "Host", "[::1]:30000", true, true, ""},
        {"127.0.0.1:1", "Origin", "http://localhost:30000", true, true, ""},
        {"127.0.0.1:1", "Sec-Fetch-Site", "same-origin", true, true, ""},
        {"127.0.0.1:1", "Sec-Fetch-Site", "none", true, true, ""},
        {"10.0.0.2:1", "Host", "127.0.0.1", false, true, "--admin-access clients"},
        {"10.0.0.1:1", "Host", "10.0.0.1", false, true, "--admin-access clients"},
        {"127.0.0.1:1", "X-Forwarded-For", "127.0.0.1", false, true, "--admin-access clients"},
        {"127.0.0.1:1", "Forwarded", "for=unknown", false, true, "--admin-access clients"},
        {"127.0.0.1:1", "Via", "1.1 gateway", false, true, "--admin-access clients"},
        {"127.0.0.1:1", "Host", "rebound.test:30000", false, true, "as localhost"},
        {"127.0.0.1:1", "Host", "localhost.rebound.test", false, true, "as localhost"},
        {"127.0.0.1:1", "Host", "127.0.0.1.rebound.test", false, true, "as localhost"},
        {"127.0.0.1:1", "Origin", "http://other.test", false, false, "a web page"},
        {"127.0.0.1:1", "Origin", "http://localhost:8080", false, false, "a web page"},
        {"127.0.0.1:1", "Origin", "null", false, false, "a web page"},
        {"127.0.0.1:1", "Sec-Fetch-Site", "cross-site", false, false, "a web page"},
        {"127.0.0.1:1", "Sec-Fetch-Site", "same-site", false, false, "a web page"},
        {"127.0.0.1:1", "x-smg-tenant-id", "acme", false, false, "a tenant cannot"}};
    for (size_t i = 0; i < 2 * (sizeof rows / sizeof rows[0]); i++) {
        bool is_open = i % 2 == 1;
        begin(FLAGS("--trust-tenant-header", "--admin-access", is_open ? "clients" : "local"));
        peer = rows[i / 2].peer;
        extra =
            (struct gv_header){gv_slice_text(rows[i / 2].name), gv_slice_text(rows[i / 2].value)};
        bool is_admitted = is_open ? rows[i / 2].is_client : rows[i / 2].is_local;
        CU_ASSERT_EQUAL(admits(GV_AUTH_READ, ""), is_admitted);
        CU_ASSERT_EQUAL(admits(GV_AUTH_CHANGE, ""), is_admitted);
        GV_ASSERT_CONTAINS(response.detail, is_admitted ? "" : rows[i / 2].advice);
        end();
    }
}

static void an_operator_is_named_even_if_refused_and_a_refusal_says_what_is_needed(void)
{
    begin(FLAGS(CLIENTS, TENANTS, USERS));
    CU_ASSERT_FALSE(admits(GV_AUTH_CHANGE, "Bearer user"));
    CU_ASSERT(gv_slice_is(request.principal.operator_id, "u1"));
    CU_ASSERT(gv_slice_is(request.principal.operator_name, "Una"));
    GV_ASSERT_CONTAINS(response.detail, "the role user may only read");
    CU_ASSERT_FALSE(admits(GV_AUTH_READ, ""));
    CU_ASSERT_EQUAL(request.principal.operator_id.len + request.principal.operator_name.len, 0);
    CU_ASSERT_STRING_EQUAL(response.authenticate, "Bearer realm=\"control-plane\"");
    GV_ASSERT_CONTAINS(response.detail, "needs an operator's key, such as the one in operator.key");
    CU_ASSERT_FALSE(admits(GV_AUTH_READ, "Bearer wrong"));
    GV_ASSERT_CONTAINS(response.detail, "Invalid authentication token");
    CU_ASSERT_FALSE(admits(GV_AUTH_ANY_KEY, "Bearer wrong"));
    CU_ASSERT_STRING_EQUAL(response.detail, "/path");
    CU_ASSERT_FALSE(admits(GV_AUTH_METRICS, ""));
    GV_ASSERT_CONTAINS(response.detail, "give scrapers a key of the role user");
    CU_ASSERT_FALSE(admits(GV_AUTH_METRICS, "Bearer tenant"));
    GV_ASSERT_CONTAINS(response.detail, "a tenant cannot use it");
    end();
}

/* The text is valid until the next call. */
static const char *shown_to(const char *authorization, const char *named_tenant)
{
    static char patterns[32];
    show(authorization);
    request.tenant = gv_slice_text(named_tenant);
    struct gv_allowlist list = gv_auth_allowlist(&parts, &request);
    (void)gv_slice_copy_text(list.restricts_engines ? list.patterns : gv_slice_text("all"),
                             patterns, sizeof patterns);
    return patterns;
}

static void a_caller_is_shown_the_models_of_its_tenant(void)
{
    begin(FLAGS(CLIENTS, TENANTS, "--trust-tenant-header", "--tenant-models", "acme=a", "lab=l",
                "*=d"));
    CU_ASSERT_STRING_EQUAL(shown_to("Bearer tenant", "lab"), "a,");
    CU_ASSERT_STRING_EQUAL(shown_to("Bearer client", ""), "all");
    CU_ASSERT_STRING_EQUAL(shown_to("Bearer client", "lab"), "l,");
    end();
    begin(FLAGS("--trust-tenant-header", "--tenant-models", "lab=l", "*=d"));
    CU_ASSERT_STRING_EQUAL(shown_to("", "lab"), "l,");
    CU_ASSERT_STRING_EQUAL(shown_to("", ""), "all");
    end();
}

GV_SUITE("admin/auth_rules", GV_CASE(each_key_opens_what_its_role_allows_on_each_kind_of_node),
         GV_CASE(without_keys_only_programs_on_loopback_administer),
         GV_CASE(an_operator_is_named_even_if_refused_and_a_refusal_says_what_is_needed),
         GV_CASE(a_caller_is_shown_the_models_of_its_tenant))

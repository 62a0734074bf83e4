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
    request = (struct gv_admin_request){.path = "/path", .origin = "", .host = "node"};
}

static void end(void)
{
    gv_tenants_free(shared.tenants);
    gv_config_deinit(&config);
}

static void show(const char *authorization)
{
    struct gv_header header = {gv_slice_text("Authorization"), gv_slice_text(authorization)};
    gv_principal_find(&config, shared.tenants,
                      &(struct gv_head){.headers = &header, .header_count = 1}, &request.principal);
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
        const char *models, *inference, *client, *metrics_at_data_port, *read, *change;
    } rows[] = {
        {FLAGS("--port=1"), "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY"},
        {FLAGS(CLIENTS), "YUYUUU", "UUYUUU", "UUYUUU", "UUYUUU", "UUYUUU", "UUYUUU"},
        {FLAGS(TENANTS), "YUUYUU", "UUUYUU", "UUUFUU", "UUUFUU", "UUUUUU", "UUUUUU"},
        {FLAGS(CLIENTS, TENANTS), "YUYYUU", "UUYYUU", "UUYFUU", "UUYFUU", "UUYUUU", "UUYUUU"},
        {FLAGS(ADMINS), "YYYYYY", "YYYYYY", "YYYYYY", "YYYYYY", "UUUUUY", "UUUUUY"},
        {FLAGS(CLIENTS, TENANTS, USERS, ADMINS), "YUYYYY", "UUYYUU", "UUYFUU", "UUYFYY", "UUUUYY",
         "UUUUFY"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin(rows[i].flags);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_NOTHING), "YYYYYY");
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_NO_WRONG), rows[i].models);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_INFERENCE), rows[i].inference);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_CLIENT), rows[i].client);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_READ), rows[i].read);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_CHANGE), rows[i].change);
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_METRICS), "YYYYYY");
        request.is_from_data_port = true;
        CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_METRICS), rows[i].metrics_at_data_port);
        end();
    }
}

static void the_admin_port_can_ask_scrapers_for_a_key(void)
{
    begin(FLAGS(USERS, "--prometheus-require-key"));
    CU_ASSERT_STRING_EQUAL(verdicts(GV_AUTH_METRICS), "UUUUYU");
    end();
}

static void a_page_of_another_site_may_only_read_a_node_without_keys(void)
{
    begin(FLAGS("--port=1"));
    request.origin = "http://other.test";
    CU_ASSERT(admits(GV_AUTH_READ, ""));
    CU_ASSERT_FALSE(admits(GV_AUTH_CHANGE, ""));
    end();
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
    GV_ASSERT_CONTAINS(response.detail, "a control-plane key is needed");
    CU_ASSERT_FALSE(admits(GV_AUTH_READ, "Bearer wrong"));
    CU_ASSERT_STRING_EQUAL(response.detail, "Invalid authentication token");
    CU_ASSERT_FALSE(admits(GV_AUTH_NO_WRONG, "Bearer wrong"));
    CU_ASSERT_STRING_EQUAL(response.detail, "/path");
    request.is_from_data_port = true;
    CU_ASSERT_FALSE(admits(GV_AUTH_METRICS, ""));
    CU_ASSERT_STRING_EQUAL(response.detail, "/path needs 'Authorization: Bearer KEY'");
    CU_ASSERT_FALSE(admits(GV_AUTH_METRICS, "Bearer tenant"));
    GV_ASSERT_CONTAINS(response.detail, "they need an --api-key or the key of an operator");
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

static void a_caller_is_shown_the_models_of_its_tenant_and_a_stranger_the_default_ones(void)
{
    begin(FLAGS(CLIENTS, TENANTS, "--trust-tenant-header", "--tenant-models", "acme=a", "lab=l",
                "*=d"));
    CU_ASSERT_STRING_EQUAL(shown_to("Bearer tenant", "lab"), "a,");
    CU_ASSERT_STRING_EQUAL(shown_to("Bearer client", ""), "all");
    CU_ASSERT_STRING_EQUAL(shown_to("Bearer client", "lab"), "l,");
    CU_ASSERT_STRING_EQUAL(shown_to("", "lab"), "d,");
    end();
    begin(FLAGS("--trust-tenant-header", "--tenant-models", "lab=l", "*=d"));
    CU_ASSERT_STRING_EQUAL(shown_to("", "lab"), "l,");
    CU_ASSERT_STRING_EQUAL(shown_to("", ""), "all");
    end();
}

GV_SUITE("admin/auth_rules", GV_CASE(each_key_opens_what_its_role_allows_on_each_kind_of_node),
         GV_CASE(the_admin_port_can_ask_scrapers_for_a_key),
         GV_CASE(a_page_of_another_site_may_only_read_a_node_without_keys),
         GV_CASE(an_operator_is_named_even_if_refused_and_a_refusal_says_what_is_needed),
         GV_CASE(a_caller_is_shown_the_models_of_its_tenant_and_a_stranger_the_default_ones))

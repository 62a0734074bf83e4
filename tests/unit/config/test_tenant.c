/*
 * The syntax of the keys and rate limits of tenants.
 */
#include "run.h"

#include "grapevine/config/key_file.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/config/tenant.h"

static void tenant_keys_and_limits_are_validated(void)
{
    struct run run;
    load(&run,
         FLAGS("--tenant-api-keys", "acme:sk:1", "--tenant-api-keys", "acme:sk-2",
               "--tenant-rate-limit", "acme=0.5"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.config.tenant_api_keys.count, 2);
    CU_ASSERT_STRING_EQUAL(run.config.tenant_api_keys.items[0], "acme:sk:1");
    CU_ASSERT_EQUAL(run.config.tenant_rate_limits.count, 1);
    done(&run);
    static const char *const bad_keys[] = {"acme", "acme:", ":sk", "a/b:sk", "a b:sk"};
    for (size_t i = 0; i < sizeof bad_keys / sizeof bad_keys[0]; i++) {
        refuses(FLAGS("--tenant-api-keys", bad_keys[i]), "--tenant-api-keys");
    }
    static const char *const bad_limits[] = {"acme",    "acme=",    "acme=0",      "acme=-1",
                                             "acme=1x", "acme=nan", "acme=1000001"};
    for (size_t i = 0; i < sizeof bad_limits / sizeof bad_limits[0]; i++) {
        refuses(FLAGS("--tenant-api-keys", "acme:sk", "--tenant-rate-limit", bad_limits[i]),
                "is not NAME=RATE");
    }
    refuses(FLAGS("--tenant-rate-limit", "acme=1"), "no key of tenant 'acme'");
    refuses(FLAGS("--tenant-api-keys", "acme:sk", "--tenant-rate-limit", "acme=1,acme=2"),
            "'acme' is given twice");
}

static void a_key_may_have_a_name_of_31_characters(void)
{
    struct run run;
    load(&run,
         FLAGS("--tenant-api-keys", "acme@0123456789012345678901234567890:sk@1", "--tenant-weight",
               "acme=2"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    done(&run);
    static const char *const bad[] = {
        "acme@:sk", "@ci:sk",       "acme@ci",
        "acme@ci:", "acme@c\"i:sk", "acme@01234567890123456789012345678901:sk"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        refuses(FLAGS("--tenant-api-keys", bad[i]), "NAME@KEY_NAME:KEY");
    }
    refuses(FLAGS("--tenant-api-keys", "a@ci:sk", "--tenant-api-keys", "b@ci:sk"), "the same key");
}

static void the_most_keys_load_and_one_more_is_refused(void)
{
    size_t room = (GV_API_KEYS_MAX + 1) * 24, len = 0;
    char *text = malloc(room);
    CU_ASSERT_PTR_NOT_NULL_FATAL(text);
    for (unsigned i = 0; i < GV_API_KEYS_MAX; i++) {
        len += (size_t)snprintf(text + len, room - len, "t%u:k%u\n", i % 20000, i);
    }
    struct run run;
    load(&run, FLAGS("--tenant-api-keys-file", write_file(text)), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.tenant_api_keys.count, GV_API_KEYS_MAX);
    for (unsigned i = 0; i < 21000; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%u", i);
        CU_ASSERT_EQUAL(gv_tenant_has_key(&run.config, name), i < 20000);
    }
    done(&run);
    (void)unlink(path);
    (void)snprintf(text + len, room - len, "one:more\n");
    refuses(FLAGS("--tenant-api-keys-file", write_file(text)), "more than 262144 values");
    CU_ASSERT_EQUAL(truncate(path, GV_KEY_FILE_BYTES_MAX + 1), 0);
    refuses(FLAGS("--tenant-api-keys-file", path), "is larger than 32 MiB");
    (void)unlink(path);
    free(text);
}

/* A file with `count` tenants that have a key and a rate, and then the line `more`. */
static const char *write_rates(unsigned count, const char *more)
{
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_BUFFER, 1 << 20);
    CU_ASSERT_EQUAL(gv_buf_append_text(&text, "tenant_api_keys:\n"), GV_OK);
    for (unsigned i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(gv_buf_append_format(&text, "- t%u:k%u\n", i, i), GV_OK);
    }
    CU_ASSERT_EQUAL(gv_buf_append_text(&text, "tenant_rate_limit:\n"), GV_OK);
    for (unsigned i = 0; i < count; i++) {
        CU_ASSERT_EQUAL(gv_buf_append_format(&text, "- t%u=5\n", i), GV_OK);
    }
    CU_ASSERT_EQUAL(gv_buf_append_text(&text, more), GV_OK);
    (void)write_file(text_of(&text));
    gv_buf_deinit(&text);
    return path;
}

static void a_list_of_rates_too_long_for_the_quota_becomes_rules(void)
{
    const unsigned counts[] = {GV_TENANT_LIMITS_MAX, GV_TENANT_LIMITS_MAX + 1, GV_CONFIG_LIST_MAX};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        struct run run;
        load(&run, FLAGS("--config", write_rates(counts[i], "")), NULL);
        (void)unlink(path);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        CU_ASSERT_EQUAL(gv_limit_rules_use_rate_limiter(&run.config), i == 0);
        CU_ASSERT_EQUAL(run.config.limit_rule_count, i == 0 ? 0 : counts[i]);
        done(&run);
        refuses(FLAGS("--config", write_rates(counts[i] - 1, "- t7=1\n")), "'t7' is given twice");
        (void)unlink(path);
    }
    refuses(FLAGS("--config", write_rates(GV_CONFIG_LIST_MAX, "- '*=1'\n")),
            "more than 16384 values");
    (void)unlink(path);
}

static void the_window_of_a_rate_holds_whole_requests(void)
{
    static const struct {
        const char *item;
        double most;
        uint32_t window_ms;
    } cases[] = {{"*=50", 500, 10000},
                 {"*=0.1", 1, 10000},
                 {"*=0.25", 3, 12000},
                 {"*=0.001", 1, 1000000},
                 {"*=1e-12", 1, 86400000}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct run run;
        load(&run, FLAGS("--trust-tenant-header", "--tenant-rate-limit", cases[i].item), NULL);
        CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
        struct gv_charge charge = {0};
        gv_limit_rules_find(&run.config, gv_slice_text("acme"), gv_slice_text("m"), false, &charge);
        CU_ASSERT_EQUAL(charge.count, 1);
        CU_ASSERT_DOUBLE_EQUAL(charge.parts[0].limit.most, cases[i].most, 0);
        CU_ASSERT_EQUAL(charge.parts[0].limit.window_ms, cases[i].window_ms);
        done(&run);
    }
}

GV_SUITE("config/tenant", GV_CASE(tenant_keys_and_limits_are_validated),
         GV_CASE(a_key_may_have_a_name_of_31_characters),
         GV_CASE(a_list_of_rates_too_long_for_the_quota_becomes_rules),
         GV_CASE(the_window_of_a_rate_holds_whole_requests),
         GV_CASE(the_most_keys_load_and_one_more_is_refused))

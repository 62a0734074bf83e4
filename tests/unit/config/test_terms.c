/* test_terms.c - the options of waiting for room at a worker. */
#include "grapevine/config/terms.h"
#include "run.h"

#define TRUST "--trust-tenant-header"

static void admission_is_on_unless_it_is_turned_off(void)
{
    struct run run;
    load(&run, NULL, NULL);
    CU_ASSERT(!run.config.admission_off && !run.config.trust_tenant_header);
    CU_ASSERT_EQUAL(run.config.max_wait_ms, 0);
    CU_ASSERT_EQUAL(run.config.sse_keepalive_ms, 15000);
    done(&run);
    load(&run,
         FLAGS("--admission", "OFF", "--priority-scheduler-enabled", "--priority-scheduler-config",
               "a.yaml", "--priority-scheduler-tenant-metric-top-n", "9"),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(run.config.admission_off);
    done(&run);
    load(&run,
         FLAGS("--config",
               write_file("admission: off\ntenant_weight: [a=2]\ntrust_tenant_header: true\n")),
         NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(run.config.admission_off);
    CU_ASSERT_EQUAL(run.config.tenant_terms_count, 1);
    done(&run);
    (void)unlink(path);
    refuses(FLAGS("--admission", "maybe"), "neither on nor off");
}

static void terms_are_checked_on_both_sides_of_their_limits(void)
{
    struct run run;
    load(&run,
         FLAGS(TRUST, "--tenant-weight", "b=1000", "a=0.001", "--tenant-max-wait-secs", "c=604800",
               "b=0.0001"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    const struct gv_tenant_terms *terms = gv_terms_find(&run.config, gv_slice_text("b"));
    CU_ASSERT_EQUAL(terms->weight, 1000);
    CU_ASSERT_EQUAL(terms->max_wait_ms, 1);
    CU_ASSERT_EQUAL(terms->max_class, GV_PRIORITY_COUNT);
    done(&run);
    static const char *const weights[] = {"a",   "a=",       "=1",     "a/b=1",
                                          "a=0", "a=0.0009", "a=1001", "a=nan"};
    for (size_t i = 0; i < sizeof weights / sizeof weights[0]; i++) {
        refuses(FLAGS(TRUST, "--tenant-weight", weights[i]), "is not NAME=WEIGHT");
    }
    refuses(FLAGS(TRUST, "--tenant-max-wait-secs", "a=0"), "is not NAME=SECONDS");
    refuses(FLAGS(TRUST, "--tenant-max-wait-secs", "a=604801"), "is not NAME=SECONDS");
    refuses(FLAGS(TRUST, "--tenant-class", "a=high"), "is not NAME=CLASS");
    refuses(FLAGS(TRUST, "--tenant-class", "a=bulk", "a=bulk"), "'a' is given twice");
    refuses(FLAGS(TRUST, "--tenant-class", "a=default", "--tenant-max-class", "a=bulk"),
            "none above the tenant's --tenant-max-class");
    refuses(FLAGS(TRUST, "--tenant-max-class", "a=high"), "is not NAME=CLASS");
    refuses(FLAGS(TRUST, "--tenant-max-class", "a=bulk", "a=bulk"), "'a' is given twice");
    refuses(FLAGS("--tenant-api-keys", "b:sk", "--tenant-weight", "a=1"),
            "no request can be of tenant 'a'");
    refuses(FLAGS("--objective-class", "a"), "is not NAME=CLASS");
    refuses(FLAGS("--objective-class", "=bulk"), "is not NAME=CLASS");
}

static void ttft_targets_reach_from_a_millisecond_to_an_hour(void)
{
    struct run run;
    load(&run,
         FLAGS(TRUST, "--ttft-target-secs", "3600", "--tenant-ttft-target-secs", "a=3600",
               "b=0.0001"),
         NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.ttft_target_ms, GV_TTFT_TARGET_MAX_MS);
    CU_ASSERT_EQUAL(gv_terms_find(&run.config, gv_slice_text("a"))->ttft_target_ms,
                    GV_TTFT_TARGET_MAX_MS);
    CU_ASSERT_EQUAL(gv_terms_find(&run.config, gv_slice_text("b"))->ttft_target_ms, 1);
    done(&run);
    refuses(FLAGS("--ttft-target-secs", "3600.001"), "--ttft-target-secs");
    refuses(FLAGS(TRUST, "--tenant-ttft-target-secs", "a=3600.001"), "up to an hour");
    refuses(FLAGS(TRUST, "--tenant-ttft-target-secs", "a=0"), "is not NAME=SECONDS");
    refuses(FLAGS(TRUST, "--tenant-ttft-target-secs", "a=1", "a=2"), "'a' is given twice");
    refuses(FLAGS("--tenant-ttft-target-secs", "a=1"), "no request can be of tenant 'a'");
}

static void each_of_the_most_tenants_is_found_and_one_more_is_refused(void)
{
    static char list[(GV_CONFIG_LIST_MAX + 1) * 16];
    size_t len = 0;
    struct run run;
    for (unsigned i = 0; i < GV_CONFIG_LIST_MAX; i++) {
        unsigned number = i * 389 % GV_CONFIG_LIST_MAX;
        len += (size_t)snprintf(list + len, sizeof list - len, "%st%u=%u", i > 0 ? "," : "", number,
                                number % 1000 + 1);
    }
    load(&run, FLAGS(TRUST, "--tenant-weight", list), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    for (unsigned i = 0; i <= GV_CONFIG_LIST_MAX; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "t%u", i);
        const struct gv_tenant_terms *terms = gv_terms_find(&run.config, gv_slice_text(name));
        if (i < GV_CONFIG_LIST_MAX) {
            CU_ASSERT_PTR_NOT_NULL_FATAL(terms);
            CU_ASSERT_EQUAL(terms->weight, i % 1000 + 1);
        } else {
            CU_ASSERT_PTR_NULL(terms);
        }
    }
    done(&run);
    (void)snprintf(list + len, sizeof list - len, ",more=1");
    refuses(FLAGS(TRUST, "--tenant-weight", list), "more than 16384 values");
}

static bool is_in_group(const struct run *run, const char *tenant, const char *group)
{
    return gv_slice_is(gv_terms_cache_group(&run->config, gv_slice_text(tenant)), group);
}

static void a_tenant_has_one_cache_group_of_up_to_63_bytes(void)
{
    static const char longest[] =
        "a=123456789012345678901234567890123456789012345678901234567890123";
    static const char *const wrong[] = {
        "a",     "a=",  "*=",
        "a=x y", "a=*", "a=1234567890123456789012345678901234567890123456789012345678901234"};
    struct run run;
    load(&run, FLAGS(TRUST, "--tenant-cache-group", longest, "--tenant-weight", "b=2"), NULL);
    CU_ASSERT(run.config.tenant_cache_salt);
    CU_ASSERT(is_in_group(&run, "a", longest + 2) && is_in_group(&run, "b", ""));
    done(&run);
    load(&run, FLAGS(TRUST, "--tenant-cache-group", "*=y", "a=x", "--tenant-weight", "b=2"), NULL);
    CU_ASSERT(is_in_group(&run, "a", "x") && is_in_group(&run, "b", "y") &&
              is_in_group(&run, "c", "y"));
    done(&run);
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        refuses(FLAGS(TRUST, "--tenant-cache-group", wrong[i]), "is not NAME=GROUP");
    }
    refuses(FLAGS(TRUST, "--tenant-cache-group", "*=x", "*=y"), "'*' is given twice");
    refuses(FLAGS("--tenant-cache-group", "a=x"), "no request can be of tenant 'a'");
}

GV_SUITE("config/terms", GV_CASE(admission_is_on_unless_it_is_turned_off),
         GV_CASE(terms_are_checked_on_both_sides_of_their_limits),
         GV_CASE(a_tenant_has_one_cache_group_of_up_to_63_bytes),
         GV_CASE(ttft_targets_reach_from_a_millisecond_to_an_hour),
         GV_CASE(each_of_the_most_tenants_is_found_and_one_more_is_refused))

/* test_tenant_models.c - the lists of --tenant-models, and the token limits of providers. */
#include "run.h"

#include "grapevine/config/tenant_models.h"
#include "grapevine/routing/workers/providers.h"
#include <time.h>

#define LISTS    "--trust-tenant-header", "--tenant-models"
#define PROVIDER "--provider", "p=http://127.0.0.1:1/v1", "--provider-model", "cloud=p:x"

static bool has(const struct run *run, const char *tenant, const char *model)
{
    struct gv_allowlist list = gv_allowlist_of(&run->config, gv_slice_text(tenant));
    return !list.restricts_engines || gv_allowlist_matches(&list, gv_slice_text(model), 0);
}

static bool may_leave(const struct run *run, const char *tenant)
{
    struct gv_allowlist list = gv_allowlist_of(&run->config, gv_slice_text(tenant));
    return gv_allowlist_has_provider_model(&list, gv_slice_text("cloud"));
}

static void a_tenant_has_its_own_list_or_else_the_default(void)
{
    struct run run;
    load(&run, FLAGS(LISTS, "a=one, two-*,*=common", "none=", "all=*", "a=org/three:8b"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has(&run, "a", "one") && has(&run, "a", "two-") && has(&run, "a", "org/three:8b"));
    CU_ASSERT_FALSE(has(&run, "a", "on") || has(&run, "a", "ones") || has(&run, "a", "two"));
    CU_ASSERT_FALSE(has(&run, "a", "common") || has(&run, "none", "common"));
    CU_ASSERT(has(&run, "aa", "common") && !has(&run, "aa", "one"));
    CU_ASSERT(has(&run, "all", "any") && has(&run, "", "any"));
    done(&run);
}

/* Every name of up to seven of these characters, behind each kind of prefix. */
static void a_prefix_matches_no_name_that_steps_up_a_folder(void)
{
    static const char *const prefixes[] = {"acme-", "acme/", "acme/.", "acme/..", ".", "../up/"};
    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        struct run run;
        char entry[32];
        snprintf(entry, sizeof entry, "a=%s*", prefixes[i]);
        load(&run, FLAGS(LISTS, entry), NULL);
        for (unsigned digits = 0; digits < 1U << 14; digits++) {
            char name[32];
            char slashed[40];
            size_t len = (size_t)snprintf(name, sizeof name, "%s", prefixes[i]);
            for (unsigned rest = digits; rest % 4 != 0; rest /= 4) {
                name[len++] = " ./x"[rest % 4];
            }
            name[len] = '\0';
            /* The operator has written the step in "../up/", and so means it. */
            snprintf(slashed, sizeof slashed, "/%s/",
                     name + (strncmp(name, "../up/", 6) == 0 ? 3 : 0));
            CU_ASSERT_EQUAL_FATAL(has(&run, "a", name), strstr(slashed, "/../") == NULL);
        }
        done(&run);
    }
}

static void a_model_whose_name_steps_up_is_allowed_by_that_name_or_a_lone_star(void)
{
    struct run run;
    load(&run, FLAGS(LISTS, "named=models/../m", "all=*"), NULL);
    CU_ASSERT(has(&run, "named", "models/../m"));
    CU_ASSERT(has(&run, "all", "models/../m"));
    done(&run);
}

static void only_the_whole_name_in_its_own_list_lets_a_tenant_leave(void)
{
    struct run run;
    load(&run, FLAGS(PROVIDER, LISTS, "named=*,cloud", "all=*", "prefix=cloud*", "*=cloud"), NULL);
    CU_ASSERT(may_leave(&run, "named"));
    static const char *const others[] = {"all", "prefix", "unlisted", "*", ""};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        CU_ASSERT_FALSE(may_leave(&run, others[i]));
    }
    done(&run);
    load(&run, FLAGS(PROVIDER, "--allow-providers-without-tenant"), NULL);
    CU_ASSERT(may_leave(&run, "") && !may_leave(&run, "a"));
    done(&run);
}

static void starts_with_message(const char *const *flags, const char *text)
{
    struct run run;
    load(&run, flags, NULL);
    CU_ASSERT_EQUAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT(has_message(&run, text));
    done(&run);
}

static void a_list_that_is_hardly_meant_gets_a_message(void)
{
    starts_with_message(FLAGS(PROVIDER), "nobody may use the providers");
    starts_with_message(FLAGS(PROVIDER, LISTS, "*=cloud"), "name each tenant");
    starts_with_message(FLAGS(PROVIDER, LISTS, "a=cloud"), "no model of the engines");
    starts_with_message(FLAGS("--model-alias", "x=y", LISTS, "a=x"), "'x' is an alias");
    starts_with_message(FLAGS("--tenant-models", "*=x"), "restricts nobody");
}

static void a_malformed_list_is_refused(void)
{
    char longest[2 + GV_WORKER_MODEL_MAX + 1] = "a=";
    memset(longest + 2, 'm', GV_WORKER_MODEL_MAX - 1);
    starts_with_message(FLAGS(LISTS, longest), "a tenant without a list gets no model");
    longest[sizeof longest - 2] = 'm';
    const char *const bad[] = {"a", "=m", "a*=m", "a=*m", "a=m=n", "a=m n", "a=,m", longest};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        refuses(FLAGS(LISTS, bad[i]), "is not TENANT=MODEL");
    }
    refuses(FLAGS("--tenant-api-keys", "acme:sk", "--tenant-models", "acne=m"), "tenant 'acne'");
}

static void a_provider_has_one_limit_for_each_window(void)
{
    static const char *const flags[] = {"--provider-token-limit", "--provider-daily-token-limit"};
    static const char *const bad[] = {"p=0", "p=0.5", "p=1000000000001", "p=1M", "p=1,p=2", "q=1"};
    struct run run;
    load(&run, FLAGS(PROVIDER, flags[0], "p=1", flags[1], "p=1e12"), NULL);
    CU_ASSERT_EQUAL_FATAL(run.outcome, GV_CONFIG_RUN);
    CU_ASSERT_EQUAL(run.config.providers->list[0]->tokens_per_minute, 1);
    CU_ASSERT_EQUAL(run.config.providers->list[0]->tokens_per_day, 1000000000000);
    CU_ASSERT_FALSE(has_message(&run, "without --state-dir"));
    done(&run);
    load(&run, FLAGS(PROVIDER, flags[1], "p=1", "--port", "0"), NULL);
    CU_ASSERT(has_message(&run, "without --state-dir"));
    done(&run);
    for (size_t i = 0; i < 2 * (sizeof bad / sizeof bad[0]); i++) {
        refuses(FLAGS(PROVIDER, flags[i % 2], bad[i / 2]), flags[i % 2]);
    }
}

/* The least CPU time of three loads. Only the last tenant's list names an alias. */
static clock_t time_to_load(int tenant_count, int alias_count)
{
    FILE *file = fopen(write_file("trust_tenant_header: true\nmodel_alias:\n"), "a");
    CU_ASSERT_PTR_NOT_NULL_FATAL(file);
    for (int i = alias_count; i-- > 0;) {
        (void)fprintf(file, "- model-a%03d=m\n", i);
    }
    (void)fprintf(file, "tenant_models:\n- the-last=model-a%03d", alias_count / 3);
    for (int tenant = 0; tenant < tenant_count; tenant++) {
        (void)fprintf(file, "\n- t%d=m", tenant);
        for (int i = 1; i < 100; i++) {
            (void)fprintf(file, ",model-%04d", tenant + i);
        }
    }
    (void)fclose(file);
    clock_t least = 0;
    for (int i = 0; i < 3; i++) {
        clock_t began = clock();
        starts_with_message(FLAGS("--config", path), "is an alias");
        clock_t spent = clock() - began;
        least = i == 0 || spent < least ? spent : least;
    }
    (void)unlink(path);
    return least;
}

static void the_costs_of_lists_and_aliases_add_up_and_do_not_multiply(void)
{
    GV_ASSERT_THAT(time_to_load(1500, 1000), <, 3 * time_to_load(1500, 1) + time_to_load(0, 1000));
}

GV_SUITE("config/tenant_models", GV_CASE(the_costs_of_lists_and_aliases_add_up_and_do_not_multiply),
         GV_CASE(a_tenant_has_its_own_list_or_else_the_default),
         GV_CASE(a_prefix_matches_no_name_that_steps_up_a_folder),
         GV_CASE(a_model_whose_name_steps_up_is_allowed_by_that_name_or_a_lone_star),
         GV_CASE(only_the_whole_name_in_its_own_list_lets_a_tenant_leave),
         GV_CASE(a_list_that_is_hardly_meant_gets_a_message), GV_CASE(a_malformed_list_is_refused),
         GV_CASE(a_provider_has_one_limit_for_each_window))

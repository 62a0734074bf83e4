/*
 * The table of API keys: whose a key is, and under which name it is logged.
 */
#include "grapevine/base/mem.h"
#include "grapevine/proxy/tenants.h"
#include "support/suite.h"

#include <stdio.h>

#define KEYS 5000

static const struct gv_api_key *find(const struct gv_tenants *tenants, const char *key)
{
    return gv_tenants_find_key(tenants, gv_slice_text(key));
}

static const struct gv_tenant *owner_of(const struct gv_tenants *table, struct gv_slice key)
{
    const struct gv_api_key *found = gv_tenants_find_key(table, key);
    return found == NULL ? NULL : found->tenant;
}

static void each_key_finds_its_tenant_and_no_other_key_does(void)
{
    static char texts[KEYS][32];
    static char *items[KEYS];
    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(texts[i], sizeof texts[i], "t%04u@n%u:sk-%u", i / 10, i % 10, i);
        items[i] = texts[i];
    }
    for (size_t count = 1; count <= KEYS; count *= 4) {
        struct gv_config config = {.tenant_api_keys = {items, count}};
        struct gv_tenants *tenants;
        CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&config, NULL, &tenants), GV_OK);
        for (unsigned i = 0; i < 2 * count; i++) {
            char text[128];
            (void)snprintf(text, sizeof text, "sk-%u", i);
            const struct gv_api_key *key = find(tenants, text);
            CU_ASSERT_EQUAL_FATAL(key != NULL, i < count);
            if (key != NULL) {
                (void)snprintf(text, sizeof text, "%s@%s:sk-%u", key->tenant->name, key->name, i);
                CU_ASSERT_STRING_EQUAL(text, texts[i]);
            }
        }
        gv_tenants_free(tenants);
    }
}

static void a_key_without_a_name_has_a_digest_unless_it_is_short(void)
{
    static char owned[] = "acme:sk-0123456789abcdefg", shorter[] = "acme:sk-0123456789abcdef";
    static char shared[] = "sk-for-all-the-other-clients";
    char *of_tenants[] = {owned, shorter}, *of_clients[] = {shared};
    struct gv_config config = {.tenant_api_keys = {of_tenants, 2}, .api_keys = {of_clients, 1}};
    struct gv_tenants *tenants;
    CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&config, NULL, &tenants), GV_OK);
    /* printf %s KEY | b2sum -l 256 | cut -c1-12 */
    CU_ASSERT_STRING_EQUAL(find(tenants, "sk-0123456789abcdefg")->name, "20bd20a4802d");
    CU_ASSERT_STRING_EQUAL(find(tenants, shared)->name, "97a1e6e7d1d3");
    CU_ASSERT_STRING_EQUAL(find(tenants, "sk-0123456789abcdef")->name, "(short)");
    CU_ASSERT_PTR_NULL(owner_of(tenants, gv_slice_text(shared)));
    gv_tenants_free(tenants);
}

static void the_keys_of_a_tenant_share_its_rate_limit_and_the_default_names_nobody(void)
{
    static char texts[][16] = {"acme:k1", "acme@b:k2", "acme@c:k2", "free:k3",
                               "lab:k4",  "lab=2",     "*=9",       "acme=0.5"};
    static char names[GV_TENANT_LIMITS_MAX][GV_TENANT_NAME_MAX];
    static struct gv_rate_limit limits[GV_TENANT_LIMITS_MAX];
    char *keys[] = {texts[0], texts[1], texts[2], texts[3], texts[4]};
    char *rates[] = {texts[5], texts[6], texts[7]};
    struct gv_config config = {.tenant_api_keys = {keys, 5}, .tenant_rate_limits = {rates, 3}};
    struct gv_rate_limiter *limiter;
    struct gv_tenants *tenants;
    CU_ASSERT_EQUAL_FATAL(gv_tenants_limits(&config, names, limits), 2);
    CU_ASSERT_DOUBLE_EQUAL(limits[1].per_second, 0.5, 0);
    CU_ASSERT_EQUAL_FATAL(gv_rate_limiter_new(limits, 2, 0, &limiter), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_tenants_new(&config, limiter, &tenants), GV_OK);
    const struct gv_tenant *acme = owner_of(tenants, gv_slice_text("k1"));
    CU_ASSERT_PTR_EQUAL(find(tenants, "k2")->tenant, acme);
    CU_ASSERT_STRING_EQUAL(find(tenants, "k2")->name, "b");
    CU_ASSERT_PTR_EQUAL(acme->rate_limiter, limiter);
    CU_ASSERT_EQUAL(acme->limit_index, 1);
    CU_ASSERT_EQUAL(find(tenants, "k3")->tenant->limit_index, GV_RATE_LIMITER_NONE);
    CU_ASSERT_EQUAL(find(tenants, "k4")->tenant->limit_index, 0);
    gv_tenants_free(tenants);
    gv_rate_limiter_free(limiter);
    config.tenant_rate_limits.count = GV_TENANT_LIMITS_MAX + 1; /* So many become rules. */
    CU_ASSERT_EQUAL(gv_tenants_limits(&config, names, limits), 0);
}

static void when_memory_runs_out_no_table_is_made_and_no_key_is_found(void)
{
    static char key[] = "acme:k";
    char *keys[] = {key};
    struct gv_config config = {.tenant_api_keys = {keys, 1}};
    struct gv_tenants *tenants = NULL;
    for (uint64_t nth = 1; nth <= 3; nth++) {
        gv_mem_fail_nth(nth);
        CU_ASSERT_EQUAL(gv_tenants_new(&config, NULL, &tenants), GV_ENOMEM);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GENERAL), 0);
    }
    CU_ASSERT_PTR_NULL(owner_of(tenants, gv_slice_text("k")));
    gv_tenants_free(tenants);
}

GV_SUITE("proxy/tenants", GV_CASE(each_key_finds_its_tenant_and_no_other_key_does),
         GV_CASE(a_key_without_a_name_has_a_digest_unless_it_is_short),
         GV_CASE(the_keys_of_a_tenant_share_its_rate_limit_and_the_default_names_nobody),
         GV_CASE(when_memory_runs_out_no_table_is_made_and_no_key_is_found))

/*
 * The table of API keys: whose a key is, and under which name it is logged.
 */
#include "grapevine/proxy/tenants.h"
#include "support/suite.h"

#include <stdio.h>

#define KEYS 5000

static const struct gv_api_key *find(const struct gv_tenants *tenants, const char *key)
{
    return gv_tenants_find_key(tenants, gv_slice_text(key));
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
    CU_ASSERT_PTR_NULL(gv_tenants_find(tenants, gv_slice_text(shared)));
    gv_tenants_free(tenants);
}

GV_SUITE("proxy/tenants", GV_CASE(each_key_finds_its_tenant_and_no_other_key_does),
         GV_CASE(a_key_without_a_name_has_a_digest_unless_it_is_short))

/*
 * test_seeds.c - the forms of a seed, and how often its name is resolved.
 */
#include "mesh/mesh_internal.h"
#include "support/suite.h"

#include <stdio.h>
#include <string.h>

#define MESH_PORT 39527

static enum gv_err parse(const char *text, struct gv_seed_name *seed)
{
    memset(seed, 0, sizeof *seed);
    return gv_seed_parse(gv_slice_text(text), MESH_PORT, seed);
}

static void a_numeric_address_needs_no_lookup(void)
{
    struct gv_seed_name seed;
    CU_ASSERT_EQUAL_FATAL(parse("10.0.0.2:4000", &seed), GV_OK);
    CU_ASSERT_TRUE(seed.is_numeric);
    CU_ASSERT_EQUAL(seed.addr.port, 4000);
    CU_ASSERT_EQUAL_FATAL(parse("[2001:db8::1]:4000", &seed), GV_OK);
    CU_ASSERT_TRUE(seed.is_numeric);
    CU_ASSERT_EQUAL(seed.addr.family, 6);
    CU_ASSERT_EQUAL(seed.addr.port, 4000);
}

static void without_a_port_a_seed_has_the_mesh_port(void)
{
    struct gv_seed_name seed;
    CU_ASSERT_EQUAL_FATAL(parse("10.0.0.2", &seed), GV_OK);
    CU_ASSERT_EQUAL(seed.addr.port, MESH_PORT);
    CU_ASSERT_EQUAL_FATAL(parse("node-a.example", &seed), GV_OK);
    CU_ASSERT_FALSE(seed.is_numeric);
    CU_ASSERT_EQUAL(seed.port, MESH_PORT);
    CU_ASSERT_STRING_EQUAL(seed.host, "node-a.example");
}

static void a_name_may_have_a_port(void)
{
    struct gv_seed_name seed;
    CU_ASSERT_EQUAL_FATAL(parse("routers.svc:1", &seed), GV_OK);
    CU_ASSERT_STRING_EQUAL(seed.host, "routers.svc");
    CU_ASSERT_EQUAL(seed.port, 1);
    CU_ASSERT_EQUAL_FATAL(parse("routers.svc:65535", &seed), GV_OK);
    CU_ASSERT_EQUAL(seed.port, 65535);
    CU_ASSERT_EQUAL(parse("routers.svc:0", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("routers.svc:65536", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("routers.svc:", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("routers.svc:x", &seed), GV_EINVAL);
}

static void a_service_name_keeps_its_prefix(void)
{
    struct gv_seed_name seed;
    CU_ASSERT_EQUAL_FATAL(parse("srv:_mesh._tcp.example", &seed), GV_OK);
    CU_ASSERT_FALSE(seed.is_numeric);
    CU_ASSERT_STRING_EQUAL(seed.host, "srv:_mesh._tcp.example");
    CU_ASSERT_EQUAL(parse("srv:", &seed), GV_EINVAL);
}

static void malformed_seeds_are_refused(void)
{
    struct gv_seed_name seed;
    CU_ASSERT_EQUAL(parse("", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("   ", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("http://a:1", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("a b:1", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("0.0.0.0:1", &seed), GV_EINVAL);
    CU_ASSERT_EQUAL(parse("10.0.0.2:0", &seed), GV_EINVAL);
}

static void the_name_of_a_seed_has_a_limit(void)
{
    struct gv_seed_name seed;
    char text[sizeof seed.host + 1];
    memset(text, 'a', sizeof text);
    text[sizeof seed.host - 1] = '\0';
    CU_ASSERT_EQUAL(parse(text, &seed), GV_OK);
    text[sizeof seed.host - 1] = 'a';
    text[sizeof seed.host] = '\0';
    CU_ASSERT_EQUAL(parse(text, &seed), GV_EINVAL);
}

static void a_name_is_resolved_again_after_its_ttl_within_limits(void)
{
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_OK, 0), 5000);
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_OK, 5), 5000);
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_OK, 6), 6000);
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_OK, 30), 30000);
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_OK, 31), 30000);
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_OK, UINT32_MAX), 30000);
}

static void a_failed_lookup_is_repeated_after_5_s(void)
{
    CU_ASSERT_EQUAL(gv_seed_wait_ms(GV_ENOTFOUND, 3600), 5000);
}

/* `second` may be NULL. */
static struct gv_seed_ids identify(const char *first, const char *second)
{
    char *items[] = {(char *)(uintptr_t)first, (char *)(uintptr_t)second};
    struct gv_config config = {.mesh_port = MESH_PORT};
    config.seeds.items = items;
    config.seeds.count = second != NULL ? 2 : 1;
    return gv_seeds_identify(&config);
}

static void the_spellings_of_one_seed_have_one_id_and_other_seeds_another(void)
{
    static const char *const seeds[][4] = {
        {"routers.svc", "Routers.SVC", "routers.svc.:39527", " routers.svc "},
        {"routers.svc:1", "ROUTERS.svc:1", "routers.svc.:1", "routers.svc:1 "},
        {"srv:_m._tcp.svc", "srv:_M._TCP.svc", "srv:_m._tcp.svc.", " srv:_m._tcp.svc"},
        {"10.0.0.2", "10.0.0.2:39527", " 10.0.0.2", "10.0.0.2:39527 "},
        {"[2001:db8::a]", "[2001:DB8::A]:39527", "[2001:db8:0:0:0:0:0:a]", "2001:db8::a"}};
    const size_t count = sizeof seeds / sizeof seeds[0];
    for (size_t i = 0; i < count * 4; i++) {
        CU_ASSERT_EQUAL(identify(seeds[i / 4][i % 4], NULL).count, 1);
        for (size_t other = 0; other < count; other++) {
            CU_ASSERT_EQUAL(identify(seeds[i / 4][i % 4], seeds[other][0]).count,
                            other == i / 4 ? 1 : 2);
        }
    }
}

static void the_id_of_a_seed_is_as_the_protocol_says(void)
{
    static const uint64_t secret[2] = {0x73656564, 0x73};
    CU_ASSERT_EQUAL(identify("Routers.svc.", NULL).ids[0],
                    gv_siphash(secret, gv_slice_text("routers.svc:39527")) | 1);
    CU_ASSERT_EQUAL(identify("10.0.0.2", NULL).ids[0],
                    gv_siphash(secret, gv_slice_text("10.0.0.2:39527")) & ~UINT64_C(1));
}

GV_SUITE("mesh/seeds", GV_CASE(the_spellings_of_one_seed_have_one_id_and_other_seeds_another),
         GV_CASE(the_id_of_a_seed_is_as_the_protocol_says),
         GV_CASE(a_numeric_address_needs_no_lookup),
         GV_CASE(without_a_port_a_seed_has_the_mesh_port), GV_CASE(a_name_may_have_a_port),
         GV_CASE(a_service_name_keeps_its_prefix), GV_CASE(malformed_seeds_are_refused),
         GV_CASE(the_name_of_a_seed_has_a_limit),
         GV_CASE(a_name_is_resolved_again_after_its_ttl_within_limits),
         GV_CASE(a_failed_lookup_is_repeated_after_5_s))

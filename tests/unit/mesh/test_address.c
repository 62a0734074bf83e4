/*
 * test_address.c - the address that the mesh binds, and the one that it advertises.
 */
#include "grapevine/gossip/records.h"
#include "mesh/transport/address.h"
#include "support/suite.h"

static const char *text_of(enum gv_err err, const struct gv_addr *addr)
{
    static char text[GV_ADDR_TEXT_BYTES];
    return err == GV_OK ? gv_addr_format(addr, text) : gv_err_name(err);
}

static const char *bound(const char *mesh_host, const char *host, bool may_be_open)
{
    struct gv_config config = {
        .mesh_host = gv_record_text(mesh_host), .host = gv_record_text(host), .mesh_port = 7};
    struct gv_addr addr;
    return text_of(gv_address_bind(&config, may_be_open, &addr), &addr);
}

static void the_mesh_binds_the_host_of_the_api_only_if_it_may_be_open(void)
{
    CU_ASSERT_STRING_EQUAL(bound("127.0.0.2", "127.0.0.3", true), "127.0.0.2:7");
    CU_ASSERT_STRING_EQUAL(bound("127.0.0.2", "127.0.0.3", false), "127.0.0.2:7");
    CU_ASSERT_STRING_EQUAL(bound("", "127.0.0.3", true), "127.0.0.3:7");
    CU_ASSERT_STRING_EQUAL(bound("", "0.0.0.0", false), "127.0.0.1:7");
    CU_ASSERT_STRING_EQUAL(bound(NULL, "", true), "127.0.0.1:7");
}

/* The first seed is malformed, and the second is on loopback. */
static const char *advertised(const char *advertise_host, const char *bound_at)
{
    char *seeds[] = {gv_record_text("a b"), gv_record_text("127.0.0.1:9")};
    struct gv_config config = {.mesh_advertise_host = gv_record_text(advertise_host),
                               .seeds = {seeds, 2}};
    struct gv_addr own, addr;
    CU_ASSERT_EQUAL_FATAL(gv_addr_parse(gv_slice_text(bound_at), 7, &own), GV_OK);
    return text_of(gv_address_advertise(&config, &own, &addr), &addr);
}

static void a_wildcard_is_never_advertised(void)
{
    CU_ASSERT_STRING_EQUAL(advertised("127.0.0.2", "127.0.0.3"), "127.0.0.2:7");
    CU_ASSERT_STRING_EQUAL(advertised("127.0.0.2:41000", "127.0.0.3"), "127.0.0.2:41000");
    CU_ASSERT_STRING_EQUAL(advertised("[::1]:41000", "127.0.0.3"), "[::1]:41000");
    CU_ASSERT_STRING_EQUAL(advertised("", "127.0.0.3"), "127.0.0.3:7");
    CU_ASSERT_STRING_EQUAL(advertised("", "0.0.0.0"), "127.0.0.1:7");
    CU_ASSERT_STRING_EQUAL(advertised("0.0.0.0", "127.0.0.3"), gv_err_name(GV_EINVAL));
}

GV_SUITE("mesh/address", GV_CASE(the_mesh_binds_the_host_of_the_api_only_if_it_may_be_open),
         GV_CASE(a_wildcard_is_never_advertised))

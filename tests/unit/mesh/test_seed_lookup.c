/*
 * test_seed_lookup.c - what the gossip engine is told of a seed whose name resolves, fails to, and
 * resolves again. The test is the DNS server, and the thread of the node.
 */
#include "gossip/gossip_internal.h"
#include "mesh/mesh_internal.h"
#include "support/test_mesh.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HEADER_BYTES 12
#define NO_SUCH_NAME 3

static struct gv_test_mesh_node node;
static struct gv_loop *dns_loop;
static struct gv_datagram *dns;
static bool name_exists;

/* The name has the one address 127.0.0.1, for a second. */
static void on_query(void *owner, const struct gv_addr *from, struct gv_slice query)
{
    static const uint8_t record[] = {0xc0, HEADER_BYTES, 0, 1, 0, 1, 0, 0, 0, 1, 0,
                                     4,    127,          0, 0, 1};
    uint8_t reply[512] = {0};
    (void)owner;
    GV_ASSERT_BETWEEN(query.len, HEADER_BYTES + 5, sizeof reply - sizeof record);
    memcpy(reply, query.data, query.len);
    size_t len = HEADER_BYTES + strlen((const char *)reply + HEADER_BYTES) + 5;
    bool has_answer = name_exists && reply[len - 3] == 1; /* the question is for an A record */
    reply[2] = 0x81;
    reply[3] = name_exists ? 0x80 : 0x80 | NO_SUCH_NAME;
    reply[7] = has_answer;
    reply[11] = 0;
    memcpy(reply + len, record, sizeof record);
    len += has_answer ? sizeof record : 0;
    CU_ASSERT_EQUAL(gv_datagram_send(dns, from, gv_slice_of(reply, len)), GV_OK);
}

static void turn(struct gv_loop *loop)
{
    gv_loop_stop(loop);
    gv_loop_run(loop);
}

static bool is_told(const struct gv_addr *addr, enum gv_seed_source source)
{
    turn(dns_loop);
    turn(node.loop);
    const struct gv_seed *seed = gv_seed_list_find(node.mesh->gossip, addr);
    return seed != NULL && seed->given.source == source;
}

/* A remembered address admits no node that has other seeds (unit/gossip/strangers). */
static void after_a_failed_lookup_the_addresses_stay_but_only_as_remembered_ones(void)
{
    static struct gv_test_mesh_node other;
    char server[GV_ADDR_TEXT_BYTES];
    struct gv_addr addr = {.family = 4, .ip = {127, 0, 0, 1}};
    CU_ASSERT_EQUAL_FATAL(gv_loop_new("dns", &dns_loop), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_datagram_open(dns_loop, &addr, on_query, NULL, &dns), GV_OK);
    addr = gv_datagram_addr(dns);
    (void)setenv("GRAPEVINE_DNS_SERVERS", gv_addr_format(&addr, server), 1);
    gv_test_mesh_join(&other, "b", NULL, NULL);
    addr = gv_mesh_addr(other.mesh);
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_add_seed(&node, &other);
    (void)snprintf(node.seed_text[0], sizeof node.seed_text[0], "routers.test.:%u", addr.port);
    name_exists = true;
    gv_test_mesh_open(&node, NULL);
    GV_AWAIT(is_told(&addr, GV_SEED_RESOLVED));
    name_exists = false;
    GV_AWAIT(is_told(&addr, GV_SEED_REMEMBERED));
    name_exists = true;
    GV_AWAIT(is_told(&addr, GV_SEED_RESOLVED));
    gv_test_mesh_kill(&node);
    gv_test_mesh_kill(&other);
    gv_loop_free(dns_loop);
    (void)unsetenv("GRAPEVINE_DNS_SERVERS");
}

GV_SUITE("mesh/seed_lookup",
         GV_CASE(after_a_failed_lookup_the_addresses_stay_but_only_as_remembered_ones))

/*
 * test_handshake_check.c - for which differences a peer is refused, and what is then reported.
 */
#include "mesh/transport/handshake_check.h"
#include "support/keys.h"
#include "support/test_mesh.h"

#include <mesh.pb-c.h>
#include <stdio.h>

#define VERSION_AT 14 /* its low byte in an opening, behind the head of the frame and the magic */

static struct gv_test_mesh_node node;
static struct gv_keyring *ring;
static struct gv_gossip_hello ours;

static void begin(void)
{
    ring = gv_test_ring(NULL);
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_open(&node, ring);
    gv_gossip_hello(node.mesh->gossip, &ours);
}

static void end(void)
{
    gv_test_mesh_kill(&node);
    gv_keyring_free(ring);
}

/* A peer with the node's keys opens a session with these bytes as its hello. */
static struct gv_handshake_check check_opening(struct gv_slice hello, uint8_t version)
{
    struct gv_session_options options = {
        .ring = ring, .identity = node.mesh->identity, .hello = hello, .max_message_bytes = 1024};
    struct gv_link link = {.links = node.mesh->links};
    struct gv_sealed_session *peer = NULL;
    struct gv_session_event event;
    struct gv_handshake_check check = {.refusal = GV_REFUSAL_NONE};
    struct gv_buf opening;
    gv_buf_init(&opening, GV_MEM_GOSSIP, 1 << 16);
    options.role = GV_SESSION_ACCEPTOR;
    CU_ASSERT_EQUAL_FATAL(gv_session_new(options, &opening, &link.session), GV_OK);
    gv_buf_clear(&opening);
    options.role = GV_SESSION_INITIATOR;
    CU_ASSERT_EQUAL_FATAL(gv_session_new(options, &opening, &peer), GV_OK);
    opening.data[opening.start + VERSION_AT] = version;
    CU_ASSERT_EQUAL(gv_session_feed(link.session, gv_buf_slice(&opening)), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_session_next(link.session, &event), GV_OK);
    gv_handshake_check_make(&link, &event, &check);
    gv_session_free(peer);
    gv_session_free(link.session);
    gv_buf_deinit(&opening);
    return check;
}

static struct gv_handshake_check check_hello(const struct gv_gossip_hello *hello)
{
    uint8_t bytes[GV_SESSION_HELLO_MAX];
    size_t len = 0;
    CU_ASSERT_EQUAL_FATAL(gv_gossip_hello_encode(hello, bytes, sizeof bytes, &len), GV_OK);
    return check_opening(gv_slice_of(bytes, len), GV_SESSION_VERSION);
}

static void a_peer_needs_one_version_of_the_protocol_in_common(void)
{
    char range[32];
    begin();
    struct gv_gossip_hello theirs = ours;
    theirs.protocol_min = ours.protocol_max;
    theirs.protocol_max = ours.protocol_max + 2;
    CU_ASSERT_EQUAL(check_hello(&theirs).refusal, GV_REFUSAL_NONE);
    theirs.protocol_min = ours.protocol_min - 1;
    CU_ASSERT_EQUAL(check_hello(&theirs).refusal, GV_REFUSAL_NONE);
    theirs.protocol_min = ours.protocol_max + 1;
    struct gv_handshake_check check = check_hello(&theirs);
    CU_ASSERT_EQUAL_FATAL(check.refusal, GV_REFUSAL_PROTOCOL);
    (void)snprintf(range, sizeof range, "%u..%u", ours.protocol_min, ours.protocol_max);
    CU_ASSERT_STRING_EQUAL(check.ours, range);
    (void)snprintf(range, sizeof range, "%u..%u", theirs.protocol_min, theirs.protocol_max);
    CU_ASSERT_STRING_EQUAL(check.theirs, range);
    GV_ASSERT_CONTAINS(gv_handshake_check_advice(&check), "the same version");
    end();
}

static enum gv_refusal refusal_of(struct gv_gossip_hello hello, const char *version)
{
    (void)gv_slice_copy_text(gv_slice_text(version), hello.version, sizeof hello.version);
    return check_hello(&hello).refusal;
}

static void a_node_before_0_7_0_is_refused_but_no_observer_with_such_a_version(void)
{
    begin();
    CU_ASSERT_EQUAL(refusal_of(ours, "0.1.0"), GV_REFUSAL_PROTOCOL);
    CU_ASSERT_EQUAL(refusal_of(ours, "0.6.0"), GV_REFUSAL_PROTOCOL);
    CU_ASSERT_EQUAL(refusal_of(ours, GV_OLDEST_PEER), GV_REFUSAL_NONE);
    CU_ASSERT_EQUAL(refusal_of(ours, "0.10.0"), GV_REFUSAL_NONE);
    CU_ASSERT_EQUAL(refusal_of(ours, "1.6.0"), GV_REFUSAL_NONE);
    struct gv_gossip_hello observer = ours;
    observer.gossip_addr = (struct gv_addr){};
    observer.features = MESH__FEATURE__TYPED_RECORDS;
    CU_ASSERT_EQUAL(refusal_of(observer, "0.1.0"), GV_REFUSAL_NONE);
    observer.features = 0;
    CU_ASSERT_EQUAL(refusal_of(observer, "observer"), GV_REFUSAL_PROTOCOL);
    end();
}

static void a_peer_that_names_no_fingerprint_key_is_accepted(void)
{
    begin();
    struct gv_gossip_hello theirs = ours;
    theirs.fingerprint = 0;
    CU_ASSERT_EQUAL(check_hello(&theirs).refusal, GV_REFUSAL_NONE);
    theirs.fingerprint = 1;
    struct gv_handshake_check check = check_hello(&theirs);
    CU_ASSERT_EQUAL_FATAL(check.refusal, GV_REFUSAL_KEY);
    GV_ASSERT_CONTAINS(gv_handshake_check_advice(&check),
                       "lines are not: copy the whole --mesh-keyring");
    end();
}

static void a_hello_that_cannot_be_read_is_refused(void)
{
    begin();
    struct gv_handshake_check check = check_opening(gv_slice_text("\xff"), GV_SESSION_VERSION);
    CU_ASSERT_EQUAL_FATAL(check.refusal, GV_REFUSAL_HELLO);
    CU_ASSERT_STRING_EQUAL(check.what, "hello");
    CU_ASSERT_STRING_EQUAL(check.ours, "readable");
    CU_ASSERT_STRING_EQUAL(check.theirs, "nonsense");
    GV_ASSERT_CONTAINS(gv_handshake_check_advice(&check), "is this a node of grapevine?");
    end();
}

static void a_peer_with_another_version_of_sessions_is_refused_with_both_numbers(void)
{
    begin();
    struct gv_handshake_check check = check_opening(gv_slice_text(""), 7);
    CU_ASSERT_EQUAL_FATAL(check.refusal, GV_REFUSAL_PROTOCOL);
    CU_ASSERT_STRING_EQUAL(check.ours, "1");
    CU_ASSERT_STRING_EQUAL(check.theirs, "7");
    GV_ASSERT_CONTAINS(gv_handshake_check_advice(&check), "the same version");
    end();
}

static void each_kind_of_refusal_has_its_counter(void)
{
    struct gv_mesh_counters counters = {.refused_key = 0};
    for (int refusal = GV_REFUSAL_CLUSTER; refusal <= GV_REFUSAL_HELLO; refusal++) {
        for (int i = 0; i < refusal; i++) {
            gv_handshake_check_count(&counters, (enum gv_refusal)refusal);
        }
    }
    CU_ASSERT_EQUAL(counters.refused_cluster, GV_REFUSAL_CLUSTER);
    CU_ASSERT_EQUAL(counters.refused_block, GV_REFUSAL_BLOCK);
    CU_ASSERT_EQUAL(counters.refused_protocol, GV_REFUSAL_PROTOCOL);
    CU_ASSERT_EQUAL(counters.refused_key, GV_REFUSAL_KEY);
    CU_ASSERT_EQUAL(counters.refused_handshake, GV_REFUSAL_HELLO);
}

GV_SUITE("mesh/handshake_check", GV_CASE(a_peer_needs_one_version_of_the_protocol_in_common),
         GV_CASE(a_node_before_0_7_0_is_refused_but_no_observer_with_such_a_version),
         GV_CASE(a_peer_that_names_no_fingerprint_key_is_accepted),
         GV_CASE(a_hello_that_cannot_be_read_is_refused),
         GV_CASE(a_peer_with_another_version_of_sessions_is_refused_with_both_numbers),
         GV_CASE(each_kind_of_refusal_has_its_counter))

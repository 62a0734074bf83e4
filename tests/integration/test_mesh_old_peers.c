/*
 * test_mesh_old_peers.c - a node before release 0.7.0 is refused however it becomes known, and the
 * operator is told what to do. Node `b` plays it, by the version that it announces.
 */
#include "gossip/gossip_internal.h"
#include "integration/stepped_mesh.h"

#define ADVICE "upgrade it to 0.7.0 first"

static void open_old(const char *version)
{
    gv_test_mesh_open(&b, nullptr);
    struct gv_member *self = &b.mesh->gossip->self->member;
    (void)gv_slice_copy_text(gv_slice_text(version), self->version, sizeof self->version);
    gv_member_auth_sign_self(b.mesh->gossip);
}

/* Node `c` tells `a` of `b`, as a node of 0.7.0 would. */
static void tell_of_old(enum gv_member_status status)
{
    struct gv_member member = b.mesh->gossip->self->member;
    struct gv_peer *peer = gv_members_find(c.mesh->gossip, "a");
    Mesh__Member record;
    Mesh__Address addr;
    member.status = status;
    gv_codec_member_out(&member, "c", &addr, &record);
    gv_wire_send(c.mesh->gossip, peer->session, &GV_MESSAGE(MEMBER, member, &record));
    gv_mesh_settle(c.mesh);
    settle();
}

static void expect_refused(void)
{
    struct gv_link_failure failure = {};
    PASS_UNTIL(a.mesh->counters.refused_protocol >= 3);
    CU_ASSERT_EQUAL(logged(ADVICE), 1);
    CU_ASSERT_EQUAL(logged("theirs=0.6.0"), 1);
    CU_ASSERT_PTR_NULL(gv_members_find(a.mesh->gossip, "b"));
    CU_ASSERT_EQUAL_FATAL(gv_links_failures(a.mesh->links, &failure, 1), 1);
    CU_ASSERT_STRING_EQUAL(failure.peer, "b");
    CU_ASSERT_STRING_EQUAL(failure.text, "its version is 0.6.0, not 0.7.0 or later");
    GV_ASSERT_CONTAINS(failure.advice != nullptr ? failure.advice : "", ADVICE);
}

static void an_old_node_that_dials_is_refused(void)
{
    begin_alone();
    gv_test_mesh_add_seed(&b, &a);
    open_old("0.6.0");
    expect_refused();
    end();
}

static void an_old_node_that_is_dialed_is_refused(void)
{
    begin();
    open_old("0.6.0");
    gv_test_mesh_add_seed(&a, &b);
    gv_test_mesh_open(&a, nullptr);
    expect_refused();
    end();
}

static void an_old_node_that_a_peer_tells_of_is_refused(void)
{
    begin_alone();
    start(&c);
    open_old("0.6.0");
    tell_of_old(GV_MEMBER_ALIVE);
    tell_of_old(GV_MEMBER_ALIVE);
    tell_of_old(GV_MEMBER_SUSPECT);
    expect_refused();
    CU_ASSERT_EQUAL(gv_test_mesh_status(&a, "c"), GV_MEMBER_ALIVE);
    end();
}

/* A cluster remembers the nodes that an upgrade has replaced for a day. */
static void an_old_node_that_is_gone_is_no_reason_to_warn(void)
{
    begin_alone();
    start(&c);
    open_old("0.6.0");
    gv_gossip_leave(b.mesh->gossip, gv_mesh_now());
    struct gv_member *self = &b.mesh->gossip->self->member;
    self->gossip_addr.port = a.mesh->bound.port; /* its successor has taken the address */
    gv_member_auth_sign_self(b.mesh->gossip);
    tell_of_old(GV_MEMBER_LEFT);
    PASS_UNTIL(gv_test_mesh_status(&a, "b") == GV_MEMBER_LEFT);
    CU_ASSERT_EQUAL(logged(ADVICE), 0);
    end();
}

GV_SUITE("integration/mesh_old_peers", GV_CASE(an_old_node_that_dials_is_refused),
         GV_CASE(an_old_node_that_is_dialed_is_refused),
         GV_CASE(an_old_node_that_a_peer_tells_of_is_refused),
         GV_CASE(an_old_node_that_is_gone_is_no_reason_to_warn))

/*
 * test_datagram_auth.c - a datagram is accepted once, and only from a node and boot that have
 * authenticated themselves.
 */
#include "mesh/transport/datagram_auth.h"
#include "support/keys.h"
#include "support/suite.h"

#include <stdio.h>

static struct gv_keyring *ring;
static struct gv_datagram_auth auth;
static struct gv_packet_box here;
static struct gv_buf plain;

static struct gv_packet_box box_of(const char *name, uint64_t boot)
{
    struct gv_packet_box box;
    CU_ASSERT_EQUAL_FATAL(gv_packet_box_init(&box, ring, "c", name, boot), GV_OK);
    return box;
}

static void begin(void)
{
    static const uint64_t secret[2] = {1, 2};
    ring = gv_test_ring(NULL);
    gv_datagram_auth_init(&auth, secret);
    gv_buf_init(&plain, GV_MEM_GOSSIP, GV_PACKET_MAX_BYTES);
    here = box_of("here", 1);
}

static void end(void)
{
    gv_datagram_auth_deinit(&auth);
    gv_buf_deinit(&plain);
    gv_keyring_free(ring);
}

static struct gv_buf seal(struct gv_packet_box *from)
{
    struct gv_buf packet;
    gv_buf_init(&packet, GV_MEM_GOSSIP, GV_PACKET_MAX_BYTES);
    CU_ASSERT_EQUAL_FATAL(gv_packet_seal(from, "here", 1, gv_slice_text("hello"), &packet), GV_OK);
    return packet;
}

static enum gv_err open_packet(const struct gv_buf *packet, const char *wanted)
{
    const char *sender = NULL;
    enum gv_err err = gv_datagram_auth_open(&auth, &here, gv_buf_slice(packet), &plain, &sender);
    if (err == GV_OK) {
        CU_ASSERT_STRING_EQUAL(sender, wanted);
        CU_ASSERT_TRUE(gv_slice_is(gv_buf_slice(&plain), "hello"));
    }
    return err;
}

static enum gv_err send_once(struct gv_packet_box *from, const char *wanted)
{
    struct gv_buf packet = seal(from);
    enum gv_err err = open_packet(&packet, wanted);
    gv_buf_deinit(&packet);
    return err;
}

static void a_datagram_needs_an_authenticated_sender_besides_the_key(void)
{
    begin();
    struct gv_packet_box x = box_of("x", 7);
    struct gv_packet_box later = box_of("x", 8);
    struct gv_packet_box other = box_of("y", 7);
    CU_ASSERT_EQUAL(send_once(&x, "x"), GV_EAUTH);
    gv_datagram_auth_add(&auth, "x", 7);
    CU_ASSERT_EQUAL(send_once(&x, "x"), GV_OK);
    CU_ASSERT_EQUAL(send_once(&later, "x"), GV_EAUTH); /* another boot of the node */
    CU_ASSERT_EQUAL(send_once(&other, "y"), GV_EAUTH); /* another node with the same boot id */
    end();
}

/* The replay window stays as it is when the pair is added once more. */
static void authenticating_again_does_not_allow_a_replay(void)
{
    begin();
    struct gv_packet_box x = box_of("x", 7);
    gv_datagram_auth_add(&auth, "x", 7);
    struct gv_buf packet = seal(&x);
    CU_ASSERT_EQUAL(open_packet(&packet, "x"), GV_OK);
    CU_ASSERT_EQUAL(open_packet(&packet, "x"), GV_ESTALE);
    gv_datagram_auth_add(&auth, "x", 8); /* the node was restarted */
    gv_datagram_auth_add(&auth, "x", 7);
    CU_ASSERT_EQUAL(open_packet(&packet, "x"), GV_ESTALE);
    CU_ASSERT_EQUAL(send_once(&x, "x"), GV_OK);
    gv_buf_deinit(&packet);
    end();
}

/* Both sides of the limit: members can vouch for any number of pairs, and memory stays bounded. */
static void above_the_limit_the_oldest_sender_is_forgotten(void)
{
    begin();
    struct gv_packet_box first = box_of("n", 1);
    struct gv_packet_box second = box_of("n", 2);
    struct gv_packet_box last = box_of("n", GV_DATAGRAM_AUTH_MAX + 1);
    for (uint64_t boot = 1; boot <= GV_DATAGRAM_AUTH_MAX; boot++) {
        gv_datagram_auth_add(&auth, "n", boot);
    }
    CU_ASSERT_EQUAL(send_once(&first, "n"), GV_OK);
    gv_datagram_auth_add(&auth, "n", GV_DATAGRAM_AUTH_MAX + 1);
    CU_ASSERT_EQUAL(auth.pairs.count, GV_DATAGRAM_AUTH_MAX);
    CU_ASSERT_EQUAL(send_once(&first, "n"), GV_EAUTH);
    CU_ASSERT_EQUAL(send_once(&second, "n"), GV_OK);
    CU_ASSERT_EQUAL(send_once(&last, "n"), GV_OK);
    end();
}

GV_SUITE("mesh/datagram_auth", GV_CASE(a_datagram_needs_an_authenticated_sender_besides_the_key),
         GV_CASE(authenticating_again_does_not_allow_a_replay),
         GV_CASE(above_the_limit_the_oldest_sender_is_forgotten))

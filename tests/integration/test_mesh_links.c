/*
 * test_mesh_links.c - sessions and datagrams between nodes, while keys change and peers misbehave.
 */
#include "grapevine/crypto/packet.h"
#include "grapevine/mesh/keys.h"
#include "integration/stepped_mesh.h"
#include "mesh/transport/links.h"
#include "support/gossip_peer.h"
#include "support/keys.h"
#include "support/talk.h"

#include <netinet/in.h>
#include <sys/socket.h>

#define HANDSHAKES_MAX 256 /* as in links.c */

static const struct gv_mesh_counters *counted_at(const struct gv_test_mesh_node *node)
{
    return &node->mesh->counters;
}

/* The one open session of the node. */
static struct gv_link *link_of(const struct gv_test_mesh_node *node)
{
    struct gv_slice id;
    void *link = NULL;
    size_t at = 0;
    CU_ASSERT_TRUE_FATAL(gv_map_next(&node->mesh->links->by_id, &at, &id, &link));
    return link;
}

/* ---- sessions ---- */

static int connect_to_a(void)
{
    int fd = gv_talk_connect(gv_mesh_addr(a.mesh).port);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    return fd;
}

static void a_silent_connection_is_no_session_and_is_closed_after_five_seconds(void)
{
    begin_alone();
    mark_time();
    int fd = connect_to_a();
    PASS_UNTIL(a.mesh->links->handshake_count == 1);
    start(&b);
    CU_ASSERT_EQUAL(gv_links_describe(a.mesh->links, NULL, 0), 1);
    ASSERT_BEGINS_AFTER(GV_LINK_HANDSHAKE_MS, 200, a.mesh->links->handshake_count == 0);
    settle();
    CU_ASSERT_EQUAL(counted_at(&a)->refused_handshake, 1);
    CU_ASSERT_EQUAL(counted_at(&a)->sessions_closed, 0);
    CU_ASSERT_EQUAL(logged("session.closed"), 0);
    CU_ASSERT_EQUAL(logged("why=\"handshake timed out\""), 1);
    (void)close(fd);
    end();
}

static void a_connection_beyond_the_limit_ends_one_handshake_and_no_session(void)
{
    int fds[HANDSHAKES_MAX + 1];
    begin_pair();
    for (int i = 0; i <= HANDSHAKES_MAX; i++) {
        CU_ASSERT_EQUAL(counted_at(&a)->refused_handshake, 0);
        fds[i] = connect_to_a();
        jump(0);
    }
    PASS_UNTIL(counted_at(&a)->refused_handshake > 0);
    CU_ASSERT_EQUAL(counted_at(&a)->refused_handshake, 1);
    CU_ASSERT_EQUAL(a.mesh->links->handshake_count, HANDSHAKES_MAX);
    CU_ASSERT_EQUAL(logged("why=\"too many unfinished handshakes\""), 1);
    for (int i = 0; i <= HANDSHAKES_MAX; i++) {
        (void)close(fds[i]);
    }
    PASS_UNTIL(a.mesh->links->count == 1);
    CU_ASSERT_EQUAL(counted_at(&a)->sessions_closed, 0);
    end();
}

static void malformed_handshakes_of_one_host_are_counted_each_and_logged_once(void)
{
    begin_alone();
    for (uint64_t count = 1; count <= 2; count++) {
        int fd = connect_to_a();
        CU_ASSERT_EQUAL(send(fd, "GET / HTTP/1.1\r\n", 16, MSG_NOSIGNAL), 16);
        mark_time();
        ASSERT_BEGINS_AFTER(0, 200, counted_at(&a)->refused_handshake == count);
        (void)close(fd);
    }
    CU_ASSERT_EQUAL(logged("session.broken peer=127.0.0.1:"), 1);
    CU_ASSERT_EQUAL(logged("was_open=false"), 1);
    CU_ASSERT_EQUAL(counted_at(&a)->frames_broken, 0);
    end();
}

/* `b` sends these bytes as a message. */
static void send_from_b(struct gv_slice bytes)
{
    struct gv_effect effect = {.kind = GV_EFFECT_SEND, .session = link_of(&b)->id, .bytes = bytes};
    gv_links_carry(b.mesh->links, &effect);
}

static void the_engine_hears_at_once_of_a_session_that_its_peer_has_closed(void)
{
    begin_pair();
    CU_ASSERT_TRUE(gv_peer_record(a.mesh->gossip, "b").connected);
    gv_test_mesh_kill(&b);
    PASS_UNTIL(counted_at(&a)->sessions_closed == 1);
    CU_ASSERT_FALSE(gv_peer_record(a.mesh->gossip, "b").connected);
    CU_ASSERT_EQUAL(logged("session.closed peer=b outgoing=false"), 1);
    PASS_UNTIL(a.mesh->links->count == 0);
    end();
}

static void a_malformed_message_ends_its_session_and_another_is_opened(void)
{
    begin_pair();
    send_from_b(gv_slice_text("\xff"));
    GV_ASSERT_THAT(gv_links_queued(b.mesh->links), >, 0);
    PASS_UNTIL(counted_at(&a)->sessions_closed == 1);
    CU_ASSERT_EQUAL(counted_at(&a)->frames_broken, 1);
    CU_ASSERT_EQUAL(counted_at(&a)->refused_handshake, 0);
    CU_ASSERT_FALSE(gv_peer_record(a.mesh->gossip, "b").connected);
    CU_ASSERT_EQUAL(logged("session.broken peer=b why=nonsense"), 1);
    PASS_UNTIL(counted_at(&a)->sessions_opened > 1);
    end();
}

static void a_message_that_cannot_be_sent_ends_its_session(void)
{
    static uint8_t bytes[GV_GOSSIP_FRAME_MAX + 1];
    begin_pair();
    send_from_b(gv_slice_of(bytes, sizeof bytes));
    mark_time();
    ASSERT_BEGINS_AFTER(0, 200, counted_at(&b)->sessions_closed == 1);
    CU_ASSERT_EQUAL(logged("session.unsent peer=a"), 1);
    CU_ASSERT_EQUAL(counted_at(&a)->frames_broken, 0);
    end();
}

static void a_session_that_the_engine_closes_first_sends_what_waits(void)
{
    begin_pair();
    struct gv_effect effect = {.kind = GV_EFFECT_CLOSE, .session = link_of(&b)->id, .reason = "x"};
    send_from_b(gv_slice_text("\xff"));
    gv_links_carry(b.mesh->links, &effect);
    CU_ASSERT_EQUAL(gv_links_describe(b.mesh->links, NULL, 0), 0);
    gv_links_carry(b.mesh->links, &effect);
    CU_ASSERT_EQUAL(logged("session.ended peer=a why=x"), 1);
    PASS_UNTIL(counted_at(&a)->frames_broken == 1);
    end();
}

static void a_node_whose_peer_reads_nothing_leaves_after_half_a_second(void)
{
    static uint8_t bytes[GV_GOSSIP_FRAME_MAX];
    struct gv_mesh_session session;
    begin_pair();
    a.runs = false; /* its loop is not turned */
    for (int i = 0; i < 200 && gv_links_queued(b.mesh->links) < 14 * sizeof bytes; i++) {
        send_from_b(gv_slice_of(bytes, sizeof bytes));
    }
    CU_ASSERT_TRUE(gv_links_report(b.mesh->links));
    CU_ASSERT_FALSE(gv_links_report(b.mesh->links));
    CU_ASSERT_EQUAL(gv_links_describe(b.mesh->links, &session, 1), 1);
    CU_ASSERT_EQUAL(session.queued_bytes, gv_links_queued(b.mesh->links));
    gv_mesh_metrics_refresh(b.mesh);
    CU_ASSERT_DOUBLE_EQUAL(metric("gv_mesh_queue_bytes", NULL), session.queued_bytes, 0);
    mark_time();
    gv_mesh_leave(b.mesh, NULL, NULL);
    ASSERT_BEGINS_AFTER(500, 50, logged("mesh.left sent=false") == 1);
    a.runs = true;
    end();
}

/* ---- datagrams ---- */

/* A datagram for `a`, as this boot of `sender` would seal it after many others. */
static void send_datagram(const char *sender, uint64_t boot_id, uint64_t counter)
{
    struct gv_packet_box box;
    struct gv_buf sealed;
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(gv_mesh_addr(a.mesh).port),
                             .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    gv_buf_init(&sealed, GV_MEM_NET, GV_PACKET_MAX_BYTES);
    CU_ASSERT_EQUAL(gv_packet_box_init(&box, NULL, "test", sender, boot_id), GV_OK);
    box.counter = 1000 + counter;
    CU_ASSERT_EQUAL(gv_packet_seal(&box, "a", a.mesh->boot_id, gv_slice_text(""), &sealed), GV_OK);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_EQUAL(
        sendto(fd, gv_buf_slice(&sealed).data, sealed.len, 0, (struct sockaddr *)&to, sizeof to),
        (ssize_t)sealed.len);
    (void)close(fd);
    gv_buf_deinit(&sealed);
    pass(50);
}

static void a_dropped_datagram_is_counted_by_its_reason(void)
{
    begin_alone();
    gv_datagrams_allow(a.mesh->datagrams, "known", 1);
    send_datagram("known", 1, 1);
    send_datagram("known", 1, 1);
    CU_ASSERT_EQUAL(counted_at(&a)->packets_replayed, 1);
    mark_time();
    send_datagram("stranger", 1, 1);
    send_datagram("joining", 1, 1);
    send_datagram("joining", 1, 2);
    gv_datagrams_allow(a.mesh->datagrams, "joining", 1);
    CU_ASSERT_EQUAL(counted_at(&a)->packets_early, 2);
    ASSERT_BEGINS_AFTER(10000, 200, counted_at(&a)->packets_unsealed > 0);
    CU_ASSERT_EQUAL(counted_at(&a)->packets_unsealed, 1);
    CU_ASSERT_EQUAL(counted_at(&a)->packets_replayed, 1);
    end();
}

static void a_datagram_that_cannot_be_sent_is_counted(void)
{
    static uint8_t bytes[GV_PACKET_PLAIN_MAX + 1];
    begin_alone();
    struct gv_effect effect = {.kind = GV_EFFECT_PACKET,
                               .addr = gv_mesh_addr(a.mesh),
                               .bytes = gv_slice_of(bytes, sizeof bytes)};
    gv_datagrams_carry(a.mesh->datagrams, &effect);
    CU_ASSERT_EQUAL(counted_at(&a)->packets_unsent, 1);
    end();
}

/* ---- keys ---- */

static struct gv_keyring *old_ring, *new_ring; /* the new one has both keys */
static struct gv_key_id old_key, new_key;

static void begin_with_keys(void)
{
    old_ring = gv_test_ring(&old_key);
    new_ring = gv_keyring_clone(old_ring);
    CU_ASSERT_EQUAL(gv_keyring_generate(new_ring, &new_key), GV_OK);
    begin();
}

static void end_with_keys(void)
{
    end();
    gv_keyring_free(old_ring);
    gv_keyring_free(new_ring);
}

static void join_a(struct gv_test_mesh_node *node, const struct gv_keyring *ring)
{
    gv_test_mesh_add_seed(node, &a);
    gv_test_mesh_open(node, ring);
    PASS_UNTIL(gv_mesh_is_synced(node->mesh));
    settle();
}

static void a_session_is_replaced_when_its_key_is_retired_and_not_before(void)
{
    begin_with_keys();
    gv_test_mesh_open(&a, new_ring);
    join_a(&b, new_ring);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(a.mesh, new_key), GV_OK);
    CU_ASSERT_EQUAL(gv_mesh_keys_use(b.mesh, new_key), GV_OK);
    settle();
    CU_ASSERT_EQUAL(counted_at(&a)->sessions_closed, 0);
    CU_ASSERT_EQUAL(gv_mesh_keys_retire(a.mesh, old_key), GV_OK);
    PASS_UNTIL(counted_at(&a)->sessions_opened > 1);
    settle();
    CU_ASSERT_TRUE(gv_key_id_equal(gv_session_key(link_of(&a)->session), new_key));
    CU_ASSERT_EQUAL(logged("session.key_retired peer=b"), 1);
    CU_ASSERT_EQUAL(logged("key.unshared"), 0);
    end_with_keys();
}

static void nodes_without_a_common_key_log_both_ids_and_a_remedy(void)
{
    char ours[GV_KEY_ID_TEXT_BYTES], theirs[GV_KEY_ID_TEXT_BYTES], line[128];
    begin_with_keys();
    CU_ASSERT_EQUAL(gv_keyring_use(new_ring, new_key), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_remove(new_ring, old_key), GV_OK);
    gv_test_mesh_open(&a, old_ring);
    gv_test_mesh_add_seed(&b, &a);
    gv_test_mesh_open(&b, new_ring);
    PASS_UNTIL(counted_at(&a)->refused_key > 0 && counted_at(&b)->refused_key > 0);
    (void)snprintf(line, sizeof line, "what=key ours=%s theirs=%s", gv_key_id_format(old_key, ours),
                   gv_key_id_format(new_key, theirs));
    CU_ASSERT_EQUAL(logged(line), 1);
    CU_ASSERT_EQUAL(logged("their own; after a rotation that of a node that took part"), 2);
    CU_ASSERT_EQUAL(logged("session.broken"), 0);
    end_with_keys();
}

static void datagrams_use_an_older_key_only_while_most_peers_lack_the_active_one(void)
{
    begin_with_keys();
    CU_ASSERT_EQUAL(gv_keyring_use(new_ring, new_key), GV_OK);
    gv_test_mesh_open(&a, new_ring);
    join_a(&b, old_ring);
    CU_ASSERT_EQUAL(logged("key.unshared peer=a"), 1);
    CU_ASSERT_EQUAL(logged("key.unshared peer=b"), 1);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_links_packet_key(a.mesh->links), old_key));
    CU_ASSERT_TRUE(gv_key_id_is_none(gv_links_packet_key(b.mesh->links)));
    uint64_t received = gv_gossip_counters(b.mesh->gossip)->packets_received;
    PASS_UNTIL(gv_gossip_counters(b.mesh->gossip)->packets_received > received);
    CU_ASSERT_EQUAL(counted_at(&b)->packets_unsealed, 0);
    join_a(&c, new_ring);
    CU_ASSERT_TRUE(gv_key_id_is_none(gv_links_packet_key(a.mesh->links)));
    end_with_keys();
}

GV_SUITE("integration/mesh_links",
         GV_CASE(a_silent_connection_is_no_session_and_is_closed_after_five_seconds),
         GV_CASE(a_connection_beyond_the_limit_ends_one_handshake_and_no_session),
         GV_CASE(malformed_handshakes_of_one_host_are_counted_each_and_logged_once),
         GV_CASE(the_engine_hears_at_once_of_a_session_that_its_peer_has_closed),
         GV_CASE(a_malformed_message_ends_its_session_and_another_is_opened),
         GV_CASE(a_message_that_cannot_be_sent_ends_its_session),
         GV_CASE(a_session_that_the_engine_closes_first_sends_what_waits),
         GV_CASE(a_node_whose_peer_reads_nothing_leaves_after_half_a_second),
         GV_CASE(a_dropped_datagram_is_counted_by_its_reason),
         GV_CASE(a_datagram_that_cannot_be_sent_is_counted),
         GV_CASE(a_session_is_replaced_when_its_key_is_retired_and_not_before),
         GV_CASE(nodes_without_a_common_key_log_both_ids_and_a_remedy),
         GV_CASE(datagrams_use_an_older_key_only_while_most_peers_lack_the_active_one))

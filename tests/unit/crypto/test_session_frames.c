/*
 * test_session_frames.c - frames that no correct peer sends, and the choice of a session's key.
 */
#include "crypto/handshake.h"
#include "pair.h"

#define FRAME_HEAD 5 /* its length in 4 bytes, and its type */

/* Let the only frame that `side` has to send have a body of `len` bytes, which may add blanks. */
static void resize_frame(struct side *side, size_t len)
{
    while (side->out.len < FRAME_HEAD + len) {
        CU_ASSERT_EQUAL_FATAL(gv_buf_append_text(&side->out, " "), GV_OK);
    }
    side->out.len = FRAME_HEAD + len;
    gv_put_u32(side->out.data + side->out.start, (uint32_t)len + 1);
}

static void an_opening_of_any_other_length_is_a_protocol_error(void)
{
    struct gv_keyring *ring = gv_test_ring(NULL);
    struct gv_session_event event;
    struct pair pair = pair_of(ring, ring);
    size_t whole = pair.a.out.len - FRAME_HEAD;
    close_pair(&pair);
    for (size_t len = 0; len <= whole + 1; len++) {
        pair = pair_of(ring, ring);
        resize_frame(&pair.a, len);
        CU_ASSERT_EQUAL(carry(&pair.a, &pair.b, &event), len == whole ? GV_OK : GV_EPROTO);
        close_pair(&pair);
    }
    gv_keyring_free(ring);
}

static void an_opening_names_up_to_a_full_ring_of_keys_and_no_empty_one(void)
{
    struct gv_opening sent = {.version = GV_SESSION_VERSION, .key_count = GV_KEYRING_KEYS_MAX};
    struct gv_opening read;
    struct gv_buf bytes;
    gv_buf_init(&bytes, GV_MEM_NET, 1 << 16);
    for (uint8_t last = 0; last <= 1; last++) {
        memset(sent.keys, 7, sizeof sent.keys);
        sent.keys[GV_KEYRING_KEYS_MAX - 1] = (struct gv_key_id){{last}};
        gv_buf_clear(&bytes);
        CU_ASSERT_EQUAL(gv_opening_encode(&sent, &bytes), GV_OK);
        CU_ASSERT_EQUAL(gv_opening_decode(gv_buf_slice(&bytes), &read), last ? GV_OK : GV_EPROTO);
    }
    CU_ASSERT_EQUAL(memcmp(read.keys, sent.keys, sizeof sent.keys), 0);
    gv_buf_deinit(&bytes);
}

static void a_refusal_needs_its_code_and_only_the_start_of_a_long_text_is_kept(void)
{
    static const size_t lengths[] = {3, 4, 4 + GV_SESSION_TEXT_MAX - 1, 4 + GV_SESSION_TEXT_MAX};
    for (size_t i = 0; i < 4; i++) {
        struct pair pair = pair_of(NULL, NULL);
        struct gv_session_event event;
        CU_ASSERT_TRUE_FATAL(exchange_openings(&pair));
        CU_ASSERT_EQUAL(gv_session_accept(pair.a.session, &pair.a.out), GV_OK);
        CU_ASSERT_EQUAL(gv_session_refuse(pair.b.session, 9, "\x1f ~\x7f", &pair.b.out), GV_OK);
        resize_frame(&pair.b, lengths[i]);
        CU_ASSERT_EQUAL(carry(&pair.b, &pair.a, &event), i == 0 ? GV_EPROTO : GV_OK);
        CU_ASSERT_EQUAL(event.bytes.len, i < 2 ? 0 : GV_SESSION_TEXT_MAX - 1);
        CU_ASSERT_EQUAL(gv_slice_starts_with(event.bytes, "? ~? "), i >= 2);
        CU_ASSERT_EQUAL(gv_session_next(pair.a.session, &event), GV_ECLOSED);
        close_pair(&pair);
    }
}

static void a_message_that_is_shorter_than_its_tag_is_a_protocol_error(void)
{
    struct gv_keyring *ring = gv_test_ring(NULL);
    struct pair pair = pair_of(ring, ring);
    struct gv_session_event event;
    establish(&pair);
    say(&pair.a, &pair.b, "");
    CU_ASSERT_EQUAL(gv_session_send(pair.a.session, gv_slice_text(""), &pair.a.out), GV_OK);
    resize_frame(&pair.a, GV_SESSION_FRAME_OVERHEAD - FRAME_HEAD - 1);
    CU_ASSERT_EQUAL(carry(&pair.a, &pair.b, &event), GV_EPROTO);
    close_pair(&pair);
    gv_keyring_free(ring);
}

static void the_limit_on_the_bytes_of_one_call_is_exact(void)
{
    static uint8_t bytes[GV_SESSION_FEED_MAX + 1];
    struct pair pair = pair_of(NULL, NULL);
    CU_ASSERT_EQUAL(gv_session_feed(pair.a.session, gv_slice_of(bytes, sizeof bytes)), GV_ETOOBIG);
    CU_ASSERT_EQUAL(gv_session_feed(pair.a.session, gv_slice_of(bytes, sizeof bytes - 1)), GV_OK);
    close_pair(&pair);
}

static void a_peer_is_not_accepted_without_room_or_with_a_key_that_was_removed_meanwhile(void)
{
    struct gv_keyring *ring = gv_test_ring(NULL), *other = gv_test_ring(NULL);
    struct pair pair = pair_of(ring, ring);
    struct gv_buf tiny;
    gv_buf_init(&tiny, GV_MEM_NET, 8);
    CU_ASSERT_TRUE_FATAL(exchange_openings(&pair));
    CU_ASSERT_NOT_EQUAL(gv_session_accept(pair.a.session, &tiny), GV_OK);
    CU_ASSERT_EQUAL(gv_session_accept(pair.a.session, &pair.a.out), GV_OK);
    CU_ASSERT_TRUE(gv_key_id_is_none(gv_session_key(pair.a.session)));
    gv_keyring_assign(ring, other);
    CU_ASSERT_EQUAL(gv_session_accept(pair.b.session, &pair.b.out), GV_EMISMATCH);
    close_pair(&pair);
    gv_buf_deinit(&tiny);
    gv_keyring_free(ring);
    gv_keyring_free(other);
}

static void assert_agree_on(const struct gv_keyring *initiator, const struct gv_keyring *acceptor,
                            struct gv_key_id key)
{
    struct pair pair = pair_of(initiator, acceptor);
    establish(&pair);
    CU_ASSERT_TRUE(gv_key_id_equal(gv_session_key(pair.a.session), key));
    CU_ASSERT_TRUE(gv_key_id_equal(gv_session_key(pair.b.session), key));
    CU_ASSERT_EQUAL(gv_session_peer(pair.a.session)->has_our_key,
                    gv_keyring_has(acceptor, gv_keyring_active(initiator)));
    close_pair(&pair);
}

static void the_key_is_the_initiators_or_else_the_acceptors_or_else_the_lowest_common_one(void)
{
    struct gv_key_id lowest, highest, id, own;
    struct gv_keyring *one = gv_test_ring(&lowest);
    highest = lowest;
    for (int i = 0; i < 8; i++) {
        CU_ASSERT_EQUAL(gv_keyring_generate(one, &id), GV_OK);
        lowest = memcmp(id.bytes, lowest.bytes, sizeof id.bytes) < 0 ? id : lowest;
        highest = memcmp(id.bytes, highest.bytes, sizeof id.bytes) > 0 ? id : highest;
    }
    struct gv_keyring *other = gv_keyring_clone(one);
    CU_ASSERT_EQUAL(gv_keyring_use(one, lowest), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_use(other, highest), GV_OK);
    assert_agree_on(other, one, highest);
    CU_ASSERT_EQUAL(gv_keyring_generate(one, &own), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_use(one, own), GV_OK);
    assert_agree_on(one, other, highest);
    CU_ASSERT_EQUAL(gv_keyring_generate(other, &own), GV_OK);
    CU_ASSERT_EQUAL(gv_keyring_use(other, own), GV_OK);
    assert_agree_on(one, other, lowest);
    gv_keyring_free(one);
    gv_keyring_free(other);
}

GV_SUITE("crypto/session_frames", GV_CASE(an_opening_of_any_other_length_is_a_protocol_error),
         GV_CASE(an_opening_names_up_to_a_full_ring_of_keys_and_no_empty_one),
         GV_CASE(a_refusal_needs_its_code_and_only_the_start_of_a_long_text_is_kept),
         GV_CASE(a_message_that_is_shorter_than_its_tag_is_a_protocol_error),
         GV_CASE(the_limit_on_the_bytes_of_one_call_is_exact),
         GV_CASE(a_peer_is_not_accepted_without_room_or_with_a_key_that_was_removed_meanwhile),
         GV_CASE(the_key_is_the_initiators_or_else_the_acceptors_or_else_the_lowest_common_one))

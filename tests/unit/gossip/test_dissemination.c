/* Forwarding changed member records in a relaying mesh: to whom, and which. */
#include "fixture.h"

#define SESSIONS 4

static void send_record(uint64_t session, const char *name, uint64_t boot_id)
{
    struct gv_member member = {.boot_id = boot_id,
                               .incarnation = WALL_MS + boot_id,
                               .gossip_addr = {.family = 4, .ip = {10, 0, 0, 1}, .port = 3000}};
    (void)gv_slice_copy_text(gv_slice_text(name), member.name, sizeof member.name);
    send_member(session, &member, 3);
}

/* Members s1 to s4 have sessions 1 to 4. There are many more members without a session. */
static void begin_relaying(void)
{
    static struct gv_gossip_detector silent; /* a suspicion would be one more changed record */
    silent = gv_gossip_detector_default;
    silent.probe_interval_ms = UINT32_MAX;
    fixture_options.detector = &silent;
    begin();
    for (uint64_t session = 1; session <= SESSIONS; session++) {
        char name[8];
        (void)snprintf(name, sizeof name, "s%u", (unsigned)session);
        connect_peer(name, 3, 50 + session, session);
        send_state(session, true);
    }
    send_many_members(1);
}

/* What one session gets: the names of the members, and the bytes. */
struct received {
    char names[64];
    const uint8_t *bytes;
    uint32_t count;
};

static void take_received(struct received received[SESSIONS + 1])
{
    struct gv_effect effect;
    memset(received, 0, sizeof(struct received) * (SESSIONS + 1));
    while (gv_gossip_next_effect(here, &effect)) {
        Mesh__Message *message =
            effect.kind == GV_EFFECT_SEND
                ? mesh__message__unpack(NULL, effect.bytes.len, effect.bytes.data)
                : NULL;
        if (message != NULL && message->body_case == MESH__MESSAGE__BODY_MEMBERS) {
            struct received *to = &received[effect.session];
            to->bytes = effect.bytes.data;
            to->count += 1;
            for (size_t i = 0; i < message->members->n_members; i++) {
                (void)strcat(to->names, message->members->members[i]->node);
                (void)strcat(to->names, " ");
            }
        }
        if (message != NULL) {
            mesh__message__free_unpacked(message, NULL);
        }
    }
}

/* Not to the session that brought it, nor to the member itself. All others get the same bytes. */
static void changed_records_go_to_all_that_lack_them_packed_once(void)
{
    struct received received[SESSIONS + 1];
    begin_relaying();
    send_record(1, "m07", 207);
    send_record(1, "s2", 252);
    advance(20);
    take_received(received);
    CU_ASSERT_EQUAL(received[1].count, 0);
    CU_ASSERT_STRING_EQUAL(received[2].names, "m07 ");
    CU_ASSERT_STRING_EQUAL(received[3].names, "m07 s2 ");
    CU_ASSERT_STRING_EQUAL(received[4].names, "m07 s2 ");
    CU_ASSERT_PTR_EQUAL(received[3].bytes, received[4].bytes);
    for (uint32_t session = 2; session <= SESSIONS; session++) {
        CU_ASSERT_EQUAL(received[session].count, 1);
    }
    advance(20);
    take_received(received);
    CU_ASSERT_EQUAL(received[2].count + received[3].count + received[4].count, 0);
    end();
}

/* Each of two sessions brings a record, and gets the one of the other. */
static void a_source_of_changed_records_gets_those_of_other_sources(void)
{
    struct received received[SESSIONS + 1];
    begin_relaying();
    send_record(1, "m07", 207);
    send_record(3, "m09", 209);
    advance(20);
    take_received(received);
    CU_ASSERT_STRING_EQUAL(received[1].names, "m09 ");
    CU_ASSERT_STRING_EQUAL(received[2].names, "m07 m09 ");
    CU_ASSERT_STRING_EQUAL(received[3].names, "m07 ");
    CU_ASSERT_STRING_EQUAL(received[4].names, "m07 m09 ");
    /* Session 1 was a source the last time, not this time. */
    send_record(2, "m11", 211);
    advance(20);
    take_received(received);
    CU_ASSERT_STRING_EQUAL(received[1].names, "m11 ");
    CU_ASSERT_EQUAL(received[2].count, 0);
    CU_ASSERT_PTR_EQUAL(received[1].bytes, received[4].bytes);
    end();
}

/* Before its State has come, the peer knows nobody: it is told all members with ours. */
static void a_session_without_a_state_message_gets_no_records(void)
{
    struct received received[SESSIONS + 1];
    begin_relaying();
    here->sessions.list[3]->has_state = false;
    send_record(1, "m07", 207);
    advance(20);
    take_received(received);
    CU_ASSERT_STRING_EQUAL(received[3].names, "m07 ");
    CU_ASSERT_EQUAL(received[4].count, 0);
    end();
}

GV_SUITE("gossip/dissemination", GV_CASE(changed_records_go_to_all_that_lack_them_packed_once),
         GV_CASE(a_source_of_changed_records_gets_those_of_other_sources),
         GV_CASE(a_session_without_a_state_message_gets_no_records))

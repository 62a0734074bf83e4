/* Records and members leave in messages of limited size, and at a limited pace. */
#include "transcript.h"

#include <stdlib.h>

/* How many items each message of this kind to session 1 has. */
static const char *portions(Mesh__Message__BodyCase kind)
{
    static char list[LINE_BYTES];
    size_t len = 0;
    list[0] = '\0';
    for (Mesh__Message *message; (message = next_sent(1, kind)) != NULL;) {
        size_t count = kind == MESH__MESSAGE__BODY_MEMBERS ? message->members->n_members
                       : kind == MESH__MESSAGE__BODY_NODE_STATE
                           ? message->node_state->n_records
                           : message->shared_records->n_records;
        len += (size_t)snprintf(list + len, sizeof list - len, "%s%zu", len > 0 ? " " : "", count);
        mesh__message__free_unpacked(message, NULL);
    }
    return list;
}

static const char *portions_of_workers(uint32_t count, size_t value_bytes)
{
    begin_with("a");
    for (uint32_t i = 0; i < count; i++) {
        Mesh__SharedRecord record =
            gv_peer_shared_record(GV_KIND_WORKER, key_of(3, i), NULL, WALL_MS, "a");
        record.value = padding(value_bytes);
        send_shared(1, record);
    }
    gv_shared_store_send(here, gv_sessions_at(here, 0), NULL);
    const char *list = portions(MESH__MESSAGE__BODY_SHARED_RECORDS);
    end();
    return list;
}

static void shared_records_leave_64_at_a_time_or_when_they_have_64_kib(void)
{
    CU_ASSERT_STRING_EQUAL(portions_of_workers(129, 5), "64 64 1");
    CU_ASSERT_STRING_EQUAL(portions_of_workers(7, 30000), "3 3 1");
}

/* What is sent to a peer that differs in every bucket. Each member has a URL of this length. */
static const char *portions_of_members(uint32_t count, size_t url_bytes)
{
    uint64_t sums[GV_MEMBERS_SUMS] = {0};
    begin_with("a");
    grow_to(count);
    for (uint32_t i = 0; i < count; i++) {
        memset(gv_members_at(here, i)->member.http_url, 'u', url_bytes);
        memset(gv_members_at(here, i)->member.identity, 1, GV_GOSSIP_IDENTITY_BYTES);
    }
    mark();
    gv_dissemination_compare_sums(here, gv_sessions_at(here, 0), sums);
    const char *list = portions(MESH__MESSAGE__BODY_MEMBERS);
    end();
    return list;
}

static void members_leave_256_at_a_time_or_when_they_have_64_kib(void)
{
    CU_ASSERT_STRING_EQUAL(portions_of_members(300, 0), "256 44");
    unsigned long first = strtoul(portions_of_members(300, 127), NULL, 10);
    GV_ASSERT_BETWEEN(first, 65536 / 275, 65536 / 260); /* a record has about 267 bytes */
}

static void a_datagram_carries_only_the_news_that_fit(void)
{
    struct gv_effect effect;
    begin_with("abcdefgijklmnopqrstu");
    gv_detector_probe_now(here, gv_members_find(here, "a"));
    CU_ASSERT_TRUE_FATAL(gv_gossip_next_effect(here, &effect));
    GV_ASSERT_BETWEEN(effect.bytes.len, GV_GOSSIP_PACKET_MAX - 160, GV_GOSSIP_PACKET_MAX);
    end();
}

static void the_sums_of_members_follow_incarnation_boot_id_and_death_but_not_suspicion(void)
{
    begin_with("a");
    uint64_t without = gv_dissemination_digest(here);
    introduce(1, "x", 7);
    uint64_t first = gv_dissemination_digest(here);
    CU_ASSERT_NOT_EQUAL(first, without);
    introduce(1, "x", 8);
    uint64_t restarted = gv_dissemination_digest(here);
    CU_ASSERT_NOT_EQUAL(restarted, first);
    report(1, "x", GV_MEMBER_SUSPECT, "a");
    CU_ASSERT_EQUAL(gv_dissemination_digest(here), restarted);
    report(1, "x", GV_MEMBER_DEAD, "a");
    CU_ASSERT_EQUAL(gv_dissemination_digest(here), without);
    gv_gossip_set_ready(here, true, now);
    CU_ASSERT_NOT_EQUAL(gv_dissemination_digest(here), without);
    end();
}

static void put_load(const Mesh__Load *load)
{
    struct gv_node_record record = {.kind = GV_KIND_LOAD, .key = gv_slice_text("w"), .load = load};
    gv_gossip_put_own(here, &record, now);
}

/* When the second of two loads is sent. */
static const char *pause_among(const char *peers, uint32_t member_count)
{
    Mesh__Load load = MESH__LOAD__INIT;
    begin_with(peers);
    grow_to(member_count);
    mark();
    for (load.requests = 1; load.requests <= 2; load.requests++) {
        put_load(&load);
    }
    pass(500);
    const char *times = when("records a");
    end();
    return times;
}

static void the_pause_between_loads_grows_with_the_sessions_and_beyond_200_members(void)
{
    CU_ASSERT_STRING_EQUAL(pause_among("a", 2), "0 4");
    CU_ASSERT_STRING_EQUAL(pause_among("ab", 3), "0 6");
    CU_ASSERT_STRING_EQUAL(pause_among("abcdefgijklmnopqrstuvwxyz", 26), "0 50");
    CU_ASSERT_STRING_EQUAL(pause_among("ab", 200), "0 6");
    CU_ASSERT_STRING_EQUAL(pause_among("ab", 240), "0 60");
}

static void every_change_of_an_admission_limit_is_major(void)
{
    const struct gv_kind *kind = gv_kind_of(GV_KIND_LOAD, false);
    Mesh__Load sent = MESH__LOAD__INIT;
    Mesh__Load load = sent;
    Mesh__Admission limits[5];
    for (size_t i = 0; i < 5; i++) {
        mesh__admission__init(&limits[i]);
    }
    limits[1].backoff_until = 1;
    limits[2].store_reading = 1;
    limits[3].sample_total = 1;
    limits[4].correction_blocks = 1;
    for (size_t i = 0; i < 5; i++) {
        load.admission = &limits[i];
        CU_ASSERT_EQUAL(kind->is_minor(&sent, &load), i == 0);
        CU_ASSERT_EQUAL(kind->is_minor(&load, &sent), i == 0);
    }
    load = sent;
    load.extra_sequences = 1;
    CU_ASSERT_FALSE(kind->is_minor(&sent, &load));
    CU_ASSERT_FALSE(kind->is_minor(&load, &sent));
}

/* Other nodes have withdrawn its records if they took it for dead, and cannot all ask for them. */
static void a_relaying_node_repeats_its_records_with_a_refutation(void)
{
    Mesh__Load load = MESH__LOAD__INIT;
    load.requests = 1;
    for (int is_relaying = 0; is_relaying <= 1; is_relaying++) {
        begin_with("a");
        grow_to(is_relaying ? MANY_MEMBERS : 2);
        put_load(&load);
        mark();
        report(1, "here", GV_MEMBER_DEAD, "a");
        pass(100);
        CU_ASSERT_EQUAL(how_often("records a"), is_relaying);
        end();
    }
}

static void an_own_record_that_finds_no_memory_is_refused_or_sent_later(void)
{
    Mesh__Load load = MESH__LOAD__INIT;
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    uint64_t refusals = 0;
    load.requests = 1;
    for (uint64_t nth = 1; nth <= 8; nth++) {
        begin_with("a");
        gv_mem_fail_nth(nth);
        put_load(&load);
        gv_mem_fail_nth(0);
        pass(1000);
        CU_ASSERT_EQUAL(holds("here", GV_KIND_LOAD, "w", &load), COUNTED(records_refused) == 0);
        refusals += COUNTED(records_refused);
        end();
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
    }
    GV_ASSERT_BETWEEN(refusals, 3, 7);
}

static void a_saved_record_from_the_future_counts_as_written_now(void)
{
    struct gv_shared_record record = {.kind = GV_KIND_DRAIN,
                                      .key = gv_slice_text("w"),
                                      .origin = gv_slice_text("x"),
                                      .version_ms = WALL_MS - 1};
    begin_with("a");
    CU_ASSERT_EQUAL(gv_gossip_restore_shared(here, &record, now), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_find_shared(here, record.kind, record.key)->version_ms, WALL_MS - 1);
    record.version_ms = WALL_MS + 1;
    CU_ASSERT_EQUAL(gv_gossip_restore_shared(here, &record, now), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_find_shared(here, record.kind, record.key)->version_ms, WALL_MS);
    CU_ASSERT_EQUAL(gv_gossip_restore_shared(here, &record, now), GV_ESTALE);
    CU_ASSERT_STRING_EQUAL(did(""), "records a; records a");
    end();
}

/* Nodes of all releases must compute the same sums. */
static void a_bucket_without_members_has_the_sum_0(void)
{
    begin_with("");
    for (uint32_t i = 0; i < GV_MEMBERS_SUMS; i++) {
        bool has_self = i == here->self->hash % GV_MEMBERS_SUMS;
        CU_ASSERT_EQUAL(gv_dissemination_bucket_sums(here)[i],
                        has_self ? gv_dissemination_digest(here) : 0);
    }
    end();
}

GV_SUITE("gossip/portions", GV_CASE(shared_records_leave_64_at_a_time_or_when_they_have_64_kib),
         GV_CASE(members_leave_256_at_a_time_or_when_they_have_64_kib),
         GV_CASE(a_datagram_carries_only_the_news_that_fit),
         GV_CASE(the_sums_of_members_follow_incarnation_boot_id_and_death_but_not_suspicion),
         GV_CASE(the_pause_between_loads_grows_with_the_sessions_and_beyond_200_members),
         GV_CASE(every_change_of_an_admission_limit_is_major),
         GV_CASE(a_relaying_node_repeats_its_records_with_a_refutation),
         GV_CASE(an_own_record_that_finds_no_memory_is_refused_or_sent_later),
         GV_CASE(a_saved_record_from_the_future_counts_as_written_now),
         GV_CASE(a_bucket_without_members_has_the_sum_0))

/* What sessions with old nodes need besides the forms: their quirks, and what old relays lose. */
#include "old_session.h"

#define URL     "http://w"
#define UNKNOWN 1000

static void records_are_typed_only_if_both_ends_announce_it(void)
{
    for (int is_off_here = 0; is_off_here <= 1; is_off_here++) {
        Mesh__SharedRecord record = gv_peer_shared_record(GV_KIND_DRAIN, URL, NULL, 1, "x");
        Legacy__Workers workers = LEGACY__WORKERS__INIT;
        fixture_options.features_off = is_off_here ? MESH__FEATURE__TYPED_RECORDS : 0;
        begin();
        fixture_options.features_off = 0;
        join("x", OLD, NULL);
        CU_ASSERT_EQUAL(deliver(OLD, gv_peer_shared_records(&record, 1)),
                        is_off_here ? GV_EPROTO : GV_OK);
        CU_ASSERT_EQUAL(deliver_old(&OLD_MESSAGE(WORKERS, workers, &workers)),
                        is_off_here ? GV_OK : GV_EPROTO);
        end();
    }
}

/* It holds until the next call or event. */
static const Mesh__Load *read_load(Legacy__Load load)
{
    Legacy__Load *list = &load;
    Legacy__NodeState state = LEGACY__NODE_STATE__INIT;
    load.worker = gv_record_text(URL);
    state.loads = &list;
    state.n_loads = 1;
    const Mesh__Message *typed =
        from_old(gv_codec_bytes_in(gv_peer_value(&OLD_MESSAGE(NODE_STATE, node_state, &state))));
    return gv_codec_unpack_as(&here->unpacked, &mesh__load__descriptor,
                              gv_codec_bytes_in(typed->node_state->records[0]->value));
}

static void missing_sums_are_zero_and_further_ones_are_ignored(void)
{
    uint64_t sums[10] = {1, 2, 3, 4, 5, 6, 7, 8, 9, 10};
    Legacy__Learned learned = LEGACY__LEARNED__INIT;
    Legacy__Load old = LEGACY__LOAD__INIT;
    old.learned = &learned;
    old.traffic = learned.tiers = learned.service = sums;
    begin_mixed();
    for (size_t count = 0; count <= 10; count++) {
        old.n_traffic = learned.n_tiers = learned.n_service = count;
        const Mesh__Load *load = read_load(old);
        const Mesh__Admission *admission = gv_record_or_zeros(load->admission);
        const Mesh__CacheEstimate *cache = gv_record_or_zeros(load->cache);
        const Mesh__CacheEstimate__Tier *parts[] = {cache->device, cache->host, cache->disk};
        const uint64_t traffic[] = {admission->sent_blocks, admission->computed_blocks,
                                    admission->reused_blocks, admission->contested_blocks,
                                    admission->cycle_seconds};
        for (size_t i = 0; i < 9; i++) {
            const Mesh__CacheEstimate__Tier *tier = gv_record_or_zeros(parts[i / 3]);
            const uint64_t of_tier[] = {tier->loaded_bytes, tier->loaded_us, tier->held_tokens};
            CU_ASSERT_EQUAL(of_tier[i % 3], i < count ? sums[i] : 0);
            if (i < 5) {
                CU_ASSERT_EQUAL(traffic[i], (i < count ? sums[i] : 0));
            }
        }
        CU_ASSERT_EQUAL(load->decode != NULL, count >= 6); /* a part of those would mislead */
    }
    end();
}

static void a_notice_with_lists_that_do_not_match_or_are_too_long_is_malformed(void)
{
    static uint64_t numbers[65];
    static uint32_t ages[65];
    static const size_t rows[][7] = {
        /* key, classes, flows, services, ages, places, ages of places */
        {1, 4, 64, 64, 64, 64, 64}, {0, 4, 0, 0, 0, 0, 0},    {1, 3, 0, 0, 0, 0, 0},
        {1, 5, 0, 0, 0, 0, 0},      {1, 4, 65, 65, 65, 0, 0}, {1, 4, 2, 1, 2, 0, 0},
        {1, 4, 2, 2, 1, 0, 0},      {1, 4, 0, 0, 0, 65, 65},  {1, 4, 0, 0, 0, 2, 1},
        {1, 4, 0, 0, 0, 1, 2}};
    Legacy__QueueNotice notice = LEGACY__QUEUE_NOTICE__INIT;
    Legacy__NodeState state = LEGACY__NODE_STATE__INIT;
    state.notice = &notice;
    notice.flows = notice.services = notice.places = numbers;
    notice.waiting = notice.release_ages_ms = notice.place_ages_ms = ages;
    begin_mixed();
    for (size_t i = 0; i < 2 * sizeof rows / sizeof rows[0]; i++) {
        const size_t *row = rows[i / 2];
        notice.key = gv_record_text(row[0] == 0 ? "" : i % 2 == 0 ? "regular::m" : "places");
        notice.n_waiting = row[1];
        notice.n_flows = row[2];
        notice.n_services = row[3];
        notice.n_release_ages_ms = row[4];
        notice.n_places = row[5];
        notice.n_place_ages_ms = row[6];
        CU_ASSERT_EQUAL(deliver_old(&OLD_MESSAGE(NODE_STATE, node_state, &state)),
                        i < 2 ? GV_OK : GV_EPROTO);
    }
    end();
}

static void an_old_message_has_up_to_512_loads_and_as_many_opinions(void)
{
    Legacy__Load load = LEGACY__LOAD__INIT, *loads[513];
    Legacy__Health health = LEGACY__HEALTH__INIT, *healths[513];
    Legacy__NodeState state = LEGACY__NODE_STATE__INIT;
    load.worker = health.worker = gv_record_text(URL);
    for (size_t i = 0; i < 513; i++) {
        loads[i] = &load;
        healths[i] = &health;
    }
    state.loads = loads;
    state.healths = healths;
    begin_mixed();
    for (size_t over = 0; over < 3; over++) {
        state.n_loads = 512 + (over == 1);
        state.n_healths = 512 + (over == 2);
        CU_ASSERT_EQUAL(deliver_old(&OLD_MESSAGE(NODE_STATE, node_state, &state)),
                        over == 0 ? GV_OK : GV_EPROTO);
    }
    end();
}

/* Learned.reuse is a packed list, and QueueNotice.urgent_due_in_ms is a number. */
static void the_fields_that_only_0_3_0_has_pass_newer_relays(void)
{
    uint8_t reuse[] = {3, 1, 2, 3}, urgent[] = {17};
    ProtobufCMessageUnknownField fields[] = {
        {15, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED, sizeof reuse, reuse},
        {9, PROTOBUF_C_WIRE_TYPE_VARINT, sizeof urgent, urgent}};
    uint32_t waiting[4] = {0, 0, 1, 0};
    Legacy__Learned learned = LEGACY__LEARNED__INIT;
    Legacy__Load load = LEGACY__LOAD__INIT, *list = &load;
    Legacy__QueueNotice notice = LEGACY__QUEUE_NOTICE__INIT;
    Legacy__NodeState state = LEGACY__NODE_STATE__INIT;
    learned.base.unknown_fields = &fields[0];
    notice.base.unknown_fields = &fields[1];
    learned.base.n_unknown_fields = notice.base.n_unknown_fields = 1;
    load.worker = notice.key = gv_record_text("k");
    load.learned = &learned;
    notice.waiting = waiting;
    notice.n_waiting = 4;
    notice.sent_ms = 5;
    state.loads = &list;
    state.n_loads = 1;
    state.notice = &notice;
    begin_mixed();
    struct gv_slice bytes =
        gv_codec_bytes_in(gv_peer_value(&OLD_MESSAGE(NODE_STATE, node_state, &state)));
    CU_ASSERT(gv_slice_equal(to_old(from_old(bytes)), bytes));
    end();
}

/* The answer to the old node's request for the records of node x; to be freed. */
static Legacy__Message *served_to_old(void)
{
    drain();
    request_state(OLD, 20);
    struct gv_slice bytes = sent_to_old();
    GV_ASSERT(bytes.len > 0);
    return legacy__message__unpack(NULL, bytes.len, bytes.data);
}

static void a_served_state_has_the_present_age_of_a_report_and_no_notice_or_new_kind(void)
{
    Mesh__EngineReport report = MESH__ENGINE_REPORT__INIT;
    Mesh__Load load = MESH__LOAD__INIT;
    Mesh__Queue queue = MESH__QUEUE__INIT;
    report.age_ms = 100;
    load.report = &report;
    queue.waiting_bulk = 1;
    Mesh__NodeRecord records[] = {gv_peer_node_record(GV_KIND_LOAD, URL, &load),
                                  gv_peer_node_record(GV_KIND_QUEUE, "k", &queue),
                                  gv_peer_node_record(UNKNOWN, "k", &load)};
    records[0].age_ms = 20;
    records[1].lifetime_ms = GV_NOTICE_LIFETIME_MS;
    begin_mixed();
    send(TYPED, gv_peer_node_state(1, records, 3));
    now.now_ms += 50;
    Legacy__Message *old = served_to_old();
    const Legacy__NodeState *state = old->node_state;
    CU_ASSERT(state->whole);
    CU_ASSERT_EQUAL(state->sequence, 1);
    CU_ASSERT_PTR_NULL(state->notice);
    CU_ASSERT_EQUAL(state->n_loads, 1);
    CU_ASSERT_EQUAL(state->loads[0]->report->age_ms, 170);
    legacy__message__free_unpacked(old, NULL);
    end();
}

/* Otherwise the old node would find a gap, and request all records. */
static void a_change_of_only_new_kinds_still_tells_an_old_node_its_number(void)
{
    Mesh__RateDemand value = MESH__RATE_DEMAND__INIT;
    value.millirequests_per_second = 1;
    begin_mixed();
    gv_gossip_put_own(here, &(struct gv_node_record){.kind = UNKNOWN, .value = &value}, now);
    const Mesh__NodeState *state = from_old(sent_to_old())->node_state;
    CU_ASSERT_EQUAL(state->sequence, 1);
    CU_ASSERT_EQUAL(state->n_records, 0);
    end();
}

/* An old node cannot read more than one notice in a message. */
static void each_of_several_held_notices_reaches_an_old_node(void)
{
    Mesh__Queue queue = MESH__QUEUE__INIT;
    struct gv_node_record record = {.kind = GV_KIND_QUEUE, .queue = &queue};
    size_t count = 0;
    queue.waiting_bulk = 1;
    begin_mixed();
    gv_gossip_hold(here);
    for (uint32_t i = 0; i < 3; i++) {
        record.key = gv_slice_text(key_of(1, i));
        gv_gossip_put_own(here, &record, now);
    }
    gv_gossip_release(here, now);
    for (struct gv_slice bytes = sent_to_old(); bytes.len > 0; bytes = sent_to_old()) {
        count += from_old(bytes)->node_state->n_records;
    }
    CU_ASSERT_EQUAL(count, 3);
    end();
}

/* ---- deletions of listed workers ---- */

static void write_nothing(void *owner, const char *url)
{
    (void)owner;
    (void)url;
}

static void remove_nothing(void *owner, const char *url, bool is_orphan, uint32_t silent_sources)
{
    (void)is_orphan;
    (void)silent_sources;
    write_nothing(owner, url);
}

static void reconcile(void)
{
    static const struct gv_reconciler_actions actions = {.write = write_nothing,
                                                         .remove = remove_nothing};
    gv_gossip_reconcile(here, &actions, now);
}

/* Only an operator makes 0.1.0 delete such a worker. Later releases say so, or are refuted. */
static void the_deletion_of_a_listed_worker_by_0_1_0_counts_as_an_operators(void)
{
    static const struct {
        const char *version;
        bool by_operator, is_deleted;
    } rows[] = {{"0.1.0", false, true}, {"0.2.0", false, false}, {"0.2.0", true, true}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        Legacy__Worker tombstone = LEGACY__WORKER__INIT, *list = &tombstone;
        Legacy__Workers workers = LEGACY__WORKERS__INIT;
        tombstone.url = gv_record_text(URL);
        tombstone.origin = gv_record_text("old");
        tombstone.deleted = true;
        tombstone.by_operator = rows[i].by_operator;
        tombstone.version_ms = WALL_MS + 1;
        workers.workers = &list;
        workers.n_workers = 1;
        begin();
        join("x", TYPED, NULL);
        join("old", OLD, rows[i].version);
        CU_ASSERT_EQUAL(gv_gossip_list_worker(here, gv_slice_text(URL), 7), GV_OK);
        gv_gossip_publish_list(here, 0);
        reconcile();
        send_shared(TYPED, gv_peer_shared_record(GV_KIND_WORKER, URL, NULL, WALL_MS, "x"));
        CU_ASSERT_EQUAL(deliver_old(&OLD_MESSAGE(WORKERS, workers, &workers)), GV_OK);
        const struct gv_shared_record *held = gv_gossip_find_worker(here, gv_slice_text(URL));
        CU_ASSERT_EQUAL(held->deleted, rows[i].is_deleted);
        CU_ASSERT_EQUAL(held->worker->by_operator != 0, rows[i].is_deleted);
        end();
    }
}

/* Node x has written the record, and a relay of 0.2.0 passes it on. */
static void description_that_an_old_relay_drops_is_taken_from_the_list_of_the_writer(void)
{
    static const struct {
        const char *origin, *url;
        bool is_from_earlier_run, by_operator;
        uint32_t sent, held;
    } rows[] = {{"x", URL, false, false, 0, 7},   {"x", URL "@1", false, false, 0, 7},
                {"x", URL, false, false, 8, 8},   {"x", URL, true, false, 0, 0},
                {"x", URL, false, true, 0, 0},    {"x", URL "0", false, false, 0, 0},
                {"old", URL, false, false, 0, 0}, {"stranger", URL, false, false, 0, 0}};
    uint64_t hash = gv_worker_list_key(gv_slice_text(URL)).engine;
    uint32_t description = 7;
    Mesh__WorkerList listed = MESH__WORKER_LIST__INIT;
    listed.version = 1;
    listed.hashes = &hash;
    listed.descriptions = &description;
    listed.n_hashes = listed.n_descriptions = 1;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        Legacy__Worker worker = LEGACY__WORKER__INIT, *list = &worker;
        Legacy__Workers workers = LEGACY__WORKERS__INIT;
        begin();
        join("x", TYPED, NULL);
        join("old", OLD, "0.2.0");
        send_node_record(TYPED, 1, gv_peer_node_record(GV_KIND_WORKER_LIST, "", &listed));
        worker.url = gv_record_text(rows[i].url);
        worker.origin = gv_record_text(rows[i].origin);
        worker.version_ms =
            gv_members_find(here, "x")->member.incarnation - rows[i].is_from_earlier_run;
        worker.by_operator = rows[i].by_operator;
        worker.listed_as = rows[i].sent;
        workers.workers = &list;
        workers.n_workers = 1;
        CU_ASSERT_EQUAL(deliver_old(&OLD_MESSAGE(WORKERS, workers, &workers)), GV_OK);
        const struct gv_shared_record *held =
            gv_gossip_find_worker(here, gv_slice_text(worker.url));
        CU_ASSERT_PTR_NOT_NULL_FATAL(held);
        CU_ASSERT_EQUAL(held->worker->listed_as, rows[i].held);
        end();
    }
}

/* ---- repeats ---- */

/* `here` has a list, a demand and a record of a new kind. */
static void begin_with_own_records(const char *version, bool relays)
{
    Mesh__RateDemand value = MESH__RATE_DEMAND__INIT;
    struct gv_node_record record = {.kind = UNKNOWN, .key = GV_SLICE("k"), .value = &value};
    value.millirequests_per_second = 1;
    begin();
    join("x", TYPED, NULL);
    join("old", OLD, version);
    if (relays) {
        send_many_members(TYPED);
    }
    gv_gossip_put_own(here, &record, now);
    record.kind = GV_KIND_RATE_DEMAND;
    gv_gossip_put_own(here, &record, now);
    gv_gossip_publish_list(here, 0);
    gv_own_list_flush(here);
    drain();
}

/* Only these two components see the time pass, so that no member is taken for dead. Returns how
 * many records of the kind node x is sent. */
static uint32_t repeats_within(uint64_t seconds, uint32_t kind)
{
    uint32_t count = 0;
    for (uint64_t i = 0; i < seconds; i++) {
        Mesh__Message *sent;
        now.now_ms += 1000;
        gv_wire_begin(here, now);
        gv_legacy_tick(here);
        gv_own_records_tick(here);
        while ((sent = next_sent(TYPED, MESH__MESSAGE__BODY_NODE_STATE)) != NULL) {
            for (size_t n = 0; n < sent->node_state->n_records; n++) {
                count += sent->node_state->records[n]->kind == kind;
            }
            mesh__message__free_unpacked(sent, NULL);
        }
    }
    return count;
}

static void lose_old_node(void)
{
    gv_gossip_closed(here, OLD, NULL, false, now);
    gv_members_set_status(here, gv_members_find(here, "old"), GV_MEMBER_DEAD);
    CU_ASSERT_FATAL(gv_neighbours_is_relaying(here));
}

static void new_kinds_are_repeated_every_30_s_and_once_after_the_last_old_node(void)
{
    static const char *const versions[] = {"0.1.0", "0.2.0", "0.3.0", "0.4.0"};
    for (size_t i = 0; i < sizeof versions / sizeof versions[0]; i++) {
        begin_with_own_records(versions[i], true);
        CU_ASSERT_EQUAL(repeats_within(29, UNKNOWN), 0);
        CU_ASSERT_EQUAL(repeats_within(1, UNKNOWN), 1);
        CU_ASSERT_EQUAL(repeats_within(29, UNKNOWN), 0);
        CU_ASSERT_EQUAL(repeats_within(1, UNKNOWN), 1);
        CU_ASSERT_EQUAL(repeats_within(60, GV_KIND_RATE_DEMAND), 0);
        CU_ASSERT_EQUAL(repeats_within(60, GV_KIND_WORKER_LIST), 0);
        lose_old_node();
        CU_ASSERT_EQUAL(repeats_within(30, UNKNOWN), 1);
        CU_ASSERT_EQUAL(repeats_within(100, UNKNOWN), 0);
        end();
    }
}

/* A node that has left, or is taken for dead, may still relay for a moment. */
static void a_repeat_within_5_s_of_the_last_old_node_is_not_the_last(void)
{
    for (uint64_t before_s = 1; before_s <= 6; before_s++) {
        begin_with_own_records("0.4.0", true);
        CU_ASSERT_EQUAL(repeats_within(30 - before_s, UNKNOWN), 0);
        lose_old_node();
        CU_ASSERT_EQUAL(repeats_within(before_s, UNKNOWN), 1);
        CU_ASSERT_EQUAL(repeats_within(30, UNKNOWN), before_s < 5 ? 1 : 0);
        CU_ASSERT_EQUAL(repeats_within(100, UNKNOWN), 0);
        end();
    }
}

static void nothing_is_repeated_without_relays_or_without_an_old_node(void)
{
    for (int relays = 0; relays <= 1; relays++) {
        begin_with_own_records(relays ? NULL : "0.4.0", relays);
        CU_ASSERT_EQUAL(repeats_within(100, UNKNOWN), 0);
        end();
    }
}

static void the_list_is_repeated_while_a_member_publishes_none(void)
{
    begin_with_own_records("0.2.0", true);
    CU_ASSERT_EQUAL(repeats_within(5, GV_KIND_WORKER_LIST), 0);
    reconcile();
    CU_ASSERT_FATAL(gv_gossip_has_old_member(here));
    CU_ASSERT_EQUAL(repeats_within(60, GV_KIND_WORKER_LIST), 2);
    lose_old_node();
    here->reconciler.has_old_member = false; /* the made-up members publish no lists either */
    CU_ASSERT_EQUAL(repeats_within(100, GV_KIND_WORKER_LIST), 1);
    end();
}

GV_SUITE("gossip/legacy",
         GV_CASE(description_that_an_old_relay_drops_is_taken_from_the_list_of_the_writer),
         GV_CASE(records_are_typed_only_if_both_ends_announce_it),
         GV_CASE(missing_sums_are_zero_and_further_ones_are_ignored),
         GV_CASE(a_notice_with_lists_that_do_not_match_or_are_too_long_is_malformed),
         GV_CASE(an_old_message_has_up_to_512_loads_and_as_many_opinions),
         GV_CASE(the_fields_that_only_0_3_0_has_pass_newer_relays),
         GV_CASE(a_served_state_has_the_present_age_of_a_report_and_no_notice_or_new_kind),
         GV_CASE(a_change_of_only_new_kinds_still_tells_an_old_node_its_number),
         GV_CASE(each_of_several_held_notices_reaches_an_old_node),
         GV_CASE(the_deletion_of_a_listed_worker_by_0_1_0_counts_as_an_operators),
         GV_CASE(new_kinds_are_repeated_every_30_s_and_once_after_the_last_old_node),
         GV_CASE(a_repeat_within_5_s_of_the_last_old_node_is_not_the_last),
         GV_CASE(nothing_is_repeated_without_relays_or_without_an_old_node),
         GV_CASE(the_list_is_repeated_while_a_member_publishes_none))

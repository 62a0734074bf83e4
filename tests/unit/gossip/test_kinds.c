/*
 * The limits of every row of record_kinds.def, and of unknown kinds, on both sides. The columns of
 * a new row are tested without a change here; a `.fits` function needs a case.
 */
#include "fixture.h"

#define UNKNOWN 1000

static uint64_t sequence;

static void begin_with_a_peer(void)
{
    sequence = 0;
    begin();
    join("x", 1);
}

/* The peer writes a record. false: it is refused and counted. */
static bool is_taken(const struct gv_kind *kind, const char *key, ProtobufCBinaryData value)
{
    uint64_t before = refused();
    struct gv_slice held = {.len = 0};
    sequence += 1;
    if (kind->is_shared) {
        Mesh__SharedRecord record = gv_peer_shared_record(kind->number, key, NULL, sequence, "x");
        record.value = value;
        send_shared(1, record);
        const struct gv_shared_record *found =
            gv_gossip_find_shared(here, kind->number, gv_slice_text(key));
        held = found != NULL && found->version_ms == sequence ? found->packed : held;
    } else {
        Mesh__NodeRecord record = gv_peer_node_record(kind->number, key, NULL);
        record.value = value;
        send_node_record(1, sequence, record);
        const struct gv_node_row *row = row_of("x", kind->number, key);
        held = row != NULL && row->sequence == sequence ? gv_node_value_bytes(row->value) : held;
    }
    drain();
    CU_ASSERT_EQUAL(gv_slice_equal(held, gv_codec_bytes_in(value)), refused() == before);
    return refused() == before;
}

static void for_each_kind(void (*check)(const struct gv_kind *kind))
{
    uint32_t count = 0;
    while (gv_kind_at(count) != NULL) {
        count += 1;
    }
    GV_ASSERT_THAT(count, >=, GV_KIND_PROVIDER_PAUSE);
    for (uint32_t i = 0; i < count + 2; i++) {
        struct gv_kind unknown = {.number = UNKNOWN,
                                  .is_shared = i == count,
                                  .key_max = GV_RECORD_KEY_MAX,
                                  .count_max = GV_UNKNOWN_RECORDS_MAX,
                                  .value_max = GV_UNKNOWN_VALUE_MAX};
        size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
        begin_with_a_peer();
        check(i < count ? gv_kind_at(i) : &unknown);
        end();
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
    }
}

static const char *short_key(const struct gv_kind *kind, uint32_t number)
{
    return key_of(kind->key_max < 5 ? kind->key_max : 5, number);
}

/* No kind has keys above GV_RECORD_KEY_MAX, so the envelope of such a record is malformed. */
static void check_key(const struct gv_kind *kind)
{
    CU_ASSERT_TRUE(is_taken(kind, key_of(kind->key_max, 1), padding(5)));
    char *longer = key_of(kind->key_max + 1, 1);
    if (kind->key_max < GV_RECORD_KEY_MAX) {
        CU_ASSERT_FALSE(is_taken(kind, longer, padding(5)));
        return;
    }
    Mesh__SharedRecord shared = gv_peer_shared_record(kind->number, longer, NULL, 1, "x");
    Mesh__NodeRecord own = gv_peer_node_record(kind->number, longer, NULL);
    CU_ASSERT_EQUAL(deliver(1, kind->is_shared ? gv_peer_shared_records(&shared, 1)
                                               : gv_peer_node_state(9, &own, 1)),
                    GV_EPROTO);
}

static void every_kind_has_a_longest_key(void)
{
    for_each_kind(check_key);
}

static void check_value(const struct gv_kind *kind)
{
    uint8_t cut_off[] = {0xc2};
    CU_ASSERT_TRUE(is_taken(kind, short_key(kind, 1), padding(kind->value_max)));
    CU_ASSERT_FALSE(is_taken(kind, short_key(kind, 1), padding(kind->value_max + 1)));
    CU_ASSERT_EQUAL(is_taken(kind, short_key(kind, 1), (ProtobufCBinaryData){1, cut_off}),
                    kind->number == UNKNOWN);
}

static void every_kind_has_a_largest_value_and_refuses_a_malformed_one(void)
{
    for_each_kind(check_value);
}

static void check_count(const struct gv_kind *kind)
{
    for (uint32_t i = 0; i < kind->count_max; i++) {
        CU_ASSERT_FATAL(is_taken(kind, short_key(kind, i), padding(5)));
    }
    CU_ASSERT_TRUE(is_taken(kind, short_key(kind, 0), padding(6)));
    if (kind->key_max == 0) {
        return;
    }
    CU_ASSERT_FALSE(is_taken(kind, short_key(kind, kind->count_max), padding(5)));
    Mesh__SharedRecord tombstone =
        gv_peer_shared_record(kind->number, short_key(kind, 0), NULL, WALL_MS, "x");
    tombstone.deleted = true;
    if (kind->is_shared) {
        send_shared(1, tombstone);
    } else {
        send_node_record(1, ++sequence, gv_peer_node_record(kind->number, tombstone.key, NULL));
    }
    CU_ASSERT_TRUE(is_taken(kind, short_key(kind, kind->count_max), padding(5)));
    CU_ASSERT_FALSE(is_taken(kind, short_key(kind, kind->count_max + 1), padding(5)));
}

static void every_kind_has_its_most_records_and_a_deletion_makes_room(void)
{
    for_each_kind(check_count);
}

/* This node writes a record with a value of `len` bytes. false: it is refused. */
static bool is_written(const struct gv_kind *kind, const char *key, size_t len)
{
    ProtobufCBinaryData bytes = padding(len);
    ProtobufCMessageUnknownField field = {1000, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED, len - 2,
                                          bytes.data + 2};
    Mesh__Drain value = MESH__DRAIN__INIT;
    struct gv_shared_record shared = {.kind = kind->number, .key = gv_slice_text(key)};
    struct gv_node_record own = {.kind = kind->number, .key = shared.key};
    uint64_t before = refused();
    value.base.unknown_fields = &field;
    value.base.n_unknown_fields = 1;
    shared.value = own.value = &value;
    drain();
    if (kind->is_shared) {
        return gv_gossip_put_shared(here, &shared, now) == GV_OK;
    }
    gv_gossip_put_own(here, &own, now);
    return refused() == before;
}

static void check_own(const struct gv_kind *kind)
{
    CU_ASSERT_TRUE(is_written(kind, key_of(kind->key_max, 0), kind->value_max));
    CU_ASSERT_PTR_NOT_NULL(
        kind->is_shared ? (const void *)gv_gossip_next_shared(here, kind->number, gv_slice_text(""))
                        : row_of("here", kind->number, key_of(kind->key_max, 0)));
    CU_ASSERT_FALSE(is_written(kind, key_of(kind->key_max + 1, 0), 5));
    CU_ASSERT_FALSE(is_written(kind, key_of(kind->key_max, 0), kind->value_max + 1));
}

static void a_node_writes_no_record_that_its_peers_would_refuse(void)
{
    for_each_kind(check_own);
}

/* The peer writes this value under a short key. */
static bool fits(uint32_t number, const void *value)
{
    const struct gv_kind *kind = gv_kind_of(number, gv_kind_of(number, true)->type != NULL);
    return is_taken(kind, short_key(kind, 1), gv_peer_value(value));
}

static void the_texts_in_values_have_limits(void)
{
    begin_with_a_peer();
    for (size_t over = 0; over <= 1; over++) {
        char text[GV_GOSSIP_LABELS_MAX + 2] = "", *end_of_text = text + sizeof text - 1;
        char *model = end_of_text - GV_GOSSIP_MODEL_MAX - over;
        Mesh__Worker runtime = MESH__WORKER__INIT, labels = runtime, models = runtime;
        Mesh__Setting setting = MESH__SETTING__INIT;
        Mesh__Health health = MESH__HEALTH__INIT;
        Mesh__ModelRule targets = MESH__MODEL_RULE__INIT, fallbacks = targets;
        Mesh__ModelRule__Target target = MESH__MODEL_RULE__TARGET__INIT, *list = &target;
        memset(text, 't', sizeof text - 1);
        runtime.runtime = end_of_text - GV_GOSSIP_RUNTIME_MAX - over;
        labels.labels = end_of_text - GV_GOSSIP_LABELS_MAX - over;
        setting.value = end_of_text - (GV_SETTING_VALUE_MAX - 1) - over;
        health.reason = end_of_text - GV_GOSSIP_REASON_MAX - over;
        target.model = model;
        targets.targets = &list;
        models.models = fallbacks.fallbacks = &model;
        models.n_models = fallbacks.n_fallbacks = targets.n_targets = 1;
        CU_ASSERT_EQUAL(fits(GV_KIND_WORKER, &runtime), !over);
        CU_ASSERT_EQUAL(fits(GV_KIND_WORKER, &labels), !over);
        CU_ASSERT_EQUAL(fits(GV_KIND_WORKER, &models), !over);
        CU_ASSERT_EQUAL(fits(GV_KIND_SETTING, &setting), !over);
        CU_ASSERT_EQUAL(fits(GV_KIND_HEALTH, &health), !over);
        CU_ASSERT_EQUAL(fits(GV_KIND_MODEL_RULE, &targets), !over);
        CU_ASSERT_EQUAL(fits(GV_KIND_MODEL_RULE, &fallbacks), !over);
        model = end_of_text;
        setting.value = gv_record_text("a\nb");
        CU_ASSERT_FALSE(fits(GV_KIND_WORKER, &models));
        CU_ASSERT_FALSE(fits(GV_KIND_SETTING, &setting));
    }
    end();
}

static void a_rule_has_up_to_16_targets_and_fallbacks(void)
{
    char *names[GV_RULE_NAMES_MAX + 1];
    Mesh__ModelRule__Target target = MESH__MODEL_RULE__TARGET__INIT, *list[GV_RULE_NAMES_MAX + 1];
    Mesh__ModelRule rule = MESH__MODEL_RULE__INIT;
    for (size_t i = 0; i <= GV_RULE_NAMES_MAX; i++) {
        names[i] = target.model = key_of(GV_GOSSIP_MODEL_MAX, 0);
        list[i] = &target;
    }
    rule.targets = list;
    rule.fallbacks = names;
    begin_with_a_peer();
    for (size_t over = 0; over < 3; over++) {
        rule.n_targets = GV_RULE_NAMES_MAX + (over == 1);
        rule.n_fallbacks = GV_RULE_NAMES_MAX + (over == 2);
        CU_ASSERT_EQUAL(is_taken(gv_kind_of(GV_KIND_MODEL_RULE, true), "m", gv_peer_value(&rule)),
                        over == 0);
    }
    end();
}

/* Nodes that do not know a kind let its tombstones expire, and the hashes must agree with theirs.
 */
static void only_rules_keep_their_deletions(void)
{
    const struct gv_kind *kind;
    for (uint32_t i = 0; (kind = gv_kind_at(i)) != NULL; i++) {
        CU_ASSERT_EQUAL(kind->keeps_deletions, kind->number == GV_KIND_MODEL_RULE);
    }
}

static void a_message_has_up_to_2048_records(void)
{
    static Mesh__SharedRecord shared[GV_MESSAGE_RECORDS_MAX + 1];
    static Mesh__NodeRecord own[GV_MESSAGE_RECORDS_MAX + 1];
    for (size_t i = 0; i <= GV_MESSAGE_RECORDS_MAX; i++) {
        shared[i] = gv_peer_shared_record(GV_KIND_DRAIN, "k", NULL, 1, "x");
        own[i] = gv_peer_node_record(GV_KIND_LOAD, "k", NULL);
    }
    begin_with_a_peer();
    for (size_t over = 0; over <= 1; over++) {
        size_t count = GV_MESSAGE_RECORDS_MAX + over;
        enum gv_err err = over ? GV_EPROTO : GV_OK;
        CU_ASSERT_EQUAL(deliver(1, gv_peer_shared_records(shared, count)), err);
        CU_ASSERT_EQUAL(deliver(1, gv_peer_node_state(1, own, count)), err);
    }
    end();
}

GV_SUITE("gossip/kinds", GV_CASE(every_kind_has_a_longest_key),
         GV_CASE(every_kind_has_a_largest_value_and_refuses_a_malformed_one),
         GV_CASE(every_kind_has_its_most_records_and_a_deletion_makes_room),
         GV_CASE(a_node_writes_no_record_that_its_peers_would_refuse),
         GV_CASE(the_texts_in_values_have_limits),
         GV_CASE(a_rule_has_up_to_16_targets_and_fallbacks),
         GV_CASE(only_rules_keep_their_deletions), GV_CASE(a_message_has_up_to_2048_records))

/*
 * Random records of every kind on their way to an old node and back. The values are made from the
 * descriptors of their messages, so that no field can be forgotten.
 */
#include "old_session.h"

#include <stdlib.h>

#define SEEDS 400

static struct gv_prng prng;
static struct gv_arena arena;
static bool is_wild; /* lengths and numbers may be beyond their limits */

static uint64_t below(uint64_t bound)
{
    return gv_prng_below(&prng, bound);
}

/* Mostly small, and often at the limit. */
static size_t up_to(size_t most)
{
    return below(4) == 0 ? most + (is_wild ? below(2) : 0) : below((most < 20 ? most : 20) + 1);
}

static void *take(size_t bytes)
{
    void *memory = gv_arena_take(&arena, bytes);
    GV_ASSERT(memory != NULL);
    return memory;
}

static char *random_text(size_t least, size_t most)
{
    size_t len = up_to(most);
    len = len < least && !is_wild ? least : len;
    char *text = take(len + 1);
    for (size_t i = 0; i < len; i++) {
        text[i] = (char)(is_wild && below(200) == 0 ? 1 + below(255) : 'a' + below(26));
    }
    return text;
}

static size_t limit_of(const char *field)
{
    static const struct {
        const char *field;
        size_t most;
    } limits[] = {{"runtime", 15},   {"labels", 511},   {"models", 1024}, {"targets", 16},
                  {"fallbacks", 16}, {"hashes", 16384}, {"flows", 64},    {"places", 64}};
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        if (strcmp(limits[i].field, field) == 0) {
            return limits[i].most;
        }
    }
    return 255;
}

/* The old forms are frozen, so fields that come after these have none. */
static uint32_t last_old_field(const ProtobufCMessageDescriptor *type)
{
    static const char *const lasts[] = {
        "Worker 16",       "Setting 1",        "ModelRule 3",   "Target 2",        "Load 13",
        "EngineReport 11", "Admission 8",      "DecodeTimes 6", "CacheEstimate 9", "Tier 3",
        "Predictions 4",   "Health 3",         "WorkerList 4",  "Queue 13",        "Flow 3",
        "KeptPlaces 1",    "Place 2",          "RateDemand 1",  "TokenAccount 5",  "DailyTokens 3",
        "ProviderPause 2", "DepartedAccount 3"};
    size_t len = strlen(type->short_name);
    for (size_t i = 0; i < sizeof lasts / sizeof lasts[0]; i++) {
        if (strncmp(lasts[i], type->short_name, len) == 0 && lasts[i][len] == ' ') {
            return (uint32_t)strtoul(lasts[i] + len, NULL, 10);
        }
    }
    return 0;
}

static void *random_message(const ProtobufCMessageDescriptor *type);

static bool is_wide(ProtobufCType type)
{
    return type == PROTOBUF_C_TYPE_UINT64 || type == PROTOBUF_C_TYPE_SINT64 ||
           type == PROTOBUF_C_TYPE_FIXED64;
}

/* Returns the size of the member. NOLINTNEXTLINE(misc-no-recursion): messages nest three deep */
static size_t fill_member(const ProtobufCFieldDescriptor *field, void *member)
{
    bool is_item = field->label == PROTOBUF_C_LABEL_REPEATED;
    uint64_t number = below(8) == 0 ? 0 - below(2) : gv_prng_next(&prng) >> below(64);
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        /* A thousand models of the greatest length would exceed the bytes of their kind. */
        size_t most = is_item ? (below(8) == 0 ? 255 : 20) : limit_of(field->name);
        *(char **)member = random_text(is_item || strcmp(field->name, "model") == 0, most);
        return sizeof(char *);
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        void *part = random_message(field->descriptor);
        *(void **)member = is_item ? part : below(4) == 0 ? NULL : gv_record_part(part);
        return sizeof(void *);
    }
    if (field->type == PROTOBUF_C_TYPE_DOUBLE) {
        *(double *)member = gv_prng_unit(&prng);
        return sizeof(double);
    }
    if (is_wide(field->type)) {
        *(uint64_t *)member = number;
        return sizeof(uint64_t);
    }
    number = field->type == PROTOBUF_C_TYPE_ENUM && !is_wild ? up_to(255) : number;
    *(uint32_t *)member = (uint32_t)(field->type == PROTOBUF_C_TYPE_BOOL ? below(2) : number);
    return sizeof(uint32_t);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static void *random_message(const ProtobufCMessageDescriptor *type)
{
    uint8_t *message = take(type->sizeof_message);
    protobuf_c_message_init(type, message);
    for (unsigned i = 0; i < type->n_fields && type->fields[i].id <= last_old_field(type); i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (field->label != PROTOBUF_C_LABEL_REPEATED) {
            (void)fill_member(field, message + field->offset);
            continue;
        }
        size_t count = up_to(limit_of(field->name));
        uint8_t *items = take(count * sizeof(uint64_t));
        memcpy(message + field->offset, (const void *)&items, sizeof items);
        memcpy(message + field->quantifier_offset, &count, sizeof count);
        for (size_t n = 0; n < count; n++) {
            items += fill_member(field, items);
        }
    }
    return message;
}

/* Sums come only with their count, and a usage only with its flag. */
static void make_sound(Mesh__Load *load, uint64_t sequence)
{
    if (load->report != NULL) {
        load->report->serial = (uint32_t)sequence;
        load->report->usage_permille = load->report->has_usage ? (uint32_t)up_to(1000) : 0;
    }
    if (load->admission != NULL) {
        load->admission->sent_blocks |= 1;
    }
    if (load->decode != NULL) {
        load->decode->responses |= 1;
    }
}

static ProtobufCBinaryData random_value(const struct gv_kind *kind, uint64_t sequence)
{
    void *value = random_message(kind->type);
    struct gv_slice packed;
    if (kind->number == GV_KIND_LOAD && !is_wild) {
        make_sound(value, sequence);
    }
    if (kind->number == GV_KIND_WORKER_LIST && (!is_wild || below(2) == 0)) {
        Mesh__WorkerList *list = value;
        list->version |= 1;
        list->descriptions = take(list->n_hashes * sizeof(uint32_t));
        for (list->n_descriptions = 0; list->n_descriptions < list->n_hashes;) {
            list->hashes[list->n_descriptions] = (uint64_t)list->n_descriptions << 40 | below(9999);
            list->descriptions[list->n_descriptions++] = (uint32_t)gv_prng_next(&prng);
        }
    }
    if (kind->number == GV_KIND_KEPT_PLACES && ((Mesh__KeptPlaces *)value)->n_places == 0) {
        Mesh__KeptPlaces *kept = value;
        kept->places = take(sizeof(void *));
        kept->places[kept->n_places++] = random_message(&mesh__kept_places__place__descriptor);
    }
    GV_ASSERT(gv_kind_pack(&arena, value, &packed));
    return gv_codec_bytes_out(packed);
}

/* The longest prefix of an old name is "departed:". */
static Mesh__SharedRecord random_shared(const struct gv_kind *kind)
{
    size_t most = kind->key_max;
    bool has_prefix = kind->number >= GV_KIND_DRAIN && kind->number <= GV_KIND_DEPARTED_MODEL;
    char *key = random_text(1, has_prefix && !is_wild ? most - strlen("departed:") : most);
    Mesh__SharedRecord record = gv_peer_shared_record(kind->number, key, NULL, 1 + below(WALL_MS),
                                                      is_wild ? "x" : random_text(1, 63));
    record.value = random_value(kind, 0);
    record.deleted = is_wild && below(4) == 0;
    return record;
}

static Mesh__NodeRecord random_record(const struct gv_kind *kind, uint64_t sequence)
{
    Mesh__NodeRecord record =
        gv_peer_node_record(kind->number, random_text(kind->key_max > 0, kind->key_max), NULL);
    record.value = random_value(kind, sequence);
    record.lifetime_ms = kind->lifetime_ms;
    return record;
}

static Mesh__Message *random_change(const struct gv_kind *kind)
{
    if (kind->is_shared) {
        Mesh__SharedRecord records[] = {random_shared(kind), random_shared(kind)};
        return gv_peer_shared_records(records, 2);
    }
    uint64_t sequence = 1 + below(GV_SEQUENCE_MAX);
    Mesh__NodeRecord record = random_record(kind, sequence);
    Mesh__Message *message = gv_peer_node_state(sequence, &record, 1);
    message->node_state->node = random_text(0, 63);
    message->node_state->boot_id = gv_prng_next(&prng);
    message->node_state->whole = below(2) == 0;
    message->node_state->sent_ms = kind->lifetime_ms != 0 ? 1 + below(GV_SEQUENCE_MAX) : 0;
    return message;
}

static const struct gv_kind *old_kind(uint64_t number)
{
    return gv_kind_of((uint32_t)number, number <= GV_KIND_MODEL_RULE);
}

static void every_field_of_every_kind_comes_back_from_an_old_node(void)
{
    is_wild = false;
    gv_arena_init(&arena, GV_MEM_GENERAL, GV_UNPACK_BYTES_MAX);
    begin_mixed();
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        gv_prng_init(&prng, seed);
        for (uint32_t number = GV_KIND_WORKER; number <= GV_KIND_PROVIDER_PAUSE; number++) {
            gv_arena_reset(&arena);
            const Mesh__Message *message = random_change(old_kind(number));
            struct gv_slice back = gv_codec_bytes_in(gv_peer_value(from_old(to_old(message))));
            if (!has_bytes(back, message)) {
                printf("\nseed %u, kind %u\n", (unsigned)seed, (unsigned)number);
                CU_FAIL("the message has changed");
            }
        }
    }
    end();
    gv_arena_deinit(&arena);
}

/* sent_to_old() checks each message. */
static size_t count_sent_to_old(void)
{
    size_t count = 0;
    while (sent_to_old().len > 0) {
        count += 1;
    }
    return count;
}

/* The mesh relays, so the old node is also sent messages with records that `here` has refused. */
static void an_old_node_is_sent_nothing_beyond_its_limits(void)
{
    static Mesh__NodeRecord records[700];
    size_t count = 0;
    is_wild = true;
    gv_arena_init(&arena, GV_MEM_GENERAL, GV_UNPACK_BYTES_MAX);
    begin_mixed();
    send_many_members(TYPED);
    for (uint64_t seed = 1; seed <= SEEDS * 5; seed++) {
        gv_prng_init(&prng, seed);
        gv_arena_reset(&arena);
        const struct gv_kind *kind = old_kind(1 + below(GV_KIND_PROVIDER_PAUSE));
        size_t n = kind->value_max <= 1024 && below(40) == 0 ? 700 : 1;
        for (size_t i = 0; !kind->is_shared && i < n; i++) {
            records[i] = random_record(kind, seed);
            records[i].key[n > 1 && strlen(records[i].key) > 16 ? 16 : strlen(records[i].key)] = 0;
        }
        Mesh__Message *message =
            kind->is_shared ? random_change(kind) : gv_peer_node_state(seed, records, n);
        if (!kind->is_shared) {
            message->node_state->node = gv_record_text("m00");
            message->node_state->boot_id = 100;
            message->node_state->sent_ms = below(2) * now.now_ms;
        }
        (void)deliver(TYPED, message);
        count += count_sent_to_old();
    }
    GV_ASSERT_THAT(count, >, SEEDS * 3);
    GV_ASSERT_THAT(refused(), >, SEEDS / 2);
    request_state(OLD, 100);
    gv_shared_store_send(here, gv_sessions_find(here, OLD), NULL);
    GV_ASSERT_THAT(count_sent_to_old(), >, 10);
    end();
    gv_arena_deinit(&arena);
}

GV_SUITE("gossip/legacy_round_trip", GV_CASE(every_field_of_every_kind_comes_back_from_an_old_node),
         GV_CASE(an_old_node_is_sent_nothing_beyond_its_limits))

/*
 * record_values.c - see record_values.h.
 */
#include "record_values.h"

#include "gossip/records/kinds.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"

#include <string.h>

#define NUMBER_MAX 1000
#define ITEMS_MAX  3 /* of a repeated field */
#define TEXT_BYTES 8

#define ROW(KIND, name, Message, key_max, ...)                                                     \
    {GV_KIND_##KIND, key_max, #Message, &mesh__##name##__descriptor},

const struct record_kind record_shared_kinds[] = {
#define GV_SHARED_KIND ROW
#define GV_NODE_KIND(...)
#include "grapevine/gossip/record_kinds.def"
    {RECORD_UNKNOWN_SHARED, GV_RECORD_KEY_MAX, "unknown kind", &mesh__worker__descriptor}};

const struct record_kind record_node_kinds[] = {
#define GV_SHARED_KIND(...)
#define GV_NODE_KIND ROW
#include "grapevine/gossip/record_kinds.def"
    {RECORD_UNKNOWN_NODE, GV_RECORD_KEY_MAX, "unknown kind", &mesh__health__descriptor},
    {RECORD_UNKNOWN_EXPIRING, GV_RECORD_KEY_MAX, "unknown notice", &mesh__health__descriptor}};

uint32_t record_lifetime_ms(const struct record_kind *kind)
{
    return kind->number == RECORD_UNKNOWN_EXPIRING ? GV_NOTICE_LIFETIME_MS
                                                   : gv_kind_of(kind->number, false)->lifetime_ms;
}

/* ---- keys ---- */

static_assert(RECORD_KEYS <= 10, "the number of a key is one digit");

struct gv_slice record_key(const struct record_kind *kind, uint32_t number)
{
    struct gv_slice url = gv_slice_text(world_worker_url(number));
    return url.len <= kind->key_max ? url : gv_slice_of(&"0123456789"[number], kind->key_max > 0);
}

uint32_t record_key_number(struct gv_slice key)
{
    for (size_t at = 0; at < key.len; at++) {
        if (key.data[at] >= '0' && key.data[at] <= '9') {
            return (uint32_t)(key.data[at] - '0');
        }
    }
    return 0;
}

/* ---- values ---- */

struct maker {
    struct gv_arena *arena;
    struct gv_prng *prng;
};

static void *take(const struct maker *maker, size_t bytes)
{
    void *memory = gv_arena_take(maker->arena, bytes);
    GV_ASSERT(memory != NULL);
    return memory;
}

static void *make_message(const struct maker *maker, const ProtobufCMessageDescriptor *type,
                          bool is_sparse);

#define STORE(type, value) (*(type *)into = (type)(value), sizeof(type))

/* Write one item of a field, made from `number`. Returns its size. */
static size_t make_item(const struct maker *maker, const ProtobufCFieldDescriptor *field,
                        uint32_t number, void *into)
{
    const ProtobufCEnumDescriptor *names = field->descriptor;
    char *text;
    switch (field->type) {
    case PROTOBUF_C_TYPE_INT32:
    case PROTOBUF_C_TYPE_SINT32:
    case PROTOBUF_C_TYPE_SFIXED32:
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return STORE(uint32_t, number);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return STORE(uint64_t, number);
    case PROTOBUF_C_TYPE_FLOAT:
        return STORE(float, number);
    case PROTOBUF_C_TYPE_DOUBLE:
        return STORE(double, number);
    case PROTOBUF_C_TYPE_BOOL:
        return STORE(protobuf_c_boolean, true);
    case PROTOBUF_C_TYPE_ENUM:
        return STORE(int, names->values[number % names->n_values].value);
    case PROTOBUF_C_TYPE_STRING:
        text = take(maker, TEXT_BYTES);
        (void)snprintf(text, TEXT_BYTES, "t%u", number % NUMBER_MAX);
        return STORE(char *, text);
    case PROTOBUF_C_TYPE_BYTES:
        *(ProtobufCBinaryData *)into =
            (ProtobufCBinaryData){.len = 1, .data = memset(take(maker, 1), (int)number, 1)};
        return sizeof(ProtobufCBinaryData);
    case PROTOBUF_C_TYPE_MESSAGE:
        break;
    }
    return STORE(void *, make_message(maker, field->descriptor, false));
}

/* The lists of one message are equally long, and ascend, as a WorkerList needs it. The parts of a
 * value have all their fields, since the target of a rule needs its model. */
static void *make_message(const struct maker *maker, const ProtobufCMessageDescriptor *type,
                          bool is_sparse)
{
    uint8_t *message = take(maker, type->sizeof_message);
    size_t count = gv_prng_below(maker->prng, ITEMS_MAX + 1);
    protobuf_c_message_init(type, message);
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++) {
        uint32_t number = 1 + (uint32_t)gv_prng_below(maker->prng, NUMBER_MAX);
        bool is_optional = is_sparse || field->type == PROTOBUF_C_TYPE_MESSAGE;
        if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            uint8_t *items = take(maker, ITEMS_MAX * sizeof(ProtobufCBinaryData));
            memcpy(message + field->offset, (const void *)&items, sizeof items);
            memcpy(message + field->quantifier_offset, &count, sizeof count);
            for (uint32_t i = 0; i < count; i++) {
                items += make_item(maker, field, number + i, items);
            }
        } else if (!is_optional || gv_prng_below(maker->prng, 2) == 0) {
            (void)make_item(maker, field, number, message + field->offset);
        }
    }
    return message;
}

void *record_value_random(const struct record_kind *kind, struct gv_arena *arena,
                          struct gv_prng *prng)
{
    void *value;
    do {
        value = make_message(&(struct maker){arena, prng}, kind->type, true);
    } while (kind->type->n_fields > 0 && protobuf_c_message_get_packed_size(value) == 0);
    return value;
}

uint16_t record_value_hash(struct gv_slice packed)
{
    static const uint64_t secret[2] = {17, 19};
    return packed.len == 0 ? 0 : (uint16_t)(1 + gv_siphash(secret, packed) % UINT16_MAX);
}

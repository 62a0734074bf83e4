/* kv_decode.c - see kv_decode.h. */
#include "kvevents/kv_decode.h"

#include <string.h>

/* ---- MessagePack -------------------------------------------------------------------------------
 */

enum item_kind {
    ITEM_NIL = 0, /* also booleans and extensions, which nothing here needs */
    ITEM_NUMBER,
    ITEM_FLOAT,
    ITEM_BYTES,
    ITEM_ARRAY,
    ITEM_MAP
};

struct item {
    enum item_kind kind;
    uint64_t number;       /* NUMBER: two's complement; ARRAY, MAP: elements or pairs that follow */
    double real;           /* FLOAT */
    struct gv_slice bytes; /* BYTES: text or binary */
};

/* What is left to read. After a fault `is_broken` stays set, and everything reads as nil. */
struct reader {
    const uint8_t *at;
    const uint8_t *end;
    bool is_broken;
};

static uint64_t read_big_endian(struct reader *reader, size_t size)
{
    uint64_t value = 0;
    if ((size_t)(reader->end - reader->at) < size) {
        reader->is_broken = true;
        return 0;
    }
    for (size_t i = 0; i < size; i++) {
        value = value << 8 | reader->at[i];
    }
    reader->at += size;
    return value;
}

static struct gv_slice read_bytes(struct reader *reader, uint64_t size)
{
    if (reader->is_broken || (uint64_t)(reader->end - reader->at) < size) {
        reader->is_broken = true;
        return gv_slice_of(NULL, 0);
    }
    struct gv_slice bytes = gv_slice_of(reader->at, (size_t)size);
    reader->at += size;
    return bytes;
}

static struct item read_real(struct reader *reader, uint8_t head)
{
    struct item item = {.kind = ITEM_FLOAT};
    if (head == 0xca) {
        uint32_t bits = (uint32_t)read_big_endian(reader, 4);
        float real;
        memcpy(&real, &bits, sizeof real);
        item.real = (double)real;
    } else {
        uint64_t bits = read_big_endian(reader, 8);
        memcpy(&item.real, &bits, sizeof item.real);
    }
    return item;
}

/* Signed numbers of 1 to 8 bytes; the shift carries the sign to the top. */
static uint64_t read_signed(struct reader *reader, size_t size)
{
    uint64_t value = read_big_endian(reader, size);
    uint64_t sign = UINT64_C(1) << (size * 8 - 1);
    return (value ^ sign) - sign;
}

/* Heads from 0xc0 to 0xdf. */
static struct item read_long_item(struct reader *reader, uint8_t head)
{
    struct item item = {.kind = ITEM_NIL};
    if (head >= 0xc4 && head <= 0xc6) { /* binary */
        item.kind = ITEM_BYTES;
        item.bytes = read_bytes(reader, read_big_endian(reader, (size_t)1 << (head - 0xc4)));
    } else if (head >= 0xc7 && head <= 0xc9) { /* extension: a type, and the bytes */
        uint64_t size = read_big_endian(reader, (size_t)1 << (head - 0xc7));
        (void)read_bytes(reader, size + 1);
    } else if (head == 0xca || head == 0xcb) {
        item = read_real(reader, head);
    } else if (head >= 0xcc && head <= 0xcf) {
        item.kind = ITEM_NUMBER;
        item.number = read_big_endian(reader, (size_t)1 << (head - 0xcc));
    } else if (head >= 0xd0 && head <= 0xd3) {
        item.kind = ITEM_NUMBER;
        item.number = read_signed(reader, (size_t)1 << (head - 0xd0));
    } else if (head >= 0xd4 && head <= 0xd8) { /* extension of 1 to 16 bytes */
        (void)read_bytes(reader, (UINT64_C(1) << (head - 0xd4)) + 1);
    } else if (head >= 0xd9 && head <= 0xdb) { /* text */
        item.kind = ITEM_BYTES;
        item.bytes = read_bytes(reader, read_big_endian(reader, (size_t)1 << (head - 0xd9)));
    } else if (head >= 0xdc) {
        item.kind = head <= 0xdd ? ITEM_ARRAY : ITEM_MAP;
        item.number = read_big_endian(reader, (size_t)2 << (head & 1));
    } else if (head == 0xc1) { /* never used */
        reader->is_broken = true;
    }
    return item;
}

static struct item read_item(struct reader *reader)
{
    uint8_t head = (uint8_t)read_big_endian(reader, 1);
    struct item item = {.kind = ITEM_NIL};
    if (reader->is_broken) {
        return item;
    }
    if (head <= 0x7f || head >= 0xe0) {
        item.kind = ITEM_NUMBER;
        item.number = head <= 0x7f ? head : (uint64_t)(int64_t)(int8_t)head;
    } else if (head <= 0x9f) {
        item.kind = head <= 0x8f ? ITEM_MAP : ITEM_ARRAY;
        item.number = head & 0x0f;
    } else if (head <= 0xbf) {
        item.kind = ITEM_BYTES;
        item.bytes = read_bytes(reader, head & 0x1f);
    } else {
        item = read_long_item(reader, head);
    }
    /* Each element takes a byte or more, so a larger number is a lie. */
    if ((item.kind == ITEM_ARRAY || item.kind == ITEM_MAP) &&
        item.number > (uint64_t)(reader->end - reader->at)) {
        reader->is_broken = true;
    }
    return reader->is_broken ? (struct item){.kind = ITEM_NIL} : item;
}

/* Bytes of a number or nil by its first byte; 0: it is something else. Token ids are nearly all
 * that a batch consists of, so they are skipped by this. */
static size_t number_bytes(uint8_t head)
{
    if (head <= 0x7f || head >= 0xe0 || head == 0xc0) {
        return 1;
    }
    bool is_number = head >= 0xcc && head <= 0xd3;
    return is_number ? 1 + ((size_t)1 << (head & 3)) : 0;
}

/* Skip a value with everything inside of it, however deep. */
static void skip(struct reader *reader)
{
    for (uint64_t left = 1; left > 0 && !reader->is_broken; left--) {
        size_t room = (size_t)(reader->end - reader->at);
        size_t size = room > 0 ? number_bytes(*reader->at) : 0;
        if (size > 0 && size <= room) {
            reader->at += size;
            continue;
        }
        struct item item = read_item(reader);
        left += item.kind == ITEM_ARRAY ? item.number : 0;
        left += item.kind == ITEM_MAP ? 2 * item.number : 0;
    }
}

/* ---- fields ------------------------------------------------------------------------------------
 *
 * Fields of a map come in any order, so the places of those that matter are noted first. An array
 * has them in a fixed order, and leaves out those at the end that have their default.
 */

enum field {
    FIELD_TYPE = 0,
    FIELD_HASHES,
    FIELD_PARENT,
    FIELD_BLOCK_SIZE,
    FIELD_MEDIUM,
    FIELD_KIND, /* of the layers' cache: "full_attention", "sliding_window", "mamba" ... */
    FIELD_GROUP,
    FIELD_TIME,
    FIELD_EVENTS,
    FIELD_COUNT,
    FIELD_OTHER = FIELD_COUNT
};

static const char *const names[FIELD_COUNT] = {
    [FIELD_TYPE] = "type",
    [FIELD_HASHES] = "block_hashes",
    [FIELD_PARENT] = "parent_block_hash",
    [FIELD_BLOCK_SIZE] = "block_size",
    [FIELD_MEDIUM] = "medium",
    [FIELD_KIND] = "kv_cache_spec_kind",
    [FIELD_GROUP] = "group_idx",
    [FIELD_TIME] = "ts",
    [FIELD_EVENTS] = "events",
};

/* The order of fields in arrays. */
static const uint8_t batch_order[] = {FIELD_TIME, FIELD_EVENTS};
static const uint8_t stored_order[] = {FIELD_TYPE,       FIELD_HASHES, FIELD_PARENT, FIELD_OTHER,
                                       FIELD_BLOCK_SIZE, FIELD_OTHER,  FIELD_MEDIUM, FIELD_OTHER,
                                       FIELD_OTHER,      FIELD_GROUP,  FIELD_KIND};
static const uint8_t removed_order[] = {FIELD_TYPE, FIELD_HASHES, FIELD_MEDIUM, FIELD_GROUP};

/* Where each field begins; NULL: it is missing. */
struct fields {
    const uint8_t *at[FIELD_COUNT];
    const uint8_t *end; /* of the whole payload */
};

static enum field field_of(const struct item *key)
{
    for (uint32_t i = 0; i < FIELD_COUNT && key->kind == ITEM_BYTES; i++) {
        if (gv_slice_is(key->bytes, names[i])) {
            return (enum field)i;
        }
    }
    return FIELD_OTHER;
}

static void note(struct fields *fields, enum field field, struct reader *reader)
{
    if (field < FIELD_COUNT && fields->at[field] == NULL) {
        fields->at[field] = reader->at;
    }
    skip(reader);
}

static void note_map(struct fields *fields, struct reader *reader, uint64_t count)
{
    for (uint64_t i = 0; i < count && !reader->is_broken; i++) {
        struct item key = read_item(reader);
        if (key.kind == ITEM_ARRAY || key.kind == ITEM_MAP) {
            reader->is_broken = true;
            return;
        }
        note(fields, field_of(&key), reader);
    }
}

static void note_array(struct fields *fields, struct reader *reader, uint64_t from, uint64_t count,
                       const uint8_t *order, size_t order_count)
{
    for (uint64_t i = from; i < count && !reader->is_broken; i++) {
        note(fields, i < order_count ? (enum field)order[i] : FIELD_OTHER, reader);
    }
}

static struct item get(const struct fields *fields, enum field field)
{
    struct reader reader = {.at = fields->at[field], .end = fields->end};
    return reader.at != NULL ? read_item(&reader) : (struct item){.kind = ITEM_NIL};
}

/* ---- events ------------------------------------------------------------------------------------
 */

struct decoding {
    gv_kv_event_fn on_event;
    void *owner;
    struct gv_kv_batch *batch;
    bool has_events;          /* they have been read */
    struct gv_kv_event event; /* the present one; 2 KiB */
};

/* Engines name blocks by integers, or by digests, of which 8 bytes are enough. */
static uint64_t hash_of(const struct item *item)
{
    uint64_t hash = item->kind == ITEM_NUMBER ? item->number : 0;
    if (item->kind == ITEM_BYTES) {
        size_t len = item->bytes.len < sizeof hash ? item->bytes.len : sizeof hash;
        memcpy(&hash, item->bytes.data, len);
    }
    bool is_named = item->kind == ITEM_NUMBER || (item->kind == ITEM_BYTES && item->bytes.len > 0);
    return is_named && hash == 0 ? 1 : hash;
}

static enum gv_tier medium_of(const struct item *item)
{
    static const char *const device[] = {"GPU", "gpu", "HBM", "DEVICE", ""};
    for (size_t i = 0; i < sizeof device / sizeof device[0]; i++) {
        if (item->kind != ITEM_BYTES || gv_slice_is(item->bytes, device[i])) {
            return GV_TIER_DEVICE; /* also what older engines leave out */
        }
    }
    bool is_host = item->bytes.len >= 3 && (memcmp(item->bytes.data, "CPU", 3) == 0 ||
                                            memcmp(item->bytes.data, "cpu", 3) == 0);
    return is_host ? GV_TIER_HOST : GV_TIER_DISK;
}

/* In hybrid models each block is told once for each group of layers. Those with full attention
 * decide how much of a prompt is cached. An engine that does not tell the kind has only these. */
static bool decides_prefix(const struct fields *fields)
{
    static const char *const others[] = {"sliding", "mamba", "chunked", "linear"};
    struct item kind = get(fields, FIELD_KIND);
    bool decides = true;
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        decides =
            decides && !(kind.kind == ITEM_BYTES && gv_slice_starts_with(kind.bytes, others[i]));
    }
    return decides;
}

static void emit(struct decoding *decoding)
{
    struct gv_kv_event *event = &decoding->event;
    decoding->on_event(decoding->owner, event);
    event->parent = event->count > 0 ? event->hashes[event->count - 1] : event->parent;
    event->continues = true;
    event->count = 0;
}

static void emit_blocks(struct decoding *decoding, const struct fields *fields,
                        struct reader *reader)
{
    struct gv_kv_event *event = &decoding->event;
    struct reader hashes = {.at = fields->at[FIELD_HASHES], .end = fields->end};
    struct item list = hashes.at != NULL ? read_item(&hashes) : (struct item){.kind = ITEM_NIL};
    if (list.kind != ITEM_ARRAY) {
        reader->is_broken = true;
        return;
    }
    for (uint64_t i = 0; i < list.number; i++) {
        struct item item = read_item(&hashes);
        uint64_t hash = hash_of(&item);
        if (hash == 0) {
            reader->is_broken = true;
            return;
        }
        event->hashes[event->count++] = hash;
        if (event->count == GV_KV_HASHES_MAX) {
            emit(decoding);
        }
    }
    if (event->count > 0) {
        emit(decoding);
    }
}

static void pass_on(struct decoding *decoding, const struct fields *fields, struct gv_slice type,
                    struct reader *reader)
{
    struct gv_kv_event *event = &decoding->event;
    struct item parent = get(fields, FIELD_PARENT);
    struct item block_size = get(fields, FIELD_BLOCK_SIZE);
    struct item medium = get(fields, FIELD_MEDIUM);
    struct item group = get(fields, FIELD_GROUP);
    event->count = 0;
    event->continues = false;
    event->group = group.kind == ITEM_NUMBER ? (uint32_t)group.number : 0;
    event->parent = hash_of(&parent);
    event->medium = medium_of(&medium);
    event->block_tokens = block_size.kind == ITEM_NUMBER && block_size.number <= UINT32_MAX
                              ? (uint32_t)block_size.number
                              : 0;
    if (gv_slice_is(type, "AllBlocksCleared")) {
        event->kind = GV_KV_CLEARED;
        emit(decoding);
    } else if (gv_slice_is(type, "BlockStored")) {
        event->kind = GV_KV_STORED;
        if (decides_prefix(fields)) {
            emit_blocks(decoding, fields, reader);
        }
    } else if (gv_slice_is(type, "BlockRemoved")) {
        event->kind = GV_KV_REMOVED;
        emit_blocks(decoding, fields, reader);
    } else {
        decoding->batch->skipped_count += 1;
    }
}

static void read_event(struct decoding *decoding, struct reader *reader)
{
    struct fields fields = {.end = reader->end};
    struct item head = read_item(reader);
    struct item type = {.kind = ITEM_NIL};
    if (head.kind == ITEM_MAP) {
        note_map(&fields, reader, head.number);
        type = get(&fields, FIELD_TYPE);
    } else if (head.kind == ITEM_ARRAY && head.number > 0) {
        type = read_item(reader);
        bool is_removal = type.kind == ITEM_BYTES && gv_slice_is(type.bytes, "BlockRemoved");
        note_array(&fields, reader, 1, head.number, is_removal ? removed_order : stored_order,
                   is_removal ? sizeof removed_order : sizeof stored_order);
    }
    if (type.kind != ITEM_BYTES) {
        reader->is_broken = true;
    }
    if (!reader->is_broken) {
        decoding->batch->event_count += 1;
        pass_on(decoding, &fields, type.bytes, reader);
    }
}

/* ---- the batch ---------------------------------------------------------------------------------
 */

#define LATEST_S 1e11 /* a time in seconds is below; engines that count milliseconds are above */

static uint64_t wall_ms_of(const struct item *time)
{
    double value = time->kind == ITEM_FLOAT ? time->real : (double)time->number;
    bool is_told = time->kind == ITEM_FLOAT || time->kind == ITEM_NUMBER;
    if (!is_told || !(value > 0 && value < LATEST_S * 1000)) { /* not a number is neither */
        return 0;
    }
    return (uint64_t)(value < LATEST_S ? value * 1000 : value);
}

static void read_events(struct decoding *decoding, struct reader *reader)
{
    struct item list = read_item(reader);
    reader->is_broken = reader->is_broken || list.kind != ITEM_ARRAY;
    for (uint64_t i = 0; i < list.number && !reader->is_broken; i++) {
        read_event(decoding, reader);
    }
}

/* Read a field of the batch. The events wait until the time is known, which is usually first. */
static void read_field(struct decoding *decoding, struct fields *fields, enum field field,
                       struct reader *reader)
{
    if (field == FIELD_TIME) {
        struct reader ahead = *reader;
        struct item time = read_item(&ahead);
        decoding->batch->wall_ms = wall_ms_of(&time);
    }
    if (field == FIELD_EVENTS && fields->at[FIELD_TIME] != NULL) {
        fields->at[FIELD_EVENTS] = reader->at;
        read_events(decoding, reader);
        decoding->has_events = true;
    } else {
        note(fields, field, reader);
    }
}

enum gv_err gv_kv_decode(struct gv_slice payload, gv_kv_event_fn on_event, void *owner,
                         struct gv_kv_batch *batch)
{
    struct reader reader = {.at = payload.data, .end = payload.data + payload.len};
    struct fields fields = {.end = reader.end};
    struct decoding decoding = {.on_event = on_event, .owner = owner, .batch = batch};
    *batch = (struct gv_kv_batch){.wall_ms = 0};
    struct item head = read_item(&reader);
    for (uint64_t i = 0; i < head.number && !reader.is_broken; i++) {
        enum field field = i < sizeof batch_order ? (enum field)batch_order[i] : FIELD_OTHER;
        if (head.kind == ITEM_MAP) {
            struct item key = read_item(&reader);
            reader.is_broken = reader.is_broken || key.kind == ITEM_ARRAY || key.kind == ITEM_MAP;
            field = field_of(&key);
        } else if (head.kind != ITEM_ARRAY) {
            return GV_EINVAL;
        }
        read_field(&decoding, &fields, field, &reader);
    }
    if (!reader.is_broken && !decoding.has_events && fields.at[FIELD_EVENTS] != NULL) {
        struct reader events = {.at = fields.at[FIELD_EVENTS], .end = fields.end};
        read_events(&decoding, &events);
        reader.is_broken = events.is_broken;
    }
    return reader.is_broken || fields.at[FIELD_EVENTS] == NULL ? GV_EINVAL : GV_OK;
}

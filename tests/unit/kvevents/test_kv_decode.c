/* test_kv_decode.c - batches of KV cache events, in every form that engines use. */
#include "kvevents/kv_decode.h"
#include "support/suite.h"

#include <string.h>

#define EVENTS_MAX 16

struct seen {
    uint32_t count;
    struct gv_kv_event events[EVENTS_MAX];
};

static void on_event(void *owner, const struct gv_kv_event *event)
{
    struct seen *seen = owner;
    if (seen->count < EVENTS_MAX) {
        seen->events[seen->count] = *event;
    }
    seen->count += 1;
}

/* Bytes that are written one item after the other. */
struct bytes {
    uint8_t data[8192];
    size_t len;
};

static void add(struct bytes *bytes, const void *data, size_t len)
{
    memcpy(bytes->data + bytes->len, data, len);
    bytes->len += len;
}

static void head(struct bytes *bytes, unsigned byte)
{
    uint8_t one = (uint8_t)byte;
    add(bytes, &one, 1);
}

static void text(struct bytes *bytes, const char *text)
{
    head(bytes, 0xa0 | (unsigned)strlen(text));
    add(bytes, text, strlen(text));
}

#define ARRAY(n) (0x90u | (n))
#define MAP(n)   (0x80u | (n))
#define NIL      0xc0u

static enum gv_err decode(const struct bytes *bytes, struct seen *seen, struct gv_kv_batch *batch)
{
    memset(seen, 0, sizeof *seen);
    return gv_kv_decode(gv_slice_of(bytes->data, bytes->len), on_event, seen, batch);
}

/* [1.5, [["BlockStored", [-2, 7], nil, [1, 2], 1, nil], ["BlockRemoved", [7]],
 * ["AllBlocksCleared"]], 0] */
static void arrays_of_sglang_are_read(void)
{
    static const uint8_t time[] = {0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0};
    struct bytes bytes = {.len = 0};
    struct seen seen;
    struct gv_kv_batch batch;
    head(&bytes, ARRAY(3));
    add(&bytes, time, sizeof time);
    head(&bytes, ARRAY(3));
    head(&bytes, ARRAY(6));
    text(&bytes, "BlockStored");
    add(&bytes, "\x92\xfe\x07", 3); /* [-2, 7] */
    head(&bytes, NIL);
    add(&bytes, "\x92\x01\x02\x01", 4);
    head(&bytes, NIL);
    head(&bytes, ARRAY(2));
    text(&bytes, "BlockRemoved");
    add(&bytes, "\x91\x07", 2);
    head(&bytes, ARRAY(1));
    text(&bytes, "AllBlocksCleared");
    head(&bytes, 0);
    CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
    CU_ASSERT_EQUAL(batch.wall_ms, 1500);
    CU_ASSERT_EQUAL(batch.event_count, 3);
    CU_ASSERT_EQUAL_FATAL(seen.count, 3);
    CU_ASSERT_EQUAL(seen.events[0].kind, GV_KV_STORED);
    CU_ASSERT_EQUAL(seen.events[0].count, 2);
    CU_ASSERT_EQUAL(seen.events[0].hashes[0], (uint64_t)-2);
    CU_ASSERT_EQUAL(seen.events[0].parent, 0);
    CU_ASSERT_EQUAL(seen.events[0].block_tokens, 1);
    CU_ASSERT_EQUAL(seen.events[1].kind, GV_KV_REMOVED);
    CU_ASSERT_EQUAL(seen.events[1].hashes[0], 7);
    CU_ASSERT_EQUAL(seen.events[2].kind, GV_KV_CLEARED);
}

/* An event as vLLM writes it; `kind` and `medium` may be NULL. */
static void stored_map(struct bytes *bytes, const char *medium, const char *kind)
{
    head(bytes, MAP(5u + (kind != NULL)));
    text(bytes, "medium"); /* in any order */
    if (medium != NULL) {
        text(bytes, medium);
    } else {
        head(bytes, NIL);
    }
    text(bytes, "type");
    text(bytes, "BlockStored");
    text(bytes, "block_hashes");
    head(bytes, ARRAY(1));
    add(bytes, "\xc4\x09\x05\x00\x00\x00\x00\x00\x00\x00\xff", 11); /* 9 bytes of a digest */
    text(bytes, "parent_block_hash");
    add(bytes, "\xcf\x00\x00\x00\x00\x00\x00\x01\x00", 9);
    text(bytes, "a_new_field");
    add(bytes, "\x92\x81\xa1x\x91\x03\xc7\x02\x05zz", 11); /* [{"x": [3]}, an extension] */
    if (kind != NULL) {
        text(bytes, "kv_cache_spec_kind");
        text(bytes, kind);
    }
}

static void maps_of_vllm_are_read_with_medium_and_new_fields(void)
{
    static const struct {
        const char *medium;
        enum gv_tier expected;
    } rows[] = {{"GPU", GV_TIER_DEVICE},      {NULL, GV_TIER_DEVICE}, {"CPU", GV_TIER_HOST},
                {"CPU_PINNED", GV_TIER_HOST}, {"DISK", GV_TIER_DISK}, {"STORAGE", GV_TIER_DISK}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct bytes bytes = {.len = 0};
        struct seen seen;
        struct gv_kv_batch batch;
        head(&bytes, MAP(2));
        text(&bytes, "events");
        head(&bytes, ARRAY(1));
        stored_map(&bytes, rows[i].medium, "full_attention");
        text(&bytes, "ts");
        add(&bytes, "\xce\x00\x00\x00\x02", 5);
        CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
        CU_ASSERT_EQUAL(batch.wall_ms, 2000);
        CU_ASSERT_EQUAL_FATAL(seen.count, 1);
        CU_ASSERT_EQUAL(seen.events[0].medium, rows[i].expected);
        CU_ASSERT_EQUAL(seen.events[0].hashes[0], 5);
        CU_ASSERT_EQUAL(seen.events[0].parent, 256);
    }
}

static void layers_without_full_attention_do_not_count(void)
{
    struct bytes bytes = {.len = 0};
    struct seen seen;
    struct gv_kv_batch batch;
    head(&bytes, ARRAY(2));
    head(&bytes, 1);
    head(&bytes, ARRAY(2));
    stored_map(&bytes, "GPU", "sliding_window");
    stored_map(&bytes, "GPU", "mamba");
    CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
    CU_ASSERT_EQUAL(batch.event_count, 2);
    CU_ASSERT_EQUAL(seen.count, 0);
}

static void unknown_events_are_skipped_and_counted(void)
{
    struct bytes bytes = {.len = 0};
    struct seen seen;
    struct gv_kv_batch batch;
    head(&bytes, ARRAY(2));
    head(&bytes, 1);
    head(&bytes, ARRAY(1));
    head(&bytes, ARRAY(2));
    text(&bytes, "BlockMoved");
    head(&bytes, 1);
    CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
    CU_ASSERT_EQUAL(batch.skipped_count, 1);
    CU_ASSERT_EQUAL(seen.count, 0);
}

static void write_long_removal(struct bytes *bytes, uint32_t count)
{
    *bytes = (struct bytes){.len = 0};
    head(bytes, ARRAY(2));
    head(bytes, 1);
    head(bytes, ARRAY(1));
    head(bytes, ARRAY(2));
    text(bytes, "BlockRemoved");
    head(bytes, 0xdc);
    head(bytes, count >> 8);
    head(bytes, count & 255);
    for (uint32_t i = 0; i < count; i++) {
        head(bytes, 1 + i % 100);
    }
}

static void long_events_arrive_in_pieces(void)
{
    static struct bytes bytes;
    struct seen seen;
    struct gv_kv_batch batch;
    write_long_removal(&bytes, GV_KV_HASHES_MAX);
    CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
    CU_ASSERT_EQUAL(seen.count, 1);
    write_long_removal(&bytes, GV_KV_HASHES_MAX + 1);
    CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
    CU_ASSERT_EQUAL_FATAL(seen.count, 2);
    CU_ASSERT_FALSE(seen.events[0].continues);
    CU_ASSERT_TRUE(seen.events[1].continues);
    CU_ASSERT_EQUAL(seen.events[1].count, 1);
    CU_ASSERT_EQUAL(seen.events[1].parent, seen.events[0].hashes[GV_KV_HASHES_MAX - 1]);
}

static void a_batch_cut_anywhere_is_refused(void)
{
    struct bytes bytes = {.len = 0};
    struct seen seen;
    struct gv_kv_batch batch;
    head(&bytes, MAP(1));
    text(&bytes, "events");
    head(&bytes, ARRAY(1));
    stored_map(&bytes, "GPU", "full_attention");
    size_t whole = bytes.len;
    CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_OK);
    for (bytes.len = 0; bytes.len < whole; bytes.len++) {
        CU_ASSERT_EQUAL(decode(&bytes, &seen, &batch), GV_EINVAL);
    }
}

static void lies_about_lengths_are_refused(void)
{
    static const struct {
        const char *bytes;
        size_t len;
    } rows[] = {
        {"\xdd\xff\xff\xff\xff", 5},                 /* an array of 4 billion elements */
        {"\xdf\xff\xff\xff\xff\x01", 6},             /* a map */
        {"\x92\x01\xdb\xff\xff\xff\xff", 7},         /* a text */
        {"\x92\x01\x91\x91\xc6\xff\xff\xff\xff", 9}, /* binary */
        {"\x92\x01\xc1", 3},                         /* a byte that is never used */
        {"\x92\x01\x02", 3},                         /* events that are a number */
        {"\x81\x90\x01", 3},                         /* an array as key */
        {"\x01", 1},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct seen seen = {.count = 0};
        struct gv_kv_batch batch;
        CU_ASSERT_EQUAL(
            gv_kv_decode(gv_slice_of(rows[i].bytes, rows[i].len), on_event, &seen, &batch),
            GV_EINVAL);
        CU_ASSERT_EQUAL(seen.count, 0);
    }
}

GV_SUITE("kvevents/kv_decode", GV_CASE(arrays_of_sglang_are_read),
         GV_CASE(maps_of_vllm_are_read_with_medium_and_new_fields),
         GV_CASE(layers_without_full_attention_do_not_count),
         GV_CASE(unknown_events_are_skipped_and_counted), GV_CASE(long_events_arrive_in_pieces),
         GV_CASE(a_batch_cut_anywhere_is_refused), GV_CASE(lies_about_lengths_are_refused))

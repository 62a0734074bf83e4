/* test_coding.c - compressed bodies: sizes on both sides of the limit, and every cut. */
#include "grapevine/base/prng.h"
#include "support/packing.h"
#include "support/suite.h"

#define BYTES_MAX (1u << 20)

static uint8_t plain[BYTES_MAX];
static struct gv_buf body;
static const char *why;

/* `len` bytes of so many different `letters`: one packs a thousandfold, 256 not at all. */
static struct gv_slice text_of(struct gv_prng *prng, size_t len, unsigned letters)
{
    for (size_t i = 0; i < len; i++) {
        plain[i] = (uint8_t)(gv_prng_next(prng) % letters);
    }
    return gv_slice_of(plain, len);
}

static void begin(enum packing packing, struct gv_slice text)
{
    gv_buf_deinit(&body);
    gv_buf_init(&body, GV_MEM_BUFFER, 4 * BYTES_MAX);
    pack(packing, text, &body);
}

static enum gv_err unpack(enum packing packing, size_t max_bytes)
{
    enum gv_coding coding = gv_coding_find(gv_slice_text(packing_name(packing)));
    enum gv_err err = gv_coding_unpack(coding, &body, max_bytes, &why);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER) == 0, body.room == 0);
    return err;
}

static void body_unpacks_up_to_the_limit_and_not_a_byte_more(void)
{
    static const unsigned letters[] = {1, 4, 60, 256};
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (size_t i = 0; i < 80; i++) {
        size_t len = ((size_t)1 << (i / 4)) + (i % 3 == 0 ? 0 : gv_prng_next(&prng) % 5000);
        struct gv_slice text = text_of(&prng, len, letters[i % 4]);
        for (enum packing packing = 0; packing < PACK_COUNT; packing++) {
            begin(packing, text);
            CU_ASSERT_EQUAL(unpack(packing, len / 2), GV_ETOOBIG);
            CU_ASSERT_EQUAL(unpack(packing, len - 1), GV_ETOOBIG);
            CU_ASSERT_EQUAL(unpack(packing, len), GV_OK);
            CU_ASSERT(gv_slice_equal(gv_buf_slice(&body), text));
            GV_ASSERT_THAT(body.room, <=, len + 1);
        }
    }
    gv_buf_deinit(&body);
    CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), 0);
}

static void limit_of_the_buffer_holds_too(void)
{
    memset(plain, 'a', 1000);
    begin(PACK_GZIP, gv_slice_of(plain, 1000));
    body.max_bytes = 999;
    CU_ASSERT_EQUAL(unpack(PACK_GZIP, SIZE_MAX), GV_ETOOBIG);
    body.max_bytes = 1000;
    CU_ASSERT_EQUAL(unpack(PACK_GZIP, SIZE_MAX), GV_OK);
    gv_buf_deinit(&body);
}

static void members_and_frames_are_joined_under_one_limit(void)
{
    static const enum packing packings[] = {PACK_GZIP, PACK_ZSTD, PACK_ZSTD_STREAM};
    static const char skippable[] = "\x53\x2a\x4d\x18\x02\x00\x00\x00--";
    for (size_t i = 0; i < 3; i++) {
        begin(packings[i], gv_slice_text("one "));
        CU_ASSERT_EQUAL(gv_buf_append(&body, gv_slice_of(skippable, i > 0 ? 10 : 0)), GV_OK);
        pack(packings[i], gv_slice_text("two"), &body);
        pack(packings[i], gv_slice_text(""), &body);
        CU_ASSERT_EQUAL(unpack(packings[i], 6), GV_ETOOBIG);
        CU_ASSERT_EQUAL(unpack(packings[i], 7), GV_OK);
        CU_ASSERT(gv_slice_is(gv_buf_slice(&body), "one two"));
    }
    gv_buf_deinit(&body);
}

static void cut_damaged_or_extended_body_is_invalid(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 2);
    struct gv_slice text = text_of(&prng, 600, 8);
    for (enum packing packing = 0; packing < PACK_COUNT; packing++) {
        begin(packing, text);
        size_t whole = body.len;
        for (body.len = 0; body.len < whole; body.len++) {
            CU_ASSERT_EQUAL_FATAL(unpack(packing, BYTES_MAX), GV_EINVAL);
            if (body.len >= 4) {
                CU_ASSERT_STRING_EQUAL(why, "it ends too early");
            }
        }
        CU_ASSERT_EQUAL(gv_buf_append_text(&body, "junk"), GV_OK);
        CU_ASSERT_EQUAL(unpack(packing, BYTES_MAX), GV_EINVAL);
        body.len = whole;
        body.data[whole - 2] ^= 0x10; /* in what checks the content */
        if (packing != PACK_BARE_DEFLATE) {
            CU_ASSERT_EQUAL(unpack(packing, BYTES_MAX), GV_EINVAL);
            GV_ASSERT_CONTAINS(why, "damaged");
        }
    }
    gv_buf_deinit(&body);
}

static void lack_of_memory_leaves_the_body_as_it_was(void)
{
    memset(plain, 'a', 50000);
    for (enum packing packing = 0; packing < PACK_COUNT; packing++) {
        begin(packing, gv_slice_of(plain, 50000));
        size_t used = gv_mem_used(GV_MEM_BUFFER);
        enum gv_err err = GV_ENOMEM;
        for (uint64_t n = 1; err == GV_ENOMEM; n++) {
            CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_BUFFER), used);
            gv_mem_fail_nth(n);
            err = unpack(packing, BYTES_MAX);
            gv_mem_fail_nth(0);
        }
        CU_ASSERT_EQUAL(err, GV_OK);
        CU_ASSERT_EQUAL(body.len, 50000);
    }
    gv_buf_deinit(&body);
}

static void names_ignore_case_and_lists_are_unknown(void)
{
    CU_ASSERT_EQUAL(gv_coding_find(gv_slice_text("X-GZip")), GV_CODING_GZIP);
    CU_ASSERT_EQUAL(gv_coding_find(gv_slice_text("Identity")), GV_CODING_IDENTITY);
    CU_ASSERT_EQUAL(gv_coding_find(gv_slice_text("gzip, gzip")), GV_CODING_UNKNOWN);
    CU_ASSERT_EQUAL(gv_coding_find(gv_slice_text("br")), GV_CODING_UNKNOWN);
}

static void packed_body_unpacks_to_what_it_was(void)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (size_t len = 0; len <= BYTES_MAX / 2; len = 7 * len + 1) {
        for (unsigned letters = 1; letters <= 256; letters *= 16) {
            struct gv_slice text = text_of(&prng, len, letters);
            gv_buf_init(&body, GV_MEM_BUFFER, BYTES_MAX);
            CU_ASSERT_EQUAL(gv_buf_append(&body, text), GV_OK);
            CU_ASSERT_EQUAL(gv_coding_pack_gzip(&body), GV_OK);
            CU_ASSERT_EQUAL(gv_coding_unpack(GV_CODING_GZIP, &body, BYTES_MAX, &why), GV_OK);
            CU_ASSERT(gv_slice_equal(gv_buf_slice(&body), text));
            gv_buf_deinit(&body);
        }
    }
    struct gv_slice noise = text_of(&prng, 10000, 256);
    gv_buf_init(&body, GV_MEM_BUFFER, noise.len);
    CU_ASSERT_EQUAL(gv_buf_append(&body, noise), GV_OK);
    CU_ASSERT_EQUAL(gv_coding_pack_gzip(&body), GV_ETOOBIG);
    CU_ASSERT(gv_slice_equal(gv_buf_slice(&body), noise));
    gv_buf_deinit(&body);
}

static void gzip_is_accepted_by_name_unless_its_weight_is_0(void)
{
    static const char *const yes[] = {"gzip", "br, GZIP", "zstd,gzip ; q=0.5,br", "gzip;q=1"};
    static const char *const no[] = {"", "identity", "gzip;q=0", "br;q=1, gzip;q=0.000", ",;,"};
    for (size_t i = 0; i < sizeof yes / sizeof yes[0]; i++) {
        CU_ASSERT(gv_coding_accepts_gzip(gv_slice_text(yes[i])));
    }
    for (size_t i = 0; i < sizeof no / sizeof no[0]; i++) {
        CU_ASSERT_FALSE(gv_coding_accepts_gzip(gv_slice_text(no[i])));
    }
}

GV_SUITE("http/coding", GV_CASE(body_unpacks_up_to_the_limit_and_not_a_byte_more),
         GV_CASE(limit_of_the_buffer_holds_too),
         GV_CASE(members_and_frames_are_joined_under_one_limit),
         GV_CASE(cut_damaged_or_extended_body_is_invalid),
         GV_CASE(lack_of_memory_leaves_the_body_as_it_was),
         GV_CASE(packed_body_unpacks_to_what_it_was),
         GV_CASE(gzip_is_accepted_by_name_unless_its_weight_is_0),
         GV_CASE(names_ignore_case_and_lists_are_unknown))

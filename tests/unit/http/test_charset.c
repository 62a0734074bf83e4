/*
 * Bodies as other programs save them: with a byte-order mark, and in UTF-16.
 */
#include "grapevine/http/charset.h"
#include "support/suite.h"

/* "{}" and the characters U+00FC and U+1F347 in each encoding, without a mark. */
#define TEXT_8    "{\"\xc3\xbc\xf0\x9f\x8d\x87\"}"
#define TEXT_16LE "{\0\"\0\xfc\0\x3c\xd8\x47\xdf\"\0}\0"
#define TEXT_16BE "\0{\0\"\0\xfc\xd8\x3c\xdf\x47\0\"\0}"

static void check(struct gv_slice text, struct gv_slice wanted)
{
    struct gv_buf body;
    gv_buf_init(&body, GV_MEM_BUFFER, 64);
    CU_ASSERT_EQUAL(gv_buf_append(&body, text), GV_OK);
    CU_ASSERT_EQUAL(gv_charset_to_utf8(&body), GV_OK);
    CU_ASSERT(gv_slice_equal(gv_buf_slice(&body), wanted));
    gv_buf_deinit(&body);
}

#define CHECK(text, wanted)                                                                        \
    check(gv_slice_of("" text, sizeof(text) - 1), gv_slice_of("" wanted, sizeof(wanted) - 1))

static void utf16_becomes_utf8(void)
{
    CHECK(TEXT_16LE, TEXT_8);
    CHECK(TEXT_16BE, TEXT_8);
}

static void byte_order_mark_is_removed(void)
{
    CHECK("\xef\xbb\xbf" TEXT_8, TEXT_8);
    CHECK("\xff\xfe" TEXT_16LE, TEXT_8);
    CHECK("\xfe\xff" TEXT_16BE, TEXT_8);
}

static void utf8_stays_as_it_is(void)
{
    CHECK("", "");
    CHECK("{", "{");
    CHECK(TEXT_8, TEXT_8);
    CHECK("\xfc{}", "\xfc{}"); /* Latin-1 is nothing that can be known for sure */
}

/* 30 characters of 3 bytes need 90, though they came in 62. */
static void text_that_grows_over_the_limit_changes_nothing(void)
{
    for (size_t max_bytes = 89; max_bytes <= 90; max_bytes++) {
        struct gv_buf body;
        gv_buf_init(&body, GV_MEM_BUFFER, max_bytes);
        CU_ASSERT_EQUAL(gv_buf_append_text(&body, "\xff\xfe"), GV_OK);
        for (int i = 0; i < 30; i++) {
            CU_ASSERT_EQUAL(gv_buf_append_text(&body, "\xac\x20"), GV_OK);
        }
        CU_ASSERT_EQUAL(gv_charset_to_utf8(&body), max_bytes == 90 ? GV_OK : GV_ETOOBIG);
        CU_ASSERT_EQUAL(body.len, max_bytes == 90 ? 90 : 62);
        gv_buf_deinit(&body);
    }
}

#define SLICE(text) gv_slice_of("" text, sizeof(text) - 1)

static void an_object_is_recognized_in_each_encoding(void)
{
    CU_ASSERT_TRUE(gv_charset_begins_object(SLICE("\r\n {")));
    CU_ASSERT_TRUE(gv_charset_begins_object(SLICE("\xef\xbb\xbf\n{")));
    CU_ASSERT_TRUE(gv_charset_begins_object(SLICE(" \0" TEXT_16LE)));
    CU_ASSERT_TRUE(gv_charset_begins_object(SLICE("\xfe\xff" TEXT_16BE)));
    CU_ASSERT_FALSE(gv_charset_begins_object(SLICE("")));
    CU_ASSERT_FALSE(gv_charset_begins_object(SLICE("\xff\xfe")));
    CU_ASSERT_FALSE(gv_charset_begins_object(SLICE("\0\0{")));
    CU_ASSERT_FALSE(gv_charset_begins_object(SLICE("\xef\xbb\xbf[")));
}

GV_SUITE("http/charset", GV_CASE(utf16_becomes_utf8), GV_CASE(byte_order_mark_is_removed),
         GV_CASE(utf8_stays_as_it_is), GV_CASE(text_that_grows_over_the_limit_changes_nothing),
         GV_CASE(an_object_is_recognized_in_each_encoding))

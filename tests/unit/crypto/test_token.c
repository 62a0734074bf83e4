/* Comparison of API keys. */

#include "grapevine/crypto/token.h"
#include "support/suite.h"

#include <stdio.h>

static void only_equal_tokens_compare_equal(void)
{
    CU_ASSERT_TRUE(gv_token_equal(gv_slice_text("sk-123"), gv_slice_text("sk-123")));
    CU_ASSERT_FALSE(gv_token_equal(gv_slice_text("sk-123"), gv_slice_text("sk-124")));
    CU_ASSERT_FALSE(gv_token_equal(gv_slice_text("sk-123"), gv_slice_text("sk-12")));
    CU_ASSERT_FALSE(gv_token_equal(gv_slice_text("sk-123"), gv_slice_text("sk-1234")));
    CU_ASSERT_FALSE(gv_token_equal(gv_slice_text(""), gv_slice_text("sk-123")));
    CU_ASSERT_FALSE(gv_token_equal(gv_slice_of("a\0b", 3), gv_slice_of("a\0c", 3)));
    CU_ASSERT_TRUE(gv_token_equal(gv_slice_of(NULL, 0), gv_slice_text("")));
}

/* Tokens that differ only in their last characters. */
static void a_thousand_similar_tokens_all_differ(void)
{
    const char wanted[] = "sk-0123456789abcdef";
    struct gv_token_hash kept = gv_token_hash(gv_slice_text(wanted));
    for (int i = 0; i < 1000; i++) {
        char given[32];
        (void)snprintf(given, sizeof given, "sk-0123456789ab%04d", i);
        struct gv_token_hash other = gv_token_hash(gv_slice_text(given));
        CU_ASSERT_FALSE(gv_token_equal(gv_slice_text(given), gv_slice_text(wanted)));
        CU_ASSERT_FALSE(gv_token_hash_equal(&kept, &other));
    }
}

static void a_token_matches_any_of_a_list(void)
{
    static const char *const wanted[] = {"one", "two", "three"};
    CU_ASSERT_TRUE(gv_token_is_any(gv_slice_text("one"), wanted, 3));
    CU_ASSERT_TRUE(gv_token_is_any(gv_slice_text("three"), wanted, 3));
    CU_ASSERT_FALSE(gv_token_is_any(gv_slice_text("three"), wanted, 2));
    CU_ASSERT_FALSE(gv_token_is_any(gv_slice_text("four"), wanted, 3));
    CU_ASSERT_FALSE(gv_token_is_any(gv_slice_text(""), NULL, 0));
}

static void hashes_are_equal_only_for_equal_tokens(void)
{
    struct gv_token_hash kept = gv_token_hash(gv_slice_text("sk-123"));
    struct gv_token_hash same = gv_token_hash(gv_slice_text("sk-123"));
    struct gv_token_hash other = gv_token_hash(gv_slice_text("sk-124"));
    CU_ASSERT_TRUE(gv_token_hash_equal(&kept, &same));
    CU_ASSERT_FALSE(gv_token_hash_equal(&kept, &other));
}

static void a_digest_depends_on_secret_purpose_and_token(void)
{
    const uint8_t secrets[2][GV_TOKEN_SECRET_BYTES] = {{0}, {[GV_TOKEN_SECRET_BYTES - 1] = 1}};
    char first[GV_TOKEN_DIGEST_TEXT_BYTES];
    char other[GV_TOKEN_DIGEST_TEXT_BYTES];
    gv_token_digest(secrets[0], "api-key", gv_slice_text("sk-123"), first);
    gv_token_digest(secrets[0], "api-key", gv_slice_text("sk-123"), other);
    CU_ASSERT_STRING_EQUAL(first, other);
    gv_token_digest(secrets[1], "api-key", gv_slice_text("sk-123"), other);
    CU_ASSERT_STRING_NOT_EQUAL(first, other);
    gv_token_digest(secrets[0], "worker-api-key", gv_slice_text("sk-123"), other);
    CU_ASSERT_STRING_NOT_EQUAL(first, other);
    gv_token_digest(secrets[0], "api-key", gv_slice_text("sk-124"), other);
    CU_ASSERT_STRING_NOT_EQUAL(first, other);
}

GV_SUITE("crypto/token", GV_CASE(a_digest_depends_on_secret_purpose_and_token),
         GV_CASE(only_equal_tokens_compare_equal), GV_CASE(a_thousand_similar_tokens_all_differ),
         GV_CASE(hashes_are_equal_only_for_equal_tokens), GV_CASE(a_token_matches_any_of_a_list))

/*
 * token.h - constant-time comparison of API keys. Any thread.
 */
#ifndef GV_CRYPTO_TOKEN_H
#define GV_CRYPTO_TOKEN_H

#include "grapevine/base/slice.h"

/** Are the bytes equal? Both are hashed, so that the time reveals neither length nor content. */
bool gv_token_equal(struct gv_slice given, struct gv_slice wanted);

/** Is `given` one of the `count` strings in `wanted`? Always compares with all of them. */
bool gv_token_is_any(struct gv_slice given, const char *const *wanted, size_t count);

/* The hash of a token, for one that is stored or compared often. */
struct gv_token_hash {
    uint8_t bytes[32];
};

struct gv_token_hash gv_token_hash(struct gv_slice token);

/** Are the hashes equal? Constant-time. */
bool gv_token_hash_equal(const struct gv_token_hash *a, const struct gv_token_hash *b);

#define GV_TOKEN_SECRET_BYTES      32
#define GV_TOKEN_DIGEST_TEXT_BYTES 13 /* 12 hex digits and a NUL */

/**
 * A keyed digest of `token`, which may be shown: without `secret` no guess can be tested against
 * it. One token has unrelated digests for different values of `purpose`.
 */
void gv_token_digest(const uint8_t secret[GV_TOKEN_SECRET_BYTES], const char *purpose,
                     struct gv_slice token, char text[GV_TOKEN_DIGEST_TEXT_BYTES]);

#endif
